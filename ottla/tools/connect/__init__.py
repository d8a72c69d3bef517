"""Runs Kafka Connect beside a cluster: its jars, its worker process, its REST interface.

Read in this order:

* ``jars.py``, ``java.py`` and ``plugin.py``: what a ``worker.py`` needs to start.
* ``worker_client.py`` and ``tasks.py``: what it is asked, and what it reports.
* ``postgres.py`` and ``mirror.py`` make the settings of the two connectors.
* ``problems.py`` and ``restarts.py`` decide what follows from a failure.
"""
