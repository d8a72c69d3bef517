"""The schema registry of a broker: its service, and the process that checks schemas."""
