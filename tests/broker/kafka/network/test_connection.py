"""Requests of a connection are handled and answered in order, and bounded in what they take."""

import asyncio
import logging
import struct
import sys
import weakref
from functools import partial
from typing import Any

import pytest

from ottla.broker.kafka.handling import (
    Begun,
    DisconnectError,
    FutureResponse,
    KnownResponse,
    RequestContext,
)
from ottla.broker.kafka.network.connection import KAFKA_FIRST_REQUEST_TIME_MAX_MS
from ottla.broker.kafka.network.pipeline import KAFKA_BYTES_READ_AHEAD_MAX, KAFKA_REQUESTS_BEGUN_MAX
from ottla.common.runtime.request_memory import KAFKA_STALLED_TIME_MAX_MS, UnsentResponses
from ottla.common.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from ottla.model.limits import KAFKA_FRAME_TIME_MIN_MS, KAFKA_STALLED_CROWDED_TIME_MAX_MS
from tests.broker.kafka.network.servers import (
    PRODUCE_VERSION,
    MakeServer,
    Server,
    alive,
    answering,
    hung_up_after,
)
from tests.cluster.world import until


class Slow:
    """Handlers that answer when a test wants it, and remember their requests."""

    def __init__(self) -> None:
        self.requested: list[int] = []
        self.outstanding: dict[int, asyncio.Future[None]] = {}

    async def heartbeat(self, context: RequestContext, request: HeartbeatRequest) -> Any:
        del context
        await self._wait(request.generation_id)
        return HeartbeatResponse(throttle_time_ms=request.generation_id)

    def produce(self, context: RequestContext, request: ProduceRequest) -> Begun[Any]:
        del context
        self.requested.append(request.timeout_ms)
        self.outstanding[request.timeout_ms] = asyncio.get_running_loop().create_future()
        return FutureResponse(self._acknowledged(request.timeout_ms))

    async def _acknowledged(self, number: int) -> ProduceResponse:
        await self.outstanding[number]
        return ProduceResponse(throttle_time_ms=number)

    async def _wait(self, number: int) -> None:
        self.requested.append(number)
        self.outstanding[number] = asyncio.get_running_loop().create_future()
        await self.outstanding[number]

    def answer(self, *numbers: int) -> None:
        for number in numbers:
            self.outstanding[number].set_result(None)


# --- Order ---


async def test_request_is_answered_under_its_correlation_id(make: MakeServer) -> None:
    client = await (await make()).connect()

    client.correlation_id = 41
    client.beat(5)

    correlation_id, response = await client.receive(12, 4)
    assert (correlation_id, response.throttle_time_ms) == (42, 5)


async def test_requests_sent_at_once_are_answered_in_their_order(make: MakeServer) -> None:
    client = await (await make()).connect()

    for number in range(500):
        client.beat(number)

    assert [await client.beaten() for _ in range(500)] == list(range(500))


async def test_next_request_is_not_begun_before_the_one_before_is_answered(
    make: MakeServer,
) -> None:
    slow = Slow()
    client = await (await make(heartbeat=slow.heartbeat)).connect()
    client.beat(1)
    client.beat(2)
    await until(lambda: slow.requested == [1])
    await client.writer.drain()

    slow.answer(1)
    assert await client.beaten() == 1
    await until(lambda: slow.requested == [1, 2])


async def test_begun_requests_are_under_way_together_and_answered_in_order(
    make: MakeServer,
) -> None:
    slow = Slow()
    client = await (await make(produce=slow.produce)).connect()
    for number in (1, 2, 3):
        client.produce(timeout_ms=number)
    client.beat(4)
    await until(lambda: slow.requested == [1, 2, 3])

    slow.answer(3, 2, 1)

    assert [(await client.produced()).throttle_time_ms for _ in range(3)] == [1, 2, 3]
    assert await client.beaten() == 4


