"""The worker, and the share consumer that it is built on.

* ``worker``: the public class; ``job``: what the application's function receives.
* ``handler`` calls that function, within its ``time_limit``; ``slots`` runs the calls in tasks or
  threads, and ``prefetch`` decides how many jobs may wait for a slot.
* ``consumer`` receives and acknowledges records, with one ``stream`` to each leader and a
  ``membership`` in the group. ``locks`` and ``credit`` are its state machines.
"""
