"""Consensus: its interface, and the hardened pysyncobj engine behind it. Independent of topics.

Read in this order:

* ``consensus.py``: the interface, which ``engine.py`` implements.
* ``stock.py`` and ``hardened.py``: what is used of pysyncobj, and what is replaced.
* ``elections.py``, ``leading.py``, ``following.py`` and ``append_rules.py``: Raft's rules, on
  ``state.py``.
* ``journal.py`` and ``snapshots.py``: what is stored.
* ``voter_changes.py``: changes of membership.
"""
