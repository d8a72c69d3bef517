"""One ``Subscribe`` call: a reader passes on acknowledgements, and writers send deliveries.

Each topic has a subscription and a writer of its own. A writer asks for a delivery only when gRPC
has taken its previous one, so flow control reaches the leaders. With a group, closing the client's
side ends the call once all outcomes are stored.
"""

import asyncio
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from ottla.broker.grpc.record_messages import received_records
from ottla.broker.grpc.slow_readers import start_sending
from ottla.broker.grpc.subscribe_requests import (
    acknowledgements_by_subscription,
    check_unchanged,
    joined_positions,
    requests_in,
)
from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.subscribe import Delivery, SubscribeService, Subscription
from ottla.common.grpc.streams import next_request, send_whole
from ottla.common.runtime.bounded_map import finish_all
from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.common.runtime.sharing import joined_once
from ottla.model.errors import InvalidRequestError
from ottla.v1 import pubsub_pb2 as pb

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

RESPONSE_RECORDS_MAX: Final = 2_000
"""Records in one response, which is encoded in under a millisecond."""


class SubscribeCall:
    """See the module."""

    def __init__(self, context: Context, memory: ResponseMemory) -> None:
        self._context = context
        self._memory = memory
        self._first = pb.SubscribeRequest()
        self._by_topic: dict[str, Subscription] = {}
        self._by_id: dict[str, Subscription] = {}
        self._positions: dict[str, str] = {}
        """By topic, after the responses that were written."""
        self._writing = asyncio.Lock()

    async def run(self, service: SubscribeService, end: StreamEnd) -> None:
        """Serve until the client ends the call; raises what the service raises."""
        tasks: list[asyncio.Task[None]] = []
        try:
            await self._open(service)
            tasks.append(start_scheduled(self._read(), Work.WRITE))
            tasks += (start_scheduled(self._deliver(each), Work.READ) for each in self._by_topic)
            if self._first.heartbeat_ms:
                tasks.append(start_scheduled(self._send_heartbeats(), Work.READ))
            done = await _first_to_end(tasks, end)
            for task in tasks:
                task.cancel()
            done.result()
            await finish_all(each.finish() for each in self._by_topic.values())
        finally:
            for subscription in self._by_topic.values():
                subscription.close()
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _open(self, service: SubscribeService) -> None:
        first: pb.SubscribeRequest | None = await next_request(self._context)
        if first is None:
            raise InvalidRequestError("the stream ended without a request; send the topic first")
        self._first = first
        for request in requests_in(first):
            subscription = self._by_topic[request.topic] = await service.subscribe(request)
            opening = await subscription.receive()
            self._by_id[opening.subscription_id] = subscription
            self._positions[request.topic] = opening.position
        await send_whole(self._context.write(self._position()))

    async def _read(self) -> None:
        message: pb.SubscribeRequest | None = self._first
        while message is not None:
            check_unchanged(message, self._first)
            for found, given in acknowledgements_by_subscription(message, self._by_id).items():
                found.acknowledge(given)
            message = await next_request(self._context)
        if not (self._first.group or self._first.queue):
            await asyncio.Event().wait()  # There is nothing to acknowledge, so reading goes on.

    async def _deliver(self, topic: str) -> None:
        reservation = self._memory.reservation(copies=2)
        try:
            while True:
                await self._deliver_once(topic, reservation)
                reservation.release()
        finally:
            reservation.release()

    async def _deliver_once(self, topic: str, reservation: Reservation) -> None:
        delivery = await self._by_topic[topic].receive(
            max_records=RESPONSE_RECORDS_MAX, reservation=reservation
        )
        response = await joined_once(delivery.encodings, "grpc", _response(topic, delivery))
        position = delivery.position
        del delivery  # A slow reader holds only the response.
        async with self._writing:
            self._positions[topic] = position
            if self._first.topics:
                response += self._position()  # Of two values of a field, the later one counts.
            start_sending(reservation, self._context)
            await send_whole(self._context.write(response))

    async def _send_heartbeats(self) -> None:
        while True:
            await asyncio.sleep(self._first.heartbeat_ms / 1000)
            async with self._writing:
                await send_whole(self._context.write(self._position()))

    def _position(self) -> bytes:
        positions, first = self._positions, self._first
        position = joined_positions(positions) if first.topics else positions[first.topic]
        return pb.SubscribeResponse(position=position).SerializeToString()


def _response(topic: str, delivery: Delivery) -> Iterator[bytes]:
    """Yield the pieces of a response: concatenated protobuf messages are read as one."""
    yield pb.SubscribeResponse(
        topic=topic,
        position=delivery.position,
        ack_id=delivery.ack_id,
        expired_ack_ids=delivery.expired_ack_ids,
        stored_ack_ids=delivery.stored_ack_ids,
    ).SerializeToString()
    ack_ids = iter(delivery.ack_ids()) if delivery.subscription_id else None
    for part in delivery.parts:
        yield received_records(part.records, part.partition, part.delivery_count, ack_ids)


async def _first_to_end(tasks: list[asyncio.Task[None]], end: StreamEnd) -> asyncio.Task[None]:
    """Wait for one of the tasks, or raise why the stream must end.

    A third task for ``asyncio.wait`` would add a twentieth to the memory of an idle subscription.
    """

    def interrupt(_: object) -> None:
        if is_waiting and not waiting.expired():
            waiting.reschedule(0)

    is_waiting = True
    try:
        async with asyncio.timeout(None) as waiting:
            for task in tasks:
                task.add_done_callback(interrupt)
            await end.wait_closing()
    except TimeoutError:
        return next(task for task in tasks if task.done())
    finally:
        is_waiting = False
    raise end.refusal()
