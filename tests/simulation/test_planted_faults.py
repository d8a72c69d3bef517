"""The simulation finds known mistakes in the protocols, each within a bounded number of seeds."""

from __future__ import annotations

import pytest

from ottla.simulation.faults.planted.catalogue import PLANTED_FAULTS
from ottla.simulation.scenario import Outcome, run_seed

pytestmark = pytest.mark.slow

SEED_TIMEOUT_S = 120
"""Any change can move a fault to a later seed, so the time allowed grows with their number."""
SEARCHES = [
    pytest.param(name, marks=pytest.mark.timeout(SEED_TIMEOUT_S * planted.seeds_max))
    for name, planted in PLANTED_FAULTS.items()
]


@pytest.mark.parametrize("name", SEARCHES)
def test_a_planted_fault_is_found(name: str) -> None:
    planted = PLANTED_FAULTS[name]

    found = _first_found(name)

    assert found is not None, f"{name} was not found in {planted.seeds}"
    assert found.violation is not None
    assert found.violation.invariant in planted.found_by, found.violation


def _first_found(name: str) -> Outcome | None:
    planted = PLANTED_FAULTS[name]
    for seed in planted.seeds:
        outcome = run_seed(seed, planted.profile)
        if outcome.violation is not None:
            return outcome
    return None
