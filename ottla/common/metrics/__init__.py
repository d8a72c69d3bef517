"""Counters, gauges and histograms, and their text for Prometheus.

Read in this order:

* ``counters.py`` and ``instruments.py``: what is counted while the broker works.
* ``samples.py`` and ``states.py``: what is read at a scrape.
* ``registry.py`` has both, and ``exposition.py`` writes each ``metric.py``.
"""
