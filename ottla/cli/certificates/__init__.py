"""``ottla certs``: creates and renews certificates."""
