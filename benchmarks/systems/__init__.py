"""Brokers of Ottla and of its peers, behind one interface."""
