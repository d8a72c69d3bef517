"""Kafka's protocol without a socket: messages, their codec, headers and frames.

Read in this order:

* ``frames.py``: a request's header.
* ``schema.py``: how the generated classes in ``messages`` describe their fields.
* ``codec.py`` encodes them: ``plan.py`` lays out one version, and ``reader.py`` and ``writer.py``
  compile it.
* ``group_records.py`` and ``transaction_records.py``: the coordinators' logs, in the same encoding.
"""
