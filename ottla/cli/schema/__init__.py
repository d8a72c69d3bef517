"""``ottla schema``."""
