"""One client connection: receives and sends bytes, and decides when to close.

Received bytes go through the :class:`~ottla.broker.kafka.network.framing.FrameReader` to the
:class:`~ottla.broker.kafka.network.pipeline.Pipeline`. Responses come back by reference, so nothing
is copied on the way to the kernel. Reading pauses while

* received requests are waiting,
* there is no memory for the rest of a large request, or
* the broker is stopping.

No request is started while the client leaves its responses unread.

A misbehaving connection is closed without affecting others. Timeouts are checked every second
(:meth:`KafkaConnection.check_timeouts`), so a connection needs no timers of its own. They cover a
client that sends no first request, sends a request too slowly, does not read its response, does not
send offsets that it announced, or is idle.
"""

import asyncio
import logging
import ssl
import uuid
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from enum import Enum
from functools import partial
from typing import Final, cast

from msgspec import Struct

from ottla.broker.kafka.handling import Connection, DisconnectError
from ottla.broker.kafka.metadata.advertised import AddressAdvice
from ottla.broker.kafka.network.connected_users import ConnectedUsers
from ottla.broker.kafka.network.dispatch import Dispatch, Request
from ottla.broker.kafka.network.framing import FrameReader
from ottla.broker.kafka.network.instruments import KafkaInstruments
from ottla.broker.kafka.network.pipeline import Pipeline
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.request_memory import RequestMemory, UnsentResponses
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.weak_calls import weakly
from ottla.common.security.passwords import REVOKED, Credentials
from ottla.common.security.peer import principal_of
from ottla.common.security.session import SaslSession
from ottla.common.wire.malformed import MalformedError
from ottla.model.errors import AuthenticationError, OttlaError
from ottla.model.limits import (
    KAFKA_FRAME_BYTES_PER_S_MIN,
    KAFKA_FRAME_TIME_MIN_MS,
    KAFKA_STALLED_CROWDED_TIME_MAX_MS,
    KAFKA_UNKNOWN_CLIENT_BYTES_MAX,
    KIB,
)
from ottla.model.replacing import replace

KAFKA_FIRST_REQUEST_TIME_MAX_MS: Final = 30_000
"""How long a new Kafka connection may stay silent. Clients send ApiVersions as soon as they
connect.
"""

KAFKA_UNSENT_BYTES_PAUSE: Final = 16 * KIB
"""When a Kafka client has this many unread response bytes, its next request waits."""

KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS: Final = 2_000
"""A producer that has sent AddOffsetsToTxn and then stays silent for this long, without sending the
offsets, is disconnected. It must exceed the one second in which librdkafka does not look up a
coordinator again.
"""

KAFKA_HEAD_START_MS: Final = 1_000
"""How long a broker whose metadata may be stale delays the first response of a connection. A client
reaches another broker meanwhile, and unlike after a refusal, it neither backs off nor gives up."""

CONNECTION_CLOSED: Final = Event("kafka.connection_closed", Severity.WARNING)
"""A client lost its connection because of ``reason``."""

_LOGGER = logging.getLogger(__name__)

_CLIENT_ERRORS: Final = (DisconnectError, MalformedError)
"""Any other exception of a handler is a bug."""

_TLS_PIECE_BYTES: Final = 256 << 10
"""A transport encrypts a whole write before it sends any of it. With pieces, the client decrypts
one while the next is encrypted, and each stays in the processor's cache. Pieces are held back
while the client does not read, because the buffer for encrypted bytes never shrinks."""


class _Pause(Enum):
    """Why reading is paused."""

    AHEAD = 1
    """Too many received requests are waiting."""
    MEMORY = 2
    STOPPING = 3


class Shared(Struct, frozen=True, kw_only=True):
    """The resources and limits that all connections of a broker share."""

    dispatch: Dispatch
    memory: RequestMemory
    unsent: UnsentResponses
    received: memoryview
    """The receive buffer that each :class:`~ottla.broker.kafka.network.framing.FrameReader`
    shares."""
    request_bytes_max: int
    idle_max_ms: int | None
    instruments: KafkaInstruments
    advice: AddressAdvice
    users: ConnectedUsers
    yields_to_others: Callable[[], bool] = bool
    """Whether new clients should prefer any other broker."""


