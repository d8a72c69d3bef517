"""The Kafka server.

Read in this order:

* ``handling.py``: what a handler is. ``apis.py`` lists them all.
* ``network``: how a request reaches its handler.
* ``data``: Produce and Fetch. The other packages also have one module per request.
"""
