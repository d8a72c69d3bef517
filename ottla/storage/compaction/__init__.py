"""Log compaction, which keeps only the latest record of each key, and the erasure of records.

Read in this order:

* ``planning.py``: when a log is due, and which segments become one.
* ``compaction.py``: one pass, with ``latest_offsets.py`` and ``batch_filter.py``.
* ``erasing.py``: a pass that removes the records of erasures instead.
* ``rewriter.py`` and ``segment_writer.py``: how both make a new segment.
"""
