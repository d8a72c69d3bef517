"""Reads records by long poll or as server-sent events, and acknowledges them.

A request that waits ends as soon as its client disconnects, its login expires or the broker stops.
A stream takes the next delivery only when the client has read the last, and each delivery counts
towards the broker's memory for responses until then.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import UNSET

from ottla.broker.http.api.decoding import checked_timestamp, decode_body, decode_query
from ottla.broker.http.api.encoding import poll_response, record_events, subscribed_event
from ottla.broker.http.api.messages import (
    AcknowledgeRequest,
    AcknowledgeResponse,
    Format,
    PollQuery,
    SubscribeQuery,
)
from ottla.broker.http.api.responding import RESPONSE_COPIES, charged, while_open
from ottla.broker.http.port import events
from ottla.broker.http.port.api import Session
from ottla.broker.http.port.cross_site import CrossSiteGuard
from ottla.broker.http.port.request import SMALL_BODY_BYTES, Request
from ottla.cluster.api.access import CLIENT_ID
from ottla.cluster.api.subscribe import (
    Acknowledgements,
    Delivery,
    FromOffsets,
    FromTime,
    Start,
    SubscribeRequest,
    SubscribeService,
)
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.common.runtime.sharing import joined_once
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.limits import KIB

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import Converting, DecodedParts

KEEP_ALIVE_S: Final = 15.0
"""A stream gets a comment this often. That keeps proxies from closing it, and reveals a
client that has vanished.
"""

ACKNOWLEDGEMENT_BYTES_MAX: Final = 768 * KIB
"""Enough for ``ACK_IDS_MAX`` ids."""


class Subscribing:
    """The routes that read."""

    def __init__(
        self,
        service: Callable[[], SubscribeService],
        *,
        converting: Callable[[], Converting],
        guard: CrossSiteGuard,
        memory: ResponseMemory,
    ) -> None:
        """``service`` and ``converting`` are called only for requests that have been admitted."""
        self._service = service
        self._converting = converting
        self._guard = guard
        self._memory = memory

    async def poll(self, request: Request, session: Session, topic: str) -> None:
        """Respond with the next records, or with none after a wait."""
        query = decode_query(request.raw_query, PollQuery)
        wanted = await self._wanted(request, topic, query)
        await while_open(request, session, self._poll(request, wanted, query))

    async def stream(self, request: Request, session: Session, topic: str) -> None:
        """Send records as events. A reconnecting ``EventSource`` repeats its first URL."""
        query = decode_query(request.raw_query, SubscribeQuery)
        query.position = request.headers.get("last-event-id") or query.position
        wanted = await self._wanted(request, topic, query)
        try:
            await while_open(request, session, self._stream(request, wanted, query))
        except OttlaError as error:
            if request.has_responded and not request.is_writing:
                await request.write(events.failure_event(error), is_last=True)
            raise

    async def acknowledge(self, request: Request, _session: Session) -> None:
        """Store acknowledgements, whichever broker holds their subscriptions."""
        asked = decode_body(await request.read_json(ACKNOWLEDGEMENT_BYTES_MAX), AcknowledgeRequest)
        expired = await self._service().acknowledge(
            Acknowledgements(
                accept=asked.ack,
                retry=asked.retry,
                reject=asked.reject,
                give_back=asked.give_back,
                retry_after_ms=asked.retry_after_ms,
                reason=asked.reason,
            )
        )
        await request.respond(200, msgspec.json.encode(AcknowledgeResponse(list(expired))) + b"\n")

    async def unsubscribe(self, request: Request, _session: Session, position: str) -> None:
        """Leave a group now instead of after the idle timeout."""
        await self._service().unsubscribe(position)
        await request.respond(204)

    async def _wanted(
        self, request: Request, topic: str, query: SubscribeQuery
    ) -> SubscribeRequest:
        if query.group or query.queue:
            self._guard.check_intent(request.headers)
        await request.read_body(SMALL_BODY_BYTES)  # ignored; a disconnect shows only after it
        return SubscribeRequest(
            topic=topic,
            group=query.group,
            queue=query.queue,
            start=_start_of(query),
            position=query.position,
            read_uncommitted=query.read_uncommitted,
            max_unacknowledged=query.max_unacknowledged,
            ack_timeout_ms=query.ack_timeout_ms,
            client_id=CLIENT_ID.get(),
        )

    async def _poll(self, request: Request, wanted: SubscribeRequest, query: PollQuery) -> None:
        reservation = self._memory.reservation(copies=RESPONSE_COPIES)
        try:
            delivery = await self._service().poll(
                wanted,
                max_wait_ms=query.wait_ms,
                max_records=query.max_records,
                idle_timeout_ms=query.idle_timeout_ms,
                reservation=reservation,
            )
            body = await self._encoded(poll_response, delivery, query, reservation)
            del delivery  # a slow reader holds only the JSON
            await request.respond(200, charged(body, reservation, request))
        finally:
            reservation.release()

    async def _stream(
        self, request: Request, wanted: SubscribeRequest, query: SubscribeQuery
    ) -> None:
        reservation = self._memory.reservation(copies=RESPONSE_COPIES)
        with closing(await self._service().subscribe(wanted)) as subscription:
            first = subscribed_event(await subscription.receive())
            await request.start_stream(events.HEADERS)
            await request.write(events.RETRY + first)
            writing = asyncio.Lock()
            comments = may_go_unretrieved(asyncio.create_task(_keep_alive(request, writing)))
            try:
                while True:
                    delivery = await subscription.receive(reservation=reservation)
                    body = await self._encoded(record_events, delivery, query, reservation)
                    del delivery  # a slow reader holds only the JSON
                    async with writing:
                        await request.write(charged(body, reservation, request))
                    del body  # and an idle one nothing
                    reservation.release()
            finally:
                comments.cancel()
                reservation.release()

    async def _encoded(
        self,
        encode: Callable[[Delivery, Format, DecodedParts | None], Iterator[bytes]],
        delivery: Delivery,
        query: SubscribeQuery,
        reservation: Reservation,
    ) -> bytes:
        decoded, encodings = None, delivery.encodings
        if parts := query.parts_with_schema:  # The result depends on the caller's rights.
            records = (record for part in delivery.parts for record in part.records)
            decoded, encodings = await self._converting().decode(records, parts, reservation), None
        pieces = encode(delivery, query.format, decoded)
        return await joined_once(encodings, (encode, query.format), pieces)


async def _keep_alive(request: Request, writing: asyncio.Lock) -> None:
    """A timeout around each delivery would cost a sixth of it. A failed write disconnects."""
    while True:
        await asyncio.sleep(KEEP_ALIVE_S)
        async with writing:
            await request.write(events.KEEP_ALIVE)


def _start_of(query: SubscribeQuery) -> Start | FromTime | FromOffsets:
    starts: list[Start | FromTime | FromOffsets] = []
    if query.start is not UNSET:
        starts.append(Start(query.start))
    if query.timestamp_ms is not UNSET:
        starts.append(FromTime(checked_timestamp(query.timestamp_ms)))
    if query.offsets.strip():
        pairs = (pair.split(":") for pair in query.offsets.split(","))
        starts.append(FromOffsets({int(partition): int(offset) for partition, offset in pairs}))
    if len(starts) > 1:
        raise InvalidRequestError("specify only one of start, timestamp_ms and offsets")
    return starts[0] if starts else Start.EARLIEST