async def test_responses_made_from_futures_are_sent_in_order_and_need_no_task(
    make: MakeServer,
) -> None:
    futures: list[asyncio.Future[int]] = []

    def produce(context: RequestContext, request: ProduceRequest) -> Begun[Any]:
        del context, request
        futures.append(asyncio.get_running_loop().create_future())
        return FutureResponse(futures[-1], lambda number: ProduceResponse(throttle_time_ms=number))

    client = await (await make(produce=produce)).connect()
    await client.versions()
    tasks = asyncio.all_tasks()
    client.produce()
    client.produce()
    await until(lambda: len(futures) == 2)
    assert asyncio.all_tasks() <= tasks

    futures[1].set_result(2)
    futures[0].set_result(1)

    assert [(await client.produced()).throttle_time_ms for _ in range(2)] == [1, 2]


class Committed(Begun):
    """Ready when the test calls ``commit``."""

    def when_ready(self, ready):
        self.commit = ready

    def build(self):
        return ProduceResponse()


async def test_response_is_sent_by_the_call_that_makes_it_ready(make):
    begun = Committed()
    kafka_server = await make(produce=lambda *_: begun)
    (await kafka_server.connect()).produce()
    await until(lambda: hasattr(begun, "commit"))
    assert kafka_server.counted.sent_bytes == 0

    begun.commit()

    assert kafka_server.counted.sent_bytes > 0


async def test_request_may_commit_an_earlier_one_of_its_connection(make):
    earlier = []

    def produce(*_):
        if not earlier:
            earlier.append(Committed())
            return earlier[0]
        earlier[0].commit()
        return KnownResponse(ProduceResponse(throttle_time_ms=2))

    client = await (await make(produce=produce)).connect()
    client.produce()
    client.produce()

    assert [(await client.produced()).throttle_time_ms for _ in range(2)] == [0, 2]


async def test_commit_waiter_does_not_keep_the_request_of_a_closed_connection(make):
    waiters, requests = [], weakref.WeakSet()

    class Waiting(Begun):
        def when_ready(self, ready):
            requests.add(self)
            waiters.append(ready)

    client = await (await make(produce=lambda *_: Waiting())).connect()
    client.produce()
    await until(lambda: waiters)

    client.writer.close()

    await until(lambda: not requests)
    waiters[0]()


async def test_so_many_requests_are_begun_and_no_more(make: MakeServer) -> None:
    slow = Slow()
    client = await (await make(produce=slow.produce)).connect()
    for number in range(KAFKA_REQUESTS_BEGUN_MAX + 1):
        client.produce(timeout_ms=number)
    await until(lambda: len(slow.requested) == KAFKA_REQUESTS_BEGUN_MAX)

    slow.answer(0)

    await client.produced()
    await until(lambda: len(slow.requested) == KAFKA_REQUESTS_BEGUN_MAX + 1)


async def test_request_that_wants_no_answer_gets_none(make: MakeServer) -> None:
    async def silent(request: ProduceRequest) -> ProduceResponse | None:
        return ProduceResponse() if request.acks else None

    kafka_server = await make(produce=answering(silent))
    client = await kafka_server.connect()
    client.produce(acks=0)
    last = client.produce(acks=1)

    assert (await client.receive(0, 9))[0] == last
    assert kafka_server.counted.requests["Produce NONE"] == 2


async def test_connections_do_not_wait_for_each_other(make: MakeServer) -> None:
    slow = Slow()
    kafka_server = await make(heartbeat=slow.heartbeat)
    first, second = await kafka_server.connect(), await kafka_server.connect()
    first.beat(1)
    await until(lambda: slow.requested == [1])
    second.beat(2)
    await until(lambda: slow.requested == [1, 2])

    slow.answer(2)

    assert await second.beaten() == 2


async def test_client_without_a_name_is_served(make: MakeServer) -> None:
    client = await (await make()).connect()

    client.beat(1, client_id=None)
    client.beat(2, client_id="")

    assert [await client.beaten(), await client.beaten()] == [1, 2]


