"""Relays the bytes of a gRPC listener to a gRPC server on a Unix socket, for two reasons.

* gRPC for Python either requires a client certificate or never asks for one. So on a listener whose
  clients show a certificate or log in, OpenSSL performs the handshake with an optional one.
* gRPC's threads receive messages of any size, however busy the event loop is. Behind a relay they
  get only what the loop has counted, which a broker with little memory needs.

Each relayed connection binds a random name, which gRPC reports as the
peer. :class:`RelayedCalls` finds the client by that name, and gives the call the client's address
and certificate, so that nothing behind it sees a difference. A call by any other way is rejected.

With TLS, a client without a certificate may call only the services for clients, and only with a
login, which :class:`~ottla.broker.grpc.callers.Callers` then verifies.

Each direction stops reading while the other end does not take what it was sent.
"""

import asyncio
import secrets
import shutil
import socket
import ssl
import sys
import tempfile
from collections.abc import Awaitable, Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, cast

import grpc
from msgspec import Struct

from ottla.broker.grpc.callers import host_of
from ottla.broker.grpc.logins import Logins
from ottla.common.grpc.errors import Context, abort
from ottla.common.grpc.handlers import wrapped
from ottla.common.runtime.accepting import Acceptor, first_byte
from ottla.common.runtime.pending_logins import PendingLogins, task_closer
from ottla.common.runtime.posix import open_files_limit
from ottla.common.security.handshake import accept_tls
from ottla.common.security.peer import authentication_on
from ottla.model.errors import AuthenticationError, ClusterAuthorizationError, OttlaError
from ottla.model.limits import KAFKA_TLS_HANDSHAKE_TIME_MAX_S, KAFKA_TLS_SHUTDOWN_TIME_MAX_S

if TYPE_CHECKING:
    Handler = grpc.RpcMethodHandler[Any, Any]
    ServerInterceptor = grpc.aio.ServerInterceptor[Any, Any]
else:
    ServerInterceptor = grpc.aio.ServerInterceptor

type Inflow = Callable[[int], float]
"""Counts the bytes that have arrived, and returns for how many seconds to read no more."""

DESCRIPTORS_SHARE: Final = 8
"""A connection takes three descriptors; all together leave most of them to Kafka and the logs."""

FLUSH_S: Final = 0.2
"""The time that the last responses of a stopped server get to reach their clients."""

_NAME_BYTES: Final = 12
_HAS_ABSTRACT_SOCKETS: Final = sys.platform == "linux"


def peer_name(host: str, port: int) -> str:
    """Return an address as gRPC names a peer."""
    host = host.removeprefix("::ffff:")
    return f"ipv6:%5B{host}%5D:{port}" if ":" in host else f"ipv4:{host}:{port}"


class RelayedClient(Struct, frozen=True):
    """What gRPC would know of a client if it had performed the handshake."""

    peer: str
    authentication: Mapping[str, list[bytes]]
    """What the client's certificate says about it, or empty if it has no certificate."""


