"""What must hold in a simulation. Each invariant is explained by the module that checks it.

Read in this order:

* While a seed runs, brokers report to the interface in ``watcher.py``. ``invariants.py`` checks
  each report against ``ledger.py``, which has every batch that was written.
* ``archives.py``, ``lifetimes.py``, ``demotions.py`` and ``loss_reports.py`` check one area each in
  the same way.
* Clients record their side in ``history.py``, ``transactions.py``, ``jobs.py`` and
  ``key_history.py``. ``guarantees.py`` judges what clients saw, also those of real clusters.
* At the end, ``recovery.py`` waits for the cluster, and ``checker.py`` compares its logs with that
  history. ``linearizability.py`` judges the keys, and ``restored.py`` the backups.
"""
