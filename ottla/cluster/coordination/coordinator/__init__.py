"""The groups that this broker coordinates; runs :mod:`ottla.coordinator`.

Read in this order:

* ``machine.py``: what the shell expects of a state machine.
* ``shard.py`` runs one on its ``log.py``, after ``loading.py``. ``shards.py`` has all that this
  broker leads.
* ``service.py`` and ``group_shard.py``: the requests of groups. ``find_coordinator.py`` routes
  them.
* ``diverged_offsets.py``, ``loss_watch.py`` and ``lags.py`` compare the offsets with their logs.
"""
