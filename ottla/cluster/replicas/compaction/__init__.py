"""Compacts the logs of a broker, in a process of its own."""
