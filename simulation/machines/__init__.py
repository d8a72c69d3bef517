"""What a simulated broker runs on: processes, threads, disks, a network and an object store.

Read in this order:

* ``process.py``, ``machine.py`` and ``node.py``: a process, the machine that outlives it, and
  the starts and crashes of a broker.
* ``broker.py`` wires the production broker to these parts, and ``watched.py`` makes its partitions
  report to the checks.
* ``disk.py`` with ``inodes.py``, ``network.py`` with ``rpc.py``, and ``store.py``: the I/O.
* ``threads.py``, ``compactions.py``, ``uploads.py``, ``key_indexes.py``, ``schema_checker.py`` and
  ``verifier.py`` replace a broker's threads and child processes.
* ``successors.py``: further clusters, which start from what the first one left.
"""
