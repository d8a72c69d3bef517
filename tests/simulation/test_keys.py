"""Reads by key and conditional appends stay linearizable through the faults of a few seeds."""

import pytest

from ottla.model.replacing import replace
from simulation.profiles import KEYS
from simulation.scenario import run_seed
from simulation.workloads.key_workload import KeyWorkload

pytestmark = pytest.mark.timeout(300)


@pytest.mark.slow
def test_history_of_one_seed_is_linearizable():
    assert run_seed(4, KEYS).violation is None


@pytest.mark.slow
def test_seeds_reach_rebuilds_and_all_that_runs_beside_the_index():
    unseen = {
        *("key_index.rebuilding", "compaction.finished", "expired segments", "deletions"),
        *("unknown outcomes", "aborted transactions", "backups", "restored topics"),
        *("reassignments", "controller.move_goal_reached", "reads at deposed leaders"),
        *("keys expired on demand", "listings of several pages"),
    }
    for seed in range(1, 60):
        outcome = run_seed(seed, KEYS)
        assert outcome.violation is None, f"seed {seed}"
        if not (unseen := {kind for kind in unseen if not outcome.counts[kind]}):
            break

    assert not unseen


class _Idle(KeyWorkload):
    def start(self, site):
        super().start(site)
        for client in self._clients:
            client.pause()


@pytest.mark.slow
def test_run_without_requests_fails():
    outcome = run_seed(1, replace(KEYS, services=((1.0, _Idle),)))

    assert outcome.violation.invariant == "ProvesEnough"
