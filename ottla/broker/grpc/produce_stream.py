"""One ``ProduceStream`` call: receives requests and sends responses in the same order.

The *reader* takes a request from the stream, appends its batches at once, and queues the pending
acknowledgement without waiting for it. A commit writes the response for the head of the queue, and
wakes no task. So many requests are in flight and one sync covers them all, while appends and
responses both stay in the order sent.

Unacknowledged bytes are bounded: beyond the bound the reader stops, gRPC's window fills, and the
client waits. If a request fails as a whole, the earlier ones get their responses, and then the call
ends with that error. A stopping broker responds to the requests that it has read, and reads no
more.
"""

import asyncio
import time
from collections import deque
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

import grpc
from msgspec import Struct

from ottla.broker.grpc import convert
from ottla.broker.grpc.admission import Reception
from ottla.broker.grpc.calls import StreamCall
from ottla.broker.grpc.pending_operation import PendingWrite
from ottla.cluster.api.services import (
    PartitionAppended,
    PartitionToAppend,
    PendingProduce,
    ProduceService,
    WritingTransaction,
)
from ottla.common.grpc.streams import next_request
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.decoding import decode_off_loop
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.model.acks import ACKS_DEFAULT, REQUIRED_ACKS
from ottla.model.errors import RequestTimedOutError, Result, ThrottlingQuotaExceededError
from ottla.model.ids import NO_TIMESTAMP_MS, TopicPartition
from ottla.model.limits import (
    BATCHES_PER_REQUEST_MAX,
    KAFKA_FRAME_BYTES_PER_S_MIN,
    KAFKA_FRAME_TIME_MIN_MS,
    MIB,
)
from ottla.v1 import log_pb2

if TYPE_CHECKING:
    ProduceContext = grpc.aio.ServicerContext[log_pb2.ProduceRequest, log_pb2.ProduceResponse]

PRODUCE_STREAM_UNANSWERED_BYTES_MAX: Final = 64 * MIB
"""Unacknowledged bytes held in memory for one produce stream: one second of the fastest disk that
we measured, with 64 KiB batches.
"""


class BegunProduce(Struct, frozen=True):
    """A request whose batches were appended; its response is outstanding."""

    correlation_id: int
    partitions: list[TopicPartition]
    """The names of the partitions. Only these are kept, so that the request's memory is freed."""
    pending: PendingProduce
    size_bytes: int
    arrived_s: float

    def response(self, results: Sequence[Result[PartitionAppended]]) -> log_pb2.ProduceResponse:
        """Return the response that has the results of :attr:`pending`."""
        response = log_pb2.ProduceResponse(correlation_id=self.correlation_id)
        for index, topic_partition in enumerate(self.partitions):
            convert.add_appended(response, topic_partition, results[index])
        return response


async def begin_produce(
    service: ProduceService, request: log_pb2.ProduceRequest, clock: Clock
) -> BegunProduce:
    """Append the batches of one request; raises what the service raises.

    Waits only for what takes long to prepare, and then nothing is appended yet.
    """
    arrived_s = time.perf_counter()
    structured_bytes = 0
    for requested in request.partitions:
        if requested.records:
            structured_bytes += requested.ByteSize()
    if structured_bytes:
        translate = partial(_to_append, request, clock.wall_ms())
        parts, size_bytes = await decode_off_loop(structured_bytes, translate)
    else:
        parts, size_bytes = _to_append(request, NO_TIMESTAMP_MS)  # Batches have theirs.
    acks = request.acks or (0 if request.skip_acks else REQUIRED_ACKS[ACKS_DEFAULT])
    timeout_ms = request.timeout_ms
    pending = service.begin_produce(parts, acks=acks, timeout_ms=timeout_ms)
    if pending is None:
        pending = await service.prepare_and_begin(parts, acks=acks, timeout_ms=timeout_ms)
    partitions = [part.topic_partition for part in parts]
    size_bytes += structured_bytes
    return BegunProduce(request.correlation_id, partitions, pending, size_bytes, arrived_s)


