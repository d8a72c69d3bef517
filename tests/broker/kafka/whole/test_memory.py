"""Readers of both protocols share a broker's memory for responses, and give all of it back."""

import asyncio
from collections.abc import AsyncIterator

import grpc
import pytest

from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.common.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from ottla.model.limits import KIB, MIB
from ottla.v1 import log_pb2, log_pb2_grpc
from tests.broker.grpc.running_broker import refusal
from tests.broker.kafka.whole.broker import WholeBroker, batch

ORDINARY = batch(bytes(10 * KIB))
LARGE = batch(bytes(MIB))
FETCH = FetchRequest(
    topics=[FetchTopic(topic="web", partitions=[FetchPartition(partition_max_bytes=MIB)])]
)
WEB = [log_pb2.FetchPartition(topic="web")]


class SmallBroker(WholeBroker):
    """Has 512 KiB for responses."""

    responses: ResponseMemory

    async def start(self, records: bytes, **times_ms: int) -> None:
        self.responses = ResponseMemory(512 * KIB, **times_ms)
        self.running.memory = BrokerMemory(responses=self.responses)
        await self.open()
        await self.create("web", max_message_bytes=str(16 * MIB))
        assert not (await self.running.append(records)).error.code

    async def until_holding(self, *, anything: bool) -> None:
        while bool(self.responses.used_bytes) != anything:
            await self.running.log_ends()


@pytest.fixture
async def small() -> AsyncIterator[SmallBroker]:
    broker = SmallBroker()
    yield broker
    await broker.close()


@pytest.mark.extended
async def test_responses_of_both_protocols_shrink_to_the_memory(small: SmallBroker) -> None:
    await small.start(ORDINARY * 50)

    assert len((await small.fetch(name="web")).records) == 12 * len(ORDINARY)
    assert len((await small.running.fetch()).batches) == 6 * len(ORDINARY)
    await small.until_holding(anything=False)


@pytest.mark.extended
@pytest.mark.parametrize("structured", [False, True])
async def test_a_stream_reads_batches_larger_than_the_memory(small, structured) -> None:
    await small.start(LARGE + ORDINARY + LARGE)
    stream = small.running.fetch_stream()
    await stream.write(
        log_pb2.FetchStreamRequest(partitions=WEB, credit_bytes=9 * MIB, structured=structured)
    )

    assert [(await stream.read()).partitions[0].next_offset for _ in range(3)] == [1, 2, 3]
    await small.until_holding(anything=False)


@pytest.mark.extended
async def test_readers_that_get_no_memory_are_told_to_retry(small: SmallBroker) -> None:
    await small.start(LARGE, wait_max_ms=1)
    await small.responses.reservation().wait(MIB)

    response = await small.ask(12, FETCH)

    assert (response.error_code, response.responses) == (0, [])
    assert response.throttle_time_ms > 0
    assert await refusal(small.running.fetch()) == (grpc.StatusCode.RESOURCE_EXHAUSTED, 89)


@pytest.mark.extended
async def test_a_kafka_client_that_leaves_while_it_waits_holds_nothing(small: SmallBroker) -> None:
    await small.start(ORDINARY)
    small.clients[-1].send(FetchRequest(topics=FETCH.topics, min_bytes=MIB, max_wait_ms=60_000), 12)
    await small.until_holding(anything=True)

    small.clients[-1].writer.close()

    await small.until_holding(anything=False)


@pytest.mark.extended
async def test_a_kafka_client_that_does_not_read_loses_its_memory(small: SmallBroker) -> None:
    await small.start(batch(bytes(12 * MIB)))  # More than the kernel buffers.
    stalled = small.clients[-1]
    stalled.send(FETCH, 12)
    await small.until_holding(anything=True)
    waiting = asyncio.create_task(small.running.fetch())
    while not small.responses.large.waiting:
        await small.running.log_ends()

    while not waiting.done():
        await small.running.broker._kafka.check_timeouts(5_000)
        await small.running.log_ends()

    assert waiting.result().next_offset == 1
    assert await stalled.is_hung_up_on()


@pytest.mark.slow
async def test_a_kafka_client_that_reads_too_slowly_loses_its_memory(small, caplog) -> None:
    # A client gets a second per MiB, so the negative time makes this response overdue at once.
    await small.start(batch(bytes(12 * MIB)), response_time_min_ms=-13_000)
    slow = small.clients[-1]
    slow.send(FETCH, 12)
    while not small.responses.sending:
        await small.running.log_ends()

    assert (await small.running.fetch()).next_offset == 1

    assert await slow.is_hung_up_on()
    (closed,) = (each for each in caplog.records if each.msg == "kafka.connection_closed")
    assert "read its response too slowly" in closed.ottla_fields["reason"]


async def test_a_grpc_client_that_does_not_read_loses_its_memory(small: SmallBroker) -> None:
    await small.start(batch(bytes(200 * KIB)), response_time_min_ms=10)
    options = [("grpc.http2.bdp_probe", 0), ("grpc.use_local_subchannel_pool", 1)]
    address = str(small.running.broker.grpc_address)
    async with grpc.aio.insecure_channel(address, options) as channel:
        stalled = log_pb2_grpc.LogStub(channel).FetchStream()
        await stalled.write(log_pb2.FetchStreamRequest(partitions=WEB, credit_bytes=MIB))
        await small.until_holding(anything=True)

        assert len((await small.fetch(name="web")).records) > 200 * KIB
        assert await stalled.code() is grpc.StatusCode.UNAVAILABLE