class KafkaConnection(asyncio.BufferedProtocol):
    """The :mod:`asyncio` protocol of one client connection."""

    def __init__(
        self,
        shared: Shared,
        connection: Connection,
        *,
        made: Callable[[int, KafkaConnection], None],
        gone: Callable[[int], None],
    ) -> None:
        """``connection`` has the address of the client.

        ``made`` and ``gone`` are called with its number, when it begins to serve and has ended.
        """
        self._shared = shared
        self._made = made
        self._gone = gone
        self._connection = connection
        self._transport: asyncio.Transport | None = None
        self._claim = shared.memory.claim(weakly(self, KafkaConnection._memory_granted))
        self._reader = FrameReader(
            shared.received,
            self._claim,
            bytes_max=shared.request_bytes_max,
            check_size=partial(_check, shared.dispatch, connection.sasl),
            sasl=connection.sasl,
        )
        self._pipeline = Pipeline(shared.dispatch, connection, self)
        self._is_advised = False
        self._is_closing = False
        self._is_encrypted = False
        self._paused: list[_Pause] = []
        self._unsent_bytes = 0
        self._pieces: deque[memoryview] = deque()
        """The parts of encrypted responses that the transport does not have yet."""
        self._corked: list[Buffer] | None = None
        self._reservations: list[Reservation] = []
        """The memory of the responses that the client has not read."""
        self._was_active = True
        self._silent_ms = 0
        self._requests_received = 0
        self._partial_request = -1
        """The number of the request that was incomplete at the last check."""
        self._partial_ms = 0
        self._stalled_ms = 0
        self._unauthenticated_ms = 0
        """How long the client has been connected to a SASL listener without authenticating."""
        self.lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Done when the connection is gone."""

    @property
    def is_busy(self) -> bool:
        """Whether a request is in progress, or a response is unsent."""
        return self._pipeline.is_busy or self._unsent_bytes > 0

    # --- Called by asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Set up the transport, and begin to serve the client."""
        self._transport = cast("asyncio.Transport", transport)
        tls: ssl.SSLObject | None = transport.get_extra_info("ssl_object")
        self._is_encrypted = tls is not None
        self._transport.set_write_buffer_limits(high=KAFKA_UNSENT_BYTES_PAUSE, low=0)
        self._made(self._connection.number, self)
        if self._connection.sasl is None:
            try:
                if tls is not None and (certificate := tls.getpeercert(binary_form=True)):
                    principal = principal_of(certificate)
                    self._connection = replace(self._connection, principal=principal)
                    self._pipeline = Pipeline(self._shared.dispatch, self._connection, self)
                self.identified(self._connection.principal)
            except (AuthenticationError, DisconnectError) as error:
                self._close(str(error))
        if self._shared.yields_to_others():
            self._pipeline.mute_for(KAFKA_HEAD_START_MS / 1000)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Return the buffer into which the next bytes are received."""
        del sizehint
        return self._reader.next_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        """Process the ``nbytes`` bytes that were received into the buffer."""
        self._was_active = True
        self._shared.instruments.received(nbytes)
        reader = self._reader
        try:
            if not reader.received(nbytes):
                self._pause(_Pause.MEMORY)
        except DisconnectError as error:
            _log_closed(self._connection, str(error))
            self._pause(_Pause.STOPPING)  # and close after the earlier responses
        if reader.frames:
            frames, reader.frames = reader.frames, []
            self._requests_received += len(frames)
            self._pipeline.add(frames)
        if self._paused:
            self._close_when_done()

    def eof_received(self) -> bool:
        """Close: a client that has closed its side gets no more responses, as in Kafka."""
        return False

    def pause_writing(self) -> None:
        """Count the unsent bytes, because the transport's write buffer is full."""
        self._count_unsent()

    def resume_writing(self) -> None:
        """Continue to write and to serve requests, because the write buffer has drained."""
        self._unsent_bytes = self._stalled_ms = 0
        self._shared.unsent.changed(self._connection.number, 0)
        self._write_pieces()
        if self._unsent_bytes:
            return
        self._release_responses()
        self._pipeline.resume()
        if self._is_closing:
            self._close()
        self._close_when_done()

    def connection_lost(self, exc: Exception | None) -> None:
        """Release what the connection holds, now that it is closed."""
        del exc
        # A client with a wrong address may be gone before its timeouts are checked.
        self._advise()
        self._pipeline.left(_Departed(self._connection))
        while self._connection.on_close:
            self._connection.on_close.popitem()[1]()
        self._shared.users.left(self._connection.number)
        self._transport = None  # with TLS, it has 300 KB of buffers
        self._reader.forget()
        self._claim.give_all_back()
        self._pieces.clear()
        self._release_responses()
        self._shared.unsent.changed(self._connection.number, 0)
        self._gone(self._connection.number)
        if not self.lost.done():
            self.lost.set_result(None)

    # --- Called by the pipeline ---

    def send(self, response: Sequence[Buffer], reservation: Reservation | None) -> None:
        """Send the parts of a response, one after another; then release its memory."""
        assert self._transport is not None
        if self._corked is not None:
            assert reservation is None, "only responses without records are held back"
            self._corked += response
            return
        size = sum(map(len, response))
        self._shared.instruments.sent(size)
        if self._pieces or (self._is_encrypted and size > _TLS_PIECE_BYTES):
            self._pieces.extend(_pieces(response))
            self._write_pieces()
        else:
            self._transport.writelines(response)
        if self._unsent_bytes:
            self._count_unsent()
        if reservation is None:
            return
        if self._unsent_bytes:
            self._reservations.append(reservation)
            reservation.sending(self._drop_slow_reader)
        else:
            reservation.release()

    @contextmanager
    def corked(self) -> Iterator[None]:
        """Hold back small responses, and send them with one write when the context ends."""
        self._corked = []
        try:
            yield
        finally:
            self._uncork()

    def may_begin(self) -> bool:
        """Whether the client reads its responses, so that another request may begin."""
        return not self._unsent_bytes

    def is_crowded(self) -> bool:
        """Whether the requests of all connections exceed their memory."""
        return self._shared.memory.is_exceeded

    def identified(self, principal: str) -> None:
        """Note the authenticated principal; raises :exc:`DisconnectError` if it is over quota."""
        self._shared.users.joined(self._connection.number, principal)

    def set_full(self, *, is_full: bool) -> None:
        """Pause reading because too many requests are waiting, or resume it."""
        if is_full:
            self._pause(_Pause.AHEAD)
        else:
            self._resume(_Pause.AHEAD)

    def finished(self, size: int) -> None:
        """Release the ``size`` bytes of a finished request."""
        self._was_active = True
        self._claim.give_back(size)
        if self._paused and _Pause.STOPPING in self._paused:
            asyncio.get_running_loop().call_soon(self._close_when_done)

    def ended(self, error: BaseException, request: Request) -> None:
        """Close the connection, because ``request`` failed with ``error``."""
        _report(self._connection, error, request)
        if isinstance(error, _CLIENT_ERRORS):
            self._close()
        else:
            self._abort()

    # --- Called by the server ---

    def check_timeouts(self, elapsed_ms: int) -> None:
        """Close the connection if a timeout has expired; ``elapsed_ms`` is since the last check.

        Also logs clients that will not find the broker.
        """
        if self.lost.done():
            return
        if self._unsent_bytes:
            self._check_response_timeout(elapsed_ms)
            return
        sasl = self._connection.sasl
        if sasl is not None and sasl.principal is None:
            self._unauthenticated_ms += elapsed_ms
            if sasl.has_failed:
                self._close()
            elif self._unauthenticated_ms >= KAFKA_FIRST_REQUEST_TIME_MAX_MS:
                self._close("the client has not authenticated since it connected")
        self._check_request_timeout(elapsed_ms)
        self._silent_ms = 0 if self._was_active or self.is_busy else self._silent_ms + elapsed_ms
        self._was_active = False
        self._advise()
        idle_max_ms = self._shared.idle_max_ms
        if not self._requests_received and self._silent_ms >= KAFKA_FIRST_REQUEST_TIME_MAX_MS:
            self._close("the client has sent no request since it connected")
        elif self._silent_ms >= KAFKA_ANNOUNCED_OFFSETS_TIME_MAX_MS and self._misses_offsets():
            self._close(
                "the offsets of the client's transaction did not reach their group; after "
                "reconnecting, the producer finds the group's coordinator and continues"
            )
        elif idle_max_ms is not None and self._silent_ms >= idle_max_ms:
            self._close()

    def _misses_offsets(self) -> bool:
        are_missing = self._connection.awaited.offsets_are_missing
        return are_missing is not None and are_missing()

    def _advise(self) -> None:
        if self._pipeline.requests_begun and not self._is_advised:
            self._is_advised = True
            self._shared.advice.look_at(self._connection)

    def finish(self) -> None:
        """Stop reading, and close when the requests in progress have their responses."""
        self._pause(_Pause.STOPPING)
        self._pipeline.close()
        self._close_when_done()

    def close_if_revoked(self, credentials: Credentials) -> None:
        """Close the connection if its login has used a password that is no longer valid."""
        sasl = self._connection.sasl
        if sasl is None or sasl.proof is None or not sasl.proof.is_revoked(credentials):
            return
        _log_closed(self._connection, REVOKED)
        if sasl.changes_passwords:
            self.finish()
        else:
            self._abort()

    def abort(self) -> None:
        """Close the connection at once, and discard unsent responses."""
        self._abort()

    # --- Timeouts ---

    def _check_request_timeout(self, elapsed_ms: int) -> None:
        if not self._reader.has_partial_request or self._partial_request != self._requests_received:
            self._partial_request = self._requests_received
            self._partial_ms = 0
            return
        if self._paused:
            return  # The broker has paused reading, so the client is not at fault.
        self._partial_ms += elapsed_ms
        expected_ms = self._reader.expected_bytes * 1000 // KAFKA_FRAME_BYTES_PER_S_MIN
        if self._partial_ms > KAFKA_FRAME_TIME_MIN_MS + expected_ms:
            self._close(f"no complete request arrived within {self._partial_ms} ms")
        elif self._reader.expected_bytes and self._reader.must_give_way(elapsed_ms):
            self._close("the client sent its request too slowly while others waited for memory")

    def _check_response_timeout(self, elapsed_ms: int) -> None:
        before = self._unsent_bytes
        self._count_unsent()
        self._stalled_ms = 0 if self._unsent_bytes < before else self._stalled_ms + elapsed_ms
        stalled_max_ms = self._shared.unsent.stalled_max_ms
        if any(reservation.is_awaited for reservation in self._reservations):
            stalled_max_ms = KAFKA_STALLED_CROWDED_TIME_MAX_MS
        if self._stalled_ms >= stalled_max_ms:
            reason = f"the client read none of its response within {self._stalled_ms} ms"
            _log_closed(self._connection, reason)
            self._abort()

    def _drop_slow_reader(self) -> None:
        _log_closed(
            self._connection,
            "the client read its response too slowly while other readers waited for memory",
        )
        self._abort()

    # --- Pausing and closing ---

    def _uncork(self) -> None:
        responses, self._corked = self._corked, None
        if responses:
            self.send([b"".join(responses)], None)

    def _write_pieces(self) -> None:
        """Give pieces to the transport until it pauses."""
        while self._pieces and not self._unsent_bytes:
            assert self._transport is not None
            self._transport.write(self._pieces.popleft())

    def _release_responses(self) -> None:
        while self._reservations:
            self._reservations.pop().release()

    def _count_unsent(self) -> None:
        if self._transport is None:
            return
        self._unsent_bytes = self._transport.get_write_buffer_size() + sum(map(len, self._pieces))
        self._shared.unsent.changed(self._connection.number, self._unsent_bytes)

    def _memory_granted(self) -> None:
        self._reader.grow()
        self._resume(_Pause.MEMORY)

    def _pause(self, reason: _Pause) -> None:
        if not self._paused and self._transport is not None:
            self._transport.pause_reading()
        if reason not in self._paused:
            self._paused.append(reason)

    def _resume(self, reason: _Pause) -> None:
        if reason in self._paused:
            self._paused.remove(reason)
            if not self._paused and self._transport is not None:
                self._transport.resume_reading()

    def _close_when_done(self) -> None:
        if _Pause.STOPPING in self._paused and not self.is_busy:
            self._close()

    def _close(self, reason: str = "") -> None:
        """Close after the responses that are already written; log ``reason`` if there is one."""
        if reason:
            _log_closed(self._connection, reason)
        self._uncork()
        self._is_closing = True
        self._pause(_Pause.STOPPING)
        self._pipeline.cancel()
        # A TLS transport of asyncio cannot be aborted after a second close().
        if self._transport is None or self._transport.is_closing():
            return
        if not self._pieces:  # or when the last piece is written
            self._transport.close()

    def _abort(self) -> None:
        self._corked = None
        self._pipeline.cancel()
        if self._transport is not None:
            self._transport.abort()


