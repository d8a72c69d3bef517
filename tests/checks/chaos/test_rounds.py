"""A run of the default length has every kind of fault, and so every kind of network cut."""

import random

import pytest

from tests.checks.chaos.processes import PROCESS_FAULTS
from tests.checks.chaos.rounds import FAULTS, ROUNDS_DEFAULT, choose_faults


@pytest.mark.parametrize(
    ("kinds", "cuts"),
    [(FAULTS, {"isolate", "long cut"}), (PROCESS_FAULTS, {"isolate", "long cut", "deaf", "mute"})],
)
def test_default_run_has_every_network_cut_whatever_the_seed(kinds, cuts):
    for seed in range(100):
        faults = choose_faults(kinds, ROUNDS_DEFAULT, random.Random(seed))

        assert cuts <= {fault.name for fault in faults}
