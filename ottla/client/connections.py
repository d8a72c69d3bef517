"""gRPC channels to brokers: one for each address, opened when first used.

A channel reconnects automatically. The client's own backoff decides when to retry, so the channel's
is kept short. A call on a broken channel fails at once (gRPC's "fail fast"), because the caller may
have another broker to try.
"""

from __future__ import annotations

import asyncio
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import grpc

from ottla import __version__
from ottla.client import forks
from ottla.client.addresses import Address
from ottla.client.authorization import authorization_of
from ottla.client.authorized_channel import AuthorizedChannel
from ottla.client.backoff import Backoff
from ottla.client.clock import monotonic_ms
from ottla.client.proxies import Proxies
from ottla.client.settings import ConnectionSettings
from ottla.model.limits import GRPC_METADATA_BYTES_MAX, KIB, REQUEST_BYTES_MAX
from ottla.security.tls import channel_credentials
from ottla.v1.access_pb2_grpc import AccessControlStub
from ottla.v1.backups_pb2_grpc import BackupsStub
from ottla.v1.cluster_pb2_grpc import ClusterStub
from ottla.v1.configs_pb2_grpc import ConfigsStub
from ottla.v1.groups_pb2_grpc import GroupsStub
from ottla.v1.log_pb2 import FetchRequest
from ottla.v1.log_pb2_grpc import LogStub
from ottla.v1.share_groups_pb2_grpc import ShareGroupsStub
from ottla.v1.topics_pb2_grpc import TopicsStub
from ottla.v1.transactions_pb2_grpc import TransactionsStub

if TYPE_CHECKING:
    # These exist for type checkers only; at run time a stub is the same for both.
    from ottla.v1.access_pb2_grpc import AccessControlAsyncStub
    from ottla.v1.backups_pb2_grpc import BackupsAsyncStub
    from ottla.v1.cluster_pb2_grpc import ClusterAsyncStub
    from ottla.v1.configs_pb2_grpc import ConfigsAsyncStub
    from ottla.v1.groups_pb2_grpc import GroupsAsyncStub
    from ottla.v1.log_pb2_grpc import LogAsyncStub
    from ottla.v1.share_groups_pb2_grpc import ShareGroupsAsyncStub
    from ottla.v1.topics_pb2_grpc import TopicsAsyncStub
    from ottla.v1.transactions_pb2_grpc import TransactionsAsyncStub

RESPONSE_BYTES_MAX: Final = REQUEST_BYTES_MAX + 64 * KIB
"""A batch that just fitted a request comes back with more about it than it was sent with."""

RECONNECT_BACKOFF_MIN_MS: Final = 100
"""The shortest that gRPC allows."""

RECONNECT_BACKOFF_MAX_MS: Final = 300
"""A broker that is back may lead soon, and must be noticed; gRPC's own bound is two minutes."""

PING_INTERVAL_MS: Final = 1_000
PING_TIMEOUT_MS: Final = 1_500
"""A broker that hangs, or is cut off, is given up after both, with all that waits for it. Only
connections with something under way are pinged, and both ends do it without Python."""

_FITS_USER_AGENT: Final = re.compile(r"[ -'*-~]*")
"""A client id of printable ASCII without parentheses is a comment in the user agent, which costs
nothing per call. Any other is metadata of its own."""


@dataclass(frozen=True, slots=True)
class BrokerConnection:
    """The services of the broker at one address."""

    address: Address
    channel: grpc.aio.Channel
    log: LogAsyncStub
    topics: TopicsAsyncStub
    configs: ConfigsAsyncStub
    cluster: ClusterAsyncStub
    groups: GroupsAsyncStub
    share_groups: ShareGroupsAsyncStub
    transactions: TransactionsAsyncStub
    access: AccessControlAsyncStub
    backups: BackupsAsyncStub
    fetch_serialized: grpc.aio.UnaryUnaryMultiCallable[FetchRequest, bytes]
    """``Log.Fetch`` without decoding the response, which would copy its batches twice."""
    restore_serialized: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]
    """``Backups.RestoreBatches`` for a request that is already serialized."""


