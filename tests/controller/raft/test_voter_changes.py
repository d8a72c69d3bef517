"""The voters change one at a time by the seven rules, through truncation, snapshots and crashes."""

import pytest

from ottla.controller.raft.consensus import Outcome, Role
from ottla.controller.raft.engine import JOURNAL_FILE, SNAPSHOT_DIRECTORY
from ottla.controller.raft.journal_format import decode_records, split_groups
from ottla.controller.raft.messages import VotersCommitted
from ottla.controller.raft.snapshots import FILE_HEADER, Snapshot, SnapshotId
from ottla.controller.raft.voters import VOTERS_MAX, Voter, VoterChange, VoterSet
from ottla.model.errors import StorageError
from simulation.machines.disk import SimulatedCrash
from tests.controller.raft.cluster import DIRECTORY, Answer, Cluster


def led_by_first(voters, observers=0):
    cluster = Cluster(voters, observers=observers, links_observers=True)
    cluster.elect(1)
    return cluster


def change(cluster, leader, *voters):
    answer = cluster.propose_voters(leader, *voters)
    cluster.tick(leader)
    cluster.deliver_all()
    assert answer.outcome is Outcome.APPLIED, answer


def rejection(cluster, leader, *voters):
    before = latest(cluster, leader)
    answer = cluster.propose_voters(leader, *voters)
    cluster.tick(leader)
    assert (answer.outcome, latest(cluster, leader)) == (Outcome.REFUSED, before)
    return answer.value.decode()


def latest(cluster, node):
    return cluster.engines[node].known_voters.latest.ids


def exchange(cluster, leader, *peers):
    """Deliver the leader's messages to these peers, and their responses."""
    cluster.tick(leader)
    for peer in peers:
        cluster.network.deliver(leader, peer)
        cluster.tick(peer)
        cluster.network.deliver(peer, leader)
    cluster.tick(leader)


def compact(cluster, node):
    cluster.commit(node, *(f"entry {number} {cluster.clock.now_ms()}" for number in range(10)))
    cluster.engines[node].begin_snapshot()
    cluster.tick(node)


def test_one_voter_is_replaced_by_three_others():
    cluster = led_by_first(1, observers=3)
    cluster.commit(1, "first")
    for voters in ((1, 2), (1, 2, 3), (1, 2, 3, 4)):
        change(cluster, 1, *voters)
    cluster.crash(1)
    leader = cluster.leader
    cluster.run(200)

    change(cluster, leader, 2, 3, 4)

    cluster.crash(leader)
    cluster.commit(cluster.leader, "last")
    texts = cluster.machines[cluster.leader].texts()
    assert (texts[0], texts[-1]) == ("first", "last")


@pytest.mark.parametrize("voters", [(1, 2, 3, 4, 5), (1, 2, 4), (1,), (1, 2, 3)])
def test_change_must_differ_by_exactly_one_voter(voters):
    assert "one voter at a time" in rejection(led_by_first(3, observers=2), 1, *voters)


def test_new_leader_changes_nothing_before_it_has_committed_an_entry():
    cluster = led_by_first(3, observers=1)
    cluster.crash(1)
    while not cluster.leaders():
        cluster.clock.advance(50)
        for source, target in cluster.network.busy_directions():
            cluster.network.deliver(source, target)
        cluster.tick()

    assert "since its election" in rejection(cluster, cluster.leader, 2, 3)


def test_second_change_waits_for_the_commit_of_the_first():
    cluster = led_by_first(3, observers=2)
    cluster.propose_voters(1, 1, 2, 3, 4)

    assert "is not committed" in rejection(cluster, 1, 1, 2, 3, 4, 5)


def test_observer_that_lags_is_added_once_it_has_caught_up():
    cluster = led_by_first(3, observers=1)
    for number in range(10):
        cluster.propose(1, f"{number}" * 50)
    exchange(cluster, 1, 2, 3)
    assert "broker 4 has not caught up" in rejection(cluster, 1, 1, 2, 3, 4)

    cluster.deliver_all()

    change(cluster, 1, 1, 2, 3, 4)


def test_change_that_leaves_no_running_majority_is_rejected():
    cluster = led_by_first(3)
    cluster.crash(3)

    assert "cannot reach broker 3" in rejection(cluster, 1, 1, 3)
    change(cluster, 1, 1, 2)


def test_change_that_leaves_no_responsive_majority_is_rejected():
    cluster = led_by_first(3)
    for _ in range(20):
        cluster.clock.advance(100)
        exchange(cluster, 1, 2)

    assert "no recent response from broker 3" in rejection(cluster, 1, 1, 3)


def test_change_that_was_decided_in_another_term_is_rejected():
    cluster, answer = led_by_first(1, observers=1), Answer()
    engine = cluster.engines[1]
    stale = VoterChange(term=engine.term - 1, cluster_id="c", voters=(Voter(1), Voter(2)))

    engine.change_voters(stale, b"stale", answer)

    cluster.tick(1)
    assert (answer.value, latest(cluster, 1)) == (b"NOT_CONTROLLER", {1})


def test_addition_commits_only_by_a_majority_of_the_new_voters():
    cluster = led_by_first(3, observers=1)
    answer = cluster.propose_voters(1, 1, 2, 3, 4)

    exchange(cluster, 1, 2)
    assert answer.outcome is None

    exchange(cluster, 1, 4)
    assert answer.outcome is Outcome.APPLIED


