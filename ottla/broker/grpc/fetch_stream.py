"""One ``FetchStream`` call: the client sends partitions and credit, and receives batches.

The *reader* passes the client's messages to the service's stream, and the *writer* sends what
becomes readable. gRPC's flow control holds the writer back if the client does not read, and credit
does if the client's buffer is full. A client that closes its side keeps receiving until its credit
is used up, which ends the call.

The service charges credit for batches. A reader of ``Record`` messages never sees those, so it is
refunded whatever exceeds the size of its responses: granting that size again is always enough.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import TYPE_CHECKING

import grpc

from ottla.broker.grpc import convert
from ottla.broker.grpc.slow_readers import start_sending
from ottla.broker.grpc.structured import ANSWER_BYTES_MAX
from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.services import (
    FetchFailed,
    FetchLimits,
    FetchService,
    FetchStream,
    PartitionFetched,
)
from ottla.common.grpc.streams import WRITE_ENDS_MS, next_request
from ottla.common.runtime.decoding import SlicedDecoding
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.model.ids import TopicPartition
from ottla.v1 import log_pb2

if TYPE_CHECKING:
    FetchContext = grpc.aio.ServicerContext[
        log_pb2.FetchStreamRequest, log_pb2.FetchResponse | bytes
    ]


async def serve_fetch_stream(
    service: FetchService,
    context: FetchContext,
    end: StreamEnd,
    reserve: Callable[..., Reservation],
    decoding: SlicedDecoding,
) -> None:
    """Serve one call until the client ends it; raises what the service raises."""
    first = await next_request(context)
    if first is None:
        return
    reservation = reserve(structured=first.structured)
    stream = service.open_stream(
        FetchLimits(
            max_wait_ms=first.max_wait_ms,
            min_bytes=first.min_bytes,
            max_bytes=first.max_bytes or ANSWER_BYTES_MAX,
            reservation=reservation,
        )
    )
    try:
        _steer(stream, first, is_structured=first.structured)
        read = _read(stream, context, is_structured=first.structured)
        await _serve(stream, end, read, _write(stream, context, reservation, first, decoding))
    finally:
        stream.close()


async def _serve(
    stream: FetchStream,
    end: StreamEnd,
    read: Coroutine[None, None, None],
    write: Coroutine[None, None, None],
) -> None:
    """Read and write until the writer is done, a side fails, the broker stops or the call ends."""
    writer = start_scheduled(write, Work.READ)
    others = [
        start_scheduled(read, Work.READ),
        asyncio.create_task(_refuse_when_closing(end)),
    ]
    for task in others:
        task.add_done_callback(partial(_stop_if_failed, stream, writer))
    try:
        await asyncio.wait([writer])
    finally:
        for task in (writer, *others):
            task.cancel()
        await asyncio.gather(writer, *others, return_exceptions=True)
    for task in (*others, writer):
        if not task.cancelled():
            task.result()  # raises what ended the stream


def _stop_if_failed(
    stream: FetchStream, writer: asyncio.Task[None], other: asyncio.Task[None]
) -> None:
    if other.cancelled() or other.exception() is None:
        return
    # A call whose message is under way cannot be given its status. So the writer ends by itself,
    # unless the client has ceased to read.
    stream.close()
    writer.get_loop().call_later(WRITE_ENDS_MS / 1000, writer.cancel)


async def _read(stream: FetchStream, context: FetchContext, *, is_structured: bool) -> None:
    while (message := await next_request(context)) is not None:
        _steer(stream, message, is_structured=is_structured)
    stream.end_of_credit()


async def _write(
    stream: FetchStream,
    context: FetchContext,
    reservation: Reservation,
    first: log_pb2.FetchStreamRequest,
    decoding: SlicedDecoding,
) -> None:
    async for results in stream.responses():
        if first.structured:
            await _write_records(stream, context, results, reservation, decoding)
        elif first.max_bytes:
            await _write_batches(context, results, reservation)
        else:
            responses = convert.within_default_limit(results)
            results.clear()
            for response in responses:
                await _write_batches(context, response, reservation)
        results.clear()  # The stream still refers to the list.
        reservation.release()


async def _write_batches(
    context: FetchContext, results: list[PartitionFetched | FetchFailed], reservation: Reservation
) -> None:
    response = convert.fetched(results)
    results.clear()
    start_sending(reservation, context)
    await context.write(response)


async def _write_records(
    stream: FetchStream,
    context: FetchContext,
    results: Sequence[PartitionFetched | FetchFailed],
    reservation: Reservation,
    decoding: SlicedDecoding,
) -> None:
    failed: list[TopicPartition] = []
    responses = convert.streamed_records(results, failed)
    unsent_bytes = size_bytes = size_of(results)
    while response := await decoding.next_result(responses, size_bytes):
        stream.remove(failed)
        failed.clear()
        response_bytes = response.ByteSize()
        unsent_bytes -= response_bytes
        reservation.keep(max(reservation.held_bytes, size_bytes + response_bytes))
        start_sending(reservation, context)
        await context.write(response)
    if unsent_bytes > 0:
        stream.grant(unsent_bytes)


def size_of(results: Sequence[PartitionFetched | FetchFailed]) -> int:
    """Return how many bytes of batches were read."""
    return sum(len(result.records) for result in results if isinstance(result, PartitionFetched))


async def _refuse_when_closing(end: StreamEnd) -> None:
    await end.wait_closing()
    raise end.refusal()


def _steer(
    stream: FetchStream, message: log_pb2.FetchStreamRequest, *, is_structured: bool
) -> None:
    if message.remove:
        stream.remove(
            [TopicPartition(requested.topic, requested.partition) for requested in message.remove]
        )
    if message.partitions:
        stream.add(convert.to_fetch(message, is_structured=is_structured))
    if message.credit_bytes:
        stream.grant(message.credit_bytes)
