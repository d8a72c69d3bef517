"""``ottla.v1.SubscriptionRelay``, both ends: one stream carries all calls of a broker to another.

Each message has the calls or replies that accumulated while the previous one was written. A stream
ends when either broker sees the other fenced, so no call waits for a broker that hangs.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from functools import cache
from itertools import count
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast

import grpc

from ottla.cluster.metadata_cache import MetadataCache
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.mapping import conversion_of
from ottla.cluster.subscribe import calls
from ottla.cluster.subscribe.relay import RelaySession
from ottla.config.addresses import Address
from ottla.grpc_common.errors import abort, to_message
from ottla.model.errors import (
    BrokerNotAvailableError,
    OttlaError,
    UnsupportedVersionError,
    error_for,
)
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.limits import MIB
from ottla.runtime.tasks import TaskSupervisor
from ottla.security.identity import check_broker
from ottla.v1 import subscription_relay_pb2 as pb
from ottla.v1 import subscription_relay_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

T = TypeVar("T")

MESSAGE_BYTES: Final = 1 * MIB
"""A message takes no further call or reply beyond this size."""


@cache
def _field_names() -> dict[str, str]:
    fields = pb.Relayed.DESCRIPTOR.oneofs_by_name["body"].fields
    return {field.message_type.name: field.name for field in fields if field.message_type}


def _encoded(number: int, value: object) -> pb.Relayed:
    if isinstance(value, OttlaError):
        return pb.Relayed(number=number, error=to_message(value))
    kind: type = type(value)
    descriptor = pb.Relayed.DESCRIPTOR.nested_types_by_name[kind.__name__]
    body = {_field_names()[kind.__name__]: conversion_of(kind, descriptor).encode(value)}
    return pb.Relayed(number=number, **body)


def _decoded(relayed: pb.Relayed) -> Any:  # noqa: ANN401 -- any call or reply
    name = relayed.WhichOneof("body")
    if name is None:
        return UnsupportedVersionError("the other broker has a later version; upgrade all brokers")
    if name == "error":
        return error_for(relayed.error.code, relayed.error.message)
    body = getattr(relayed, name)
    return conversion_of(getattr(calls, body.DESCRIPTOR.name), body.DESCRIPTOR).decode(body)


class _Outbox:
    """What one end has not written yet, by the number of its call."""

    def __init__(self, broker_id: BrokerId) -> None:
        self.unsent: dict[int, pb.Relayed] = {}
        self.has_ended = False
        self._broker_id = broker_id
        self._woken = asyncio.Event()

    def put(self, relayed: pb.Relayed) -> None:
        self.unsent[relayed.number] = relayed
        self._woken.set()

    def end(self) -> None:
        self.has_ended = True
        self._woken.set()

    async def next_message(self) -> pb.RelayMessage | None:
        while not (self.unsent or self.has_ended):
            self._woken.clear()
            await self._woken.wait()
        if self.has_ended:
            return None
        taken: list[pb.Relayed] = []
        size_bytes = 0
        for number, relayed in list(self.unsent.items()):
            size_bytes += relayed.ByteSize()
            if taken and size_bytes > MESSAGE_BYTES:
                break
            taken.append(self.unsent.pop(number))
        return pb.RelayMessage(broker_id=self._broker_id, relayed=taken)


class _RemoteLink:
    """The calling end of a stream."""

    def __init__(self, broker_id: BrokerId) -> None:
        self.outbox = _Outbox(broker_id)
        self.task: asyncio.Task[None] | None = None
        self._failure: OttlaError = BrokerNotAvailableError("the link to a broker has ended; retry")
        self._numbers = count(1)
        self._waiting: dict[int, asyncio.Future[object]] = {}

    @property
    def has_ended(self) -> bool:
        return self.outbox.has_ended

    async def call(self, call: calls.Call[T]) -> T:
        if self.has_ended:
            raise type(self._failure)(str(self._failure))
        number = next(self._numbers)
        replied = self._waiting[number] = asyncio.get_running_loop().create_future()
        self.outbox.put(_encoded(number, call))
        try:
            reply = await replied
        finally:
            del self._waiting[number]
            if replied.cancelled() and self.outbox.unsent.pop(number, None) is None:
                self.outbox.put(pb.Relayed(number=number, is_cancelled=True))
        if isinstance(reply, OttlaError):
            raise reply
        return cast("T", reply)

    def end(self) -> None:
        self.outbox.end()
        for replied in self._waiting.values():
            if not replied.done():
                replied.set_result(type(self._failure)(str(self._failure)))
        if self.task is not None:
            self.task.cancel()

    async def run(self, channels: BrokerChannels, address: Address) -> None:
        stub = pb_grpc.SubscriptionRelayStub(await channels.current(address))
        stream = stub.Relay(None)
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._read(stream))
                with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # reading says why
                    while (message := await self.outbox.next_message()) is not None:
                        await stream.write(message)
        finally:
            stream.cancel()

    async def _read(self, stream: Any) -> None:  # noqa: ANN401 -- gRPC's call
        try:
            async for message in stream:
                for relayed in message.relayed:
                    replied = self._waiting.get(relayed.number)
                    if replied is not None and not replied.done():
                        replied.set_result(_decoded(relayed))
        except grpc.aio.AioRpcError as error:
            self._failure = BrokerNotAvailableError(f"{error.code().name}: {error.details()}")
            if error.code() is grpc.StatusCode.UNIMPLEMENTED:
                self._failure = UnsupportedVersionError(
                    "a broker that the subscription needs runs a version before 0.3.0; upgrade all "
                    "brokers"
                )
        finally:
            self.end()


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
        self._served: dict[_ServedLink, None] = {}
        self._brokers = metadata.image.brokers
        self._is_closed = False
        metadata.subscribe(self._image_changed)

    def link_to(self, broker_id: BrokerId) -> calls.Link:
        """Return the open link, or a new one; raise :exc:`BrokerNotAvailableError` if fenced."""
        if broker_id == self._broker_id:
            self._local = self._local or self._new_session()
            return self._local
        link = self._links.get(broker_id)
        if link is None or link.outbox.has_ended:
            broker = self._metadata.image.brokers.get(broker_id)
            if broker is None or broker.fenced or self._is_closed:
                raise BrokerNotAvailableError(f"broker {broker_id} is unavailable; retry")
            link = self._links[broker_id] = _RemoteLink(self._broker_id)
            running = link.run(self._channels, self._address_of(broker))
            link.task = self._tasks.run("subscription relay", running)
        return link

    def close(self) -> None:
        """End all links, so that the server can stop at once."""
        self._is_closed = True
        for link in self._links.values():
            link.end()
        for served in self._served:
            served.end()

    def _image_changed(self, image: ClusterImage) -> None:
        before, self._brokers = self._brokers, image.brokers
        for broker_id, old in () if before is image.brokers else before.items():
            new = image.brokers.get(broker_id)
            if not old.fenced and (not new or new.fenced or new.broker_epoch != old.broker_epoch):
                if broker_id in self._links:
                    self._links.pop(broker_id).end()
                for served in self._served:
                    if served.origin == broker_id:
                        served.end()

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_SubscriptionRelayServicer_to_server(self, server)

    async def Relay(  # type: ignore[override]  # it writes its responses
        self, request_iterator: AsyncIterator[pb.RelayMessage], context: Context
    ) -> None:
        if self._is_closed:
            return
        link = _ServedLink(_Outbox(self._broker_id), self._new_session(), self._tasks)
        self._served[link] = None
        try:
            await link.serve(request_iterator, context)
        finally:
            del self._served[link]
        if link.rejection is not None:
            await abort(context, link.rejection)


class _ServedLink:
    """The serving end of a stream."""

    def __init__(self, outbox: _Outbox, session: RelaySession, tasks: TaskSupervisor) -> None:
        self.origin: BrokerId | None = None
        self.rejection: OttlaError | None = None
        self._outbox = outbox
        self._session = session
        self._tasks = tasks
        self._running: dict[int, asyncio.Task[None]] = {}

    def end(self) -> None:
        self._outbox.end()

    async def serve(self, messages: AsyncIterator[pb.RelayMessage], context: Context) -> None:
        reading = asyncio.create_task(self._read(messages, context))
        try:
            while (response := await self._outbox.next_message()) is not None:
                await context.write(response)
        finally:
            for task in (reading, *self._running.values()):
                task.cancel()
            self._session.close()

    async def _read(self, messages: AsyncIterator[pb.RelayMessage], context: Context) -> None:
        try:
            async for message in messages:
                if self.origin != message.broker_id:
                    check_broker(context.auth_context(), BrokerId(message.broker_id))
                    self.origin = BrokerId(message.broker_id)
                for each in message.relayed:
                    if not each.is_cancelled:
                        work = self._reply(each.number, _decoded(each))
                        self._running[each.number] = self._tasks.run("relayed call", work)
                    elif each.number in self._running:
                        self._running.pop(each.number).cancel()
        except OttlaError as error:
            self.rejection = error
        finally:
            self.end()

    async def _reply(self, number: int, call: calls.Call[object] | OttlaError) -> None:
        try:
            reply = call if isinstance(call, OttlaError) else await self._session.call(call)
        except OttlaError as error:
            reply = error
        self._outbox.put(_encoded(number, reply))
        self._running.pop(number, None)
