"""``ottla erase``: removes chosen records from every copy in the cluster, and reports on that.

No message names a key, because messages end up in logs. A key is identified by its place in the
command line or in the file.

Read in this order: ``commands.py`` parses the options, with ``conditions.py`` and ``key_file.py``.
``run.py`` starts an erasure, after ``preview.py`` has counted its records with ``key_search.py``
and ``field_search.py``. ``status.py`` stores it beside the backups, and reports on it.
"""
