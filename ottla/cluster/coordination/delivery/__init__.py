"""The shell that delivers the partitions which this broker leads to share groups.

Read in this order:

* ``service.py`` opens a ``session.py`` for each member.
* ``acquisition.py`` fills a response from each ``partition.py``, whose batches are in
  ``windows.py``.
* ``stored_state.py`` and ``group.py`` store the progress at the coordinator.
* ``dead_letters.py``, ``jobs.py`` and ``retention.py``: jobs that fail, are cancelled, or would be
  deleted. ``job_errors.py`` drops the errors of erased jobs, which ``originals.py`` finds.
"""
