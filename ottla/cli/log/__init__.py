"""``ottla log``: dumps and verifies log files."""
