"""Reads by key and conditional appends: the index on every replica, and the leader's side.

Read in this order:

* ``service.py``, ``requests.py`` and ``routing.py``: from any broker to the partition's leader.
* ``leader.py`` serves a request, and ``conditions.py`` decides its response.
* ``leader_partition.py`` finds a key's last record, in the ``tail.py`` of the log or else in the
  index.
* ``index.py`` is that of one replica. ``index_scan.py`` feeds it, ``index_store.py`` holds its
  entries, and ``indexes.py`` runs all of a broker's.
* ``admission.py`` and ``append_groups.py``: writes. ``waiting.py``, ``listing.py`` and
  ``expiry.py``: watches, lists and lifetimes.
"""
