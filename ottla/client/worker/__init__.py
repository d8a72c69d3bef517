"""The worker, and the share consumer that it is built on.

Read in this order:

* ``worker.py``: the public class; ``job.py``: what the application's function receives.
* ``handler.py`` calls that function, with ``time_limit.py``. ``slots.py`` runs the calls in tasks
  or threads, and ``prefetch.py`` decides how many jobs may wait for a slot.
* ``consumer.py`` receives and acknowledges records, with one ``stream.py`` to each leader and a
  ``membership.py`` in the group. ``locks.py`` and ``credit.py`` are its state machines.
"""
