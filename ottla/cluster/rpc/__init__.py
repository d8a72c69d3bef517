"""Calls between brokers over gRPC: both ends and the messages.

Read in this order:

* ``channels.py``, ``signing.py`` and ``guard.py``: how any call is made and authenticated.
* ``lags.py`` is a short example: most modules have both ends of one service.
* ``replication.py``, ``quorum.py`` and ``controller.py``: the calls that a cluster cannot run
  without.
* ``multiplexing.py``: many calls on one stream.
"""
