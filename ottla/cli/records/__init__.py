"""`ottla produce` and `ottla consume`.

Read in this order:

* ``produce_run.py`` sends what ``inputs.py`` finds. ``line_records.py``, ``csv_records.py``,
  ``json_records.py`` and ``parquet_records.py`` read one format each.
* ``csv_layout.py`` and ``csv_types.py``: what is inferred about a CSV file.
* ``consume_run.py`` prints records, with ``decoding.py`` and ``format.py``.
* ``sql_run.py`` runs a query. ``produce.py``, ``consume.py`` and ``sql.py`` have only the options.
"""
