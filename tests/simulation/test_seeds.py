"""Whole clusters keep their promises through the faults of a few seeds, and a seed is a history."""

import os
import subprocess
import sys

import pytest

from ottla.model.replacing import replace
from simulation.profiles import (
    ARCHIVE,
    COMPACTION,
    DISASTERS,
    MOVES,
    PROFILES,
    QUEUES,
    RESTARTS,
    SCHEMAS,
    TRANSACTIONS,
    VOTERS,
    WRONG_FILES,
)
from simulation.scenario import Profile, run_seed
from simulation.workloads.job_operators import OperatedQueueWorkload, OperatedScheduleWorkload

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

SEEDS_PER_TEST = 3
SHORT = Profile(duration_ms=(3_000, 3_000), members=1.0, transactions=1.0)
PRINT_DIGEST = """
from simulation.scenario import Profile, run_seed
outcome = run_seed(7, Profile(duration_ms=(3_000, 3_000), members=1.0, transactions=1.0))
print(outcome.digest, outcome.events)
"""


@pytest.mark.parametrize("first", range(1, 10, SEEDS_PER_TEST))
def test_no_promise_is_broken(first: int) -> None:
    for seed in range(first, first + SEEDS_PER_TEST):
        outcome = run_seed(seed)

        assert outcome.violation is None, f"seed {seed}: {outcome.violation}"


@pytest.mark.parametrize("seed", range(1, 4))
def test_no_promise_of_transactions_is_broken(seed: int) -> None:
    outcome = run_seed(seed, TRANSACTIONS)

    assert outcome.violation is None, f"seed {seed}: {outcome.violation}"


