"""Whole brokers, in virtual time, serve subscriptions through rebalances and failures."""

from functools import partial

import pytest

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.subscribe import Acknowledgements, FromTime, Start, SubscribeRequest
from ottla.cluster.serving.subscribe.progress import REVOCATION_SILENCE_MAX_MS
from ottla.cluster.serving.subscribe.service import ISOLATION_MAX_MS
from ottla.common.record.batch import split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.controller.requests import CreatePartitions, NewPartitions
from ottla.coordinator.requests import DescribeConsumerGroup, LeaveGroup, LeavingMember
from ottla.model import errors
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from simulation.world import Violation
from tests.simulation.small_cluster import running_cluster

pytestmark = pytest.mark.slow

ALL = SubscribeRequest(topic="web")
GROUP = replace(ALL, group="g")
QUEUE = replace(ALL, queue=True)


@pytest.fixture
def cluster():
    with running_cluster() as running:
        yield running


def begin(machine, work):
    """Run ``work(services)`` in a broker; return a list that gets its result or error."""
    process, results = machine.process, []

    async def run():
        try:
            results.append(await work(process.broker.services))
        except errors.OttlaError as error:
            results.append(error)

    process.run("test", lambda: process.spawn(run()))
    return results


def do(cluster, number, work):
    results = begin(cluster.machines[number], work)
    cluster.until(lambda: results, 20_000)
    return results[0]


def publish(cluster, value, partitions=range(3), at=0):
    for partition in partitions:
        request = Publication("web", [RecordToPublish(value=value)], partition=partition)
        do(cluster, at, lambda services, request=request: services.publish.publish(request))


def isolate(cluster, machine):
    """Return the ids of the other brokers."""
    others = [each.id for each in cluster.machines if each is not machine]
    for other in others:
        machine.network.block(machine.id, other)
        machine.network.block(other, machine.id)
    return others


def poll_at(cluster, number, request, position=""):
    request = replace(request, position=position)
    return do(cluster, number, lambda each: each.subscribe.poll(request, max_wait_ms=5_000))


def acknowledge_at(cluster, number, delivery):
    accepted = Acknowledgements(accept=[delivery.ack_id])
    return do(cluster, number, lambda each: each.subscribe.acknowledge(accepted))


def values_of(delivery):
    return [record.value for part in delivery.parts for record in part.records]


class Subscriber:
    """Reads a stream, and acknowledges if told to."""

    def __init__(self, cluster, number, request, *, acknowledges=True):
        self.records, self.ack_ids = [], []
        self.machine = cluster.machines[number]
        self.subscription = do(cluster, number, lambda each: each.subscribe.subscribe(request))

        async def read(_):
            while True:
                delivery = await self.subscription.receive()
                self.records += [(p.partition, r.value) for p in delivery.parts for r in p.records]
                self.ack_ids.append(delivery.ack_id)
                if acknowledges:
                    self.subscription.acknowledge(Acknowledgements(accept=[delivery.ack_id]))

        self.errors = begin(self.machine, read)

    def acknowledge_all(self):
        async def acknowledge(_):
            self.subscription.acknowledge(Acknowledgements(accept=self.ack_ids))

        begin(self.machine, acknowledge)


@pytest.mark.parametrize("request_", [ALL, GROUP, QUEUE], ids=["all", "group", "queue"])
def test_latest_skips_old_records_but_none_of_a_new_partition(cluster, request_):
    publish(cluster, b"old")
    subscriber = Subscriber(cluster, 1, replace(request_, start=Start.LATEST))
    cluster.wait(500)
    cluster.machines[0].process.submit(CreatePartitions(topics=(NewPartitions("web", 4),)))
    cluster.wait(200)
    publish(cluster, b"new", [0, 3])
    cluster.wait(2_000)
    assert sorted(subscriber.records) == [(0, b"new"), (3, b"new")]


def test_a_time_starts_at_the_first_record_from_then_on(cluster):
    publish(cluster, b"old")
    cluster.wait(1_000)
    start = FromTime(cluster.machines[0].process.clock.wall_ms())
    publish(cluster, b"new", [1])
    subscriber = Subscriber(cluster, 1, replace(ALL, start=start))
    cluster.wait(500)
    assert subscriber.records == [(1, b"new")]


