"""Either end of a ``Follow`` call on the event loop: the shell of :mod:`.framing`.

A message is handled in the callback that receives it, and sent by the code that has built it. No
task or thread is woken in between. Sending never calls back, so one handler never runs inside
another.

A link that dies silently is found by pings. Silence is counted in ticks of a timer, so a pause of
this process is not held against the peer. Any received byte ends it, so a slow link is not dead.
"""

import asyncio
from collections.abc import Callable
from typing import Final, NamedTuple, cast

from ottla.cluster.replicas.replication.follow_call import Handle, leave_to_task
from ottla.cluster.rpc.follow.framing import Framing, FramingError, Headers
from ottla.common.runtime.hpack_logs import hide_headers_from_log
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.model.limits import KIB

METHOD: Final = "/ottla.v1.Replication/Follow"
LEADER_HEADER: Final = "ottla-broker-id"
"""In a response of the replication port, because a forwarded port may lead to another broker."""

TICK_MS: Final = 1_000
"""The interval of the followers' heartbeats, so that the ticks cost an idle broker no wake-ups."""

UNREAD_REPLIES_MAX: Final = 1_000
"""Replies to pings and settings that may wait for a peer that does not read."""

_JOINED_BYTES_MAX: Final = 64 * KIB
"""The most bytes that are copied into one buffer, because each would become a TLS record."""


class Patience(NamedTuple):
    """The length of silence after which the peer is pinged, and the time it then has to respond."""

    ping_interval_ms: int
    ping_timeout_ms: int


class Connection(asyncio.Protocol):
    """A connection with one call; a :class:`FollowCall`."""

    def __init__(self, framing: Framing, patience: Patience) -> None:
        hide_headers_from_log()
        self.framing: Final = framing
        self.failure = ""
        """Why the connection has ended, unless one of its ends closed it in an orderly way."""
        self.is_invalid = False
        """Whether the failure is that the peer has violated the protocol."""
        self.is_cancelled = False
        self.is_lost = False
        self._patience = patience
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._is_paused = False
        self._silent_ms = 0
        self._timer: asyncio.TimerHandle | None = None
        self._handle: Handle | None = None
        """The handler that :meth:`receive` was given, for as long as that call waits."""
        self._handle_error: BaseException | None = None
        self._waiters: dict[asyncio.Future[None], Callable[[], object]] = {}

    @property
    def has_ended(self) -> bool:
        """Whether no further message arrives or is sent."""
        return self.framing.has_ended

    # --- The call ---

    def send_headers(self, headers: Headers) -> None:
        """Begin the request or the response."""
        self.framing.send_headers(headers)
        self._flush()

    def send(self, message: bytes) -> None:
        if not self.framing.has_ended:
            self.framing.send(message)
            self._flush()

    async def writable(self) -> None:
        await self.until(lambda: not (self._is_paused or self.framing.unsent))

    async def receive(self, handle: Handle = leave_to_task) -> memoryview | None:
        messages = self.framing.messages
        self._handle = handle
        try:
            self._deliver()
            await self.until(lambda: self._handle is None or self.has_ended)
        finally:
            self._handle = None
        if self._handle_error is not None:
            raise self._handle_error
        return messages.popleft() if messages else None

    def finish(self, trailers: Headers) -> None:
        """As the server, end the call with its status, and ask the client to disconnect."""
        if not (self.is_lost or self.is_invalid or self.framing.reset_code is not None):
            self.framing.send_headers(trailers, are_trailers=True)
            self.framing.end()
            self._flush()

    def cancel(self) -> None:
        self.is_cancelled |= not self.has_ended
        self._abort()

    def fail(self, reason: str) -> None:
        """End the call with an error, unless it has ended."""
        if not self.has_ended:
            self.failure = reason
            self._abort()

    async def until(self, condition: Callable[[], object]) -> None:
        """Wait for a condition of the connection, however long."""
        while not condition():
            met: asyncio.Future[None] = self._loop.create_future()
            self._waiters[met] = condition
            try:
                await met
            finally:
                del self._waiters[met]

    def _wake(self) -> None:
        for met, condition in self._waiters.items():
            if not met.done() and condition():
                met.set_result(None)

    def _deliver(self) -> None:
        """Handle the waiting messages, up to the first one that is left to the task."""
        messages = self.framing.messages
        try:
            while messages and (handle := self._handle) is not None:
                message = messages.popleft()
                if not handle(message):
                    messages.appendleft(message)
                    self._handle = None
        except BaseException as error:  # noqa: BLE001 -- raised by receive, in its task
            self._handle, self._handle_error = None, error
        self.framing.replenish()
        if self.framing.output:
            self._flush()

    def _flush(self) -> None:
        output, transport = self.framing.output, self._transport
        if transport is None:
            return
        if not transport.is_closing():
            if sum(map(len, output)) <= _JOINED_BYTES_MAX:
                transport.write(b"".join(output))
            else:
                transport.writelines(output.copy())
        output.clear()

    def _abort(self) -> None:
        self.framing.end()
        self.framing.messages.clear()
        if self._transport is not None:
            self._transport.abort()
        self._wake()

    def _tick(self) -> None:
        self._silent_ms += TICK_MS
        interval_ms, timeout_ms = self._patience
        if self._silent_ms >= interval_ms + timeout_ms:
            self.failure = f"there was no response to a ping within {timeout_ms} ms"
            self._abort()
            return
        if interval_ms <= self._silent_ms < interval_ms + TICK_MS:
            self.framing.ping()
            self._flush()
        self._timer = self._loop.call_later(until_next_beat_s(TICK_MS), self._tick)

    # --- The transport ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._timer = self._loop.call_later(until_next_beat_s(TICK_MS), self._tick)
        if self.is_cancelled:
            self._abort()
        self._flush()

    def data_received(self, data: bytes) -> None:
        self._silent_ms = 0
        framing = self.framing
        if framing.has_ended:
            return
        try:
            has_news = framing.receive(data)
            if not self._is_paused:
                framing.replies = 0
            elif framing.replies > UNREAD_REPLIES_MAX:
                raise FramingError(f"{framing.replies} replies to pings and settings are unread")  # noqa: TRY301
        except FramingError as error:
            self.is_invalid, self.failure = True, f"invalid HTTP/2: {error}"
            framing.messages.clear()
            framing.end(is_violation=True)
            has_news = True
        self._deliver()
        if has_news or self._handle is None:
            self._wake()

    def pause_writing(self) -> None:
        self._is_paused = True

    def resume_writing(self) -> None:
        self._is_paused = False
        self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.has_ended:
            self.failure = f"the connection was lost: {exc}" if exc else "the peer has disconnected"
        self.is_lost, self._transport = True, None
        self.framing.end()
        if self._timer is not None:
            self._timer.cancel()
        self._wake()
