"""Share groups get and acknowledge records on a whole broker, by Kafka's protocol and by gRPC."""

from functools import partial
from itertools import count
from uuid import UUID

import grpc
import pytest

from ottla.common.record.batch import split_batches, with_header
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.wire.messages import share_acknowledge, share_fetch
from ottla.common.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    OpData,
    RequestEntityData,
    RequestEntryData,
)
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.v1 import configs_pb2, groups_pb2, groups_pb2_grpc, share_groups_pb2_grpc
from ottla.v1 import share_groups_pb2 as pb
from tests.broker.kafka.whole.broker import WholeBroker, batch
from tests.support.polling import until

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]

ACCEPT, RELEASE, REJECT, RENEW = 1, 2, 3, 4
INVALID_REQUEST, INVALID_RECORD_STATE, SESSION_NOT_FOUND, INVALID_EPOCH = 42, 121, 122, 123
UNKNOWN_TOPIC_ID = 100
_names = count()


eventually = partial(until, timeout_s=5, interval_s=0.01)


class Queue:
    """A topic and a share group of the same name, which has started at offset 0."""

    def __init__(self, broker):
        self.broker, self.name = broker, f"jobs-{next(_names)}"
        self.stub = share_groups_pb2_grpc.ShareGroupsStub(broker.running.channel)

    async def create(self, *values, **settings):
        self.topic_id = await self.broker.create(self.name)
        if settings:
            changes = [{"key": k.replace("_", "."), "value": v} for k, v in settings.items()]
            resource = {"resource": {"type": "GROUP", "name": self.name}, "changes": changes}
            request = configs_pb2.AlterConfigsRequest(resources=[resource])
            assert "error" not in str(await self.broker.running.configs.AlterConfigs(request))
        start = pb.AlterShareOffsetsRequest(group_id=self.name, partitions=[{"topic": self.name}])
        groups = groups_pb2_grpc.GroupsStub(self.broker.running.channel)
        await groups.FindCoordinator(groups_pb2.FindCoordinatorRequest(group_id=self.name))
        await eventually(lambda: self._is_started(start))
        if values:
            await self.send(batch(*values))
        return self

    async def _is_started(self, request):
        try:
            return not (await self.stub.AlterOffsets(request)).partitions[0].error.code
        except grpc.aio.AioRpcError:  # The coordinator of the first group is still loading.
            return False

    async def send(self, records):
        assert not (await self.broker.produce(records, name=self.name)).error_code

    async def member(self, member_id="one"):
        member = KafkaMember(self, member_id, await self.broker.connect())
        await self.broker.connect()  # The broker's own requests use the last connection.
        return member

    async def stream(self, slots, **first):
        call = self.stub.Consume(timeout=20)
        first = {"member_id": "worker", "add": [{"topic": self.name}], **first}
        await call.write(
            pb.ShareConsumeRequest(group_id=self.name, max_records_held=slots, **first)
        )
        return call

    def acknowledgement(self, *ranges, **fields):
        partitions = [{"topic": self.name, "ranges": list(ranges)}]
        return pb.ShareConsumeRequest(acknowledgements=partitions, **fields)

    async def describe(self):
        request = pb.DescribeDeliveryRequest(group_id=self.name, partitions=[{"topic": self.name}])
        return (await self.stub.DescribeDelivery(request)).partitions[0]


class KafkaMember:
    def __init__(self, queue, member_id, client):
        self.queue, self.member_id, self.client, self.epoch = queue, member_id, client, 0

    async def _ask(self, kind, version, **fields):
        fields.setdefault("share_session_epoch", self.epoch)
        self.epoch += 1
        request = kind(group_id=self.queue.name, member_id=self.member_id, **fields)
        return await self.queue.broker.ask(version, request, client=self.client)

    async def fetch(self, *acknowledged, version=2, topic_id=None, **fields):
        partition = share_fetch.FetchPartition(
            acknowledgement_batches=_batches(share_fetch, acknowledged)
        )
        topic = share_fetch.FetchTopic(
            topic_id=topic_id or self.queue.topic_id, partitions=[partition]
        )
        fields = {"max_records": 500, "max_wait_ms": 5_000, **fields}
        return await self._ask(share_fetch.ShareFetchRequest, version, topics=[topic], **fields)

    async def acknowledge(self, *acknowledged, version=2, **fields):
        partition = share_acknowledge.AcknowledgePartition(
            acknowledgement_batches=_batches(share_acknowledge, acknowledged)
        )
        topic = share_acknowledge.AcknowledgeTopic(
            topic_id=self.queue.topic_id, partitions=[partition]
        )
        kind = share_acknowledge.ShareAcknowledgeRequest
        return await self._ask(kind, version, topics=[topic], **fields)


