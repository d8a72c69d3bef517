"""Leaders send batches to followers; runs :mod:`ottla.replication`.

Read in this order:

* ``replica_fetcher.py`` and ``leader_link.py``: a follower's call to each leader.
* ``follower_streams.py`` and ``follower_stream.py``: the leader's end. ``divergence.py`` finds
  where it begins, and ``send_queue.py`` what is sent next.
* ``send_progress.py``: what is acknowledged. Most batches go in
  :mod:`ottla.cluster.replicas.rounds`.
* ``isr_changes.py``: how a leader changes its in-sync replicas.
"""
