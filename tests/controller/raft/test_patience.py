"""A quorum that needs a slow voter keeps a leader, and a healthy one fails over as fast as ever."""

import pytest

from ottla.controller.raft.consensus import Outcome, Role
from ottla.controller.raft.patience import PATIENCE_MAX_MS, Patience
from tests.controller.raft.cluster import Cluster

STEP_MS = 50


def run_beside(cluster, slow, *, sync_ms, for_ms):
    """After each of its syncs, ``slow`` takes, does and sends nothing for ``sync_ms``."""
    engine, blocked_until_ms = cluster.engines[slow], 0
    others = [each for each in cluster.engines if each != slow]
    of_slow = [(slow, each) for each in others] + [(each, slow) for each in others]
    for _ in range(0, for_ms, STEP_MS):
        cluster.clock.advance(STEP_MS)
        cluster.tick(*others)
        cluster.deliver_all(without=of_slow)
        if cluster.clock.now_ms() >= blocked_until_ms:
            syncs = engine.statistics().syncs
            for direction in of_slow:  # first what it has sent, then what waits for it
                while direction in cluster.network.busy_directions():
                    cluster.network.deliver(*direction)
            engine.tick()
            if engine.statistics().syncs > syncs:
                blocked_until_ms = cluster.clock.now_ms() + sync_ms


def after_a_crash_beside_a_slow_voter(sync_ms, seed=0):
    cluster = Cluster(3, seed=seed)
    cluster.elect(1)
    cluster.crash(1)
    run_beside(cluster, 3, sync_ms=sync_ms, for_ms=3_000 + 8 * sync_ms)
    return cluster


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("sync_ms", [1_200, 2_000, 10_000])
def test_slow_voter_elects_and_keeps_a_leader(sync_ms, seed):
    cluster = after_a_crash_beside_a_slow_voter(sync_ms, seed)
    (leader,) = cluster.leaders()
    term, answers = cluster.engines[leader].term, []

    for number in range(3):
        answers.append(cluster.propose(leader, f"entry {number}"))
        run_beside(cluster, 3, sync_ms=sync_ms, for_ms=3 * sync_ms)

    assert [each.outcome for each in answers] == [Outcome.APPLIED] * 3
    assert cluster.engines[leader].term == term


def test_leader_steps_down_as_early_as_ever_once_its_voters_are_fast_again():
    cluster = after_a_crash_beside_a_slow_voter(2_000)
    cluster.restart(1)
    cluster.run(1_000)
    leader = cluster.leader
    for number in range(5):
        cluster.commit(leader, f"entry {number}")

    cluster.isolate(leader)
    cluster.run(cluster.settings.election_timeout_min_ms + 2 * STEP_MS)

    assert cluster.engines[leader].role is not Role.LEADER


@pytest.mark.extended
def test_followers_replace_a_patient_leader_as_early_as_ever():
    cluster = after_a_crash_beside_a_slow_voter(10_000)
    cluster.restart(1)
    cluster.run(1_000)
    leader = cluster.leader
    silenced = [(leader, each) for each in cluster.ids]

    for _ in range(0, cluster.settings.election_timeout_max_ms + 500, STEP_MS):
        cluster.clock.advance(STEP_MS)
        cluster.tick()
        cluster.deliver_all(without=silenced)

    assert cluster.leaders()[-1] != leader


def test_timeout_grows_with_each_failed_term_up_to_its_bound():
    patience, timeouts_ms = Patience(1_000), []
    for _ in range(4):
        patience.stopped_leading(has_majority=False)
        timeouts_ms.append(patience.timeout_ms)

    assert timeouts_ms == [4_000, 16_000, PATIENCE_MAX_MS, PATIENCE_MAX_MS]