class _Departed(Struct, frozen=True):
    """The :class:`.pipeline.Outlet` of a client that has disconnected."""

    connection: Connection

    def send(self, response: Sequence[Buffer], reservation: Reservation | None) -> None:
        del response
        if reservation is not None:
            reservation.release()

    def corked(self) -> AbstractContextManager[None]:
        return nullcontext()

    def may_begin(self) -> bool:
        return False

    def is_crowded(self) -> bool:
        return False

    def identified(self, principal: str) -> None:
        del principal

    def set_full(self, *, is_full: bool) -> None:
        del is_full

    def finished(self, size: int) -> None:
        del size

    def ended(self, error: BaseException, request: Request) -> None:
        _report(self.connection, error, request)


def _report(connection: Connection, error: BaseException, request: Request) -> None:
    """Count and log a request whose failure closes its connection."""
    request.failed(error.name if isinstance(error, OttlaError) else OttlaError.name)
    if isinstance(error, _CLIENT_ERRORS):
        _log_closed(connection, f"{request}: {error}")
        return
    _LOGGER.error(
        "request_failed request=%s incident=%s client=%s",
        request,
        uuid.uuid4().hex[:12],
        connection.client,
        exc_info=error,
    )


def _log_closed(connection: Connection, reason: str) -> None:
    emit(
        CONNECTION_CLOSED,
        about=(connection.listener, connection.client.host, reason),
        listener=connection.listener,
        client=connection.client,
        reason=reason,
    )


def _check(
    dispatch: Dispatch, sasl: SaslSession | None, size: int, api_key: int, api_version: int
) -> None:
    """Raise :exc:`DisconnectError` for a request that must not be received."""
    if sasl is not None and sasl.principal is None and size > KAFKA_UNKNOWN_CLIENT_BYTES_MAX:
        raise DisconnectError(
            f"a request of {size} bytes arrived before the client authenticated; this listener "
            "needs SASL (security.protocol=SASL_PLAINTEXT or SASL_SSL)"
        )
    dispatch.check(size, api_key, api_version)


def _pieces(response: Sequence[Buffer]) -> Iterator[memoryview]:
    for buffer in response:
        view = memoryview(buffer)
        for start in range(0, len(view), _TLS_PIECE_BYTES):
            yield view[start : start + _TLS_PIECE_BYTES]