def _batches(module, acknowledged):
    return [
        module.AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=types)
        for first, last, types in acknowledged
    ]


def only(response):
    assert not response.error_code, response
    ((partition,),) = [topic.partitions for topic in response.responses]
    return partition


def acquired(response):
    return [
        (each.first_offset, each.last_offset, each.delivery_count)
        for each in only(response).acquired_records
    ]


def records_in(batches):
    return [record for each in split_batches(batches) for record in iterate_records(each)]


def outcome(first, end, kind, **fields):
    return {"first_offset": first, "end_offset": end, "type": kind, **fields}


@pytest.mark.parametrize("version", [1, 2])
async def test_share_fetch_delivers_again_only_what_was_released(broker, version):
    queue = await Queue(broker).create(b"a", b"b", b"c")
    member = await queue.member()
    first = await member.fetch(version=version)
    assert [each.value for each in records_in(only(first).records)] == [b"a", b"b", b"c"]
    assert (acquired(first), first.acquisition_lock_timeout_ms) == ([(0, 2, 1)], 30_000)

    second = await member.fetch((0, 2, [ACCEPT, RELEASE, REJECT]), version=version)
    assert (acquired(second), only(second).acknowledge_error_code) == ([(1, 1, 2)], 0)
    assert not only(await member.acknowledge((1, 1, [ACCEPT]), version=version)).error_code
    described = await queue.describe()
    assert (described.start_offset, described.dead, described.oldest_timestamp_ms) == (3, 1, -1)


@pytest.mark.parametrize(("mode", "last_offset"), [(0, 3), (1, 1)])
async def test_only_a_strict_fetch_stops_inside_a_batch(broker, mode, last_offset):
    member = await (await Queue(broker).create(b"a", b"b", b"c", b"d")).member()
    response = await member.fetch(max_records=2, share_acquire_mode=mode)
    assert acquired(response) == [(0, last_offset, 1)]


@pytest.mark.parametrize("ending", ["connection", "fetch", "acknowledge", "reopening"])
async def test_the_end_of_a_session_releases_its_records(broker, ending):
    queue = await Queue(broker).create(b"a")
    leaving, other = await queue.member(), await queue.member("two")
    await leaving.fetch()
    if ending == "connection":
        leaving.client.writer.close()
    elif ending == "reopening":
        await leaving.fetch(share_session_epoch=0, max_records=0, max_wait_ms=0)
    else:
        assert not (await getattr(leaving, ending)(share_session_epoch=-1)).error_code
    assert acquired(await other.fetch()) == [(0, 0, 2)]


async def test_requests_outside_the_sequence_of_a_session_are_rejected(broker):
    queue = await Queue(broker).create(b"a")
    member, twin = await queue.member(), await queue.member()
    assert (await member.fetch(share_session_epoch=3)).error_code == SESSION_NOT_FOUND
    assert (await member.acknowledge(share_session_epoch=0)).error_code == INVALID_EPOCH
    opening = await member.fetch((0, 0, [ACCEPT]), share_session_epoch=0)
    assert opening.error_code == INVALID_REQUEST
    assert acquired(await member.fetch(share_session_epoch=0)) == [(0, 0, 1)]
    assert (await member.fetch(share_session_epoch=2)).error_code == INVALID_EPOCH
    assert (await twin.acknowledge(share_session_epoch=1)).error_code == SESSION_NOT_FOUND
    assert not only(await member.acknowledge((0, 0, [ACCEPT]), share_session_epoch=1)).error_code


async def test_malformed_acknowledgements_are_rejected_and_change_nothing(broker):
    queue = await Queue(broker).create(b"a", b"b", b"c")
    member = await queue.member()
    await member.fetch()
    for malformed in (
        [(2, 2, [ACCEPT]), (0, 0, [ACCEPT])],
        [(0, 1, [ACCEPT]), (1, 2, [ACCEPT])],
        [(1, 0, [ACCEPT])],
        [(-1, 0, [ACCEPT])],
        [(0, 2, [ACCEPT, ACCEPT])],
        [(0, 0, [])],
        [(0, 0, [ACCEPT]), (1, 1, [5])],
        [(0, 0, [-1])],
        [(0, 0, [RENEW])],
    ):
        assert only(await member.acknowledge(*malformed)).error_code == INVALID_REQUEST, malformed
    assert (await queue.describe()).locked == 3


