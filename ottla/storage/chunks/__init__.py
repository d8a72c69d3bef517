"""Chunks: the batches of a range of offsets, as backups and the archive store them.

Read in this order:

* ``chunk.py`` and ``writer.py``: what a chunk is, and how it is made. ``batches.py`` and
  ``copy.py`` read one.
* ``manifest.py``, ``names.py`` and ``description.py``: how an archive keeps them.
* ``candidates.py``, ``rebuilding.py`` and ``pieces.py``: repairs.
"""