def _to_append(
    request: log_pb2.ProduceRequest, wall_ms: int
) -> tuple[list[PartitionToAppend], int]:
    """Translate the partitions; also return the bytes of those that came as batches."""
    parts: list[PartitionToAppend] = []
    size_bytes, batches_max = 0, BATCHES_PER_REQUEST_MAX
    transaction = None
    if request.transactional_id:
        transaction = WritingTransaction(request.transactional_id, adds_partitions=True)
    for requested in request.partitions:
        batches = requested.batches
        size_bytes += len(batches)
        part = convert.to_append(
            requested, batches, wall_ms=wall_ms, transaction=transaction, batches_max=batches_max
        )
        batches_max -= len(part.batches)
        parts.append(part)
    return parts, size_bytes


def _cancel(task: asyncio.Task[None], _: object) -> None:
    task.cancel()


class ProduceStream:
    """One call, from its first request to its end."""

    def __init__(
        self,
        service: ProduceService,
        context: ProduceContext,
        clock: Clock,
        call: StreamCall,
        reception: Reception,
    ) -> None:
        self._reception = reception
        self._service = service
        self._end = call.end
        self._answered = call.answered
        self._context = context
        self._clock = clock
        self._pending: deque[BegunProduce] = deque()
        self._pending_bytes = 0
        self._is_writing = False
        self._write_errors: list[Exception] = []
        """At most one. It is removed to be raised, because its traceback refers to this stream."""
        self._has_room = asyncio.Event()
        self._has_ended = asyncio.Event()
        self._is_reading = True

    async def run(self) -> None:
        """Serve until the client has closed its side and every request has its response."""
        reader = may_go_unretrieved(start_scheduled(self._read(), Work.WRITE))
        reader.add_done_callback(self._reader_ended)
        closing = asyncio.create_task(self._end.wait_closing())
        closing.add_done_callback(partial(_cancel, reader))
        try:
            await self._has_ended.wait()
        finally:
            self._has_ended.set()
            closing.cancel()
            reader.cancel()
        if self._write_errors:
            raise self._write_errors.pop()
        if reader.cancelled():  # The broker stops, and has responded to what it had read.
            raise self._end.refusal()
        try:
            reader.result()  # raises the error of the request that failed as a whole
        finally:
            del reader  # The error's traceback would close a cycle that keeps the request.

    async def _read(self) -> None:
        while (request := await self._next_request()) is not None:
            begun = await begin_produce(self._service, request, self._clock)
            del request  # or it would stay until the next one comes
            self._reception.release()
            self._pending.append(begun)
            self._pending_bytes += begun.size_bytes
            begun.pending.when_done(self._respond)
            while self._pending_bytes > PRODUCE_STREAM_UNANSWERED_BYTES_MAX:
                self._has_room.clear()
                await self._has_room.wait()

    async def _next_request(self) -> log_pb2.ProduceRequest | None:
        """Receive the next request with records, after there is memory for a large one."""
        try:
            request = await next_request(self._context)
            while request is not None and request.next_request_bytes:
                size_bytes = request.next_request_bytes
                await self._reception.announce(size_bytes)
                patience_ms = KAFKA_FRAME_TIME_MIN_MS + (
                    size_bytes * 1000 // KAFKA_FRAME_BYTES_PER_S_MIN
                )
                async with asyncio.timeout(patience_ms / 1000):
                    request = await next_request(self._context)
        except TimeoutError:
            raise RequestTimedOutError(
                f"an announced request of {size_bytes} bytes did not arrive within {patience_ms} ms"
            ) from None
        except MemoryError:
            raise ThrottlingQuotaExceededError(
                "the broker has no memory to receive the request; send it again, or give the "
                f"broker more than its {memory_budget().limit_bytes} bytes"
            ) from None
        return request

    def _reader_ended(self, _: object) -> None:
        self._is_reading = False
        self._respond()

    def _respond(self) -> None:
        """Write the oldest response if it is known; end the call after the last."""
        if self._is_writing or self._has_ended.is_set():
            return
        if not self._pending:
            if not self._is_reading:
                self._has_ended.set()
        elif (results := self._pending[0].pending.results()) is not None:
            self._is_writing = True
            response = self._pending[0].response(results)
            written = partial(self._written, self._pending.popleft())
            PendingWrite(self._context.write(response), written).begin()

    def _written(self, begun: BegunProduce, error: Exception | None) -> None:
        if error is not None:
            self._write_errors.append(error)
            self._has_ended.set()
            return
        self._answered(time.perf_counter() - begun.arrived_s)
        self._pending_bytes -= begun.size_bytes
        self._has_room.set()
        self._is_writing = False
        self._respond()
