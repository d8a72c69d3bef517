"""``ottla mirror``."""
