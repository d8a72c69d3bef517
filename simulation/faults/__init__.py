"""What goes wrong in a simulation. No fault exceeds what the cluster promises to survive.

Read in this order:

* ``nemesis.py`` chooses the faults. ``clock_nemesis.py``, ``key_nemesis.py`` and
  ``voter_nemesis.py`` add those of one profile.
* ``wrong_files.py``, ``wrong_journal.py``, ``bad_sectors.py``, ``wrong_clocks.py``,
  ``late_calls.py`` and ``people.py`` carry out the faults that take more than a few lines.
* ``drills.py`` and ``degradations.py``: single faults, which the cluster must handle in time.
* ``planted``: bugs in the broker itself, which test the checks.
"""
