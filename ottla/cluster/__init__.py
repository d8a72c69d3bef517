"""The asyncio shell of a broker: turns requests and effects into I/O.

Read in this order:

* ``api``: what clients can ask. ``access`` authorizes it, and ``services`` does it.
* ``partitions`` and ``replication``: the write path.
* ``metadata_cache.py``, ``controller`` and ``raft``: where the metadata comes from.
* ``coordinator`` and ``transactions``: groups and transactions.
* ``rpc``: the calls between brokers. Each other package adds one feature.
"""
