"""This broker's gRPC channels to other brokers: one per address, shared by all callers.

A channel connects at first use and after it breaks; meanwhile its calls fail at once. Reconnecting
is quick, because brokers are few, and partitions may be leaderless while one is unreachable.

gRPC resolves a name only while it is disconnected. Restarted containers may swap addresses, and a
channel would then stay connected to the wrong broker. So each stream begins with
:meth:`BrokerChannels.current`, which resolves the name and opens a new channel if the address has
changed. It also does so after a certificate renewal, because a channel keeps its original
certificate. Unary calls use :meth:`BrokerChannels.call`, which does the same once per second.
"""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final, cast

import grpc

from ottla.cluster.rpc.signing import Headers, Sign, SigningChannel
from ottla.common.config.addresses import Address
from ottla.common.runtime.dropping import Ends, drop_where
from ottla.common.security.broker_secret import PROOF_HEADER
from ottla.common.security.hosts import spelled_for_grpc
from ottla.model.cluster_identity import CLUSTER_ID_HEADER
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.limits import REQUEST_BYTES_MAX

RECONNECT_BACKOFF_MIN_MS: Final = 50
RECONNECT_BACKOFF_MAX_MS: Final = 500
"""A broker that starts is found within this; one attempt on a closed port costs microseconds."""

PING_INTERVAL_MS: Final = 2_000
PING_TIMEOUT_MS: Final = 3_000
"""A machine that vanished has cost its partitions their leaders by then; whatever still waits for
it fails soon after."""

ANY_PING_TIMEOUT_MS: Final = 10_000
"""Recent versions of grpcio use this instead, a minute by default. It also applies to the pings
that measure a busy link, so it is longer."""

CONNECT_TIMEOUT_MS: Final = 1_000
"""A TLS handshake on a busy machine takes tenths of it."""

READY_TIMEOUT_MS: Final = 3 * CONNECT_TIMEOUT_MS
"""Time for more than one attempt to connect."""

RESOLVE_INTERVAL_MS: Final = 1_000
"""How often unary calls resolve a name. Doing so for each would slow every acknowledgement."""

LEFT_CHANNELS_MAX: Final = 16
"""The most channels that are kept although their names now stand for another machine, or they were
made with an older certificate. Those beyond this number are closed once their calls have ended."""

_CHECKS_THE_CLUSTER: Final = "/ottla.v1.Quorum/Link"
"""The method that checks the cluster itself. Its first message names the cluster, and its error has
a remedy for the broker."""

_HEALTH_CHECK: Final = "/grpc.health.v1.Health/Check"

_OPTIONS: Final = [
    ("grpc.max_receive_message_length", REQUEST_BYTES_MAX),
    ("grpc.max_send_message_length", REQUEST_BYTES_MAX),
    ("grpc.keepalive_time_ms", PING_INTERVAL_MS),
    ("grpc.keepalive_timeout_ms", PING_TIMEOUT_MS),
    ("grpc.http2.ping_timeout_ms", ANY_PING_TIMEOUT_MS),
    ("grpc.initial_reconnect_backoff_ms", RECONNECT_BACKOFF_MIN_MS),
    # Also how long a connection may take to be made.
    ("grpc.min_reconnect_backoff_ms", CONNECT_TIMEOUT_MS),
    ("grpc.max_reconnect_backoff_ms", RECONNECT_BACKOFF_MAX_MS),
    # A container that is down has no name, and comes back with another address: ask again soon, and
    # not after gRPC's half a minute.
    ("grpc.dns_min_time_between_resolutions_ms", RECONNECT_BACKOFF_MAX_MS),
    # Brokers of one process, as in tests, must not share connections behind our back.
    ("grpc.use_local_subchannel_pool", 1),
    # Never through a proxy that the environment names: it is meant for the world outside.
    ("grpc.enable_http_proxy", 0),
]


type LookUp = Callable[[Address], Awaitable[frozenset[str]]]
"""Returns the addresses of a name, as numbers; :exc:`OSError`: there is no such name now."""


type MethodOf[Response] = Callable[[grpc.aio.Channel], Callable[..., Awaitable[Response]]]
"""Returns one method of a service's stub."""


def unavailable(peer: Address | str, error: grpc.aio.AioRpcError) -> BrokerNotAvailableError:
    """Return the error for any call or stream to another broker that gRPC has failed."""
    return BrokerNotAvailableError(f"{peer}: {error.code().name}: {error.details()}")


async def _of_system(address: Address) -> frozenset[str]:
    found = await asyncio.get_running_loop().getaddrinfo(
        address.host, address.port, type=socket.SOCK_STREAM
    )
    return frozenset(str(entry[4][0]) for entry in found)


async def connects(channel: grpc.aio.Channel, timeout_ms: int) -> bool:
    """Return whether a channel is connected within some time."""
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            await channel.channel_ready()
    except TimeoutError:
        return False
    return True


async def why_unconnected(channel: grpc.aio.Channel) -> str | None:
    """Return why a channel's last attempt to connect has failed, which gRPC tells only a call."""
    if channel.get_state() is grpc.ChannelConnectivity.TRANSIENT_FAILURE:
        check = channel.unary_unary(
            _HEALTH_CHECK, request_serializer=bytes, response_deserializer=bytes
        )
        try:
            await check(b"", timeout=CONNECT_TIMEOUT_MS / 1000)
        except grpc.aio.AioRpcError as error:
            return (error.details() or error.code().name).rpartition("last error: ")[2]
    return None


def is_refused(reason: str | None) -> bool:
    """Return whether nothing listens. gRPC has one status for all failures to connect."""
    return "connection refused" in (reason or "").lower()


