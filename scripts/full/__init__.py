"""The program behind ``.ci/full``. It needs only git and the standard library.

Read in this order:

- :mod:`scripts.full.parts` lists the parts of each tier, with their commands and durations;
- :mod:`scripts.full.running` runs one part within its limit, and judges it;
- :mod:`scripts.full.record` keeps the attempts, and decides which of them still count;
- ``__main__`` selects the parts, and runs them in turn.
"""
