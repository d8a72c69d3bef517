"""Two versions of Ottla, in turns, under the loads of :mod:`benchmarks.peers`."""
