"""A produce stream appends in the order sent, answers in that order, and holds a bounded amount."""

from collections.abc import AsyncIterator
from typing import Any

import grpc
import pytest

from ottla.broker.grpc.produce_stream import PRODUCE_STREAM_UNANSWERED_BYTES_MAX
from ottla.common.record.builder import BatchBuilder
from ottla.v1 import log_pb2, log_pb2_grpc
from tests.broker.grpc.fakes import Server


@pytest.fixture
def log(channel: grpc.aio.Channel) -> Any:  # the stubs do not know streams without generators
    return log_pb2_grpc.LogStub(channel)


def request(number: int, *, size_bytes: int = 10, acks: int = -1) -> log_pb2.ProduceRequest:
    builder = BatchBuilder()
    builder.append(key=None, value=bytes(size_bytes), timestamp_ms=number)
    part = log_pb2.PartitionRecords(topic="web", partition=0, batches=builder.build())
    return log_pb2.ProduceRequest(acks=acks, partitions=[part], correlation_id=number)


async def requests(*all_of_them: log_pb2.ProduceRequest) -> AsyncIterator[log_pb2.ProduceRequest]:
    for one in all_of_them:
        yield one


async def test_answers_come_in_the_order_of_the_requests(log: Any) -> None:
    stream = log.ProduceStream(requests(*map(request, range(50))))
    answers = [answer async for answer in stream]

    assert [answer.correlation_id for answer in answers] == list(range(50))
    assert [answer.partitions[0].base_offset for answer in answers] == list(range(50))


async def test_requests_are_appended_without_waiting_for_acknowledgements(
    running: Server, log: Any
) -> None:
    running.logs.acknowledging.clear()
    stream = log.ProduceStream(requests(*map(request, range(20))))
    first = stream.read()

    await running.logs.wait_begun(20)
    running.logs.acknowledging.set()

    assert (await first).correlation_id == 0


@pytest.mark.extended
async def test_unanswered_bytes_are_bounded(running: Server, log: Any) -> None:
    running.logs.acknowledging.clear()
    size_bytes = 4 << 20
    room = PRODUCE_STREAM_UNANSWERED_BYTES_MAX // size_bytes
    stream = log.ProduceStream(
        requests(*(request(number, size_bytes=size_bytes) for number in range(2 * room)))
    )
    await running.logs.wait_begun(room)
    held = len(running.logs.requests)
    running.logs.acknowledging.set()

    assert len([answer async for answer in stream]) == 2 * room
    assert held <= room + 1


async def test_request_that_fails_as_a_whole_ends_the_stream_after_the_answers_before_it(
    running: Server, log: Any
) -> None:
    # A write after the stream has ended would make grpcio replace its status with INTERNAL.
    running.logs.acknowledging.clear()
    stream = log.ProduceStream()
    for each in (request(0), request(1, acks=5), request(2)):
        await stream.write(each)
    running.logs.acknowledging.set()

    first = await stream.read()
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await stream.read()

    assert first.correlation_id == 0
    assert refused.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert "acks is 5" in (refused.value.details() or "")


async def test_stopping_broker_answers_what_it_took_and_says_that_it_stops(
    running: Server, log: Any
) -> None:
    running.logs.acknowledging.clear()
    stream = log.ProduceStream()
    await stream.write(request(0))
    await running.logs.wait_begun(1)
    running.gate.close()
    running.logs.acknowledging.set()

    answer = await stream.read()
    with pytest.raises(grpc.aio.AioRpcError) as refused:
        await stream.read()

    assert answer.partitions[0].end_offset == 1
    assert refused.value.code() is grpc.StatusCode.UNAVAILABLE


def announcement(size_bytes: int) -> log_pb2.ProduceRequest:
    return log_pb2.ProduceRequest(next_request_bytes=size_bytes)


async def test_announced_request_waits_for_memory_and_its_announcement_has_no_answer(
    running: Server, log: Any
) -> None:
    memory = running.server.calls.memory.requests
    all_bytes = running.server.calls.memory.budget.request_bytes
    others = [memory.claim(lambda: None) for _ in range(2)]
    assert all(other.ask(all_bytes - 100) for other in others)  # one more than fit may always go on
    stream = log.ProduceStream(requests(request(1), announcement(100), request(2)))
    assert (await stream.read()).correlation_id == 1
    await running.logs.wait_begun(1)
    assert len(running.logs.requests) == 1

    for other in others:
        other.give_all_back()

    assert (await stream.read()).correlation_id == 2
    assert await stream.read() is grpc.aio.EOF
    assert memory.used_bytes == 0


async def test_announcement_beyond_what_a_request_may_have_is_refused(log: Any) -> None:
    stream = log.ProduceStream(requests(announcement(1 << 40)))

    with pytest.raises(grpc.aio.AioRpcError, match="was announced"):
        await stream.read()
