"""Seeds of randomized tests: a few for ``make test``, the rest for ``make slow``."""

import pytest


def seeds(count, *, quick, first=0):
    """Return ``count`` seeds, of which ``make test`` runs the first ``quick``."""
    numbers = range(first, first + count)
    return [*numbers[:quick], *(pytest.param(n, marks=pytest.mark.slow) for n in numbers[quick:])]
