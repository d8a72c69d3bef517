"""``ottla key``."""