def test_no_promise_is_broken_while_logs_are_compacted():
    outcomes = [run_seed(seed, COMPACTION) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    assert all(outcome.counts["compaction.finished"] for outcome in outcomes)


def test_simulated_producer_leaves_no_gap_after_a_rejected_batch():
    assert run_seed(1798677764, COMPACTION).violation is None


@pytest.mark.parametrize("seed", range(1, 3))
def test_no_promise_is_broken_by_wrong_files(seed: int) -> None:
    outcome = run_seed(seed, WRONG_FILES)

    assert outcome.violation is None, f"seed {seed}: {outcome.violation}"


def test_no_promise_of_share_groups_is_broken():
    outcomes = [run_seed(seed, QUEUES) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    assert sum(outcome.counts["dead letters"] for outcome in outcomes)


@pytest.mark.slow
def test_every_job_is_accounted_for_beside_operators():
    services = ((1.0, OperatedQueueWorkload), (1.0, OperatedScheduleWorkload))

    outcomes = [run_seed(seed, replace(QUEUES, services=services)) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    for counted in ("cancelled jobs", "advanced jobs", "purged jobs"):
        assert any(outcome.counts[counted] for outcome in outcomes), counted


def test_no_promise_is_broken_while_segments_are_archived():
    outcomes = [run_seed(seed, ARCHIVE) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    assert all(outcome.counts["archived chunks"] for outcome in outcomes)


def test_only_lost_chunks_are_lost_in_disasters():
    outcomes = [run_seed(seed, DISASTERS) for seed in range(1, 7)]

    assert [outcome.violation for outcome in outcomes] == [None] * 6
    for counted in ("harmed objects", "repairs", "older copies", "restored archives"):
        assert any(outcome.counts[counted] for outcome in outcomes), counted


def test_copy_keeps_later_uploads_before_it_has_renewed_its_claim():
    assert run_seed(46, DISASTERS).violation is None


def test_replica_of_a_restored_cluster_may_restart_at_the_end_of_the_archive():
    assert run_seed(1798832906, DISASTERS).violation is None


def test_round_may_follow_a_sync_whose_result_is_not_delivered_yet():
    assert run_seed(1798703641, PROFILES["overload"]).violation is None


def test_no_job_runs_twice_in_rolling_restarts():
    outcomes = [run_seed(seed, RESTARTS) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    for counted in ("jobs of real consumers", "stops"):
        assert sum(outcome.counts[counted] for outcome in outcomes)


@pytest.mark.slow
def test_no_promise_of_the_schema_registry_is_broken():
    outcomes = [run_seed(seed, SCHEMAS) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    for counted in ("schema versions", "incompatible schemas", "retired schema ids"):
        assert sum(outcome.counts[counted] for outcome in outcomes)


def test_copies_equal_their_sources_at_the_promotion():
    outcomes = [run_seed(seed, PROFILES["mirrors"]) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    for counted in ("mirrored records", "writes rejected by copies", "promotions", "backups"):
        assert any(outcome.counts[counted] for outcome in outcomes), counted


@pytest.mark.slow
def test_advice_of_the_blockers_leads_from_mistakes_to_an_exact_promotion():
    outcomes = [run_seed(seed, PROFILES["mirror-mistakes"]) for seed in (1, 2)]

    assert [outcome.violation for outcome in outcomes] == [None] * 2
    for counted in ("topics of the same name", "groups in both clusters", "diverged groups"):
        assert any(outcome.counts[counted] for outcome in outcomes), counted


def test_move_goals_are_reached_during_faults():
    outcomes = [run_seed(seed, MOVES) for seed in range(1, 4)]

    assert [outcome.violation for outcome in outcomes] == [None] * 3
    assert all(outcome.counts["controller.move_goal_reached"] for outcome in outcomes)


def test_no_metadata_is_lost_while_the_voters_change():
    outcomes = [run_seed(seed, VOTERS) for seed in range(1, 8)]

    assert [outcome.violation for outcome in outcomes] == [None] * 7
    assert sum(outcome.counts["voter changes"] for outcome in outcomes) >= 7
    assert sum(outcome.counts["removed servers"] for outcome in outcomes) >= 3


def test_idle_followers_stay_in_sync_however_their_clocks_run() -> None:
    calm = Profile(
        lag_time_max_ms=(1_000, 1_000),
        interval_ms=(1_000_000, 1_000_000),
        duration_ms=(6_000, 6_000),
        pause_max_ms=(4_000, 4_000),
        poll_max_ms=(1_000, 1_000),
        transactions=0.0,
        members=0.0,
        groups=0.0,
        compaction=0.0,
        hanging_disk_drill=0.0,
        topics_max=1,
    )
    for seed in range(1, 4):
        events = run_seed(seed, calm).last_events

        assert not [str(e) for e in events if e.at_ms > 4_000 and "proposes" in e.what]


def test_a_history_has_faults_and_acknowledged_records() -> None:
    outcomes = (run_seed(seed, SHORT) for seed in range(1, 31))

    assert any(outcome.counts["kills"] and outcome.acknowledged for outcome in outcomes)


def test_a_seed_gives_the_same_history_whatever_the_order_of_hashes() -> None:
    here = run_seed(7, SHORT)
    elsewhere = [_digest_with_hash_seed(number) for number in ("1", "2")]

    assert elsewhere == [f"{here.digest} {here.events}"] * 2


@pytest.mark.parametrize("name", PROFILES)
def test_seed_of_each_profile_has_the_same_history_in_another_process(name):
    command = [sys.executable, "-m", "simulation", f"--profile={name}", "--seeds=2"]

    printed = subprocess.check_output(
        [*command, "--verbose"], env=os.environ | {"PYTHONHASHSEED": "1"}, text=True
    )

    assert f"digest {run_seed(2, PROFILES[name]).digest:08x}" in printed


def test_another_seed_gives_another_history() -> None:
    assert run_seed(7, SHORT).digest != run_seed(8, SHORT).digest


def _digest_with_hash_seed(hash_seed: str) -> str:
    environment = os.environ | {"PYTHONHASHSEED": hash_seed}
    done = subprocess.run(
        [sys.executable, "-c", PRINT_DIGEST],
        env=environment,
        capture_output=True,
        text=True,
        check=True,
        timeout=50,
    )
    return done.stdout.strip()