# --- Memory ---


async def test_idle_connection_keeps_nothing_of_its_last_request_and_answer(
    make: MakeServer,
) -> None:
    buffers: list[Any] = []

    def produce(context: RequestContext, request: ProduceRequest) -> Any:
        del context
        records = request.topic_data[0].partition_data[0].records
        assert isinstance(records, memoryview)
        buffers.append(records.obj)
        return answer(records)

    async def answer(records: Any) -> ProduceResponse:
        return ProduceResponse(throttle_time_ms=len(records))

    client = await (await make(produce=produce)).connect()
    partition = PartitionProduceData(records=bytes(100_000))
    client.send(
        ProduceRequest(topic_data=[TopicProduceData(name="web", partition_data=[partition])]),
        PRODUCE_VERSION,
    )

    assert (await client.produced()).throttle_time_ms == 100_000
    # By the list, and by the call.
    assert [sys.getrefcount(buffers[0]), len(buffers)] == [2, 1]


# --- What costs a connection ---


def request_start(size: int, api_key: int, api_version: int) -> bytes:
    return struct.pack(">ihh", size, api_key, api_version)


@pytest.mark.parametrize(
    "sent",
    [
        request_start(-1, 12, 4),
        request_start(0, 12, 4),
        request_start(7, 12, 4),
        request_start((10 << 20) + 1, 12, 4),
        request_start((1 << 20) + 1, 12, 4),
        request_start(100, 999, 0),
        request_start(100, 12, 5),
        request_start(100, 12, -1),
        request_start(20, 12, 4) + bytes(20),
        request_start(8, 12, 4) + b"\0\0\0\1",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    ],
    ids=[
        "negative",
        "empty",
        "too short for a header",
        "larger than any request",
        "larger than its kind",
        "unknown kind",
        "unknown version",
        "negative version",
        "no such request",
        "half a header",
        "TLS",
    ],
)
async def test_bad_request_costs_its_connection_and_no_other(make: MakeServer, sent: bytes) -> None:
    kafka_server = await make()
    good, bad = await kafka_server.connect(), await kafka_server.connect()

    bad.writer.write(sent)

    assert await bad.is_hung_up_on()
    good.beat(1)
    assert await good.beaten() == 1


async def test_what_came_before_a_bad_request_is_answered(make: MakeServer) -> None:
    client = await (await make()).connect()

    client.beat(1)
    client.beat(2)
    client.writer.write(request_start(100, 999, 0))

    assert [await client.beaten(), await client.beaten()] == [1, 2]
    assert await client.is_hung_up_on()


async def test_handler_can_close_the_connection_after_what_was_begun_before(
    make: MakeServer,
) -> None:
    slow = Slow()

    async def refuse(request: HeartbeatRequest) -> Any:
        raise DisconnectError(f"no generation {request.generation_id}")

    kafka_server = await make(produce=slow.produce, heartbeat=answering(refuse))
    client = await kafka_server.connect()
    client.produce(timeout_ms=1)
    client.beat(2)
    client.produce(timeout_ms=3)
    await until(lambda: slow.requested == [1])

    slow.answer(1)

    assert (await client.produced()).throttle_time_ms == 1
    assert await client.is_hung_up_on()
    assert slow.requested == [1]
    assert sum(n for key, n in kafka_server.counted.requests.items() if "NONE" not in key) == 1