def test_a_partition_moves_only_when_its_records_are_acknowledged(cluster):
    publish(cluster, b"first")
    slow = Subscriber(cluster, 0, GROUP, acknowledges=False)
    cluster.until(lambda: len(slow.records) == 3, 2_000)
    joining = Subscriber(cluster, 1, GROUP)
    cluster.wait(1_000)
    publish(cluster, b"second")
    cluster.wait(3_000)
    assert joining.records == []
    slow.acknowledge_all()
    cluster.wait(1_000)
    assert [value for _, value in joining.records] == [b"second"]


def test_a_silent_subscriber_keeps_a_revoked_partition_for_a_bounded_time(cluster):
    publish(cluster, b"first")
    silent = Subscriber(cluster, 0, GROUP, acknowledges=False)
    cluster.until(lambda: len(silent.records) == 3, 2_000)
    joining = Subscriber(cluster, 1, GROUP)
    cluster.until(lambda: joining.records, REVOCATION_SILENCE_MAX_MS + 2_000)
    assert [value for _, value in joining.records] == [b"first"]


def test_a_queue_renews_locks_and_releases_them_when_the_broker_is_killed(cluster):
    publish(cluster, b"job", [p.partition for p in cluster.led_by(cluster.machines[0])])
    working = Subscriber(cluster, 1, QUEUE, acknowledges=False)
    cluster.until(lambda: working.records, 2_000)
    other = Subscriber(cluster, 2, QUEUE)
    cluster.wait(35_000)
    assert (len(working.records), other.records) == (1, [])
    cluster.machines[1].kill(power=False)
    cluster.until(lambda: other.records, 5_000)


def test_a_stopping_broker_commits_what_its_subscribers_acknowledged(cluster):
    publish(cluster, b"done")
    first = Subscriber(cluster, 1, GROUP, acknowledges=False)
    cluster.until(lambda: len(first.records) == 3, 2_000)
    first.acknowledge_all()
    cluster.wait(5)
    cluster.machines[1].stop()
    cluster.wait(1_000)
    second = Subscriber(cluster, 0, GROUP)
    publish(cluster, b"next")
    cluster.wait(1_000)
    assert isinstance(first.errors[0], errors.BrokerNotAvailableError)
    assert [value for _, value in second.records] == [b"next"] * 3


def test_an_isolated_broker_does_not_take_a_later_position_for_out_of_range(cluster):
    isolated = cluster.choose(controller=False)
    (partition,) = cluster.led_by(isolated)
    others = isolate(cluster, isolated)
    publish(cluster, b"new", [partition.partition], at=others[0])
    polled = do(cluster, others[0], lambda each: each.subscribe.poll(ALL, max_wait_ms=5_000))
    subscriber = Subscriber(cluster, isolated.id, replace(ALL, position=polled.position))
    cluster.until(lambda: subscriber.errors, ISOLATION_MAX_MS + 2_000)
    assert isinstance(subscriber.errors[0], errors.BrokerNotAvailableError)


@pytest.mark.parametrize("request_", [GROUP, QUEUE], ids=["group", "queue"])
def test_a_lost_response_is_delivered_again_by_a_poll_at_another_broker(cluster, request_):
    def poll(number, position):
        request = replace(request_, position=position)
        return do(cluster, number, lambda each: each.subscribe.poll(request, max_wait_ms=500))

    position = poll(0, "").position
    publish(cluster, b"job", [0])
    lost, again = poll(1, position), poll(2, position)
    assert values_of(lost) == values_of(again) == [b"job"]
    both = Acknowledgements(accept=[lost.ack_id, again.ack_id])
    assert do(cluster, 1, lambda each: each.subscribe.acknowledge(both)) == [lost.ack_id]
    assert values_of(poll(1, again.position)) == []


