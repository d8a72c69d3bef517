"""The replication port: serves ``Follow``, and nothing else, on the event loop.

A connection has one call. It passes the same checks as on the gRPC port: the TLS handshake with the
current certificates, the guard, and the follower's identity. Bytes that are not HTTP/2, and callers
that are not brokers, get a closed connection and a line in the log.
"""

import asyncio
import base64
import socket
import ssl
from contextlib import suppress
from functools import partial
from typing import Final
from urllib.parse import quote

import grpc

from ottla.cluster.replicas.replication.follower_streams import FollowerStreams
from ottla.cluster.rpc.follow.connection import LEADER_HEADER, METHOD, Connection, Patience
from ottla.cluster.rpc.follow.framing import CONTENT_TYPE, Framing, Headers
from ottla.cluster.rpc.guard import Authentication, BrokerGuard
from ottla.common.grpc.errors import Status, incident, status_of
from ottla.common.grpc.streams import WRITE_ENDS_MS
from ottla.common.runtime.accepting import Acceptor, first_byte
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.pending_logins import Close, PendingLogins, task_closer
from ottla.common.runtime.scheduler import BROKER, CLIENT
from ottla.common.security.certificate_files import Current
from ottla.common.security.handshake import accept_tls
from ottla.common.security.identity import check_broker
from ottla.common.security.peer import authentication_on
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId
from ottla.model.limits import (
    BROKERS_MAX,
    GRPC_KEEPALIVE_INTERVAL_MS,
    GRPC_KEEPALIVE_TIMEOUT_MS,
    MIB,
    ORDINARY_REQUEST_BYTES,
)

CONNECTION_REJECTED: Final = Event("replication.connection_rejected", Severity.WARNING)

CONNECTIONS_MAX: Final = 2 * BROKERS_MAX
"""Each follower may have one that is not yet known to be dead."""

HEADERS_TIMEOUT_MS: Final = 10_000
"""How long a connection may stay without a call. A follower begins it after one round trip."""

WINDOW_BYTES: Final = MIB
"""How far a follower may send ahead: its request for ten thousand partitions."""

_PATIENCE: Final = Patience(GRPC_KEEPALIVE_INTERVAL_MS, GRPC_KEEPALIVE_TIMEOUT_MS)
_RESPONSE: Final = ((":status", "200"), ("content-type", CONTENT_TYPE))


def follower_connection() -> Connection:
    """Return the leader's end of a new connection."""
    framing = Framing(
        is_client=False, window_bytes=WINDOW_BYTES, message_bytes_max=ORDINARY_REQUEST_BYTES
    )
    return Connection(framing, _PATIENCE)


class ReplicationPort:
    """Serves the followers of one broker. It stands beside the broker's gRPC servers."""

    incident = staticmethod(incident)
    """The simulation raises a bug instead of logging it."""

    def __init__(
        self,
        streams: FollowerStreams,
        guard: BrokerGuard,
        tls: Current[ssl.SSLContext] | None = None,
        *,
        headers_timeout_ms: int = HEADERS_TIMEOUT_MS,
        logins: PendingLogins | None = None,
    ) -> None:
        self._streams = streams
        self._guard = guard
        self._tls = tls
        self._headers_timeout_ms = headers_timeout_ms
        self._logins = logins or PendingLogins("replication")
        self._acceptor = Acceptor(self._accept, connections_max=CONNECTIONS_MAX)

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: a free one for 0. Raises :exc:`OSError`."""
        return await self._acceptor.start(host, port)

    async def announce(self, *, serving: bool) -> None:
        """Do nothing, because this port has no health service."""

    async def stop(self, *, grace_s: float) -> None:
        """Accept no more connections, and close those that do not end within ``grace_s``."""
        await self._acceptor.stop(grace_s=grace_s)

    async def _accept(self, accepted: socket.socket) -> None:
        host, close = accepted.getpeername()[0], task_closer()
        try:
            await self._logins.wait(host, close)
            await self._serve_socket(accepted, host)
        finally:
            self._logins.release(close)

    async def _serve_socket(self, accepted: socket.socket, host: str) -> None:
        connection = follower_connection()
        if self._tls is None:
            loop = asyncio.get_running_loop()
            transport, _ = await loop.connect_accepted_socket(lambda: connection, accepted)
        elif not await first_byte(accepted, timeout_s=self._headers_timeout_ms / 1000):
            return  # a check of the port
        else:
            transport = await accept_tls(accepted, connection, self._tls(), port="replication")
            CLIENT.set(BROKER)  # Only the handshake is a client's work.
        try:
            await self.serve(connection, host=host, authentication=authentication_on(transport))
        finally:
            connection.cancel()
            await connection.until(lambda: connection.is_lost)

    async def serve(
        self, connection: Connection, *, host: str, authentication: Authentication
    ) -> None:
        """Serve the call of a connection; the caller then closes it."""
        framing = connection.framing
        with suppress(TimeoutError):
            async with asyncio.timeout(self._headers_timeout_ms / 1000):
                await connection.until(lambda: framing.headers or connection.has_ended)
        if framing.headers and not connection.is_invalid:
            connection.send_headers([*_RESPONSE, (LEADER_HEADER, str(self._guard.broker_id))])
            connection.finish(_trailers(await self._serve_call(connection, host, authentication)))
        if connection.is_invalid:
            emit(CONNECTION_REJECTED, about=host, caller=host, reason=connection.failure)
        elif framing.headers:
            # Closing with unread bytes resets a connection, which could discard the status.
            with suppress(TimeoutError):
                async with asyncio.timeout(WRITE_ENDS_MS / 1000):
                    await connection.until(lambda: connection.is_lost)

    async def _serve_call(
        self, connection: Connection, host: str, authentication: Authentication
    ) -> Status:
        headers = connection.framing.headers
        if (path := dict(headers).get(":path", "")) != METHOD:
            reason = f"this port serves only {METHOD}; connect clients to the gRPC port"
            emit(CONNECTION_REJECTED, about=host, caller=host, method=path[:100], reason=reason)
            return Status(grpc.StatusCode.UNIMPLEMENTED, reason)
        try:
            self._guard.check(METHOD, host=host, authentication=authentication, metadata=headers)
            check_caller = partial(self._log_in, task_closer(), authentication)
            await self._streams.serve(connection, check_caller=check_caller)
        except OttlaError as error:
            return status_of(error)
        except Exception as error:  # noqa: BLE001 -- a bug ends one call, as on the gRPC port
            return status_of(self.incident(METHOD, error))
        return Status(grpc.StatusCode.OK, "")

    def _log_in(self, close: Close, authentication: Authentication, follower: BrokerId) -> None:
        check_broker(authentication, follower)
        self._logins.release(close)


def _trailers(status: Status) -> Headers:
    """Encode a status as gRPC's document PROTOCOL-HTTP2 specifies."""
    return [
        ("grpc-status", str(status.code.value[0])),
        ("grpc-message", quote(status.message, safe=" ")),
        *(
            (name, value if isinstance(value, str) else base64.b64encode(value).decode())
            for name, value in status.trailers
        ),
    ]
