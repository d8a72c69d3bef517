"""Subscriptions: the broker that a client is connected to reads, and joins groups, on its behalf.

Read in this order:

* ``service.py`` opens them. There are three kinds: ``plain.py`` without a group, ``ordered.py`` in
  a consumer group, and ``queued.py`` in a share group. ``paused.py`` keeps the first kind between
  polls.
* ``options.py``, ``ledger.py``, ``progress.py``, ``demand.py`` and ``classic_assignment.py``: their
  decisions, without I/O.
* ``calls.py``: how a subscription reaches leaders and coordinators. ``peers.py`` routes the calls,
  and ``relay.py`` serves them, on this broker or another. ``leaves.py`` uses the same calls for any
  member that leaves at its former coordinator.
* ``feeds.py`` shares reads between subscriptions.
"""
