"""Kafka's requests of consumer groups.

Read in this order:

* ``common.py``, then ``offset_delete.py`` as a short example: each module translates one request.
* ``find_coordinator.py``, ``join_group.py``, ``sync_group.py`` and ``heartbeat.py``: a classic
  member's requests, in their order. ``consumer_group_heartbeat.py`` replaces the last three.
"""
