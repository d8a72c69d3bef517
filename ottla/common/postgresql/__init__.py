"""Writes rows to PostgreSQL, for ``ottla connect load`` and the sink of ``ottla.streams``.

Read in this order:

* ``table.py`` and ``shapes.py``: the columns that a table has, and those that its records need.
* ``rows.py`` converts records to rows, and ``changes.py`` applies them. ``growth.py`` adds and
  widens columns.
* ``exact_values.py``, ``column_types.py`` and ``names.py``: PostgreSQL's rules.
"""
