"""The log of one partition: appending, reading, truncation, recovery, retention.

Read in this order:

* ``log.py``: the interface. ``state.py`` is what its parts share.
* ``appending.py``, with ``producer_state.py`` and ``leader_epochs.py``; then ``durability.py``.
* ``recovery.py``: what a start finds, with ``restart_point.py`` and ``producer_replay.py``.
* ``truncation.py``, ``retention.py``, ``splitting.py`` and ``swapping.py``: the ways in which
  records go.
"""
