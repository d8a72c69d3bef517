"""One ``Subscribe`` call: the reader passes on acknowledgements, and the writer sends deliveries.

The writer asks for a delivery only when gRPC has taken the previous one, so flow control reaches
the leaders. With a group, closing the client's side ends the call once all outcomes are stored.
"""

import asyncio
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from ottla.broker.grpc.record_messages import received_records
from ottla.broker.grpc.slow_readers import start_sending
from ottla.cluster.api.access import CLIENT_ID
from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.subscribe import (
    Acknowledgements,
    Delivery,
    FromOffsets,
    FromTime,
    Start,
    SubscribeRequest,
    SubscribeService,
    Subscription,
)
from ottla.common.grpc.streams import next_request, send_whole
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.common.runtime.sharing import joined_once
from ottla.model.errors import InvalidRequestError
from ottla.v1 import pubsub_pb2 as pb

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

RESPONSE_RECORDS_MAX: Final = 2_000
"""Records in one response, which is encoded in under a millisecond."""


async def serve_subscribe(
    service: SubscribeService, context: Context, end: StreamEnd, reservation: Reservation
) -> None:
    """Serve one call until the client ends it; raises what the service raises."""
    first: pb.SubscribeRequest | None = await next_request(context)
    if first is None:
        raise InvalidRequestError("the stream ended without a request; send the topic first")
    subscription = await service.subscribe(_request(first))
    tasks = [
        start_scheduled(_read(subscription, context, first), Work.WRITE),
        start_scheduled(_write(subscription, context, reservation), Work.READ),
    ]
    try:
        done = await _first_to_end(tasks, end)
        for task in tasks:
            task.cancel()
        done.result()
        await subscription.finish()
    finally:
        subscription.close()
        for task in tasks:
            task.cancel()
        try:
            await asyncio.gather(*tasks, return_exceptions=True)
        finally:
            reservation.release()


def _request(message: pb.SubscribeRequest) -> SubscribeRequest:
    start: Start | FromTime | FromOffsets = Start.LATEST if message.latest else Start.EARLIEST
    if message.HasField("timestamp_ms"):
        start = FromTime(message.timestamp_ms)
    elif message.HasField("offsets"):
        start = FromOffsets(dict(message.offsets.by_partition))
    return SubscribeRequest(
        topic=message.topic,
        group=message.group,
        queue=message.queue,
        start=start,
        position=message.position,
        read_uncommitted=message.read_uncommitted,
        max_unacknowledged=message.max_unacknowledged,
        ack_timeout_ms=message.ack_timeout_ms,
        client_id=CLIENT_ID.get(),
    )


async def _read(subscription: Subscription, context: Context, first: pb.SubscribeRequest) -> None:
    message: pb.SubscribeRequest | None = first
    while message is not None:
        if message.topic not in {"", first.topic} or message.group not in {"", first.group}:
            raise InvalidRequestError("a stream cannot change its topic or group; open another one")
        after_ms = message.retry_after_ms if message.HasField("retry_after_ms") else None
        subscription.acknowledge(
            Acknowledgements(
                accept=message.ack,
                retry=message.retry,
                reject=message.reject,
                retry_after_ms=after_ms,
                reason=message.reason,
            )
        )
        message = await next_request(context)
    if not (first.group or first.queue):
        await asyncio.Event().wait()  # There is nothing to acknowledge, so reading goes on.


async def _write(subscription: Subscription, context: Context, reservation: Reservation) -> None:
    while True:
        delivery = await subscription.receive(
            max_records=RESPONSE_RECORDS_MAX, reservation=reservation
        )
        response = await joined_once(delivery.encodings, "grpc", _response(delivery))
        del delivery  # A slow reader holds only the response.
        start_sending(reservation, context)
        await send_whole(context.write(response))
        del response  # An idle stream must not hold it.
        reservation.release()


def _response(delivery: Delivery) -> Iterator[bytes]:
    """Yield the pieces of a response: concatenated protobuf messages are read as one."""
    yield pb.SubscribeResponse(
        position=delivery.position, ack_id=delivery.ack_id, expired_ack_ids=delivery.expired_ack_ids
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
