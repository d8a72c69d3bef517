"""Calls between brokers over gRPC: both ends and the messages.

Read in this order:

* ``channels.py``, ``signing.py`` and ``guard.py``: how any call is made and authenticated.
  ``serving.py`` is the frame of each unary method.
* ``lags.py`` is a short example: most modules have both ends of one service.
* ``quorum.py``, ``controller.py`` and the package ``follow``: the calls that a cluster cannot run
  without.
* ``multiplexing.py``: many calls on one stream.
"""
