"""The controller reaches requested move goals a few partitions at a time, and reports stalls."""

import pytest

from ottla.controller.move_watch import STALLED_AFTER_MS
from ottla.controller.mover import HELD_MS
from ottla.controller.recent_responses import RecentResponses
from ottla.controller.requests import AdvanceMoves, CancelMoves, UnregisterBroker
from ottla.controller.snapshot import decode_snapshot, encode_snapshot
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.administration import PlannedMove
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InvalidReplicationFactorError,
    InvalidRequestError,
    InvalidUpdateVersionError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoalKind
from tests.controller.moving import GB, cluster

FACTOR, GROW, DRAIN, REBALANCE, FILL = MoveGoalKind
WEB_0 = TopicPartition("web", 0)


def one_move(size_bytes=1_000):
    """Return a cluster whose only replica is about to be drained from broker 1 to broker 2."""
    metadata = cluster(2, 1, 1)
    metadata.move("web", 1)
    metadata.resize("web", size_bytes)
    metadata.request(DRAIN, 1)
    return metadata


# --- Steps ---


def test_drain_empties_the_broker_and_ends():
    metadata = cluster(4, 12, 3)
    metadata.request(DRAIN, 2)

    metadata.run()

    assert (metadata.replicas(), metadata.goals()) == ({1: 12, 3: 12, 4: 12}, [])
    assert metadata.leaders("web") == {1: 4, 3: 4, 4: 4}
    assert metadata.broker(2).draining


@pytest.mark.parametrize("brokers", [2, 9], ids=["one receiver", "one sender"])
def test_no_broker_copies_more_than_at_once_partitions(brokers):
    metadata = cluster(1, 8, 1)
    for broker in range(2, brokers + 1):
        metadata.start(broker)
    metadata.request(DRAIN, 1, at_once=3)

    metadata.step()
    metadata.step()

    assert len(metadata.moving()) == 3


def test_moves_of_unrelated_brokers_run_in_parallel():
    metadata = cluster(4, 2, 1)
    metadata.move("web", 1)
    metadata.move("web", 2, number=1)
    metadata.request(DRAIN, 1, at_once=1)
    metadata.request(DRAIN, 2, at_once=1)

    metadata.step()

    assert len(metadata.moving()) == 2


def test_changes_of_the_preferred_leader_do_not_wait():
    metadata = cluster(2, 20, 2)
    for number in range(20):
        metadata.move("web", 1, 2, number=number)
    metadata.request(REBALANCE, at_once=1)

    metadata.step()
    metadata.step()

    assert (metadata.leaders("web"), metadata.goals()) == ({1: 10, 2: 10}, [])


@pytest.mark.parametrize("kind", [DRAIN, REBALANCE])
def test_new_controller_continues_after_every_step(kind):
    metadata = cluster(3, 12, 2)
    metadata.start(4)
    metadata.request(kind, *([1] if kind is DRAIN else []), at_once=1)

    for _ in range(20):
        metadata.controller.mover.reset()
        metadata.run(seconds=1)

    expected = {2: 8, 3: 8, 4: 8} if kind is DRAIN else {1: 6, 2: 6, 3: 6, 4: 6}
    assert metadata.replicas() == expected


def test_rebalance_of_listed_brokers_moves_nothing_else():
    metadata = cluster(2, 8, 1)
    metadata.start(3)
    metadata.start(4)
    metadata.request(REBALANCE, 3)

    metadata.run()

    assert (metadata.replicas()[3], metadata.replicas()[4]) == (2, 0)


def test_three_brokers_are_drained_at_the_same_time():
    metadata = cluster(3, 6, 3)
    for broker in (4, 5, 6):
        metadata.start(broker)
    for broker in (1, 2, 3):
        metadata.request(DRAIN, broker)

    metadata.run()

    assert metadata.replicas() == {4: 6, 5: 6, 6: 6}


def test_drain_that_no_broker_can_take_ends():
    metadata = cluster(3, 2, 3)
    metadata.request(DRAIN, 1)

    metadata.step()

    assert (metadata.goals(), metadata.replicas()[1]) == ([], 2)


# --- Brokers that are down ---


def test_drain_waits_for_the_only_receiver_to_restart():
    metadata = one_move()
    metadata.fence(2)

    metadata.run(seconds=5)
    assert (metadata.moving(), metadata.problems()) == ([], ["broker 2 is down"])
    metadata.unfence(2)
    metadata.run(seconds=5)

    assert (metadata.replicas(), metadata.goals()) == ({2: 1}, [])


