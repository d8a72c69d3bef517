"""A broker commits published records, and appends a numbered request once."""

import asyncio

import grpc
import pytest

from ottla.common.record.builder import BatchBuilder
from ottla.model.publishers import PUBLISHER_ID_MIN
from ottla.v1 import log_pb2, pubsub_pb2, pubsub_pb2_grpc, topics_pb2, types_pb2
from tests.broker.grpc.running_broker import NOW_MS, RunningBroker, refusal

CONFLICT = grpc.StatusCode.FAILED_PRECONDITION, types_pb2.Error.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.fixture
async def broker():
    running = await RunningBroker(auto__create__topics__enable="true").start()
    await running.create_topic(partitions=1)
    yield running
    await running.end()


def request(*values, topic="web", sequence=0, **fields):
    return pubsub_pb2.PublishRequest(
        topic=topic,
        records=[{"key": value, "value": value} for value in values],
        publisher="me" if sequence else "",
        sequence=sequence,
        **fields,
    )


def publish(broker, *values, **fields):
    return pubsub_pb2_grpc.PubSubStub(broker.channel).Publish(request(*values, **fields))


def positions(response):
    return [(record.partition, record.offset) for record in response.records]


async def test_published_record_is_stored_whole(broker):
    record = types_pb2.Record(
        value=b"", headers=[{"key": "a", "value": b"1"}, {"key": "b"}], timestamp_ms=NOW_MS
    )

    await pubsub_pb2_grpc.PubSubStub(broker.channel).Publish(
        pubsub_pb2.PublishRequest(topic="web", records=[record])
    )

    fetched = await broker.log.Fetch(
        log_pb2.FetchRequest(partitions=[{"topic": "web"}], structured=True)
    )
    assert list(fetched.partitions[0].records) == [record]


async def test_stream_responds_in_order_until_a_request_fails(broker):
    requests = [request(b"a", b"b"), request(b"c", topic="new"), request(), request(b"d")]
    # Not grpc.aio: if the stream ends before the last write, it replaces the status with INTERNAL.
    with grpc.insecure_channel(str(broker.broker.grpc_address)) as channel:
        stream = pubsub_pb2_grpc.PubSubStub(channel).PublishStream(iter(requests))

        assert positions(await asyncio.to_thread(next, stream)) == [(0, 0), (0, 1)]
        assert positions(await asyncio.to_thread(next, stream))[0][1] == 0
        assert await asyncio.to_thread(stream.code) is grpc.StatusCode.INVALID_ARGUMENT
    assert (await broker.log_ends())["web-0"] == 2


@pytest.mark.extended
async def test_last_five_requests_can_be_repeated_after_a_restart(broker):
    numbers = [1, 2, 2**31 - 1, 2**31, 2**31 + 7, 2**46 - 2]
    first = [await publish(broker, b"a", b"%d" % each, sequence=each) for each in numbers]
    await broker.stop()
    await broker.start()

    again = [await publish(broker, b"a", b"%d" % each, sequence=each) for each in numbers[1:]]

    assert list(map(positions, again)) == list(map(positions, first[1:]))
    assert [each.duplicate for each in (*first, *again)] == [False] * 6 + [True] * 5
    assert await refusal(publish(broker, b"a", b"1", sequence=1)) == CONFLICT
    assert (await broker.log_ends())["web-0"] == 12


async def test_used_number_is_rejected_for_other_records(broker):
    await publish(broker, b"a", sequence=2**31 + 5)

    assert await refusal(publish(broker, b"b", sequence=2**31 + 5)) == CONFLICT
    assert await refusal(publish(broker, b"a", b"a", sequence=2**31 + 5)) == CONFLICT
    assert await refusal(publish(broker, b"a", sequence=5)) == CONFLICT
    assert await refusal(publish(broker, b"a", sequence=4)) == CONFLICT


@pytest.mark.extended
async def test_repeat_is_recognised_after_recompression_but_not_after_deletion(broker):
    await broker.create_topic("packed", partitions=1, compression_type="gzip")
    fields = {"topic": "packed", "sequence": 1}
    await publish(broker, bytes(500), **fields)

    assert (await publish(broker, bytes(500), **fields)).duplicate
    await broker.log.DeleteRecords(
        log_pb2.DeleteRecordsRequest(partitions=[{"topic": "packed", "before_offset": -1}])
    )
    assert await refusal(publish(broker, bytes(500), **fields)) == CONFLICT


@pytest.mark.extended
async def test_repeat_with_its_partition_count_is_unaffected_by_new_partitions(broker):
    values = [b"%d" % number for number in range(8)]
    first = await publish(broker, *values, sequence=1, partition_count=1)
    await broker.topics.CreatePartitions(
        topics_pb2.CreatePartitionsRequest(topics=[{"name": "web", "partitions": 3}])
    )

    again = await publish(broker, *values, sequence=1, partition_count=1)

    assert positions(again) == positions(first)
    assert (first.partition_count, again.partition_count) == (1, 3)


@pytest.mark.slow
async def test_missing_partition_is_not_found(broker):
    assert (await refusal(publish(broker, b"a", partition=1)))[0] is grpc.StatusCode.NOT_FOUND


@pytest.mark.extended
async def test_producer_may_not_use_the_id_of_a_publisher(broker):
    builder = BatchBuilder(producer_id=PUBLISHER_ID_MIN, producer_epoch=0, base_sequence=0)
    builder.append(key=None, value=b"a", timestamp_ms=NOW_MS)

    assert (await broker.append(builder.build())).error.code == types_pb2.Error.INVALID_RECORD


async def test_a_numbered_request_of_several_batches_is_appended_once_and_in_order(broker):
    values = [b"%d" % number * 100 for number in range(1_000, 4_000)]

    first, repeat = [await publish(broker, *values, sequence=1) for _ in range(2)]

    assert positions(first) == positions(repeat) == [(0, offset) for offset in range(len(values))]
    assert (await broker.log_ends())["web-0"] == len(values)


async def test_a_reused_number_appends_none_of_its_further_batches(broker):
    await broker.create_topic("small", partitions=1, max_message_bytes="1000")
    await publish(broker, b"first", topic="small", sequence=1)

    reused = publish(broker, *[bytes(300)] * 9, topic="small", sequence=1)

    assert await refusal(reused) == CONFLICT
    assert (await broker.log_ends())["small-0"] == 1


@pytest.mark.parametrize("compression", [grpc.Compression.Gzip, grpc.Compression.Deflate])
async def test_a_compressed_request_is_served(broker, compression):
    stub = pubsub_pb2_grpc.PubSubStub(broker.channel)

    response = await stub.Publish(request(*[bytes(100_000)] * 3), compression=compression)

    assert positions(response) == [(0, 0), (0, 1), (0, 2)]
