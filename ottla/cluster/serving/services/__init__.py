"""What a client request means: produce, fetch, offsets, topics, configs, quotas.

Read in this order:

* ``produce.py``, with ``batch_preparation.py`` and ``transactional_appends.py``: a write.
* ``fetch.py`` and ``fetch_stream.py`` read partitions with :mod:`ottla.cluster.replicas.reads`, as
  ``fetch_minimum.py`` and ``fetch_pace.py`` decide.
* ``offsets.py``, ``topics.py``, ``configs.py`` and ``cluster.py``: the other common requests.
* ``quotas.py`` and ``client_rates.py`` decide the delays of ``throttled_records.py`` and
  ``throttled_topics.py``.
"""
