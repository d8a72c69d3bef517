"""One HTTP/2 connection, and the gRPC messages of its streams. The library h2 has the protocol.

A connection is established when the broker's settings arrive, so nothing is sent to a broker that
hangs. Silence is counted in ticks of the event loop: time in which no caller ran the loop is not
held against the broker.
"""

from __future__ import annotations

import asyncio
import base64
import ssl
import struct
from collections import deque
from contextlib import suppress
from typing import Any, Final, cast
from urllib.parse import unquote

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error
from h2.settings import SettingCodes

from ottla.client.addresses import Address
from ottla.client.rpc import (
    DETAILS_KEY,
    PING_INTERVAL_MS,
    PING_TIMEOUT_MS,
    RESPONSE_BYTES_MAX,
    Status,
    StatusError,
)
from ottla.client.sockets.dialing import dial
from ottla.model.limits import GIB, KIB, MIB

PAUSE_MAX_S: Final = 15
"""After a longer pause of the event loop, a connection is replaced: the broker's pings got no
response, and a firewall may have dropped it silently."""

_TICK_MS: Final = 500
_STREAM_WINDOW_BYTES: Final = 4 * MIB
"""How far a broker may send ahead of a stream's reader."""

_READ_BYTES: Final = 64 * KIB
_PREFIX: Final = struct.Struct(">BI")
"""Of a message: whether it is compressed, which this client does not offer, and its length."""

_STATUSES: Final = {b"%d" % status: status for status in Status}
_STATUSES_OF_PROXIES: Final = {
    b"401": Status.UNAUTHENTICATED,
    b"403": Status.PERMISSION_DENIED,
    b"404": Status.UNIMPLEMENTED,
}


class Stream:
    """The state of one call. Its connection fills it."""

    def __init__(self) -> None:
        self.id = 0
        self.messages: deque[bytes] = deque()
        self.unacknowledged_bytes = 0
        self.headers: dict[bytes, bytes] = {}
        self.outcome: StatusError | None = None
        """How the call ended, which may be ``OK``."""
        self.readable = asyncio.Event()
        self.writable = asyncio.Event()
        self._partial = bytearray()

    def feed(self, data: bytes) -> bool:
        """Add received bytes; return whether the messages have an acceptable size."""
        partial = self._partial
        partial += data
        while len(partial) >= _PREFIX.size:
            end: int = _PREFIX.size + _PREFIX.unpack_from(partial)[1]
            if len(partial) < end:
                return end <= RESPONSE_BYTES_MAX
            self.messages.append(bytes(partial[_PREFIX.size : end]))
            del partial[:end]
            self.readable.set()
        return True

    def end(self, outcome: StatusError) -> None:
        """Wake its reader and its writer. The first outcome counts."""
        self.outcome = self.outcome or outcome
        self.readable.set()
        self.writable.set()


class _DrainingH2(H2Connection):
    """h2 rejects every frame after a GOAWAY, but a stopping broker still sends its responses."""

    def _receive_goaway_frame(self, frame: Any) -> tuple[list[Any], list[events.Event]]:  # noqa: ANN401
        event = events.ConnectionTerminated()
        event.last_stream_id = frame.last_stream_id
        return [], [event]


