"""The client of a schema registry, and keys and values that are encoded by its schemas.

Read in this order:

* ``registry.py`` and ``transport.py``: the calls to a registry.
* ``writing.py`` and ``reading.py``: a producer's and a consumer's typed values. ``deriving.py``
  makes a schema from a class.
* ``decoder.py``: any record as JSON, for people.
* ``copy_plan.py`` and ``copying.py``: from one registry to another.
"""
