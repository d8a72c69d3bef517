"""Internal topics get their configured replicas as a cluster grows, and let it shrink again."""

import pytest

from ottla.controller import records
from ottla.controller.decisions import decided
from ottla.controller.requests import CancelMoves, EstablishCluster, NewTopic
from ottla.controller.topics import TopicDefaults
from ottla.model.moves import MoveGoalKind
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS, INTERNAL_TOPICS, TRANSACTION_STATE
from tests.controller.moving import MovingMetadata

MIN_INSYNC = "min.insync.replicas"


def founded(brokers=1, settings=(), **options):
    """Return a cluster with the internal topics that its coordinators would create."""
    defaults = TopicDefaults(broker_configs={"auto.broker.fill.enable": "false", **dict(settings)})
    metadata = MovingMetadata(brokers=brokers, defaults=defaults, **options)
    for name in sorted(INTERNAL_TOPICS):
        configs = {} if name == CONSUMER_OFFSETS else {MIN_INSYNC: "1"}
        metadata.create(name, partitions=6, replication_factor=min(brokers, 3), configs=configs)
    return metadata


def join(metadata, *brokers):
    for broker in brokers:
        metadata.start(broker)
    metadata.run(seconds=25)


def factors(metadata, topic=CONSUMER_OFFSETS):
    return {len(part.replicas) for part in metadata.topic(topic).partitions}


def set_factor(metadata, factor):
    kind = MoveGoalKind.REPLICATION_FACTOR
    metadata.request(kind, topic=CONSUMER_OFFSETS, replication_factor=factor)


def drain(metadata, broker):
    metadata.request(MoveGoalKind.DRAIN, broker)
    metadata.run(seconds=15)


def test_all_internal_topics_and_no_others_get_replicas_on_brokers_that_join():
    metadata = founded()
    metadata.create("web", replication_factor=1)

    join(metadata, 2, 3, 4)

    assert [factors(metadata, name) for name in INTERNAL_TOPICS] == [{3}] * len(INTERNAL_TOPICS)
    assert factors(metadata, "web") == {1}


def test_coordinators_are_spread_over_the_new_brokers():
    metadata = founded()

    join(metadata, 2, 3)

    assert metadata.leaders(CONSUMER_OFFSETS) == {1: 2, 2: 2, 3: 2}


def test_third_broker_may_join_while_the_second_is_copying():
    metadata = founded()
    metadata.start(2)
    metadata.step()
    assert metadata.moving()

    join(metadata, 3)

    assert factors(metadata) == {3}


@pytest.mark.extended
@pytest.mark.parametrize(("min_insync", "expected"), [("1", 2), ("2", 1)])
def test_second_broker_gets_a_replica_unless_writes_would_need_both(min_insync, expected):
    metadata = founded(settings={MIN_INSYNC: min_insync})

    join(metadata, 2)
    assert factors(metadata) == {expected}
    join(metadata, 3)
    assert factors(metadata) == {3}


@pytest.mark.extended
def test_replicas_wait_for_a_broker_that_has_registered_but_is_down():
    metadata = founded()
    metadata.register(2)
    join(metadata, 3)
    assert not any(2 in replicas for replicas in metadata.placement().values())

    metadata.unfence(2)
    metadata.run(seconds=25)

    assert factors(metadata) == {3}


@pytest.mark.extended
def test_new_replicas_are_in_other_racks():
    metadata = founded()
    for broker, rack in ((2, "b"), (3, "b"), (4, "c")):
        metadata.start(broker, rack=rack)

    metadata.run(seconds=25)

    assert metadata.replicas()[4] == len(metadata.placement())


def test_configured_factor_is_the_limit():
    metadata = founded(settings={"offsets.topic.replication.factor": "1"})

    join(metadata, 2, 3)

    assert (factors(metadata), factors(metadata, TRANSACTION_STATE)) == ({1}, {3})


