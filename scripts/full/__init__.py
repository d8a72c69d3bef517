"""The program behind ``.ci/full``. It needs only git and the standard library.

Read in this order:

- :mod:`scripts.full.parts` lists the parts, with their commands and durations;
- :mod:`scripts.full.source` decides which files a part's result belongs to;
- :mod:`scripts.full.running` runs one part within its limit, and judges it;
- ``__main__`` selects the parts, and keeps their results.
"""
