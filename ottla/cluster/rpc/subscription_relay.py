"""``ottla.v1.SubscriptionRelay``, both ends: one stream carries all calls of a broker to another.

A stream ends when either broker sees the other fenced, so no call waits for a broker that hangs.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any, Final, cast

import grpc

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.multiplexing import CallingEnd, ServedStreams, ServingEnd
from ottla.cluster.serving.subscribe import calls
from ottla.cluster.serving.subscribe.relay import RelaySession
from ottla.common.config.addresses import Address
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import conversion_of
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import (
    BrokerNotAvailableError,
    OttlaError,
    UnsupportedVersionError,
    error_for,
)
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.limits import MIB
from ottla.v1 import subscription_relay_pb2 as pb
from ottla.v1 import subscription_relay_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


MESSAGE_BYTES: Final = 1 * MIB
"""A message takes no further call or reply beyond this size."""


@cache
def _field_names() -> dict[str, str]:
    fields = pb.Relayed.DESCRIPTOR.oneofs_by_name["body"].fields
    return {field.message_type.name: field.name for field in fields if field.message_type}


def _encoded(value: object) -> pb.Relayed:
    if isinstance(value, OttlaError):
        return pb.Relayed(error=to_message(value))
    kind: type = type(value)
    descriptor = pb.Relayed.DESCRIPTOR.nested_types_by_name[kind.__name__]
    body = {_field_names()[kind.__name__]: conversion_of(kind, descriptor).encode(value)}
    return pb.Relayed(**body)


def _decoded(relayed: pb.Relayed) -> Any:  # noqa: ANN401 -- any call or reply
    name = relayed.WhichOneof("body")
    if name is None:
        return UnsupportedVersionError("the other broker has a later version; upgrade all brokers")
    if name == "error":
        return error_for(relayed.error.code, relayed.error.message)
    body = getattr(relayed, name)
    return conversion_of(getattr(calls, body.DESCRIPTOR.name), body.DESCRIPTOR).decode(body)


def _message_from(broker_id: BrokerId, relayed: dict[int, pb.Relayed]) -> pb.RelayMessage:
    for number, each in relayed.items():
        each.number = number
    return pb.RelayMessage(broker_id=broker_id, relayed=relayed.values())


class _RemoteLink(CallingEnd[pb.Relayed, object, pb.RelayMessage]):
    """The calling end of a stream."""

    def __init__(self, broker_id: BrokerId) -> None:
        super().__init__(MESSAGE_BYTES)
        self._broker_id = broker_id
        self.task: asyncio.Task[None] | None = None

    @property
    def has_ended(self) -> bool:
        return self.failure is not None

    async def call[T](self, call: calls.Call[T]) -> T:
        relayed = _encoded(call)
        reply = await self._call(relayed, relayed.ByteSize())
        if isinstance(reply, OttlaError):
            # The failure of the stream is shared, and must not collect each caller's traceback.
            raise type(reply)(str(reply)) if reply is self.failure else reply
        return cast("T", reply)

    async def run(self, channels: BrokerChannels, address: Address) -> None:
        stub = pb_grpc.SubscriptionRelayStub(await channels.current(address))
        stream = stub.Relay(None)
        try:
            await self.exchange(stream)
        finally:
            stream.cancel()

    def end(self, error: OttlaError) -> None:
        super().end(error)
        # A write on a cancelled stream raises CancelledError, which is fatal without this request.
        if self.task is not None:
            self.task.cancel()

    def close(self) -> None:
        self.end(BrokerNotAvailableError("the link to a broker has ended; retry"))

    def _cancel(self, number: int) -> None:
        self._outbox.put(number, pb.Relayed(is_cancelled=True))

    def _message(self, calls: dict[int, pb.Relayed]) -> pb.RelayMessage:
        return _message_from(self._broker_id, calls)

    def _replies(self, message: pb.RelayMessage) -> Iterator[tuple[int, object]]:
        for each in message.relayed:
            if each.number in self._waiting:
                yield each.number, _decoded(each)


class RelayLinks(pb_grpc.SubscriptionRelayServicer):
    """This broker's links to other brokers, and theirs to it."""

    def __init__(
        self,
        broker_id: BrokerId,
        metadata: MetadataCache,
        channels: BrokerChannels,
        address_of: Callable[[BrokerImage], Address],
        *,
        tasks: TaskSupervisor,
        new_session: Callable[[], RelaySession],
    ) -> None:
        self._broker_id = broker_id
        self._metadata = metadata
        self._channels = channels
        self._address_of = address_of
        self._tasks = tasks
        self._new_session = new_session
        self._local: RelaySession | None = None
        self._links: dict[BrokerId, _RemoteLink] = {}
        self._served = ServedStreams()
        self._brokers = metadata.image.brokers
        metadata.subscribe(self._image_changed)

    def link_to(self, broker_id: BrokerId) -> calls.Link:
        """Return the open link, or a new one; raise :exc:`BrokerNotAvailableError` if fenced."""
        if broker_id == self._broker_id:
            self._local = self._local or self._new_session()
            return self._local
        link = self._links.get(broker_id)
        if link is None or link.has_ended:
            broker = self._metadata.image.brokers.get(broker_id)
            if broker is None or broker.fenced or self._served.is_closed:
                raise BrokerNotAvailableError(f"broker {broker_id} is unavailable; retry")
            link = self._links[broker_id] = _RemoteLink(self._broker_id)
            running = link.run(self._channels, self._address_of(broker))
            link.task = self._tasks.run("subscription relay", running)
        return link

    def close(self) -> None:
        """End all links, so that the server can stop at once."""
        for link in self._links.values():
            link.close()
        self._served.close()

    def _image_changed(self, image: ClusterImage) -> None:
        before, self._brokers = self._brokers, image.brokers
        for broker_id, old in () if before is image.brokers else before.items():
            new = image.brokers.get(broker_id)
            if not old.fenced and (not new or new.fenced or new.broker_epoch != old.broker_epoch):
                if broker_id in self._links:
                    self._links.pop(broker_id).close()
                self._served.end_from(broker_id)

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_SubscriptionRelayServicer_to_server(self, server)

    async def Relay(  # type: ignore[override]  # it writes its responses
        self, request_iterator: AsyncIterator[pb.RelayMessage], context: Context
    ) -> None:
        link = _ServedLink(self._broker_id, self._new_session(), self._tasks)
        await self._served.serve(link, request_iterator, context)


