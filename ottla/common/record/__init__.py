"""The bytes of a record batch: parse, check, re-stamp, build, iterate.

Read in this order:

* ``batch.py``: the header, which is all that a broker usually reads.
* ``validation.py``: what a broker accepts.
* ``builder.py`` and ``reader.py`` write and read the records inside, with ``varint.py`` and
  ``compression.py``. They are the only code that knows that format, and are compiled.
* ``transaction_markers.py``, ``keys.py``, ``packed.py``, ``editing.py`` and ``rewriting.py``:
  where a broker does look inside.
"""
