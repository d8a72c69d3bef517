"""The checks of lifetimes and of full disks pass a sound cluster, and find their planted bugs."""

import pytest

from ottla.model.replacing import replace
from simulation.faults.planted.in_lifetimes import LIFETIME_FAULTS
from simulation.machines.machine import Machinery
from simulation.profiles import CLOCKS, FULL_DISKS
from simulation.scenario import run_seed
from simulation.workloads.shortages import REMEDIES

pytestmark = pytest.mark.timeout(600)


@pytest.mark.parametrize("name", ["followed-leap", "no-retention-while-full"])
def test_planted_fault_is_found_in_the_first_seed(name):
    planted = LIFETIME_FAULTS[name]

    violation = run_seed(1, planted.profile).violation

    assert violation is not None
    assert planted.is_found_by(violation), violation


@pytest.mark.slow
@pytest.mark.parametrize("name", LIFETIME_FAULTS)
def test_profile_of_a_planted_fault_passes_without_it(name):
    profile = replace(LIFETIME_FAULTS[name].profile, machinery=Machinery())

    assert run_seed(1, profile).violation is None


@pytest.mark.slow
@pytest.mark.timeout(1_800)  # It plays about 20 seeds, of 10 s of CPU time each.
def test_nothing_goes_early_while_everything_that_is_due_goes():
    unseen = {
        *("wrong clocks", "wrong settings", "clock leaps", "clock.wrong", "settings.not_confirmed"),
        *("drifted clocks", "two clocks", "clock.in_doubt"),
        *("expired segments", "expired archives", "expired offsets", "expired jobs"),
        *("scheduled records", "postponed jobs", "patient transactions", "abandoned transactions"),
    }
    for seed in range(1, 60):
        outcome = run_seed(seed, CLOCKS)
        assert outcome.violation is None, f"seed {seed}"
        if not (unseen := {kind for kind in unseen if not outcome.counts[kind]}):
            break

    assert not unseen


@pytest.mark.slow
@pytest.mark.parametrize("remedy", REMEDIES)
def test_full_cluster_recovers_by_each_remedy(remedy):
    outcome = run_seed(len(REMEDIES) + REMEDIES.index(remedy), FULL_DISKS)

    assert outcome.violation is None
    assert outcome.counts["storage.directory_full"] >= 3
