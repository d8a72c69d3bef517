"""The bytes of a record batch: parse, check, re-stamp, build, iterate.

Read in this order:

* ``batch.py``: the header, which is all that a broker usually reads.
* ``validation.py``: what a broker accepts.
* ``builder.py`` and ``records.py`` write and read the records inside, with ``varint.py`` and
  ``compression.py``.
* ``transaction_markers.py``, ``keys.py`` and ``rewriting.py``: where a broker does look inside.
"""