class Relay:
    """The port of one listener."""

    def __init__(
        self, tls: Callable[[], ssl.SSLContext] | None, logins: Logins, inflow: Inflow
    ) -> None:
        """``tls`` returns the newest context."""
        self.is_encrypted: Final = tls is not None
        self._inflow = inflow
        self._outer: set[_End] = set()
        self._is_holding = False
        self._tls = tls
        self._logins = logins
        self._pending = PendingLogins("gRPC")
        self._clients: dict[str, RelayedClient] = {}
        self._acceptor = Acceptor(
            self._serve, connections_max=open_files_limit() // DESCRIPTORS_SHARE
        )
        self._name = secrets.token_hex(_NAME_BYTES)
        self._directory: Path | None = None
        """Has the sockets, on systems where they are files."""

    @property
    def target(self) -> str:
        """Where the gRPC server is to listen, once the relay has started."""
        path = self._path(self._name)
        return f"unix:{path}" if self._directory else f"unix-abstract:{path[1:]}"

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: a free one for 0. Raises :exc:`OSError`."""
        bound = await self._acceptor.start(host, port)
        if not _HAS_ABSTRACT_SOCKETS:
            self._directory = Path(tempfile.mkdtemp(prefix="ottla-"))
        return bound

    async def stop(self) -> None:
        """Close the port and all connections, after the gRPC server has stopped."""
        await self._acceptor.stop(grace_s=FLUSH_S)
        if self._directory is not None:
            shutil.rmtree(self._directory, ignore_errors=True)

    def client_of(self, peer: str) -> RelayedClient | None:
        """Return the client behind what the gRPC server calls ``peer``."""
        return self._clients.get(peer[-2 * _NAME_BYTES :])

    def _path(self, name: str) -> str:
        return f"\0ottla-{name}" if self._directory is None else str(self._directory / name)

    async def _serve(self, accepted: socket.socket) -> None:
        if not await first_byte(accepted, timeout_s=KAFKA_TLS_HANDSHAKE_TIME_MAX_S):
            return  # a check of the port
        peer, close = peer_name(*accepted.getpeername()[:2]), task_closer()
        self._logins.known.discard(peer)
        if not self.is_encrypted:  # It is treated like a connection that gRPC has accepted.
            await self._relay(accepted, peer)
            return
        self._logins.awaited[peer] = partial(self._pending.release, close)
        try:
            await self._pending.wait(host_of(peer), close)
            await self._relay(accepted, peer)
        finally:
            self._logins.awaited.pop(peer, None)
            self._logins.known.discard(peer)
            self._pending.release(close)

    async def _relay(self, accepted: socket.socket, peer: str) -> None:
        name = secrets.token_hex(_NAME_BYTES)
        # The name is forgotten before its socket is closed, and another could take it.
        outer, inner = _End(count=self._count), _End(lost=lambda: self._clients.pop(name, None))
        local = socket.socket(socket.AF_UNIX)
        try:
            client = RelayedClient(peer, await self._accept(accepted, outer))
            self._outer.add(outer)
            if client.authentication:
                self._pending.release(task_closer())
            self._connect(local, name)
            self._clients[name] = client
            await asyncio.get_running_loop().create_unix_connection(lambda: inner, sock=local)
            outer.forward_to(inner)
            inner.forward_to(outer)
            await asyncio.wait((outer.closed, inner.closed), return_when="FIRST_COMPLETED")
            outer.close()
            inner.close()
            closed = (outer.closed, inner.closed)
            await asyncio.wait(closed, timeout=KAFKA_TLS_SHUTDOWN_TIME_MAX_S)
        finally:
            self._clients.pop(name, None)
            self._outer.discard(outer)
            outer.abort()
            inner.abort()
            asyncio.get_running_loop().call_soon(local.close)  # after its transport has let go

    async def _accept(self, accepted: socket.socket, outer: _End) -> Mapping[str, list[bytes]]:
        if self._tls is None:
            await asyncio.get_running_loop().connect_accepted_socket(lambda: outer, accepted)
            return {}
        return authentication_on(await accept_tls(accepted, outer, self._tls(), port="gRPC"))

    def _count(self, size_bytes: int) -> None:
        if (pause_s := self._inflow(size_bytes)) and not self._is_holding:
            self._hold(is_held=True)
            asyncio.get_running_loop().call_later(pause_s, partial(self._hold, is_held=False))

    def _hold(self, *, is_held: bool) -> None:
        self._is_holding = is_held
        for each in self._outer:
            each.pause_for("memory", is_paused=is_held)

    def _connect(self, local: socket.socket, name: str) -> None:
        local.settimeout(0)
        local.bind(self._path(name))
        if self._directory is not None:
            (self._directory / name).unlink()  # the socket keeps its name
        local.connect(self._path(self._name))


class _End(asyncio.Protocol):
    """One of the two connections of a relayed client."""

    def __init__(
        self,
        lost: Callable[[], object] = lambda: None,
        count: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._count = count
        self._pauses: set[str] = set()
        self.closed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._lost = lost
        self._transport: asyncio.Transport | None = None
        self._other: _End | None = None
        self._early: list[bytes] = []
        """Received in the few turns of the event loop before the other end is connected."""

    def forward_to(self, other: _End) -> None:
        self._other = other
        while self._early:
            self.data_received(self._early.pop(0))

    def pause_for(self, reason: str, *, is_paused: bool) -> None:
        """Read only while there is no reason to pause."""
        (self._pauses.add if is_paused else self._pauses.discard)(reason)
        if (transport := self._open()) is not None:
            (transport.pause_reading if self._pauses else transport.resume_reading)()

    def close(self) -> None:
        if (transport := self._open()) is not None:
            transport.close()

    def abort(self) -> None:
        if self._transport is not None and not self.closed.done():
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        if self._other is None:
            self._early.append(data)
        elif (transport := self._other._open()) is not None:  # noqa: SLF001
            transport.write(data)
            self._count(len(data))

    def pause_writing(self) -> None:
        if self._other is not None:
            self._other.pause_for("reader", is_paused=True)

    def resume_writing(self) -> None:
        if self._other is not None:
            self._other.pause_for("reader", is_paused=False)

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._lost()
        self._transport = self._other = None
        if not self.closed.done():
            self.closed.set_result(None)

    def _open(self) -> asyncio.Transport | None:
        return None if self._transport is None or self._transport.is_closing() else self._transport


class _RelayedContext:
    """The context of a call, with the address and certificate of its client."""

    def __init__(self, context: Context, client: RelayedClient) -> None:
        self.read: Final = context.read
        self.write: Final = context.write
        self._context = context
        self._client = client

    def __getattr__(self, name: str) -> object:
        return getattr(self._context, name)

    def peer(self) -> str:
        return self._client.peer

    def auth_context(self) -> Mapping[str, list[bytes]]:
        return self._client.authentication


class RelayedCalls(ServerInterceptor):
    """Precedes the interceptors that need the caller; its handlers are all coroutines."""

    def __init__(self, relay: Relay, client_services: Collection[str]) -> None:
        self._relay = relay
        self._client_prefixes = tuple(f"/{service}/" for service in client_services)

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[Handler]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> Handler:
        """Wrap the call's handler, so that the call must be admitted first."""
        handler = await continuation(handler_call_details)
        return wrapped(handler, partial(self._admitted, handler_call_details.method))

    async def _admitted(self, method: str, context: Context) -> _RelayedContext:
        client = self._relay.client_of(context.peer())
        if client is None:
            # Mostly the client has hung up since it sent the call.
            await abort(
                context, AuthenticationError("the call did not arrive on an open connection")
            )
        needs_login = self._relay.is_encrypted and not client.authentication
        if needs_login and (error := self._refusal(method, context)):
            await abort(context, error)
        return _RelayedContext(context, client)

    def _refusal(self, method: str, context: Context) -> OttlaError | None:
        """Return why a client without a certificate may not make a call."""
        if not method.startswith(self._client_prefixes):
            return ClusterAuthorizationError(
                f"only brokers may call {method}, and the caller presented no certificate"
            )
        if any(key == "authorization" for key, _ in context.invocation_metadata() or ()):
            return None
        return AuthenticationError(
            "this broker needs a login or a client certificate; specify a user and password, a "
            "token, or a certificate"
        )
