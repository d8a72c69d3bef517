"""Deterministic simulation: whole clusters on simulated I/O, with injected faults and checks.

Read in this order:

* ``world.py`` has the virtual time and all randomness. ``loop.py`` runs asyncio on that time, and
  ``events.py`` adds the brokers' log events to the history.
* ``scenario.py`` runs one seed, and ``profiles.py`` lists the mixes of workloads and faults.
* ``machines``: what the production broker runs on.
* ``workloads``: what clients and operators do.
* ``faults``: what goes wrong meanwhile.
* ``checks``: what must hold regardless.
"""