@pytest.mark.parametrize("restarts", [False, True])
def test_previous_voters_count_again_after_a_truncation(restarts):
    cluster = led_by_first(3, observers=1)
    cluster.propose_voters(1, 1, 2, 3, 4)
    exchange(cluster, 1, 4)
    cluster.isolate(1)
    cluster.isolate(4)
    assert latest(cluster, 1) == latest(cluster, 4) == {1, 2, 3, 4}
    cluster.elect(2)

    cluster.heal(1)
    cluster.heal(4)
    cluster.run(300)
    if restarts:
        cluster.restart(4)

    assert latest(cluster, 1) == latest(cluster, 4) == {1, 2, 3}
    assert cluster.engines[4].role is Role.OBSERVER


def test_observer_votes_before_it_has_the_entry_that_adds_it():
    cluster = led_by_first(1, observers=1)
    cluster.propose_voters(1, 1, 2)
    cluster.tick(1)

    cluster.restart(1)

    assert (latest(cluster, 1), latest(cluster, 2)) == ({1, 2}, {1})
    cluster.commit(cluster.leader, "after")


def test_voter_that_missed_a_change_elects_and_follows_the_added_voter():
    cluster = led_by_first(3, observers=1)
    cluster.isolate(3)
    change(cluster, 1, 1, 2, 3, 4)
    cluster.crash(1)
    cluster.heal(3)

    cluster.elect(4)

    assert cluster.engines[3].leader == 4


def test_leader_is_elected_if_the_old_one_dies_while_it_removes_a_voter():
    cluster = led_by_first(3, observers=1)
    change(cluster, 1, 1, 2, 3, 4)
    cluster.propose_voters(1, 1, 2, 3)
    exchange(cluster, 1, 4)

    cluster.crash(1)

    cluster.commit(cluster.leader, "after")


def test_leader_resigns_so_that_its_successor_can_remove_it():
    cluster = led_by_first(3)

    assert "has resigned" in rejection(cluster, 1, 2, 3)

    cluster.run(cluster.settings.election_timeout_min_ms // 2)
    (successor,) = cluster.leaders()
    change(cluster, successor, 2, 3)
    assert cluster.engines[1].role is Role.OBSERVER


def test_removed_voter_that_missed_its_removal_learns_it_without_a_leader():
    cluster = led_by_first(3)
    cluster.isolate(3)
    change(cluster, 1, 1, 2)
    cluster.crash(1)

    cluster.heal(3)
    cluster.run(5_000)

    assert cluster.leaders() == []
    assert cluster.restart(3).role is Role.OBSERVER


def test_leader_that_missed_a_committed_change_steps_down():
    cluster = led_by_first(3)
    newer = VoterSet(99, (Voter(1), Voter(2)), "c")

    cluster.engines[1].receive(2, cluster.network.link(1, 2), VotersCommitted(newer))

    assert cluster.engines[1].role is Role.OBSERVER


def test_voters_survive_compaction_and_a_restart():
    cluster = led_by_first(1, observers=1)
    change(cluster, 1, 1, 2)
    index = cluster.engines[1].known_voters.latest.index
    compact(cluster, 1)
    cluster.crash(1)

    engine = cluster.start(1)

    assert engine.statistics().base_index > index
    assert engine.known_voters.committed.ids == {1, 2}


def test_snapshot_carries_the_voters_to_a_lagging_node():
    cluster = led_by_first(1, observers=2)
    cluster.isolate(3)
    change(cluster, 1, 1, 2)
    compact(cluster, 1)
    cluster.connect(3, 1)
    cluster.tick(1)
    cluster.network.under_way[1, 3].clear()  # the announcement of the voters

    cluster.run(500)

    assert cluster.engines[3].statistics().snapshot_index
    assert cluster.restart(3).known_voters.committed.ids == {1, 2}


@pytest.mark.parametrize("victim", [1, 2])
@pytest.mark.parametrize("operation", range(1, 4))
def test_power_loss_at_any_write_of_a_change_leaves_one_set(victim, operation):
    cluster = led_by_first(1, observers=1)
    disk = cluster.disks[victim]
    disk.crash_at_operation = disk.operations + operation

    with pytest.raises(SimulatedCrash):  # noqa: PT012 -- whichever step writes
        change(cluster, 1, 1, 2)
        cluster.commit(1, "during")
    cluster.restart(victim)

    cluster.run(3_000)
    cluster.commit(cluster.leader, "after")
    assert latest(cluster, 1) == latest(cluster, 2)


def test_files_keep_their_earlier_format_until_the_voters_change():
    cluster = led_by_first(3)
    compact(cluster, 1)
    disk = cluster.disks[1]

    (snapshot,) = disk.list(DIRECTORY / SNAPSHOT_DIRECTORY)
    groups, _ = split_groups(disk.read(DIRECTORY / JOURNAL_FILE))

    assert disk.read(DIRECTORY / SNAPSHOT_DIRECTORY / snapshot).startswith(FILE_HEADER)
    assert VoterSet not in {type(record) for group in groups for record in decode_records(group)}


def test_checksum_of_a_snapshot_covers_its_voters():
    snapshot = Snapshot.of(SnapshotId(9, 2), b"state", VoterSet(5, (Voter(1),), "cluster"))
    assert Snapshot.parse(snapshot.content) == snapshot
    assert snapshot.state == b"state"

    with pytest.raises(StorageError, match="wrong checksum"):
        Snapshot.parse(snapshot.content.replace(b"cluster", b"clutter"))


@pytest.mark.parametrize("ids", [(2, 1), (1, 1), (-1,), range(VOTERS_MAX + 1)])
def test_invalid_set_of_voters_is_rejected(ids):
    with pytest.raises(ValueError, match="invalid"):
        VoterSet(5, tuple(map(Voter, ids)))
