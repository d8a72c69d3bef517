"""One segment of a log: its batches and its indexes.

Read in this order:

* ``segment.py``: one file of batches, whose newest are in its ``tail.py``.
* ``indexes.py``: ``offset_index.py`` and ``time_index.py``, each an ``entry_file.py``.
* ``reader.py`` reads it, and ``verified_runs.py`` makes that fast.
* ``batch_scan.py`` and ``damage.py``: files that cannot be trusted.
"""
