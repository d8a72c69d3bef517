"""The figures of docs/benchmarks.md and the README: a selection from :mod:`benchmarks.peers`.

``tables`` decides whether rounds may be published, ``rows`` defines what the tables show,
``pieces`` has the runs that measure it, and ``pages`` writes the results.
"""