@pytest.mark.parametrize("request_", [GROUP, QUEUE], ids=["group", "queue"])
def test_records_whose_acknowledgement_expired_with_a_fenced_broker_come_again(cluster, request_):
    holder = cluster.choose(controller=False)
    publish(cluster, b"job", [cluster.led_by(holder)[0].partition])
    polled = poll_at(cluster, holder.id, request_)
    other, _ = isolate(cluster, holder)
    cluster.until(lambda: cluster.image.brokers[holder.id].fenced, 5_000)
    assert acknowledge_at(cluster, other, polled) == [polled.ack_id]
    holder.network.heal()
    cluster.until(lambda: not cluster.image.brokers[holder.id].fenced, 5_000)

    again = poll_at(cluster, holder.id, request_, polled.position)

    assert values_of(again) == [b"job"]
    assert again.subscription_id != polled.subscription_id


def test_an_acknowledgement_expires_if_its_member_is_removed_during_the_commit(cluster):
    publish(cluster, b"job", [0])
    coordinator = do(cluster, 0, lambda each: each.groups.coordinator_of("g"))
    holder = (coordinator + 1) % 3
    polled = poll_at(cluster, holder, GROUP)
    describe = DescribeConsumerGroup(group_id="g")
    (member,) = do(cluster, coordinator, lambda each: each.groups.submit(describe)).members
    remove = LeaveGroup(group_id="g", members=[LeavingMember(member_id=member.member_id)])

    begin(cluster.machines[coordinator], lambda each: each.groups.submit(remove))

    assert acknowledge_at(cluster, holder, polled) == [polled.ack_id]
    assert values_of(poll_at(cluster, holder, GROUP, polled.position)) == [b"job"]


def test_a_bug_in_a_task_of_a_subscription_stops_the_broker(cluster):
    subscriber = Subscriber(cluster, 1, GROUP)

    async def bug():
        raise ZeroDivisionError("planted bug")

    # The simulation reports an unexpected error that reaches a broker's fatal handler.
    with pytest.raises(Violation, match="subscriptions of broker 1: ZeroDivisionError"):
        subscriber.machine.process.run("bug", lambda: subscriber.subscription._spawn(bug()))


def test_a_broker_with_old_metadata_does_not_report_an_acknowledgement_as_expired(cluster):
    holder, stale = (each for each in cluster.machines if not each.process.is_controller)
    publish(cluster, b"job", [0])
    holder.kill(power=False)
    cluster.until(lambda: cluster.image.brokers[holder.id].fenced, 5_000)
    cluster.wait(500)
    isolate(cluster, stale)
    holder.start()
    cluster.until(lambda: holder.process.is_serving, 10_000)
    cluster.wait(5_000)
    polled = poll_at(cluster, holder.id, GROUP)

    assert values_of(polled) == [b"job"]
    assert acknowledge_at(cluster, stale.id, polled).retriable


def test_another_user_cannot_acknowledge(cluster):
    publish(cluster, b"job", [0])
    polled = do(cluster, 0, lambda each: each.subscribe.poll(GROUP, max_wait_ms=2_000))

    async def as_other_user(services):
        CALLER.set(Caller("User:other", ""))
        return await services.subscribe.acknowledge(Acknowledgements(accept=[polled.ack_id]))

    assert isinstance(do(cluster, 1, as_other_user), errors.GroupAuthorizationError)


def test_a_batch_that_expands_beyond_a_chunk_is_delivered_whole_and_once(cluster):
    builder = BatchBuilder(Codec.ZSTD, size_bytes_max=32 << 20)
    for number in range(12):
        value = bytes([number]) * 900_000
        builder.append(
            key=None, value=value, timestamp_ms=cluster.machines[0].process.clock.wall_ms()
        )
    forwarder = cluster.machines[0].process.broker.wired.forwarding.forwarder
    do(
        cluster,
        0,
        lambda _: forwarder.append(TopicPartition("web", 0), builder.build(), timeout_ms=5_000),
    )
    subscriber = Subscriber(cluster, 1, ALL)
    cluster.wait(1_000)
    assert [value[0] for _, value in subscriber.records] == list(range(12))