class BrokerChannels:
    """The channels of one broker. Used on one event loop."""

    def __init__(
        self,
        credentials: Callable[[], grpc.ChannelCredentials] | None = None,
        sign: Sign | None = None,
        *,
        look_up: LookUp | None = None,
        ready_timeout_ms: int = READY_TIMEOUT_MS,
    ) -> None:
        """Make no connection yet; ``credentials`` turn TLS on, and return the newest.

        ``sign`` makes the proof that each call carries.
        ``look_up`` is asked what a name stands for, instead of the system.
        """
        self._credentials = credentials
        self._sign = sign
        self._ready_timeout_ms = ready_timeout_ms
        self._look_up = look_up or _of_system
        self._channels: dict[Address, grpc.aio.Channel] = {}
        self._made_with: dict[Address, grpc.ChannelCredentials] = {}
        self._machines: dict[Address, frozenset[str]] = {}
        """What each name stood for when it was last looked up."""
        self._resolve_after_s: dict[Address, float] = {}
        self._left: list[grpc.aio.Channel] = []
        self.cluster_id: Callable[[], str] = str
        """Returns the cluster that calls are meant for; empty while that is not known."""

    def to(self, address: Address) -> grpc.aio.Channel:
        """Return the channel to ``address``; it connects by itself."""
        credentials = None if self._credentials is None else self._credentials()
        channel = self._channels.get(address)
        if channel is not None and self._made_with.get(address) is not credentials:
            # It would connect again with a certificate that ends, or has ended.
            self._left.append(self._channels.pop(address))
            channel = None
        if channel is None:
            target = str(address._replace(host=spelled_for_grpc(address.host)))
            if credentials is None:
                channel = grpc.aio.insecure_channel(target, options=_OPTIONS)
            else:
                channel = grpc.aio.secure_channel(target, credentials, options=_OPTIONS)
                self._made_with[address] = credentials
            signing = SigningChannel(channel, partial(self._headers, address))
            channel = self._channels[address] = cast("grpc.aio.Channel", signing)
        return channel

    def _headers(self, address: Address, method: str) -> Headers:
        proofs = () if self._sign is None else self._sign(address, method)
        headers = tuple((PROOF_HEADER, proof) for proof in proofs)
        if method != _CHECKS_THE_CLUSTER and (cluster_id := self.cluster_id()):
            headers += ((CLUSTER_ID_HEADER, cluster_id),)
        return headers

    async def current(self, address: Address) -> grpc.aio.Channel:
        """Return the channel to whatever the name in ``address`` stands for now.

        Waits for the system's resolver. If there is no such name at the moment, it is the channel
        that there was.
        """
        try:
            machines = await self._look_up(address)
        except OSError:
            return self.to(address)
        before = self._machines.get(address, machines)
        self._machines[address] = machines
        if before != machines and (channel := self._channels.pop(address, None)) is not None:
            self._left.append(channel)
        newest = self.to(address)
        for channel in self._left[:-LEFT_CHANNELS_MAX]:
            if channel in self._left and not cast("SigningChannel", channel).is_in_use:
                self._left.remove(channel)
                await channel.close(None)
        return newest

    async def call[Response](
        self, address: Address, method_of: MethodOf[Response], request: object, *, timeout_ms: int
    ) -> Response:
        """Make one unary call; raises :exc:`BrokerNotAvailableError` if it fails or is late.

        The call is not repeated, because only the caller knows whether that is safe.
        """
        timeout_s = timeout_ms / 1000
        try:
            async with asyncio.timeout(timeout_s):  # includes resolving the name
                return await method_of(await self._recent(address))(request, timeout=timeout_s)
        except grpc.aio.AioRpcError as error:
            raise unavailable(address, error) from error
        except TimeoutError:
            reason = f"{address} did not respond within {timeout_ms} ms"
            raise BrokerNotAvailableError(reason) from None

    async def ask[Response](
        self, address: Address, method_of: MethodOf[Response], request: object, *, timeout_ms: int
    ) -> Response | None:
        """Like :meth:`call`, but return ``None`` instead of raising."""
        with suppress(BrokerNotAvailableError):
            return await self.call(address, method_of, request, timeout_ms=timeout_ms)
        return None

    async def _recent(self, address: Address) -> grpc.aio.Channel:
        """Return a channel whose name was resolved within :data:`RESOLVE_INTERVAL_MS`."""
        now_s = asyncio.get_running_loop().time()
        if now_s < self._resolve_after_s.get(address, 0):
            return self.to(address)
        self._resolve_after_s[address] = now_s + RESOLVE_INTERVAL_MS / 1000
        return await self.current(address)

    async def ready(self, address: Address) -> grpc.aio.Channel:
        """Return a connected channel, however long that takes; certificates may change by then."""
        while not await connects(channel := await self.current(address), self._ready_timeout_ms):
            pass
        return channel

    async def drop_untrusted(self) -> None:
        """After a CA was withdrawn, disconnect from each peer that fails a new handshake.

        gRPC does not reveal a server's certificate, so old connections cannot be judged themselves.
        """

        async def untrusted_peers(address: Address) -> list[Ends]:
            machines = self._machines.get(address, frozenset())
            if await connects(await self.current(address), self._ready_timeout_ms):
                return []
            machines |= self._machines.get(address, frozenset())
            return [Ends.of(0, (machine, address.port)) for machine in machines]

        found = await asyncio.gather(*map(untrusted_peers, list(self._channels)))
        if peers := {peer for some in found for peer in some}:
            await asyncio.to_thread(drop_where, lambda ends: ends._replace(local_port=0) in peers)

    async def close(self) -> None:
        """Close all; calls on them end."""
        channels, self._channels = [*self._left, *self._channels.values()], {}
        self._left.clear()
        for channel in channels:
            await channel.close(None)
