"""Backups that are taken during faults are consistent cuts, and their seeds can be played again."""

import pytest

from simulation.profiles import BACKUPS
from simulation.scenario import run_seed

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def test_restored_backups_keep_their_promises():
    outcomes = [run_seed(seed, BACKUPS) for seed in range(1, 5)]

    assert [outcome.violation for outcome in outcomes] == [None] * 4
    assert sum(outcome.counts["backups"] for outcome in outcomes) > len(outcomes)
    assert any(outcome.counts["restored deleted topics"] for outcome in outcomes)


def test_seed_with_backups_has_one_history():
    assert run_seed(1, BACKUPS).digest == run_seed(1, BACKUPS).digest