async def test_a_member_cannot_acknowledge_the_record_of_another(broker):
    queue = await Queue(broker).create(b"a")
    holder, other = await queue.member(), await queue.member("two")
    await holder.fetch()
    await other.fetch(max_wait_ms=0)
    response = await other.fetch((0, 2**63 - 1, [ACCEPT]), max_wait_ms=0)
    assert only(response).acknowledge_error_code == INVALID_RECORD_STATE
    assert (await queue.describe()).locked == 1


async def test_a_renewal_fetches_nothing_and_must_have_no_limits(broker):
    queue = await Queue(broker).create(b"a")
    member = await queue.member()
    await member.fetch()
    await queue.send(batch(b"b"))
    assert (await member.fetch((0, 0, [RENEW]), is_renew_ack=True)).error_code == INVALID_REQUEST
    nothing = {"max_records": 0, "max_wait_ms": 0, "max_bytes": 0}
    renewed = only(await member.fetch((0, 0, [RENEW]), is_renew_ack=True, **nothing))
    assert (renewed.acknowledge_error_code, renewed.acquired_records) == (0, [])


@pytest.mark.parametrize("limit", ["max_bytes", "max_records"])
async def test_a_limit_of_zero_acquires_nothing(broker, limit):
    queue = await Queue(broker).create(b"a")
    member = await queue.member()
    assert acquired(await member.fetch()) == [(0, 0, 1)]
    assert acquired(await member.fetch((0, 0, [RELEASE]), max_wait_ms=10, **{limit: 0})) == []
    assert acquired(await member.fetch(max_bytes=1)) == [(0, 0, 2)]


async def test_an_unknown_topic_id_fails_in_every_fetch_of_its_session(broker):
    member = await (await Queue(broker).create()).member()
    assert only(await member.fetch(topic_id=UUID(int=77))).error_code == UNKNOWN_TOPIC_ID
    assert only(await member.fetch()).error_code == UNKNOWN_TOPIC_ID


async def fetch_many(member, topic_id, numbers):
    partitions = [share_fetch.FetchPartition(partition_index=number) for number in numbers]
    topics = [share_fetch.FetchTopic(topic_id=topic_id, partitions=partitions)]
    return await member._ask(share_fetch.ShareFetchRequest, 2, topics=topics, max_records=1)


@pytest.mark.parametrize("exists", [True, False])
async def test_unreadable_partitions_count_until_their_session_ends(broker, exists):
    queue, reads = await Queue(broker).create(), broker.running.broker._parts.waiters.reads
    member, before = await queue.member(), reads.stream_partitions

    await fetch_many(member, queue.topic_id if exists else UUID(int=77), range(100, 150))
    assert reads.stream_partitions == before + 50
    await member.acknowledge(share_session_epoch=-1)

    assert reads.stream_partitions == before


async def test_a_session_that_gets_too_many_partitions_ends(broker):
    member = await (queue := await Queue(broker).create()).member()
    await member.fetch(max_wait_ms=0)

    response = await fetch_many(member, queue.topic_id, range(1, PARTITIONS_PER_REQUEST_MAX + 1))

    assert response.error_code == INVALID_REQUEST
    assert (await member.fetch(max_wait_ms=0)).error_code == SESSION_NOT_FOUND


async def test_a_stream_gets_a_record_for_each_free_slot_and_its_results_in_order(broker):
    queue = await Queue(broker).create(b"a", b"b", b"c")
    call = await queue.stream(2, structured=True)
    first = await call.read()
    assert [each.value for each in first.partitions[0].records] == [b"a", b"b"]
    assert (first.lock_duration_ms, first.delivery_count_limit) == (30_000, 5)

    await call.write(queue.acknowledgement(outcome(1, 2, "ACCEPT"), correlation_id=7))
    responses = [await call.read(), await call.read()]
    assert [one.offset for each in responses for p in each.partitions for one in p.records] == [2]
    await call.write(queue.acknowledgement(outcome(0, 2, "ACCEPT"), correlation_id=8))
    await call.write(queue.acknowledgement(outcome(2, 3, "RETURN"), max_records_held=0))
    await call.done_writing()
    while response := await call.read():
        responses.append(response)
    results = [result for each in responses for result in each.results]
    assert [each.correlation_id for each in results] == [7, 8, 0]
    assert [each.partitions[0].error.code for each in results] == [0, INVALID_RECORD_STATE, 0]
    assert [each.first_offset for each in results[1].partitions[0].rejected] == [1]
    described = await queue.describe()
    assert (described.start_offset, described.waiting, described.locked) == (2, 1, 0)


