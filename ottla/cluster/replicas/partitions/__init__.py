"""Partitions hosted by this broker: role, log, truncation, retention.

Read in this order:

* ``partition.py``: one replica, as leader or ``follower.py``. ``replica_manager.py`` creates them,
  as ``image_change.py`` decides.
* :mod:`ottla.cluster.replicas.rounds` makes appends durable and commits them. ``readers.py`` then
  wakes the consumers.
* ``maintenance.py`` applies retention. ``data_directory.py``, ``spare_space.py``,
  ``size_limits.py`` and ``reclaiming.py`` deal with a lack of space.
"""
