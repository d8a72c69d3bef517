"""The loader of ``ottla connect load``, which copies topics to tables of PostgreSQL.

A task of Kafka Connect runs it as a child process (``LoaderTask.java``). It writes rows with
:mod:`ottla.common.postgresql`. Read it in this order:

* ``messages.py`` and ``__main__.py``: what the task and the loader tell each other.
* ``loader.py``: which topics are read, and from where; ``ledger.py`` stores that.
  ``draining.py`` keeps the records of a deleted topic out of its successor.
* ``topic_copy.py``: writes one topic's records, or sets them aside in ``dead_letters.py``.
* ``record_changes.py``: what a record does to its row; ``migration.py`` creates and alters tables.
* ``erasures.py``: applies erasures, for which ``row_origins.py`` stores the record of each row.
* ``decoding.py`` and ``schema_shapes.py``: the rows and columns of records.
"""
