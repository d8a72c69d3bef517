"""Kafka's requests that write and read records, and look offsets up.

Read in this order:

* ``produce.py`` with ``produce_routes.py``.
* ``fetch.py`` with ``fetch_partitions.py`` and ``fetch_responses.py``.
* ``fetch_sessions.py`` and ``fetch_implicit.py``: how a fetch avoids work for partitions that have
  not changed.
* ``share_sessions.py`` and ``share_fetch.py``: the same for share groups. Most other modules
  translate one request.
"""
