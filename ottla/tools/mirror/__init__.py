"""Copies topics from Kafka, or from another Ottla, with their offsets: ``ottla mirror``.

The mirror is a client of both clusters, and keeps no files. A copy's end offset is its checkpoint,
and its settings hold the rest (``origin.py``). The brokers guarantee that only mirrors write to a
copy, that each offset is written once, and that a group which has moved keeps its own offsets. So
a mirror may be killed at any moment, and several may run at once.

Read in this order:

* ``source.py`` and ``target.py``: what is asked of the two clusters.
* ``origin.py``, ``batches.py``, ``settings.py`` and ``status.py``: the decisions, without I/O.
* ``copier.py`` moves the batches. ``following.py`` decides which partitions it copies, and from
  where. ``groups.py`` copies offsets, and ``running.py`` repeats all of that.
* ``survey.py`` compares the clusters, for ``preflight.py``, ``status`` and ``promotion.py``.
* ``kafka``: the source over Kafka's protocol.
"""
