"""Encodes and decodes the keys and values of records by a schema, in Confluent's wire format.

Read in this order:

* ``framing.py``, ``base.py`` and ``formats.py``: how a record finds its codec, which is
  ``avro.py``, ``protobuf.py`` or ``json_schema.py``.
* ``shapes.py`` describes an application's class, and ``schema_types.py`` a schema.
* ``storing.py`` and ``loading.py`` build one function in each direction from the two, and
  ``binding.py`` joins them with the format's library.
* ``second_attempt.py``, ``tolerant_types.py`` and ``reviewing.py``: for a value that those reject.
"""
