"""Real brokers for tests, demonstrations and benchmarks.

Read in this order:

* ``plugin.py``: the fixtures.
* ``broker_process.py`` and ``cluster_processes.py``: real brokers, which ``forked_brokers.py``
  starts quickly.
* ``sandbox.py`` adds ``faults.py``, through ``kafka_proxy.py``.
"""
