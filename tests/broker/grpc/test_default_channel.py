"""A generated client with default settings reads to the end: responses fit, and credit lasts."""

import grpc
import pytest

from ottla.broker.grpc import convert
from ottla.cluster.api.services import PartitionFetched
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.v1 import log_pb2, log_pb2_grpc
from tests.broker.grpc.running_broker import RunningBroker
from tests.support.batches import batch


@pytest.fixture
async def broker():
    running = await RunningBroker().start()
    await running.create_topic(partitions=4)
    yield running
    await running.end()


def read(partition, records, topic="web"):
    return PartitionFetched(TopicPartition(topic, partition), 0, records, 1, 1, 1, 0)


@pytest.mark.extended
@pytest.mark.parametrize("structured", [False, True])
async def test_full_responses_fit_a_default_channel(broker, structured):
    one_mib = batch(bytes(MIB - 72))
    assert len(one_mib) == MIB
    for partition in range(4):
        await broker.append(one_mib, partition=partition)
    wanted = [{"topic": "web", "partition": partition} for partition in range(4)]

    async with grpc.aio.insecure_channel(str(broker.broker.grpc_address)) as channel:
        log = log_pb2_grpc.LogStub(channel)
        fetched = await log.Fetch(log_pb2.FetchRequest(partitions=wanted, structured=structured))
        opening = log_pb2.FetchStreamRequest(
            partitions=wanted, structured=structured, credit_bytes=16 * MIB
        )
        stream = log.FetchStream(iter([opening]))
        streamed = [len((await stream.read()).partitions) for _ in range(2)]

    assert [part.next_offset for part in fetched.partitions] == [1, 1, 1, 0]
    assert streamed == [3, 1]


@pytest.mark.extended
async def test_granting_the_size_of_each_response_reads_small_batches_to_the_end(broker):
    await broker.append(*[batch(b"x")] * 300)
    stream = broker.fetch_stream()
    await stream.write(
        log_pb2.FetchStreamRequest(partitions=[{"topic": "web"}], structured=True, credit_bytes=999)
    )

    offset = 0
    while offset < 300:
        response = await stream.read()
        offset = response.partitions[0].next_offset
        await stream.write(log_pb2.FetchStreamRequest(credit_bytes=response.ByteSize()))
    stream.cancel()

    assert offset == 300


@pytest.mark.extended
async def test_structured_stream_ends_when_its_credit_is_used_up(broker):
    await broker.append(*[batch(b"x")] * 300)
    opening = log_pb2.FetchStreamRequest(
        partitions=[{"topic": "web"}], structured=True, credit_bytes=999
    )

    sizes = [each.ByteSize() async for each in broker.log.FetchStream(iter([opening]))]

    assert 999 <= sum(sizes) < 1_200


def test_names_of_many_partitions_count_towards_a_response():
    results = [read(number, bytes(1_900), topic="t" * 249) for number in range(2_000)]

    responses = convert.within_default_limit(results)

    assert sum(map(len, responses)) == len(results)
    assert max(len(convert.fetched(each)) for each in responses) <= 4 * MIB


def test_large_record_of_a_later_partition_is_left_to_the_next_fetch():
    results = [read(0, batch(bytes(2 * MIB))), read(1, batch(bytes(3 * MIB)))]

    *_, response = convert.fetched_records(results)

    assert [part.next_offset for part in response.partitions] == [1, 0]
