"""Partitions hosted by this broker: role, log, group commit, truncation, retention.

Read in this order:

* ``partition.py``: one replica, as leader or ``follower.py``. ``replica_manager.py`` creates them,
  as ``image_change.py`` decides.
* ``flusher.py`` makes appends durable in the rounds of ``round_cycle.py``, through
  ``journal_writer.py``. ``commit_waiters.py`` then responds.
* ``outgoing_rounds.py`` and ``incoming_rounds.py``: a round at the leader, and at a follower.
* ``write_behind.py`` and ``journal_checkpoints.py`` bring the segments up to date later.
* ``maintenance.py`` applies retention. ``data_directory.py``, ``spare_space.py``,
  ``size_limits.py`` and ``reclaiming.py`` deal with a lack of space.
"""
