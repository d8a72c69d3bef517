"""What clients and operators do in a simulation. A workload also checks its own results.

Read in this order:

* ``clients``: the producers, consumers and workers that all workloads use.
* ``workload.py``: groups and transactions, which a seed of any profile may have.
* ``service_workload.py``: the interface of all other workloads, which a profile lists.
  ``moves.py`` is a short example.
* Then any one area. Most have one module, and these have several:

  * queues: ``queue_workload.py``; also ``backlogs.py``, ``hand_overs.py`` and ``job_operators.py``
  * backups: ``backups.py``, ``changers.py``, ``mistakes.py``
  * the archive: ``archive_workload.py``; after a loss, ``disasters.py``, ``lost_objects.py``,
    ``older_copies.py``
  * keys: ``key_workload.py``, ``key_backups.py``
"""
