"""The source over Kafka's protocol: Apache Kafka 3 and later, or Ottla's Kafka listener.

``properties.py`` and ``keystores.py`` read a client's file. ``connection.py`` logs in and sends one
request at a time, and ``source.py`` has the requests. Libraries do not expose whole batches, so
this is a client of its own, on :mod:`ottla.common.wire`.
"""