class _ServedLink(ServingEnd[pb.RelayMessage, pb.Relayed]):
    """The serving end of a stream."""

    def __init__(self, broker_id: BrokerId, session: RelaySession, tasks: TaskSupervisor) -> None:
        super().__init__(MESSAGE_BYTES)
        self._broker_id = broker_id
        self._session = session
        self._tasks = tasks

    async def serve(self, messages: AsyncIterator[pb.RelayMessage], context: Context) -> None:
        try:
            await super().serve(messages, context)
        finally:
            self._session.close()

    def _receive(self, message: pb.RelayMessage, _origin: BrokerId, /) -> None:
        for each in message.relayed:
            if not each.is_cancelled:
                work = self._run(each.number, _decoded(each))
                self._running[each.number] = self._tasks.run("relayed call", work)
            elif each.number in self._running:
                self._running.pop(each.number).cancel()

    async def _run(self, number: int, call: calls.Call[object] | OttlaError) -> None:
        try:
            reply = call if isinstance(call, OttlaError) else await self._session.call(call)
        except OttlaError as error:
            reply = error
        relayed = _encoded(reply)
        self._reply(number, relayed, relayed.ByteSize())

    def _message(self, replies: dict[int, pb.Relayed]) -> pb.RelayMessage:
        return _message_from(self._broker_id, replies)
