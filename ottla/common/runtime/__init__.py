"""Interfaces to files, clocks and tasks, and their production implementations.

Read in this order:

* ``files.py``, ``clock.py`` and ``objects.py``: the interfaces that the simulation replaces.
  ``posix.py``, ``system_clock.py`` and ``stores.py`` have the real ones.
* ``tasks.py``, ``logging.py`` and ``purgatory.py``: what most shells use.
* ``scheduler.py`` and ``fair_queue.py`` share the event loop's time.
* ``broker_memory.py``, ``request_memory.py`` and ``response_memory.py`` share the memory.
"""