def test_a_queue_does_not_deliver_records_whose_locks_ended_with_their_leader(cluster):
    leader = cluster.image.partition(TopicPartition("web", 0)).leader
    other = (leader + 1) % 3
    for _ in range(3):
        publish(cluster, b"job", [0])
    subscription = do(cluster, other, lambda each: each.subscribe.subscribe(QUEUE))

    def next_offset():
        delivery = do(cluster, other, lambda _: subscription.receive(max_bytes=1))
        return delivery.parts[0].records[0].offset if delivery.parts else next_offset()

    assert [next_offset(), next_offset()] == [0, 1]
    cluster.machines[leader].stop()
    cluster.wait(50)

    assert next_offset() == 0


def test_a_group_whose_offset_was_deleted_continues_at_the_earliest_record(cluster):
    publish(cluster, b"read", [0])
    first = Subscriber(cluster, 1, GROUP)
    cluster.until(lambda: first.records, 2_000)
    do(cluster, 1, lambda _: first.subscription.finish())
    for value in (b"deleted", b"kept"):
        publish(cluster, value, [0])
    partition = TopicPartition("web", 0)
    leader = cluster.image.partition(partition).leader
    do(cluster, leader, lambda each: each.offsets.delete_records([(partition, 2)]))

    second = Subscriber(cluster, 1, GROUP)
    cluster.wait(1_000)

    assert (second.records, second.errors) == ([(0, b"kept")], [])


def test_a_subscription_without_a_group_can_be_finished(cluster):
    subscriber = Subscriber(cluster, 1, ALL, acknowledges=False)

    assert do(cluster, 1, lambda _: subscriber.subscription.finish()) is None
    publish(cluster, b"late")
    cluster.wait(500)

    assert subscriber.records == []


def publish_undecodable(cluster):
    """Partition 0 gets a batch whose checksum is right, but whose records are not gzip."""
    builder = BatchBuilder(Codec.GZIP)
    builder.append(key=None, value=bytes(1_000), timestamp_ms=1)
    (whole,) = split_batches(builder.build())
    process = cluster.machines[cluster.image.partition(TopicPartition("web", 0)).leader].process
    broken = [with_header(whole.header, b"not gzip")]
    process.run("test", lambda: process.partition(TopicPartition("web", 0)).append(broken, acks=-1))
    cluster.wait(200)


def test_an_undecodable_batch_ends_a_subscription_after_the_records_before_it(cluster):
    publish(cluster, b"before", [0])
    publish_undecodable(cluster)

    subscriber = Subscriber(cluster, 1, ALL, acknowledges=False)
    cluster.until(lambda: subscriber.errors, 5_000)

    assert subscriber.records == [(0, b"before")]
    assert "web-0 cannot be delivered from offset 1" in str(subscriber.errors[0])


def test_a_queue_delivers_the_records_around_an_undecodable_batch(cluster):
    publish(cluster, b"before", [0])
    publish_undecodable(cluster)
    publish(cluster, b"after", [0])

    subscriber = Subscriber(cluster, 1, QUEUE)
    cluster.wait(20_000)

    assert (subscriber.records, subscriber.errors) == ([(0, b"before"), (0, b"after")], [])


def test_a_queue_delivers_the_records_after_an_undecodable_first_batch(cluster):
    publish_undecodable(cluster)
    publish(cluster, b"after", [0])

    subscriber = Subscriber(cluster, 1, QUEUE)
    cluster.wait(20_000)

    assert (subscriber.records, subscriber.errors) == ([(0, b"after")], [])


def test_only_subscriptions_at_one_isolation_level_share_a_delivery(cluster):
    async def next_delivery(services, request):
        subscription = await services.subscribe.subscribe(replace(request, start=Start.LATEST))
        opened.append(await subscription.receive())
        return await subscription.receive()

    opened, requests = [], (ALL, ALL, replace(ALL, read_uncommitted=True))
    results = [begin(cluster.machines[0], partial(next_delivery, request=r)) for r in requests]
    cluster.until(lambda: len(opened) == len(requests), 20_000)
    publish(cluster, b"a", [0])
    cluster.until(lambda: all(results), 20_000)

    (first,), (second,), (uncommitted,) = results
    assert first is second is not uncommitted
    assert values_of(first) == values_of(uncommitted) == [b"a"]
