"""A new broker gets its share of the bytes by itself, and nothing else moves without a request."""

from ottla.broker.move_parts import copying_rate
from ottla.common.config.brokers.fill_settings import FILL_ENABLE
from ottla.controller.requests import EstablishCluster
from ottla.controller.topics import TopicDefaults
from ottla.model.moves import MoveGoalKind
from tests.controller.moving import GB, MovingMetadata, cluster

NEW = 4


def joined(partitions=12, replication_factor=3):
    """Return three brokers and a new one, which is filled without a delay."""
    metadata = cluster(3, partitions, replication_factor)
    metadata.configure("auto.broker.fill.delay.ms", 0)
    metadata.start(NEW)
    return metadata


def test_new_broker_is_filled_after_it_has_served_for_a_minute():
    metadata = cluster(3, 12, 3)
    metadata.start(NEW)

    metadata.run(seconds=59)
    assert metadata.problems() == ["broker 4 has served for less than 1 min"]
    metadata.run(seconds=10)

    assert (metadata.replicas(), metadata.goals()) == ({1: 9, 2: 9, 3: 9, NEW: 9}, [])
    assert metadata.leaders("web") == {1: 3, 2: 3, 3: 3, NEW: 3}


def test_restart_of_the_new_broker_starts_the_delay_again():
    metadata = cluster(3, 4, 3)
    metadata.start(NEW)
    metadata.step()
    metadata.fence(NEW)
    metadata.step(after_ms=50_000)
    metadata.unfence(NEW)
    metadata.step()

    metadata.step(after_ms=50_000)
    metadata.step()

    assert metadata.moving() == []


def test_new_broker_gets_its_share_of_the_large_partitions():
    metadata = joined(24, 1)
    metadata.resize("web", *[GB] * 20, *[9 * GB] * 4)

    metadata.run(seconds=10)

    assert (metadata.replicas()[NEW], metadata.bytes_on(NEW)) == (6, 14 * GB)


def test_small_partitions_of_every_topic_are_shared():
    metadata = joined(4, 3)
    metadata.drain(NEW)
    metadata.create("many", partitions=40, replication_factor=3)
    metadata.drain(NEW, draining=False)
    metadata.request(MoveGoalKind.FILL, NEW)

    metadata.run(seconds=15)

    assert sum(NEW in part.replicas for part in metadata.topic("web").partitions) == 3


def test_filling_moves_replicas_only_to_the_new_broker():
    metadata = joined(9, 1)
    for number in range(9):
        metadata.move("web", 1, number=number)

    metadata.run(seconds=10)

    assert metadata.replicas() == {1: 5, NEW: 4}


def test_filling_leaves_a_tenth_of_the_disk_free():
    metadata = joined()
    metadata.resize("web", *[10 * GB] * 12)
    metadata.disk_bytes[NEW] = 43 * GB

    metadata.run(seconds=10)

    assert (metadata.bytes_on(NEW), metadata.goals()) == (30 * GB, [])


def test_filling_keeps_the_spread_over_racks():
    metadata = MovingMetadata()
    for broker, rack in enumerate("abc", start=1):
        metadata.start(broker, rack=rack)
    metadata.create("web", partitions=8, replication_factor=3)
    metadata.configure("auto.broker.fill.delay.ms", 0)
    metadata.start(NEW, rack="a")

    metadata.run(seconds=10)

    assert metadata.replicas()[2] == metadata.replicas()[3] == 8
    assert metadata.replicas()[NEW] == 4


def test_two_new_brokers_get_equal_shares():
    metadata = joined(10, 3)
    metadata.start(5)

    metadata.run(seconds=15)

    assert set(metadata.replicas().values()) == {6}


def test_brokers_that_join_together_are_filled_together():
    metadata = cluster(3, 12, 3)
    metadata.start(NEW)
    metadata.run(seconds=30)
    metadata.start(5)

    metadata.run(seconds=40)

    assert metadata.problems() == ["broker 5 has served for less than 1 min"] * 2


def test_cancelled_move_is_not_repeated_for_the_broker_that_it_was_to_fill():
    metadata = joined(2, 2)
    metadata.step()
    metadata.step()
    (cancelled,) = metadata.moving()

    metadata.reassign("web", number=cancelled.partition)
    metadata.run(seconds=10)

    assert NEW not in metadata.placement()[cancelled]


def test_nothing_moves_because_a_broker_is_absent_or_returns_empty():
    metadata = cluster(4, 8, 2)
    metadata.configure("auto.broker.fill.delay.ms", 0)
    before = metadata.placement()

    metadata.fence(2)
    metadata.step(after_ms=86_400_000)
    metadata.start(2, incarnation=2, directory=9)
    metadata.run(seconds=3)

    assert (metadata.placement(), metadata.goals()) == (before, [])


def test_founding_brokers_are_not_filled():
    assert cluster(3, 1, 1).goals() == []


def test_filling_pauses_while_a_partition_is_under_replicated():
    metadata = joined()
    metadata.run(seconds=2)
    filled = metadata.replicas()[NEW]

    metadata.fence(1)
    metadata.run(seconds=5)

    assert 0 < filled == metadata.replicas()[NEW] < 9
    assert metadata.problems() == ["some partitions are under-replicated or offline"]


def test_filling_does_not_start_during_a_reassignment():
    metadata = joined(12, 1)
    metadata.move("web", 1)
    metadata.reassign("web", 2)

    metadata.step()
    metadata.step()

    assert metadata.problems() == ["other moves are in progress"]


def test_filling_waits_for_the_sizes_of_all_brokers():
    metadata = joined()
    metadata.silent.add(2)

    metadata.run(seconds=3)

    assert metadata.problems() == ["broker 2 does not report its disk usage"]
    assert metadata.replicas()[NEW] == 0


def test_rebalance_replaces_filling():
    metadata = joined()

    metadata.request(MoveGoalKind.REBALANCE)

    assert metadata.goals() == ["rebalance"]


def test_broker_is_throttled_only_while_it_is_being_filled():
    metadata = joined()
    metadata.configure("auto.broker.fill.throttled.rate", 1_000)

    def rate(broker=NEW, **configured):
        return copying_rate(metadata.machine.image, broker, configured)

    assert rate() is None
    metadata.step()
    assert (rate(), rate(1)) == (1_000, None)
    assert rate(**{"follower.replication.throttled.rate": "10"}) == 10
    metadata.run(seconds=10)
    assert rate() is None


def upgraded(**configured):
    defaults = TopicDefaults(broker_configs=configured)
    metadata = cluster(3, 4, 3, of_first_version=True, defaults=defaults)
    metadata.submit(EstablishCluster(cluster_id="ignored"))
    metadata.configure("auto.broker.fill.delay.ms", 0)
    metadata.start(NEW)
    metadata.run(seconds=5)
    return metadata


def test_upgraded_cluster_fills_a_broker_once_filling_is_switched_on():
    metadata = upgraded()
    assert metadata.problems() == ["auto.broker.fill.enable is false"]
    assert metadata.controller.mover.is_idle

    metadata.configure(FILL_ENABLE, "true")
    metadata.run(seconds=5)

    assert metadata.replicas()[NEW] == 3


def test_upgrade_keeps_a_static_setting():
    assert upgraded(**{FILL_ENABLE: "true"}).replicas()[NEW] == 3
