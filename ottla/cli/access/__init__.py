"""``ottla acl``, ``ottla user`` and ``ottla quota``."""