def test_factor_that_an_operator_has_lowered_survives_restarts_and_new_brokers():
    metadata = founded(3)
    set_factor(metadata, 2)
    metadata.run(seconds=5)

    metadata.fence(3)
    metadata.start(3, incarnation=2)
    join(metadata, 4)

    assert factors(metadata) == {2}


def test_cancelled_growth_is_not_resumed():
    metadata = founded()
    metadata.start(2)
    metadata.start(3)

    metadata.submit(CancelMoves())
    metadata.run(seconds=3)

    assert factors(metadata) == {1}


@pytest.mark.parametrize("seconds", [0, 25])
def test_higher_factor_of_an_operator_is_kept(seconds):
    metadata = founded(4)
    set_factor(metadata, 4)
    metadata.run(seconds=seconds)
    metadata.drain(3)
    metadata.drain(4)

    metadata.drain(3, draining=False)
    metadata.drain(4, draining=False)
    metadata.run(seconds=15)

    assert factors(metadata) == {4}


def test_topic_whose_creator_saw_too_few_brokers_gets_the_other_replicas():
    metadata = MovingMetadata(brokers=3)

    metadata.create(CONSUMER_OFFSETS, partitions=2, replication_factor=1)
    metadata.create_all(NewTopic(TRANSACTION_STATE, assignments=((0, (1,)),)))
    metadata.run(seconds=5)

    assert (factors(metadata), factors(metadata, TRANSACTION_STATE)) == ({3}, {1})


@pytest.mark.extended
def test_cluster_that_grew_without_storing_goals_catches_up_after_its_upgrade():
    metadata = founded(of_first_version=True)
    metadata.start(2)
    metadata.start(3)
    metadata.submit(CancelMoves())

    metadata.submit(EstablishCluster(cluster_id="ignored"))
    metadata.run(seconds=25)

    assert factors(metadata) == {3}


@pytest.mark.extended
def test_backup_that_is_restored_to_more_brokers_gets_replicas_when_they_start():
    metadata = founded()
    for broker in (2, 3):
        restored = replace(metadata.broker(1), broker_id=broker, host="", fenced=True)
        record = records.broker_registered(restored, clean_shutdown=True)
        metadata.carry_out(decided(metadata.machine.state, None, (record,)))

    for broker in (2, 3):
        metadata.start(broker, incarnation=2)
    metadata.run(seconds=25)

    assert factors(metadata) == {3}


@pytest.mark.extended
@pytest.mark.parametrize("default", ["1", "2"])
def test_lowered_min_insync_replicas_rises_to_the_default_after_the_last_copy(default):
    metadata = founded(settings={MIN_INSYNC: default})
    join(metadata, 2)
    metadata.start(3)
    metadata.step()
    assert metadata.topic(TRANSACTION_STATE).configs[MIN_INSYNC] == "1"

    metadata.run(seconds=25)

    assert metadata.topic(TRANSACTION_STATE).configs[MIN_INSYNC] == default


@pytest.mark.extended
def test_brokers_that_joined_can_be_drained_again_and_undraining_restores_the_replicas():
    metadata = founded()
    join(metadata, 2, 3)

    drain(metadata, 3)
    drain(metadata, 2)
    assert set(metadata.replicas()) == {1}

    metadata.drain(2, draining=False)
    metadata.drain(3, draining=False)
    metadata.run(seconds=25)
    assert factors(metadata) == {3}


def test_drain_removes_no_replica_if_another_topic_keeps_the_broker_anyway():
    metadata = founded(3)
    metadata.create("web", replication_factor=3)

    drain(metadata, 3)

    assert factors(metadata) == {3}


def test_drain_removes_no_replica_that_a_broker_could_take_when_it_returns():
    metadata = founded(3)
    metadata.register(4)

    drain(metadata, 3)

    assert factors(metadata) == {3}


def test_drain_keeps_the_only_replica():
    metadata = founded()

    drain(metadata, 1)

    assert set(metadata.replicas()) == {1}
