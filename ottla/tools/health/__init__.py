"""Health checks of a cluster, for ``ottla doctor`` and the console's overview.

:mod:`~ottla.tools.health.collect` asks the brokers for facts, and :mod:`~ottla.tools.health.checks`
turns them into findings without any I/O.

Read in this order:

* ``facts.py`` and ``finding.py``: the input and the output of a check.
* ``checks.py`` lists them all. Each module that ends in ``_checks`` has one area;
  ``mirror_checks.py`` is a short example.
* ``disks.py``, ``kept_topics.py`` and ``disk_remedies.py``: the advice for a full disk.
* ``status.py``: the figures of ``ottla cluster status``, and when it fails.
"""
