"""The floor of this broker's replicas: their logs, and the write path.

Read in this order:

* ``partitions``: each partition's role and log.
* ``rounds`` and ``replication``: from an append to its commit.
* ``reads``: what a consumer gets from a partition.
* ``compaction`` and ``archive``: the background work on older segments.
"""