def test_drain_prefers_receivers_that_are_up():
    metadata = cluster(3, 9, 1)
    metadata.request(DRAIN, 1)
    metadata.fence(2)

    metadata.run(seconds=5)

    assert metadata.replicas() == {2: 3, 3: 6}


def test_broker_that_was_down_before_a_rebalance_is_not_waited_for():
    metadata = cluster(1, 4, 1)
    metadata.start(2)
    metadata.register(3)
    metadata.request(REBALANCE)

    metadata.run(seconds=5)

    assert (metadata.replicas(), metadata.goals()) == ({1: 2, 2: 2}, [])


def test_restart_during_a_rebalance_does_not_skew_its_result():
    metadata = cluster(1, 6, 1)
    metadata.start(2)
    metadata.start(3)
    metadata.request(REBALANCE)
    metadata.fence(3)

    metadata.run(seconds=5)

    assert metadata.replicas() == {1: 4, 2: 2}


# --- Free space ---


def test_move_waits_until_the_receiver_has_free_space():
    metadata = one_move(10 * GB)
    metadata.disk_bytes[2] = 5 * GB

    metadata.run(seconds=2)
    assert metadata.problems() == [
        "broker 2 has too little free space: web-0 needs 10.0 GB, and 4.5 GB can be used"
    ]
    metadata.disk_bytes[2] = 12 * GB
    metadata.step(after_ms=HELD_MS)

    assert metadata.moving() == [WEB_0]


def test_move_does_not_count_on_the_reserve_of_its_receiver():
    metadata = one_move(10 * GB)
    metadata.disk_bytes[2], metadata.withheld_bytes[2] = 100 * GB, 92 * GB

    metadata.run(seconds=2)

    assert metadata.problems() == [
        "broker 2 has too little free space: web-0 needs 10.0 GB, and 8.0 GB can be used"
    ]


def test_stalled_move_names_the_receiver_that_has_run_out_of_space():
    metadata = one_move()
    metadata.step()
    metadata.withheld_bytes[2] = 1_000 * GB

    copy_for_a_minute(metadata, copied=0, written=0)

    assert "broker 2 has too little free space" in metadata.problems()[0]


def test_free_space_counts_what_the_receiver_is_still_copying():
    metadata = cluster(1, 2, 1)
    metadata.resize("web", 6 * GB, 6 * GB)
    metadata.start(2)
    metadata.disk_bytes[2] = 10 * GB
    metadata.request(DRAIN, 1)

    metadata.step()
    metadata.step(after_ms=HELD_MS)

    assert len(metadata.moving()) == 1


def test_drain_chooses_the_receiver_with_free_space():
    metadata = one_move(10 * GB)
    metadata.start(3)
    metadata.disk_bytes[2] = 5 * GB

    metadata.run(seconds=3)

    assert metadata.replicas() == {3: 1}


def test_move_does_not_start_without_a_measurement():
    metadata = one_move()
    metadata.silent.add(2)

    metadata.step()

    assert metadata.problems() == ["broker 2 does not report its disk usage"]


# --- Stalls ---


