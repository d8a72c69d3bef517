"""Appends from this broker to any partition, whichever broker leads it."""
