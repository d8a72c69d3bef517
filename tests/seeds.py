"""Seeds of randomized tests: a few for ``make test``, the rest for ``make slow``."""

import pytest


def slow(*values):
    """Return a parameter whose test only ``make slow`` runs."""
    return pytest.param(*values, marks=pytest.mark.slow)


def seeds(count, *, quick, first=0):
    """Return ``count`` seeds, of which ``make test`` runs the first ``quick``."""
    return [seed if seed - first < quick else slow(seed) for seed in range(first, first + count)]