async def test_bug_in_a_handler_costs_its_connection_and_is_reported_loudly(
    make: MakeServer, caplog: pytest.LogCaptureFixture
) -> None:
    async def broken(request: HeartbeatRequest) -> Any:
        raise ZeroDivisionError(request.generation_id)

    kafka_server = await make(heartbeat=answering(broken))
    good, bad = await kafka_server.connect(), await kafka_server.connect()
    with caplog.at_level(logging.ERROR):
        bad.beat(1)
        assert await bad.is_hung_up_on()

    (record,) = caplog.records
    assert record.exc_info is not None
    assert record.exc_info[0] is ZeroDivisionError
    assert "incident=" in record.getMessage()
    assert (await good.versions()).error_code == 0
    assert kafka_server.counted.requests["Heartbeat UNKNOWN_SERVER_ERROR"] == 1


@pytest.mark.parametrize("fails_in", ["handler", "response"])
async def test_bug_outside_any_task_costs_its_connection_and_is_reported_once(
    make: MakeServer, caplog: pytest.LogCaptureFixture, fails_in: str
) -> None:
    def broken(*arguments: Any) -> Any:
        raise ZeroDivisionError(len(arguments))

    def begun(*_: Any) -> Begun[Any]:
        return FutureResponse(asyncio.sleep(0), broken)

    kafka_server = await make(produce=broken if fails_in == "handler" else begun)
    good, bad = await kafka_server.connect(), await kafka_server.connect()
    with caplog.at_level(logging.ERROR):
        bad.produce()
        bad.produce()
        assert await bad.is_hung_up_on()

    (record,) = caplog.records
    assert "incident=" in record.getMessage()
    assert (await good.versions()).error_code == 0


async def test_bug_in_what_was_begun_costs_the_connection_as_well(
    make: MakeServer, caplog: pytest.LogCaptureFixture
) -> None:
    slow = Slow()
    client = await (await make(produce=slow.produce)).connect()
    client.produce(timeout_ms=1)
    await until(lambda: slow.requested == [1])

    with caplog.at_level(logging.ERROR):
        slow.outstanding[1].set_exception(ZeroDivisionError())

        assert await client.is_hung_up_on()
    assert len(caplog.records) == 1


async def test_handler_that_awaits_what_was_cancelled_is_a_bug(
    make: MakeServer, caplog: pytest.LogCaptureFixture
) -> None:
    slow = Slow()
    client = await (await make(heartbeat=slow.heartbeat)).connect()
    client.beat(1)
    await until(lambda: slow.requested == [1])

    with caplog.at_level(logging.ERROR):
        slow.outstanding[1].cancel()

        assert await client.is_hung_up_on()
    assert len(caplog.records) == 1


async def test_what_a_client_sent_before_it_hung_up_is_appended(
    make: MakeServer,
) -> None:
    slow = Slow()
    client = await (await make(heartbeat=slow.heartbeat, produce=slow.produce)).connect()
    client.beat(0)
    for number in range(1, 6):
        client.produce(timeout_ms=number)
    client.beat(6)
    await until(lambda: slow.requested == [0])

    client.writer.close()

    await until(lambda: slow.requested == [0, 1, 2, 3, 4, 5])


async def test_produce_under_way_when_its_client_hangs_up_is_appended_before_the_next(
    make: MakeServer,
) -> None:
    checking, checked, appended = asyncio.Event(), asyncio.Event(), []

    async def check_and_append(request: ProduceRequest) -> None:
        checking.set()
        await checked.wait()
        appended.append(request.timeout_ms)

    kafka_server = await make(produce=answering(check_and_append))
    client = await kafka_server.connect()
    client.produce(timeout_ms=1)
    client.produce(timeout_ms=2)
    await checking.wait()
    client.writer.close()
    await until(lambda: kafka_server.counted.connections == {"PLAINTEXT": 0})

    checked.set()

    await until(lambda: 2 in appended)
    assert appended == [1, 2]