class Connection(asyncio.BufferedProtocol):
    """See above. It connects at once, and ends with its :attr:`task`."""

    def __init__(
        self, address: Address, tls: ssl.SSLContext | None, proxy_url: str | None, timeout_ms: int
    ) -> None:
        self.takes_calls = True
        self._http = _DrainingH2(H2Configuration(validate_outbound_headers=False))
        self._transport: asyncio.Transport | None = None
        self._buffer = memoryview(bytearray(_READ_BYTES))
        self._streams: dict[int, Stream] = {}
        self._attempted = asyncio.Event()
        self._failure = ""
        self._silent_ms = 0
        self.task = asyncio.create_task(self._run(address, tls, proxy_url, timeout_ms))

    async def open(self, stream: Stream, headers: list[tuple[str, str]]) -> None:
        """Start a call when the connection is established, or else end the stream."""
        await self._attempted.wait()
        if not self.takes_calls:
            stream.end(StatusError(Status.UNAVAILABLE, self._failure or "the broker is stopping"))
            return
        try:
            stream.id = self._http.get_next_available_stream_id()
            self._http.send_headers(stream.id, headers)
        except H2Error as error:  # it has too many streams, or has used all ids
            self.takes_calls = False
            stream.end(StatusError(Status.UNAVAILABLE, str(error)))
        else:
            self._streams[stream.id] = stream
            stream.writable.set()

    async def send(self, stream: Stream, message: bytes | None, *, is_last: bool) -> None:
        """Send a message as fast as the broker's windows allow, unless the stream ends first."""
        data = b"" if message is None else _PREFIX.pack(0, len(message)) + message
        http, start = self._http, 0
        while stream.outcome is None:
            size = min(http.local_flow_control_window(stream.id), http.max_outbound_frame_size)
            if size <= 0:
                self._flush()
                stream.writable.clear()
                await stream.writable.wait()
                continue
            is_complete = start + size >= len(data)
            http.send_data(stream.id, data[start : start + size], is_last and is_complete)
            start += size
            if is_complete:
                self._flush()
                return

    def acknowledge(self, stream: Stream) -> None:
        """Let the broker send as much again as the stream has received."""
        size, stream.unacknowledged_bytes = stream.unacknowledged_bytes, 0
        if size and not self._failure:
            self._http.acknowledge_received_data(size, stream.id)
            self._flush()

    def end(self, stream: Stream, outcome: StatusError) -> None:
        """End one call."""
        stream.end(outcome)
        if self._streams.pop(stream.id, None) is not None:
            with suppress(H2Error):  # both sides have closed it already
                self._http.reset_stream(stream.id, ErrorCodes.CANCEL)
            self.acknowledge(stream)
            self._flush()

    def close(self, reason: str = "the connection was closed") -> None:
        """End all calls, and disconnect."""
        if self._failure:
            return
        self._failure, self.takes_calls = reason, False
        self._attempted.set()
        while self._streams:
            self._streams.popitem()[1].end(StatusError(Status.UNAVAILABLE, reason))
        if self._transport is not None:
            self._transport.abort()
        self.task.cancel()

    async def _run(
        self, address: Address, tls: ssl.SSLContext | None, proxy_url: str | None, timeout_ms: int
    ) -> None:
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                await asyncio.get_running_loop().create_connection(
                    lambda: self,
                    sock=await dial(address, proxy_url),
                    ssl=tls,
                    server_hostname=address.host if tls else None,
                )
                await self._attempted.wait()
            await self._keep_alive()
        except OSError as error:
            self.close(f"failed to connect: {str(error) or type(error).__name__}")
        finally:
            self.close()

    async def _keep_alive(self) -> None:
        loop = asyncio.get_running_loop()
        while self.takes_calls or self._streams:
            before_s = loop.time()
            await asyncio.sleep(_TICK_MS / 1000)
            if loop.time() - before_s > PAUSE_MAX_S:
                self.close("the connection was unused for too long")
            elif self._silent_ms >= PING_INTERVAL_MS + PING_TIMEOUT_MS:
                self.close("the broker did not respond to a ping")
            elif self._silent_ms == PING_INTERVAL_MS and self._streams:
                self._http.ping(bytes(8))
                self._flush()
            self._silent_ms = self._silent_ms + _TICK_MS if self._streams else 0

    def _flush(self) -> None:
        assert self._transport is not None
        if (data := self._http.data_to_send()) and not self._transport.is_closing():
            self._transport.write(data)

    # --- Called by the transport ----------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._http.initiate_connection()
        self._http.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: _STREAM_WINDOW_BYTES})
        self._http.increment_flow_control_window(GIB)  # only the streams' windows limit
        self._flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self.close(f"the connection was lost: {exc}" if exc else "the broker has disconnected")

    def eof_received(self) -> None:
        self.connection_lost(None)

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self._silent_ms = 0
        try:
            received = self._http.receive_data(bytes(self._buffer[:nbytes]))
        except H2Error as error:
            self.close(f"the response is not valid HTTP/2: {error}")
            return
        for event in received:
            if (stream := self._streams.get(getattr(event, "stream_id", 0))) is not None:
                self._handle_for_stream(stream, event)
            else:
                self._handle(event)
        self._flush()

    def _handle(self, event: events.Event) -> None:
        match event:
            case events.RemoteSettingsChanged() | events.WindowUpdated():
                self._attempted.set()
                for stream in self._streams.values():
                    stream.writable.set()
            case events.ConnectionTerminated():
                self.takes_calls = False
                for stream in list(self._streams.values()):
                    if stream.id > (event.last_stream_id or 0):
                        self.end(stream, StatusError(Status.UNAVAILABLE, "the broker is stopping"))

    def _handle_for_stream(self, stream: Stream, event: events.Event) -> None:
        match event:
            case events.DataReceived():
                stream.unacknowledged_bytes += event.flow_controlled_length
                if not stream.feed(event.data):
                    text = f"the response is larger than max ({RESPONSE_BYTES_MAX} bytes)"
                    self.end(stream, StatusError(Status.RESOURCE_EXHAUSTED, text))
                elif not stream.messages:  # otherwise its reader acknowledges
                    self.acknowledge(stream)
            case events.WindowUpdated():
                stream.writable.set()
            case events.ResponseReceived() | events.TrailersReceived():
                stream.headers.update(event.headers)
                if stream.headers.get(b":status") != b"200":
                    self.end(stream, _outcome(stream.headers))
            case events.StreamEnded():
                self.end(stream, _outcome(stream.headers))
            case events.StreamReset():
                text = f"the call was reset with HTTP/2 error {event.error_code}"
                self.end(stream, StatusError(Status.UNAVAILABLE, text))


def _outcome(headers: dict[bytes, bytes]) -> StatusError:
    if (status := _STATUSES.get(headers.get(b"grpc-status", b""))) is None:
        code = headers.get(b":status", b"")
        text = f"the response has HTTP status {code.decode('latin-1')}, and no gRPC status"
        return StatusError(_STATUSES_OF_PROXIES.get(code, Status.UNAVAILABLE), text)
    details = b""
    with suppress(ValueError):
        details = base64.b64decode(headers.get(DETAILS_KEY.encode(), b"") + b"==")
    return StatusError(status, unquote(headers.get(b"grpc-message", b"")), details)
