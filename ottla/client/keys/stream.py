"""One ``KeyStream`` to one broker, which carries many concurrent calls until it breaks.

Like a producer's stream, it works in *rounds*: calls accumulate until those of the previous message
have their replies, and then share a message, a commit and a confirmation of the leader. Waits for a
change hold nothing back.

Nothing is written before the broker has confirmed the stream. So a call that fails with the
stream's own error was never sent; any other without a reply fails with :exc:`RequestTimedOutError`.
"""

import asyncio
from itertools import count
from typing import Any, Final

from ottla.client import slow_links
from ottla.client.connections import BrokerConnection
from ottla.client.errors import BrokerUnavailableError, ClientClosedError
from ottla.client.rpc import error_from_message
from ottla.client.tasks import StreamTasks, write
from ottla.common.runtime.outbox import Outbox
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.limits import KIB
from ottla.v1 import keys_pb2 as pb

MESSAGE_BYTES_MAX: Final = 64 * KIB
"""Every broker accepts a message of this size. A larger request gets a gRPC call of its own."""

ROUND_WAIT_MAX_MS: Final = 100
"""How long a call, such as one for a stalled partition, can hold back the next message."""

_CANCEL_BYTES: Final = 16
_NOT_AWAITED: Final = frozenset({"wait", "cancel"})


class KeyStream:
    """See above. Run :meth:`run` as a task."""

    def __init__(self, connection: BrokerConnection) -> None:
        self.failure: OttlaError | None = None
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self._tasks = StreamTasks(connection.address)
        self._outbox: Outbox[dict[str, Any]] = Outbox(MESSAGE_BYTES_MAX)
        self._numbers = count(1)
        self._waiting: dict[int, asyncio.Future[pb.KeyReplies.Reply | None]] = {}
        self._confirmed = asyncio.Event()
        self._round: set[int] = set()
        self._round_ended = asyncio.Event()

    async def call(self, kind: str, request: object, size_bytes: int, timeout_ms: float) -> object:
        """Return the response; ``kind`` is the field of both in their messages."""
        number, reply = next(self._numbers), None
        replied = self._waiting[number] = self._loop.create_future()
        timer = slow_links.Timer(timeout_ms, self._resolve, number, None)
        self._outbox.put(number, {kind: request}, size_bytes)
        try:
            reply = await replied
        finally:
            timer.cancel()
            del self._waiting[number]
            self._round.discard(number)
            if not self._round:
                self._round_ended.set()
            was_sent = self._outbox.unsent.pop(number, None) is None
            if was_sent and reply is None:
                self._outbox.put(number, {"cancel": True}, _CANCEL_BYTES)
        if reply is None:
            raise self._without_reply(was_sent=was_sent)
        if reply.HasField("error"):
            raise error_from_message(reply.error)
        return getattr(reply, kind)

    def end(self, reason: OttlaError) -> None:
        """End the stream and its calls. The first reason counts."""
        self.failure = self.failure or reason
        self._outbox.end()
        self._tasks.end(reason)
        for number in self._waiting:
            self._resolve(number, None)

    async def run(self) -> None:
        """Send and receive until the stream breaks."""

        async def write_calls() -> None:
            await self._confirmed.wait()
            while calls := await self._outbox.take():
                message = pb.KeyCalls()
                for number, request in calls.items():
                    message.calls.add(number=number, **request)
                self._round = {n for n, each in calls.items() if _NOT_AWAITED.isdisjoint(each)}
                self._round_ended.clear()
                is_full = bool(self._outbox.unsent)
                if not await write(call, message):
                    return
                end_s = self._loop.time() + ROUND_WAIT_MAX_MS / 1000
                await self._outbox.wait()  # first, so that a lone caller needs no timer
                if self._round and not is_full:
                    await wait_for_event(self._round_ended, (end_s - self._loop.time()) * 1000)

        try:
            call = self._connection.keys.KeyStream(request_iterator=None)
            self.end(await self._tasks.run(call, self._receive, (write_calls,)))
        finally:
            self.end(ClientClosedError("the client was stopped"))

    def _receive(self, message: pb.KeyReplies) -> None:
        self._confirmed.set()
        for reply in message.replies:
            self._resolve(reply.number, reply)

    def _resolve(self, number: int, reply: pb.KeyReplies.Reply | None) -> None:
        replied = self._waiting.get(number)
        if replied is not None and not replied.done():
            replied.set_result(reply)

    def _without_reply(self, *, was_sent: bool) -> OttlaError:
        reason = self.failure or BrokerUnavailableError(
            f"{self._connection.address} did not respond in time"
        )
        return (RequestTimedOutError if was_sent else type(reason))(str(reason))
