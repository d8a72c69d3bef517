"""gRPC channels to brokers: one for each address, opened when first used.

A channel reconnects automatically. The client's own backoff decides when to retry, so the channel's
is kept short. A call on a broken channel fails at once (gRPC's "fail fast"), because the caller may
have another broker to try.

Channels are grpcio's, except where its threads cannot work (:mod:`ottla.client.sockets`), on
:mod:`~ottla.client.slow_links`, and for requests by key.
"""

import asyncio
import json
import os
import re
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from ottla import __version__
from ottla.client import forks, host_process, slow_links
from ottla.client.addresses import Address
from ottla.client.authorization import authorization_of
from ottla.client.backoff import Backoff
from ottla.client.clock import monotonic_ms
from ottla.client.identity import ClusterIdentity
from ottla.client.proxies import Proxies
from ottla.client.rpc import (
    ANY_PING_TIMEOUT_MS,
    PING_INTERVAL_MS,
    PING_TIMEOUT_MS,
    RESPONSE_BYTES_MAX,
)
from ottla.client.settings import ConnectionSettings
from ottla.client.sockets.caller_loop import CallerLoop
from ottla.client.stubs import BrokerConnection as BrokerConnection  # noqa: PLC0414
from ottla.client.tls_files import TlsFiles
from ottla.common.grpc.windows import fixed_window
from ottla.common.security.hosts import spelled_for_grpc
from ottla.common.security.tls import channel_credentials, grpc_context
from ottla.model.errors import InvalidConfigError
from ottla.model.limits import GRPC_METADATA_BYTES_MAX, REQUEST_BYTES_MAX, TRACKED_CALL_MS
from ottla.model.memory_budget import GRPC_STREAM_WINDOW_BYTES_MAX

if TYPE_CHECKING:
    import grpc

RECONNECT_BACKOFF_MIN_MS: Final = 100
"""The shortest that gRPC allows."""

RECONNECT_BACKOFF_MAX_MS: Final = 300
"""A broker that is back may lead soon, and must be noticed; gRPC's own bound is two minutes."""

SUSPECTED_CONNECT_TIMEOUT_MS: Final = PING_INTERVAL_MS + PING_TIMEOUT_MS
"""A broker that takes longer to accept another connection hangs, and its link is not to blame."""

_PINGS: Final = (
    ("grpc.keepalive_time_ms", PING_INTERVAL_MS),
    ("grpc.keepalive_timeout_ms", PING_TIMEOUT_MS),
    ("grpc.http2.ping_timeout_ms", ANY_PING_TIMEOUT_MS),
    ("grpc.http2.max_pings_without_data", 0),
)

_RETRIES: Final = {
    "name": [{}],  # all methods
    "waitForReady": True,
    "retryPolicy": {
        "maxAttempts": 5,  # gRPC's maximum
        "initialBackoff": "0.2s",
        "maxBackoff": "0.2s",
        "backoffMultiplier": 1,
        "retryableStatusCodes": ["UNAVAILABLE", "INTERNAL"],
    },
}
_PATIENT: Final = (
    # A broker that gets no pings sends its own, and would give up sooner on a paused process.
    ("grpc.keepalive_time_ms", PING_INTERVAL_MS),
    ("grpc.keepalive_timeout_ms", TRACKED_CALL_MS),
    ("grpc.http2.ping_timeout_ms", TRACKED_CALL_MS),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.service_config", json.dumps({"methodConfig": [_RETRIES]})),
)

_FITS_USER_AGENT: Final = re.compile(r"[ -'*-~]*")
"""A client id of printable ASCII without parentheses is a comment in the user agent, which costs
nothing per call. Any other is metadata of its own."""


