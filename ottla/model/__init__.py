"""Shared values: ids, errors, limits and the cluster image. No behaviour beyond arithmetic.

Read in this order:

* ``ids.py``, ``errors.py`` and ``limits.py``, which almost every module uses.
* ``image.py``: the metadata that every broker has. ``metadata_levels.py`` explains how it may be
  extended.
* Each other module belongs to one feature, and is best read with that.
"""
