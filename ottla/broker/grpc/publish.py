"""``PubSub.Publish`` and ``PubSub.PublishStream``: translates requests and responses.

On a stream, one task submits requests while the call's own task responds in the same order. A
failed request ends the call after the responses to the earlier ones. A stopping broker responds to
the requests that it has submitted, and reads no more.
"""

import asyncio
import time
from typing import TYPE_CHECKING, Final

from ottla.broker.grpc.calls import StreamCall
from ottla.broker.grpc.record_messages import published_records, records_in
from ottla.cluster.api.publish import (
    Publication,
    Published,
    PublishService,
    PublishStream,
    Schedule,
)
from ottla.common.grpc.streams import next_request
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.common.schemas.codec.framing import Part
from ottla.v1 import pubsub_pb2

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

    _Submitted = tuple[asyncio.Future[Published], int, float]
    """A request's commit, its sequence, and when it arrived."""

UNSENT_RESPONSES_MAX: Final = 1_000
UNSENT_POSITIONS_MAX: Final = 20_000
"""A stream reads no more while this many responses wait, or they have this many records."""

_JSON_PARTS: Final[dict[tuple[bool, bool], tuple[Part, ...]]] = {
    (True, True): ("key", "value"),
    (True, False): ("key",),
    (False, True): ("value",),
    (False, False): (),
}


async def publish(service: PublishService, request: pubsub_pb2.PublishRequest) -> bytes:
    """Serve one request, and return the encoded response."""
    return _response(await service.publish(_publication(request)), request.sequence)


class PublishCall:
    """One ``PublishStream`` call."""

    def __init__(self, stream: PublishStream, context: Context, call: StreamCall) -> None:
        self._stream = stream
        self._context = context
        self._call = call
        self._submitted: asyncio.Queue[_Submitted | None] = asyncio.Queue()
        self._unsent_positions = 0
        self._responded = asyncio.Event()

    async def run(self) -> None:
        """Serve until the client has closed its side and has all responses."""
        end = self._call.end
        reader = may_go_unretrieved(start_scheduled(self._read(), Work.WRITE))
        reader.add_done_callback(lambda _: self._submitted.put_nowait(None))
        closing = asyncio.create_task(end.wait_closing())
        closing.add_done_callback(lambda _: reader.cancel())
        try:
            await self._write()
        finally:
            closing.cancel()
            reader.cancel()
            self._stream.close()
        if reader.cancelled():
            raise end.refusal()
        reader.result()

    async def _read(self) -> None:
        while (request := await next_request(self._context)) is not None:
            arrived_s = time.perf_counter()
            committed = await self._stream.submit(_publication(request))
            self._submitted.put_nowait((committed, request.sequence, arrived_s))
            self._unsent_positions += len(request.records)
            del request  # It may be large.
            while (
                self._submitted.qsize() >= UNSENT_RESPONSES_MAX
                or self._unsent_positions >= UNSENT_POSITIONS_MAX
            ):
                self._responded.clear()
                await self._responded.wait()

    async def _write(self) -> None:
        while (submitted := await self._submitted.get()) is not None:
            committed, sequence, arrived_s = submitted
            published = await committed
            await self._context.write(_response(published, sequence))
            self._call.answered(time.perf_counter() - arrived_s)
            self._unsent_positions -= len(published.positions)
            self._responded.set()


def _publication(request: pubsub_pb2.PublishRequest) -> Publication:
    return Publication(
        request.topic,
        records_in(request.records),
        request.publisher,
        request.sequence,
        request.timeout_ms,
        request.partition if request.HasField("partition") else None,
        request.partition_count,
        _JSON_PARTS[
            request.key_schema or not request.HasField("key_schema"),
            request.schema or not request.HasField("schema"),
        ],
        _schedule(request.schedule) if request.HasField("schedule") else None,
    )


def _schedule(given: pubsub_pb2.Schedule) -> Schedule:
    return Schedule(
        delay_ms=given.delay_ms if given.HasField("delay_ms") else None,
        not_before_ms=given.not_before_ms if given.HasField("not_before_ms") else None,
        cancels=given.cancel,
        id=given.id.encode(),
    )


def _response(published: Published, sequence: int) -> bytes:
    rest = pubsub_pb2.PublishResponse(
        sequence=sequence, partition_count=published.partition_count, duplicate=published.is_repeat
    )
    return published_records(published.positions) + rest.SerializeToString()
