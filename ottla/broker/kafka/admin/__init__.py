"""Kafka's requests that administer topics, settings, quotas and the cluster.

Read in this order:

* ``create_partitions.py`` is a short example: most modules translate one request.
* ``config_entries.py`` and ``quota_entities.py``: what several of them share.
"""
