"""The cluster's metadata: a state machine behind a consensus interface.

Read in this order:

* ``state.py`` and ``records.py``: the metadata, and how it changes. ``state_machine.py`` applies
  the log that ``raft`` replicates.
* ``controller.py`` turns ``requests.py`` into ``decisions.py``. ``topics.py`` is a typical area.
* ``sessions.py``, ``brokers.py``, ``elections.py`` and ``in_sync_sets.py``: who is alive, and who
  leads.
* ``placement.py`` and ``balancing.py`` choose brokers; ``rebalancing.py`` plans moves, and
  ``mover.py`` starts them.
* ``suspects.py``, ``degradation.py`` and ``demotions.py``: slow brokers. ``agreement.py``: wrong
  clocks and settings.
"""