async def test_bug_in_what_is_appended_for_a_client_that_has_gone_is_reported(
    make: MakeServer, caplog: pytest.LogCaptureFixture
) -> None:
    async def broken(request: ProduceRequest) -> Any:
        raise ZeroDivisionError(request.acks)

    slow = Slow()
    kafka_server = await make(heartbeat=slow.heartbeat, produce=answering(broken))
    client = await kafka_server.connect()
    client.beat(0)
    client.produce()
    await until(lambda: slow.requested == [0])

    with caplog.at_level(logging.ERROR):
        client.writer.close()
        await until(lambda: bool(caplog.records))

    assert kafka_server.counted.requests["Produce UNKNOWN_SERVER_ERROR"] == 1


async def test_client_that_goes_has_its_request_cancelled(make: MakeServer) -> None:
    slow = Slow()
    client = await (await make(heartbeat=slow.heartbeat)).connect()
    client.beat(1)
    await until(lambda: slow.requested == [1])

    client.writer.close()

    await until(slow.outstanding[1].cancelled)


# --- What piles up ---


@pytest.mark.extended
async def test_nothing_more_is_received_while_requests_wait(make: MakeServer) -> None:
    slow = Slow()
    kafka_server = await make(heartbeat=slow.heartbeat)
    client = await kafka_server.connect()
    client.beat(0)
    await until(lambda: slow.requested == [0])
    padding = "x" * 30_000

    for _ in range(1_000):
        client.beat(1, client_id=padding)
    await until(lambda: kafka_server.connection()._paused)

    assert kafka_server.counted.received_bytes < 2 * KAFKA_BYTES_READ_AHEAD_MAX
    slow.answer(0)
    await client.beaten()
    await until(lambda: slow.requested == [0, 1])


async def test_nothing_is_read_ahead_while_all_requests_exceed_their_memory(make) -> None:
    slow = Slow()
    kafka_server = await make(heartbeat=slow.heartbeat)
    client = await kafka_server.connect()
    client.beat(0)
    await until(lambda: slow.requested == [0])
    kafka_server.connection()._shared.memory.claim(lambda: None).add(1 << 50)

    for _ in range(100):
        client.beat(1, client_id="x" * 30_000)
    await until(lambda: kafka_server.connection()._paused)

    assert kafka_server.counted.received_bytes < KAFKA_BYTES_READ_AHEAD_MAX // 4
    slow.answer(0)
    await client.beaten()
    await until(lambda: slow.requested == [0, 1])


@pytest.mark.extended
async def test_nothing_more_is_begun_while_the_client_does_not_take_its_answers(
    make: MakeServer,
) -> None:
    async def much(request: HeartbeatRequest) -> Any:
        requested.append(request.generation_id)
        return await alive(None, request)  # type: ignore[arg-type]

    async def large(request: ProduceRequest) -> ProduceResponse:
        requested.append(request.timeout_ms)
        response = ProduceResponse()
        response.responses = [produce_topic("x" * 30_000) for _ in range(1_000)]
        return response

    requested: list[int] = []
    kafka_server = await make(produce=answering(large), heartbeat=answering(much))
    client = await kafka_server.connect(limit=1_000)
    client.produce(timeout_ms=1)
    client.beat(2)
    await until(lambda: requested and kafka_server.connection()._pipeline._waiting)

    assert requested == [1]
    await client.receive_frame()
    await until(lambda: requested == [1, 2])


def produce_topic(name: str) -> Any:
    from ottla.common.wire.messages.produce import TopicProduceResponse  # noqa: PLC0415

    return TopicProduceResponse(name=name)


# --- Time ---


async def test_client_that_asks_for_nothing_is_hung_up_on(make: MakeServer) -> None:
    kafka_server = await make()
    client = await kafka_server.connect()
    await until(lambda: kafka_server.counted.connections == {"PLAINTEXT": 1})

    assert await hung_up_after(kafka_server, client, KAFKA_FIRST_REQUEST_TIME_MAX_MS)


async def test_idle_client_is_hung_up_on(make: MakeServer) -> None:
    kafka_server = await make(idle_max_ms=60_000)
    client = await kafka_server.connect()
    client.beat()
    await client.beaten()

    assert await hung_up_after(kafka_server, client, 60_000)