class Connections:
    """The channels of one client. Belongs to the event loop that was running when it was made.

    Raises :exc:`InvalidConfigError` if a TLS file cannot be read.
    """

    def __init__(
        self,
        settings: ConnectionSettings,
        *,
        is_lasting: bool = False,
        uses_sockets: bool = False,
        has_small_responses: bool = False,
    ) -> None:
        """``is_lasting``: the client cannot disconnect for a fork. ``uses_sockets``: always.

        With ``has_small_responses``, gRPC does not measure the link. Others need that for their
        windows, and its pings reveal a slow download.
        """
        host_process.notice_fork()
        has_no_thread = isinstance(asyncio._get_running_loop(), CallerLoop)  # noqa: SLF001
        self._uses_sockets = uses_sockets or has_no_thread or not host_process.suits_grpc()
        self._is_lasting = is_lasting
        self._settings = settings
        load = grpc_context if self._uses_sockets else channel_credentials
        self.tls: TlsFiles[Any] | None = TlsFiles(settings, load) if settings.uses_tls else None
        self.identity = ClusterIdentity(settings)
        fits = _FITS_USER_AGENT.fullmatch(settings.client_id) is not None
        self._client_id = None if fits else settings.client_id
        comment = settings.client_id if fits else ""
        self._user_agent = f"ottla-python/{__version__} ({comment})"
        self._options: list[tuple[str, int | str]] = [
            ("grpc.max_send_message_length", REQUEST_BYTES_MAX),
            ("grpc.max_receive_message_length", RESPONSE_BYTES_MAX),
            ("grpc.max_metadata_size", GRPC_METADATA_BYTES_MAX),
            ("grpc.initial_reconnect_backoff_ms", RECONNECT_BACKOFF_MIN_MS),
            ("grpc.min_reconnect_backoff_ms", settings.connect_timeout_ms),
            ("grpc.max_reconnect_backoff_ms", RECONNECT_BACKOFF_MAX_MS),
            # A restarted pod has a new address; gRPC would look its name up again only after 30 s.
            ("grpc.dns_min_time_between_resolutions_ms", RECONNECT_BACKOFF_MAX_MS),
            # Otherwise clients of one process share sockets, and one's failures delay another.
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.primary_user_agent", self._user_agent),
            *(fixed_window(GRPC_STREAM_WINDOW_BYTES_MAX) if has_small_responses else ()),
        ]
        self._authorization = authorization_of(settings)
        self._proxies = Proxies.of(os.environ)
        self._by_address: dict[Address, BrokerConnection] = {}
        self._on_slow_links: dict[Address, BrokerConnection] = {}

    def now_ms(self) -> float:
        """Return the time by which calls on these connections have their deadlines."""
        return monotonic_ms()

    def wall_ms(self) -> int:
        """Return the local clock's milliseconds since 1970."""
        return time.time_ns() // 1_000_000

    def backoff(self) -> Backoff:
        """Return the delays for the retries of one call."""
        return Backoff(self._settings.retry_backoff_ms, self._settings.retry_backoff_max_ms)

    def proxy_to(self, address: Address) -> str | None:
        """Return the variable that has ``address`` reached through a proxy, if one has."""
        return self._proxies.on_the_way_to(address)

    def to(self, address: Address) -> BrokerConnection:
        """Return the connection to ``address``; it is established by the first call on it."""
        if self._is_too_slow_for_grpc(address):
            with suppress(InvalidConfigError):  # grpcio has read TLS files that are gone by now
                return self._on_slow_links.get(address) or self._open_on_slow_link(address)
        connection = self._by_address.get(address)
        if connection is None:
            connection = self._by_address[address] = self._open(address)
        return connection

    @asynccontextmanager
    async def patient(self, address: Address) -> AsyncIterator[BrokerConnection]:
        """Wait for a new connection that outlasts silence, and on which gRPC repeats broken calls.

        Without grpcio, this is the ordinary connection.
        """
        if self._uses_sockets:
            yield self.to(address)
            return
        from ottla.client.grpcio_channel import GrpcioChannel  # noqa: PLC0415 -- loads grpcio

        channel = GrpcioChannel(
            address,
            partial(self._channel, address, own_options=_PATIENT),
            tls=self.tls,
            identity=self.identity,
            client_id=self._client_id,
            authorization=self._authorization,
        )
        try:
            await channel.connect()
            yield BrokerConnection(address, channel)
        finally:
            await channel.close()

    async def authorize(self) -> None:
        """Have ready what says who the client is. To be called before the first call."""
        if self._authorization is not None:
            await self._authorization.begin()

    async def close(self) -> None:
        """End every call and close every channel."""
        if self._authorization is not None:
            await self._authorization.end()
        connections = [*self._by_address.values(), *self._on_slow_links.values()]
        self._by_address.clear()
        self._on_slow_links.clear()
        await asyncio.gather(*(connection.channel.close(None) for connection in connections))
        forks.disconnected(self)

    def _is_too_slow_for_grpc(self, address: Address) -> bool:
        return not self._uses_sockets and slow_links.is_suspected(address)

    def _channel(
        self,
        address: Address,
        credentials: grpc.ChannelCredentials | None,
        own_options: tuple[tuple[str, int | str], ...] = _PINGS,
    ) -> grpc.aio.Channel:
        import grpc  # noqa: PLC0415 -- slow, and not needed with sockets

        target = str(address._replace(host=spelled_for_grpc(address.host)))
        uses_proxy = int(bool(self.proxy_to(address)))
        options = [*self._options, *own_options, ("grpc.enable_http_proxy", uses_proxy)]
        with forks.connecting(self, address.port, is_lasting=self._is_lasting):
            if credentials is None:
                return grpc.aio.insecure_channel(target, options=options)
            return grpc.aio.secure_channel(target, credentials, options=options)

    def _grpcio_channel(self, address: Address) -> object:
        from ottla.client.grpcio_channel import GrpcioChannel  # noqa: PLC0415 -- loads grpcio

        return GrpcioChannel(
            address,
            partial(self._channel, address),
            tls=self.tls,
            identity=self.identity,
            client_id=self._client_id,
            authorization=self._authorization,
        )

    def _socket_channel(
        self, address: Address, tls: TlsFiles[ssl.SSLContext] | None, timeout_ms: int
    ) -> object:
        from ottla.client.sockets.channel import SocketChannel  # noqa: PLC0415 -- loads h2

        variable = self.proxy_to(address)
        return SocketChannel(
            address,
            tls=tls,
            identity=self.identity,
            proxy_url=variable and os.environ.get(variable),
            connect_timeout_ms=timeout_ms,
            user_agent=self._user_agent,
            client_id=self._client_id,
            authorization=self._authorization,
            on_unreachable=slow_links.acquit,
        )

    def _open_on_slow_link(self, address: Address) -> BrokerConnection:
        tls = TlsFiles(self._settings, grpc_context) if self._settings.uses_tls else None
        channel = self._socket_channel(address, tls, SUSPECTED_CONNECT_TIMEOUT_MS)
        connection = self._on_slow_links[address] = BrokerConnection(address, channel)
        return connection

    def _open(self, address: Address) -> BrokerConnection:
        if not self._uses_sockets:
            return BrokerConnection(address, self._grpcio_channel(address))
        timeout_ms = self._settings.connect_timeout_ms
        return BrokerConnection(address, self._socket_channel(address, self.tls, timeout_ms))
