"""Schemas in Avro, Protobuf and JSON Schema: parsing, identity, compatibility and encoding.

Read in this order:

* ``model.py`` and ``checks.py``: what a registry asks about a schema.
* ``avro_schema.py`` and ``avro_compatibility.py``: the simplest format. Those that begin with
  ``protobuf_`` and ``json_`` have the other two.
* ``worker_process.py`` and ``check_worker.py`` keep that work out of the broker's process.
* ``codec``: the records.
"""