class Connections:
    """The channels of one client. Belongs to the event loop that was running when it was made.

    Raises :exc:`InvalidConfigError` if a TLS file cannot be read, and :exc:`ClientClosedError` in a
    process that gRPC cannot be used in (:mod:`ottla.client.forks`).
    """

    def __init__(self, settings: ConnectionSettings, *, is_lasting: bool = False) -> None:
        """``is_lasting``: the client cannot disconnect for a fork."""
        forks.check_usable()
        self._is_lasting = is_lasting
        self._settings = settings
        self._credentials = _channel_credentials(settings) if settings.uses_tls else None
        fits = _FITS_USER_AGENT.fullmatch(settings.client_id) is not None
        self._client_id = None if fits else settings.client_id
        comment = settings.client_id if fits else ""
        self._options: list[tuple[str, int | str]] = [
            ("grpc.max_send_message_length", REQUEST_BYTES_MAX),
            ("grpc.max_receive_message_length", RESPONSE_BYTES_MAX),
            ("grpc.max_metadata_size", GRPC_METADATA_BYTES_MAX),
            ("grpc.initial_reconnect_backoff_ms", RECONNECT_BACKOFF_MIN_MS),
            ("grpc.min_reconnect_backoff_ms", settings.connect_timeout_ms),
            ("grpc.max_reconnect_backoff_ms", RECONNECT_BACKOFF_MAX_MS),
            # A restarted pod has a new address; gRPC would look its name up again only after 30 s.
            ("grpc.dns_min_time_between_resolutions_ms", RECONNECT_BACKOFF_MAX_MS),
            ("grpc.keepalive_time_ms", PING_INTERVAL_MS),
            ("grpc.keepalive_timeout_ms", PING_TIMEOUT_MS),
            ("grpc.http2.max_pings_without_data", 0),
            # Otherwise clients of one process share sockets, and one's failures delay another.
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.primary_user_agent", f"ottla-python/{__version__} ({comment})"),
        ]
        self._authorization = authorization_of(settings)
        self._proxies = Proxies.of(os.environ)
        self._by_address: dict[Address, BrokerConnection] = {}

    def now_ms(self) -> float:
        """Return the time by which calls on these connections have their deadlines."""
        return monotonic_ms()

    def backoff(self) -> Backoff:
        """Return the delays for the retries of one call."""
        return Backoff(self._settings.retry_backoff_ms, self._settings.retry_backoff_max_ms)

    def proxy_to(self, address: Address) -> str | None:
        """Return the variable that has ``address`` reached through a proxy, if one has."""
        return self._proxies.on_the_way_to(address)

    def to(self, address: Address) -> BrokerConnection:
        """Return the connection to ``address``; it is established by the first call on it."""
        connection = self._by_address.get(address)
        if connection is None:
            connection = self._by_address[address] = self._open(address)
        return connection

    async def authorize(self) -> None:
        """Have ready what says who the client is. To be called before the first call."""
        if self._authorization is not None:
            await self._authorization.begin()

    async def close(self) -> None:
        """End every call and close every channel."""
        if self._authorization is not None:
            await self._authorization.end()
        connections = list(self._by_address.values())
        self._by_address.clear()
        await asyncio.gather(*(connection.channel.close(None) for connection in connections))
        forks.disconnected(self)

    def _channel(self, address: Address) -> grpc.aio.Channel:
        target = str(address)
        options = [*self._options, ("grpc.enable_http_proxy", int(bool(self.proxy_to(address))))]
        with forks.connecting(self, address.port, is_lasting=self._is_lasting):
            if self._credentials is None:
                return grpc.aio.insecure_channel(target, options=options)
            return grpc.aio.secure_channel(target, self._credentials, options=options)

    def _open(self, address: Address) -> BrokerConnection:
        channel = self._channel(address)
        called: Any = channel
        if self._authorization is not None or self._client_id is not None:
            called = AuthorizedChannel(channel, self._authorization, self._client_id)
        return BrokerConnection(
            address=address,
            channel=channel,
            log=LogStub(called),
            topics=TopicsStub(called),
            configs=ConfigsStub(called),
            cluster=ClusterStub(called),
            groups=GroupsStub(called),
            share_groups=ShareGroupsStub(called),
            transactions=TransactionsStub(called),
            access=AccessControlStub(called),
            backups=BackupsStub(called),
            fetch_serialized=called.unary_unary(
                "/ottla.v1.Log/Fetch", request_serializer=FetchRequest.SerializeToString
            ),
            restore_serialized=called.unary_unary("/ottla.v1.Backups/RestoreBatches"),
        )


def _channel_credentials(settings: ConnectionSettings) -> grpc.ChannelCredentials:
    return channel_credentials(
        ca=_path(settings.ssl_ca_location),
        certificate=_path(settings.ssl_certificate_location),
        key=_path(settings.ssl_key_location),
    )


def _path(location: str | Path | None) -> Path | None:
    return None if location is None else Path(location)
