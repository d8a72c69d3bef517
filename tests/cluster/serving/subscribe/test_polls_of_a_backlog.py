"""Polls without a group continue one subscription, and get what a new one would deliver."""

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.serving.subscribe.paused import PAUSE_MAX_MS, PAUSED_SUBSCRIPTIONS_MAX
from ottla.controller.requests import DeleteTopics
from ottla.model import errors
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import ALL, do, values_of
from tests.simulation.small_cluster import running_cluster

pytestmark = pytest.mark.slow

VALUES = [b"%d" % number for number in range(200)]
ANN, BOB = Caller("User:ann", ""), Caller("User:bob", "")


@pytest.fixture
def cluster():
    with running_cluster() as running:
        publish(running, 0)
        yield running


def publish(cluster, partition):
    request = Publication("web", [RecordToPublish(value=v) for v in VALUES], partition=partition)
    do(cluster, 0, lambda services: services.publish.publish(request))


def poll(cluster, position="", *, at=0, records=1, caller=ANN):
    async def work(services):
        CALLER.set(caller)
        request = replace(ALL, position=position)
        return await services.subscribe.poll(request, max_wait_ms=500, max_records=records)

    return do(cluster, at, work)


def delete_records(cluster):
    """From now on, only a subscription that has read ahead can deliver them."""
    wanted = [(TopicPartition("web", 0), len(VALUES))]
    leader = cluster.image.partition(wanted[0][0]).leader
    do(cluster, leader, lambda services: services.offsets.delete_records(wanted, timeout_ms=1_000))


def is_from_the_leader(result):
    return isinstance(result, errors.OffsetOutOfRangeError)


@pytest.mark.parametrize("brokers", [[0], [0, 1, 2], [0, 0, 1]])
def test_each_record_is_delivered_once_and_in_order(cluster, brokers):
    publish(cluster, 1)
    publish(cluster, 2)
    position, received = "", {0: [], 1: [], 2: []}
    for at in brokers * (15 // len(brokers)):
        delivery = poll(cluster, position, at=at, records=70)
        position = delivery.position
        for part in delivery.parts:
            received[part.partition] += [record.value for record in part.records]
    assert received == {0: VALUES, 1: VALUES, 2: VALUES}


def test_a_lost_response_is_delivered_again(cluster):
    position = poll(cluster).position
    lost, again = poll(cluster, position), poll(cluster, position)
    assert values_of(lost) == values_of(again) == [b"1"]
    assert values_of(poll(cluster, again.position)) == [b"2"]


def test_the_next_poll_gets_the_records_that_were_read_ahead(cluster):
    position = poll(cluster).position
    delete_records(cluster)
    assert values_of(poll(cluster, position)) == [b"1"]


def test_another_user_does_not_continue_the_subscription(cluster):
    position = poll(cluster).position
    delete_records(cluster)
    assert is_from_the_leader(poll(cluster, position, caller=BOB))


def test_deleted_records_are_not_delivered_after_a_pause(cluster):
    position = poll(cluster).position
    delete_records(cluster)
    cluster.wait(PAUSE_MAX_MS + 1_000)
    assert is_from_the_leader(poll(cluster, position))


def test_the_oldest_of_too_many_subscriptions_is_closed(cluster):
    position = poll(cluster).position
    for number in range(PAUSED_SUBSCRIPTIONS_MAX):
        poll(cluster, caller=Caller(f"User:{number}", ""))
    delete_records(cluster)
    assert is_from_the_leader(poll(cluster, position))


def test_the_next_poll_fails_if_the_topic_was_deleted(cluster):
    position = poll(cluster).position
    cluster.machines[0].process.submit(DeleteTopics(names=("web",)))
    cluster.wait(500)
    assert isinstance(poll(cluster, position), errors.UnknownTopicOrPartitionError)