async def test_idle_client_may_stay_if_the_setting_says_so(make: MakeServer) -> None:
    kafka_server = await make(idle_max_ms=None)
    client = await kafka_server.connect()
    client.beat()
    await client.beaten()
    for _ in range(3):
        await kafka_server.kafka_server.check_timeouts(1 << 40)

    client.beat(1)

    assert await client.beaten() == 1


async def test_client_whose_request_is_under_way_is_not_idle(make: MakeServer) -> None:
    slow = Slow()
    kafka_server = await make(heartbeat=slow.heartbeat, idle_max_ms=60_000)
    client = await kafka_server.connect()
    client.beat(1)
    await until(lambda: slow.requested == [1])
    for _ in range(3):
        await kafka_server.kafka_server.check_timeouts(1 << 40)

    slow.answer(1)

    assert await client.beaten() == 1


def has_received(kafka_server: Server, size: int) -> bool:
    return kafka_server.counted.received_bytes == size


async def test_request_that_comes_bit_by_bit_costs_its_connection(make: MakeServer) -> None:
    kafka_server = await make()
    client = await kafka_server.connect()
    client.writer.write(request_start(100, 12, 4))
    await until(lambda: kafka_server.counted.received_bytes == 8)
    await kafka_server.kafka_server.check_timeouts(1_000)

    for count in range(KAFKA_FRAME_TIME_MIN_MS // 1_000 + 1):
        client.writer.write(b"x")
        await until(partial(has_received, kafka_server, 9 + count))
        await kafka_server.kafka_server.check_timeouts(1_000)

    assert await client.is_hung_up_on()


async def test_client_that_takes_nothing_of_its_answer_is_hung_up_on(make: MakeServer) -> None:
    async def large(request: ProduceRequest) -> ProduceResponse:
        del request
        return ProduceResponse(responses=[produce_topic("x" * 30_000) for _ in range(1_000)])

    kafka_server = await make(produce=answering(large))
    client = await kafka_server.connect(limit=1_000)
    client.produce()
    await until(lambda: kafka_server.counted.sent_bytes > 0)

    connection = kafka_server.connection()

    def gone() -> bool:
        connection.check_timeouts(KAFKA_STALLED_TIME_MAX_MS)
        return kafka_server.counted.connections == {"PLAINTEXT": 0}

    await until(gone)


def test_less_patience_is_shown_while_there_is_too_much_to_send() -> None:
    unsent = UnsentResponses(100)
    unsent.changed(1, 100)
    assert unsent.stalled_max_ms == KAFKA_STALLED_TIME_MAX_MS

    unsent.changed(2, 50)
    assert unsent.stalled_max_ms == KAFKA_STALLED_CROWDED_TIME_MAX_MS

    unsent.changed(1, 10)
    assert unsent.stalled_max_ms == KAFKA_STALLED_TIME_MAX_MS
    unsent.changed(1, 0)
    unsent.changed(2, 0)
    assert unsent.total_bytes == 0


# --- Counting ---


async def test_requests_are_counted_with_their_errors_and_the_time_of_their_work(
    make: MakeServer,
) -> None:
    async def waits(context: RequestContext, request: HeartbeatRequest) -> Any:
        context.leave_out(3_600)
        return HeartbeatResponse(error_code=request.generation_id)

    kafka_server = await make(heartbeat=waits)
    client = await kafka_server.connect()
    for code in (0, 27, 27):
        client.beat(code)
        await client.beaten()

    assert kafka_server.counted.requests == {
        "Heartbeat NONE": 1,
        "Heartbeat REBALANCE_IN_PROGRESS": 2,
    }
    assert kafka_server.counted.metrics.request_seconds.labels("kafka.Heartbeat").total == 0
    assert kafka_server.counted.received_bytes > 0
    assert kafka_server.counted.sent_bytes > 0