async def test_a_cancelled_stream_releases_its_records_to_kafkas_clients(broker):
    queue = await Queue(broker).create(b"a")
    call = await queue.stream(1)
    assert records_in((await call.read()).partitions[0].batches)[0].value == b"a"
    call.cancel()
    assert acquired(await (await queue.member()).fetch()) == [(0, 0, 2)]


@pytest.mark.parametrize(("slots_at_the_end", "delivery_count"), [(0, 1), (1, 2)])
async def test_a_stream_that_stops_in_order_costs_no_attempt(
    broker, slots_at_the_end, delivery_count
):
    queue = await Queue(broker).create(b"a")
    call = await queue.stream(1)
    await call.read()
    await call.write(pb.ShareConsumeRequest(max_records_held=slots_at_the_end))
    await call.done_writing()
    assert acquired(await (await queue.member()).fetch()) == [(0, 0, delivery_count)]


async def test_a_rejected_record_becomes_a_dead_letter_with_its_cause(broker):
    await broker.create("dlq.all", errors_deadletterqueue_group_enable="true")
    queue = await Queue(broker).create(
        b"bad",
        errors_deadletterqueue_topic_name="dlq.all",
        errors_deadletterqueue_copy_record_enable="true",
    )
    call = await queue.stream(1)
    await call.read()
    await call.write(queue.acknowledgement(outcome(0, 1, "REJECT", reason="no such user")))

    async def letters():
        return (await broker.fetch(name="dlq.all")).records

    (letter,) = records_in(await eventually(letters))
    assert (letter.value, dict(letter.headers)["__dlq.errors.message"]) == (b"bad", b"no such user")
    call.cancel()


async def test_decoded_records_that_exceed_a_message_come_in_several(broker):
    queue = await Queue(broker).create()
    await queue.send(batch(*[bytes(1_500_000)] * 3, codec=Codec.ZSTD))
    call = await queue.stream(3, structured=True)
    parts = [(await call.read()).partitions[0] for _ in range(2)]
    assert [[one.offset for one in each.records] for each in parts] == [[0, 1], [2]]
    assert [(each.acquired[0].first_offset, each.acquired[0].end_offset) for each in parts] == [
        (0, 2),
        (2, 3),
    ]
    call.cancel()


async def test_a_record_that_cannot_be_decoded_uses_up_its_attempts(broker):
    queue = await Queue(broker).create()
    (sound,) = split_batches(batch(bytes(100), codec=Codec.GZIP))
    damaged = bytes(with_header(sound.header, bytes(sound.records)[:-9]).view)
    await queue.send(damaged)
    await queue.send(batch(b"sound"))
    call = await queue.stream(1, structured=True)
    assert [each.value for each in (await call.read()).partitions[0].records] == [b"sound"]
    assert (await queue.describe()).dead == 1
    call.cancel()


@pytest.mark.parametrize("protocol", ["kafka", "grpc"])
async def test_the_consumer_quota_applies(protocol):
    broker = await WholeBroker().open()
    try:
        queue = await Queue(broker).create(bytes(200_000))
        await queue.send(batch(bytes(200_000)))
        quota = RequestEntryData(
            entity=[RequestEntityData(entity_type="client-id", entity_name=None)],
            ops=[OpData(key="consumer_byte_rate", value=1_000.0)],
        )
        await broker.ask(1, AlterClientQuotasRequest(entries=[quota]))
        if protocol == "kafka":
            member = await queue.member()
            assert acquired(await member.fetch(max_records=1)) == [(0, 0, 1)]
            assert (await member.fetch()).throttle_time_ms > 0
        else:
            call = await queue.stream(1)
            await call.read()
            await call.write(queue.acknowledgement(outcome(0, 1, "ACCEPT")))
            assert (await call.read()).results
        assert (await queue.describe()).waiting == 1
    finally:
        await broker.close()


@pytest.mark.parametrize("first", [{"member_id": ""}, {"slots": -1}])
async def test_a_stream_with_an_invalid_first_message_fails(broker, first):
    call = await (await Queue(broker).create()).stream(**{"slots": 1, **first})
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await call.read()
    assert raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_forgotten_partition_delivers_nothing_until_it_is_added_again(broker):
    queue = await Queue(broker).create(b"a")
    member = await queue.member()
    await member.fetch()
    await member.acknowledge((0, 0, [ACCEPT]))
    await queue.send(batch(b"b"))
    forgotten = share_fetch.ForgottenTopic(topic_id=queue.topic_id, partitions=[0])

    response = await member._ask(
        share_fetch.ShareFetchRequest, 2, forgotten_topics_data=[forgotten], max_records=500
    )

    assert (response.error_code, response.responses) == (0, [])
    assert acquired(await member.fetch()) == [(1, 1, 1)]
