"""Consumer groups and their committed offsets, as replicated state machines.

Read in this order:

* ``requests.py`` and ``effects.py``: the input and the output of a ``shard.py``.
* ``serving.py`` finds a request's group in ``group_table.py``. ``classic``, ``consumer`` and
  ``share`` have one type of group each, and ``mixed`` converts between the first two.
* ``offsets.py``, ``pending_offsets.py``, ``expiry.py`` and ``known_logs.py``: committed offsets.
* ``records.py`` and ``loading.py``: the log. ``stored_time.py`` explains its timestamps.
* ``transactions`` and ``scheduling``: two other state machines with the same shell.
* ``delivery``: the state machine that delivers one partition's records to a share group.
"""
