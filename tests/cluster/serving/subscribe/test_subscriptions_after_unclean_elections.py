"""A subscriber skips none of the records that get the offsets of lost ones."""

import pytest

from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.subscribe import SubscribeRequest
from ottla.common.record.subscription_ids import decode_position, join_offsets
from ottla.common.record.varint import encode
from ottla.controller.requests import CreateTopics, ElectLeaders, NewTopic
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import (
    Subscriber,
    do,
    poll_at,
    values_of,
)
from tests.simulation.small_cluster import running_cluster

pytestmark = pytest.mark.slow

EVENTS = TopicPartition("events", 0)
ALL = SubscribeRequest(topic="events")
LEADER, FOLLOWER, THIRD = range(3)
NEW = [b"first", b"second", b"third"]


@pytest.fixture
def cluster():
    """The topic has a record on both replicas."""
    with running_cluster() as running:
        configs = {"unclean.leader.election.enable": "true"}
        topic = NewTopic("events", assignments=((0, (LEADER, FOLLOWER)),), configs=configs)
        running.machines[THIRD].process.submit(CreateTopics(topics=(topic,)))
        running.wait(1_000)
        publish(running, b"kept")
        yield running


def publish(cluster, *values):
    request = Publication("events", [RecordToPublish(value=value) for value in values])
    do(cluster, THIRD, lambda services: services.publish.publish(request))


def publish_to_the_leader_alone(cluster):
    cluster.machines[FOLLOWER].stop()
    cluster.until(lambda: cluster.machines[FOLLOWER].process is None, 10_000)
    publish(cluster, b"lost", b"lost")


def elect_the_follower(cluster):
    cluster.machines[LEADER].stop()
    cluster.until(lambda: cluster.machines[LEADER].process is None, 40_000)
    cluster.machines[FOLLOWER].start()
    cluster.until(lambda: cluster.machines[FOLLOWER].process.is_serving, 20_000)
    cluster.machines[THIRD].process.submit(ElectLeaders(partitions=(EVENTS,), unclean=True))
    cluster.until(lambda: cluster.image.partition(EVENTS).leader == FOLLOWER, 30_000)


@pytest.mark.parametrize("new", [NEW[:1], NEW], ids=["shorter log", "longer log"])
def test_position_resumes_where_the_log_was_truncated(cluster, new):
    publish_to_the_leader_alone(cluster)
    delivery = poll_at(cluster, THIRD, ALL)
    assert values_of(delivery) == [b"kept", b"lost", b"lost"]
    elect_the_follower(cluster)
    publish(cluster, *new)

    for position in (delivery.position, *delivery.positions()):
        resumed = poll_at(cluster, THIRD, ALL, position)
        assert values_of(resumed) == new
    assert values_of(poll_at(cluster, FOLLOWER, ALL, resumed.position)) == []


def test_position_of_an_earlier_version_has_no_epochs_and_resumes_at_its_offsets(cluster):
    tag = decode_position(poll_at(cluster, THIRD, ALL).position).topic_tag
    publish(cluster, *NEW)

    assert values_of(poll_at(cluster, THIRD, ALL, join_offsets(tag, [encode(2)]))) == NEW[1:]


@pytest.mark.parametrize("group", ["", "g"], ids=["without a group", "in a group"])
def test_open_subscription_is_told_to_subscribe_again_and_then_skips_nothing(cluster, group):
    request = replace(ALL, group=group)
    before = Subscriber(cluster, THIRD, request, acknowledges=False)
    cluster.until(lambda: before.records, 5_000)
    publish_to_the_leader_alone(cluster)
    cluster.until(lambda: len(before.records) == 3, 20_000)
    position = "" if group else before.subscription.delivery().position
    if group:
        before.acknowledge_all()

    elect_the_follower(cluster)
    publish(cluster, *NEW)
    cluster.wait(3_000)

    (error,) = before.errors
    assert error.retriable
    assert "unclean election" in str(error)
    after = Subscriber(cluster, THIRD, replace(request, position=position), acknowledges=False)
    cluster.wait(3_000)
    assert [value for _, value in after.records] == NEW
