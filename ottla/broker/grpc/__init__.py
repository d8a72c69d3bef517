"""The gRPC API of clients: servers, streams, conversion.

Read in this order:

* ``server.py`` and ``calls.py``: the port, and what wraps every method.
* ``topics.py`` is a short example: most modules translate one service, with ``convert.py``.
* ``log.py``, ``produce_stream.py`` and ``fetch_stream.py``: records.
* ``admission.py``, ``admitted_calls.py`` and ``pending_read.py``: how requests are kept within the
  memory.
* ``callers.py``: who is calling. ``relay.py``: the ports whose bytes pass through the event loop.
"""
