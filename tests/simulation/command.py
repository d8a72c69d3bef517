"""Runs the simulation's command in the test's process."""

import pytest

from simulation.__main__ import simulate


def run(arguments):
    """Return the exit status."""
    with pytest.raises(SystemExit) as ended:
        simulate(arguments)
    return ended.value.code
