"""The figures of docs/benchmarks.md and the README: a selection from :mod:`benchmarks.peers`."""
