"""Bugs that are planted on purpose, to verify that the simulation finds them.

Read in this order:

* ``fault.py`` describes one: its faulty part, where it is sought, and the invariant that finds it.
* ``catalogue.py`` lists them all, with ``key_faults.py`` and ``queue_faults.py``.
* The other modules have the faulty parts of one area each. ``in_journal.py`` is a short example.
"""
