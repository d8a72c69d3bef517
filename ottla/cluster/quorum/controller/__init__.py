"""Runs :mod:`ottla.controller`, finds the current controller, and stays registered with it.

Read in this order:

* ``driver.py`` runs the controller on the quorum's leader, and ``client.py`` reaches it from any
  broker.
* ``registration.py``, ``heartbeats.py`` and ``lease.py``: a broker's side of its session.
  ``broker_sessions.py`` has the controller's.
* ``leader_balance.py`` and ``replica_moves.py``: what the controller does unasked.
* ``stall_handoff.py``, ``disk_full_handoff.py`` and ``stale_watch.py``: a broker in trouble.
"""