def copy_for_a_minute(metadata, *, copied, written):
    for _ in range(2 * STALLED_AFTER_MS // 2_000):
        metadata.step(after_ms=2_000)
        metadata.copied[WEB_0] += copied
        metadata.sizes[WEB_0] += written


def test_move_that_copies_slower_than_producers_write_is_reported_once():
    metadata = one_move()

    copy_for_a_minute(metadata, copied=10, written=20)

    (problem,) = metadata.problems()
    assert "web-0 has made no progress for" in problem
    assert "throttle may be below the write rate" in problem
    assert len(metadata.stalled) == 1


def test_slow_move_that_gains_on_the_leader_is_not_reported():
    metadata = one_move()

    copy_for_a_minute(metadata, copied=20, written=10)

    assert (metadata.problems(), metadata.stalled) == ([], [])


def test_stalled_reassignment_is_reported_without_a_goal():
    metadata = one_move()
    metadata.submit(CancelMoves())
    metadata.reassign("web", 2)

    copy_for_a_minute(metadata, copied=0, written=0)

    assert len(metadata.stalled) == 1


# --- Operators ---


def test_cancelled_goal_starts_no_more_moves():
    metadata = cluster(2, 8, 1)
    metadata.request(DRAIN, 1, at_once=1)
    metadata.step()

    metadata.submit(CancelMoves())
    metadata.run(seconds=5)

    assert metadata.replicas() == {1: 3, 2: 5}
    assert metadata.controller.mover.is_idle


def test_reassignment_that_an_operator_cancels_is_not_started_again():
    metadata = one_move()
    metadata.step()
    metadata.step()

    metadata.reassign("web")
    metadata.run(seconds=3)

    assert (metadata.replicas(), metadata.goals()) == ({1: 1}, [])


@pytest.mark.parametrize(
    "change", [lambda m: m.submit(CancelMoves()), lambda m: m.reassign("web", 1, 2)]
)
def test_step_that_an_operator_has_overtaken_is_rejected(change):
    metadata = one_move()
    move = PlannedMove(topic_partition=WEB_0, replicas_before=(1,), replicas=(2,))
    step = AdvanceMoves(goals=metadata.machine.image.move_goals, moves=(move,))

    change(metadata)

    with pytest.raises(InvalidUpdateVersionError):
        metadata.submit(step)


def test_goals_end_with_their_subject():
    metadata = cluster(3, 1, 1)
    metadata.register(4)
    metadata.request(DRAIN, 1)
    metadata.request(FACTOR, topic="web", replication_factor=2)
    assert len(metadata.goals()) == 3

    metadata.drain(1, draining=False)
    metadata.delete("web")
    metadata.submit(UnregisterBroker(broker_id=4))

    assert metadata.goals() == []


def test_goals_survive_a_snapshot():
    metadata = cluster(3, 1, 1)
    metadata.register(4)
    metadata.request(DRAIN, 1, at_once=7)
    metadata.request(FACTOR, topic="web", replication_factor=2)

    snapshot = encode_snapshot(metadata.machine.state, RecentResponses())

    restored = decode_snapshot(snapshot, empty=MetadataStateMachine().state).state
    assert restored.image.move_goals == metadata.machine.image.move_goals


@pytest.mark.parametrize(
    ("kind", "brokers", "fields", "error"),
    [
        (DRAIN, [9], {}, BrokerIdNotRegisteredError),
        (DRAIN, [], {}, InvalidRequestError),
        (FILL, [1, 2], {}, InvalidRequestError),
        (REBALANCE, [], {"at_once": -1}, InvalidRequestError),
        (REBALANCE, [], {"topic": "web"}, InvalidRequestError),
        (FACTOR, [], {"topic": "web"}, InvalidRequestError),
        (FACTOR, [], {"topic": "other", "replication_factor": 1}, UnknownTopicOrPartitionError),
        (FACTOR, [], {"topic": "web", "replication_factor": 3}, InvalidReplicationFactorError),
        (GROW, [], {"replication_factor": 3}, InvalidReplicationFactorError),
    ],
)
def test_invalid_goal_is_rejected(kind, brokers, fields, error):
    metadata = cluster(2, 1, 1)
    metadata.register(3)

    with pytest.raises(error):
        metadata.request(kind, *brokers, **fields)


# --- Replication factors ---


def test_replication_factor_of_one_topic_is_raised_across_racks():
    metadata = cluster(1, 4, 1)
    metadata.create("other", partitions=1, replication_factor=1)
    metadata.start(2, rack="b")
    metadata.start(3, rack="b")
    metadata.start(4, rack="c")
    metadata.request(FACTOR, topic="web", replication_factor=3)

    metadata.run(seconds=5)

    assert metadata.replicas() == {1: 5, 2: 2, 3: 2, 4: 4}
    assert metadata.leaders("web") == {1: 4}


def test_lower_replication_factor_keeps_the_leaders():
    metadata = cluster(3, 6, 3)
    leaders = [part.leader for part in metadata.topic("web").partitions]
    metadata.request(FACTOR, topic="web", replication_factor=1)

    metadata.run(seconds=3)

    assert list(metadata.placement().values()) == [(leader,) for leader in leaders]


def test_lower_replication_factor_removes_the_replica_that_is_out_of_sync():
    metadata = cluster(3, 6, 3)
    metadata.fence(2)
    metadata.request(FACTOR, topic="web", replication_factor=2)

    metadata.run(seconds=3)

    assert metadata.replicas() == {1: 6, 3: 6}


def test_growth_adds_replicas_everywhere_and_spreads_the_leaders_of_each_topic():
    metadata = cluster(1, 3, 1)
    metadata.create("busy", partitions=30, replication_factor=1)
    metadata.start(2)
    metadata.start(3)
    metadata.request(GROW, replication_factor=3)

    metadata.run(seconds=15)

    assert metadata.replicas() == {1: 33, 2: 33, 3: 33}
    assert metadata.leaders("web") == {1: 1, 2: 1, 3: 1}


def test_default_replication_factor_is_changed_at_runtime_for_all_brokers_only():
    metadata = cluster(3, 1, 1)

    assert "cannot be set per broker" in str(
        metadata.configure("default.replication.factor", 2, broker=1)
    )
    assert metadata.configure("default.replication.factor", 3) is None
    assert metadata.create("new").replication_factor == 3
