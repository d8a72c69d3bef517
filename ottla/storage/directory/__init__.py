"""The data directory of a broker: which logs it holds, and its checkpoints.

Read in this order:

* ``log_manager.py``: all logs of the directory, in their ``partition_directories.py``.
* ``claim.py``, ``copy_detection.py``, ``checkpoints.py`` and ``journal_recovery.py``: what a start
  checks and repairs, and notes in its ``opening_report.py``.
* ``log_creation.py``, ``log_retention.py`` and ``log_removals.py``: logs and segments that come and
  go.
"""
