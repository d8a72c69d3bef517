"""The simulation finds known mistakes in the protocols, each within a bounded number of seeds."""

import pytest

from simulation.faults.planted.catalogue import PLANTED_FAULTS
from simulation.scenario import run_seed
from simulation.world import Violation

SEED_TIMEOUT_S = 120
"""Any change can move a fault to a later seed, so the time allowed grows with their number."""
SEARCHES = [
    pytest.param(name, marks=pytest.mark.timeout(SEED_TIMEOUT_S * planted.seeds_max))
    for name, planted in PLANTED_FAULTS.items()
]


@pytest.mark.slow
@pytest.mark.parametrize("name", SEARCHES)
def test_a_planted_fault_is_found(name: str) -> None:
    planted, others = PLANTED_FAULTS[name], {}

    for seed in planted.seeds:
        if (violation := run_seed(seed, planted.profile).violation) is not None:
            if planted.is_found_by(violation):
                return
            others[seed] = violation

    pytest.fail(f"{name} was not found in {planted.seeds}; other violations: {others}")


@pytest.mark.parametrize("invariant", ["BrokerKeepsRunning", "NothingUnexpected", "Recovers"])
def test_an_unrelated_error_finds_no_planted_fault(invariant: str) -> None:
    violation = Violation(invariant, "KeyError: 'typo'")

    assert [name for name, it in PLANTED_FAULTS.items() if it.is_found_by(violation)] == []
