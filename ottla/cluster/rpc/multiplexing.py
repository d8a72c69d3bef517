"""One gRPC stream that carries many concurrent calls from one broker to another.

The calling end numbers each call, and the serving end gives its reply the same number. A message
carries the calls, or the replies, that accumulated while the previous one was written. When the
stream ends, all calls that still wait fail with the first reason.

Subclasses define the format of the messages.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterable
from contextlib import suppress
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any

import grpc

from ottla.cluster.rpc.channels import unavailable
from ottla.cluster.rpc.serving import FromBroker
from ottla.common.grpc.errors import abort
from ottla.common.runtime.outbox import Outbox
from ottla.common.security.identity import check_broker
from ottla.model.errors import BrokerNotAvailableError, OttlaError, Result
from ottla.model.ids import BrokerId

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class CallingEnd[CallT, ReplyT, MessageT](ABC):
    """Sends calls, and matches the replies in each ``MessageT`` to them."""

    def __init__(self, message_bytes_max: int) -> None:
        self.failure: OttlaError | None = None
        """Why the stream has ended; ``None`` while it takes calls."""
        self._outbox: Outbox[CallT] = Outbox(message_bytes_max)
        self._numbers = count(1)
        self._waiting: dict[int, asyncio.Future[Result[ReplyT]]] = {}
        self._stream: grpc.aio.StreamStreamCall[Any, MessageT] | None = None

    @abstractmethod
    def _message(self, calls: dict[int, CallT]) -> FromBroker:
        """Encode calls as one message."""

    @abstractmethod
    def _replies(self, message: MessageT) -> Iterable[tuple[int, Result[ReplyT]]]:
        """Decode the replies in a message, with their numbers."""

    def _cancel(self, number: int) -> None:  # noqa: B027 -- optional
        """Tell the other broker that a call was cancelled, if the format can express that."""

    def _call(self, call: CallT, size_bytes: int) -> asyncio.Future[Result[ReplyT]]:
        """Return the future reply, or the stream's failure. Cancel it to withdraw the call."""
        replied: asyncio.Future[Result[ReplyT]] = asyncio.get_running_loop().create_future()
        if self.failure is not None:
            replied.set_result(self.failure)
            return replied
        number = next(self._numbers)
        self._waiting[number] = replied
        self._outbox.put(number, call, size_bytes)
        replied.add_done_callback(partial(self._forget, number))
        return replied

    def _forget(self, number: int, replied: asyncio.Future[Result[ReplyT]]) -> None:
        del self._waiting[number]
        if self._outbox.unsent.pop(number, None) is None and replied.cancelled():
            self._cancel(number)

    def end(self, error: OttlaError) -> None:
        """End the stream, and fail its calls with the first reason."""
        if self.failure is None:
            self.failure = error.with_traceback(None)
            self._outbox.end()
            for replied in self._waiting.values():
                if not replied.done():
                    replied.set_result(error)
        if self._stream is not None:
            self._stream.cancel()

    async def exchange(
        self, stream: grpc.aio.StreamStreamCall[Any, MessageT], idle_ms: int | None = None
    ) -> None:
        """Write and read until the stream ends, or has had no call for ``idle_ms``."""
        self._stream = stream
        async with asyncio.TaskGroup() as tasks:
            reading = tasks.create_task(self._read(stream))
            with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):  # reading says why
                while calls := await self._outbox.take(idle_ms):
                    await stream.write(self._message(calls))
                self.end(BrokerNotAvailableError("the stream was closed because it was idle"))
                reading.cancel()

    async def _read(self, stream: grpc.aio.StreamStreamCall[Any, MessageT]) -> None:
        try:
            async for message in stream:
                for number, reply in self._replies(message):
                    replied = self._waiting.get(number)
                    if replied is not None and not replied.done():
                        replied.set_result(reply)
        except grpc.aio.AioRpcError as error:
            self.end(unavailable("another broker", error))
        finally:
            self.end(BrokerNotAvailableError("the stream to another broker has ended; retry"))


class ServingEnd[RequestT: FromBroker, ReplyT](ABC):
    """Runs the calls in each ``RequestT`` concurrently, and writes their replies."""

    def __init__(self, message_bytes_max: int) -> None:
        self.origin: BrokerId | None = None
        """The calling broker, once it has sent a message."""
        self.rejection: OttlaError | None = None
        self.outbox: Outbox[ReplyT] = Outbox(message_bytes_max)
        self._running: dict[int, asyncio.Task[None]] = {}

    @abstractmethod
    def _receive(self, message: RequestT, origin: BrokerId, /) -> None:
        """Add a task to ``_running`` for each call; it ends with :meth:`_reply`."""

    @abstractmethod
    def _message(self, replies: dict[int, ReplyT]) -> object:
        """Encode replies as one message."""

    def _reply(self, number: int, reply: ReplyT, size_bytes: int = 0) -> None:
        self.outbox.put(number, reply, size_bytes)
        self._running.pop(number, None)

    async def serve(self, messages: AsyncIterator[RequestT], context: Context) -> None:
        """Serve until either side ends the stream, then cancel the calls that still run."""
        reading = asyncio.create_task(self._read(messages, context))
        try:
            while replies := await self.outbox.take():
                await context.write(self._message(replies))
        finally:
            for task in (reading, *self._running.values()):
                task.cancel()

    async def _read(self, messages: AsyncIterator[RequestT], context: Context) -> None:
        try:
            async for message in messages:
                if self.origin is None or self.origin != message.broker_id:
                    check_broker(context.auth_context(), BrokerId(message.broker_id))
                    self.origin = BrokerId(message.broker_id)
                self._receive(message, self.origin)
        except OttlaError as error:
            self.rejection = error
        finally:
            self.outbox.end()


class ServedStreams:
    """The streams that a servicer is serving."""

    def __init__(self) -> None:
        self.is_closed = False
        self._ends: dict[ServingEnd[Any, Any], None] = {}

    async def serve[RequestT: FromBroker](
        self, end: ServingEnd[RequestT, Any], messages: AsyncIterator[RequestT], context: Context
    ) -> None:
        """Serve one stream, and give it the status of its rejection, if it has one."""
        self._ends[end] = None
        if self.is_closed:
            end.outbox.end()
        try:
            await end.serve(messages, context)
        finally:
            del self._ends[end]
        if end.rejection is not None:
            await abort(context, end.rejection)

    def end_from(self, origin: BrokerId) -> None:
        """End the streams of one broker."""
        for end in self._ends:
            if end.origin == origin:
                end.outbox.end()

    def close(self) -> None:
        """End all streams, also later ones, so that the server can stop at once."""
        self.is_closed = True
        for end in self._ends:
            end.outbox.end()
