"""Health checks of a cluster, for ``ottla doctor`` and the console's overview.

:mod:`~ottla.health.collect` asks the brokers for facts, and :mod:`~ottla.health.checks` turns them
into findings without any I/O.
"""
