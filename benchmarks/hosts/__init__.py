"""Brokers on hosts of their own, with links and disks that can be made slow while they run."""
