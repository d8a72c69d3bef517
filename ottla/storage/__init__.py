"""One partition's log on a file system, in Kafka's file formats.

Read in this order:

* ``format.py`` and ``segment``: the files.
* ``log``: one partition.
* ``journal`` makes small appends to many logs durable, and ``directory`` opens and recovers them
  all.
* ``compaction``, ``keys`` and ``chunks``: what is derived from a log.
"""
