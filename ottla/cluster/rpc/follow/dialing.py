"""A follower's end of ``Follow``: connects to a leader, and begins the call.

The call goes to the leader's replication port. A firewall may drop connections to that port, which
must not delay a fail-over. So if it has not accepted after a short head start, the gRPC port is
tried as well. Both are equally far away, and the kernel accepts even for a busy broker, so a port
that is open wins. A call on the gRPC port ends as soon as the replication port can be reached.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Final
from urllib.parse import unquote

import grpc

from ottla.cluster.replicas.replication.follow_call import Handle, leave_to_task
from ottla.cluster.rpc.channels import (
    CONNECT_TIMEOUT_MS,
    PING_INTERVAL_MS,
    PING_TIMEOUT_MS,
    READY_TIMEOUT_MS,
    RECONNECT_BACKOFF_MAX_MS,
    RECONNECT_BACKOFF_MIN_MS,
)
from ottla.cluster.rpc.follow.connection import CONTENT_TYPE, METHOD, Connection, Patience
from ottla.cluster.rpc.follow.framing import Framing
from ottla.cluster.rpc.signing import Sign
from ottla.config.addresses import Address
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.limits import FOLLOW_CREDIT_BYTES, REQUEST_BYTES_MAX
from ottla.runtime.backoff import Backoff
from ottla.runtime.futures import may_go_unretrieved
from ottla.runtime.logging import Event, Severity, emit
from ottla.security.broker_secret import PROOF_HEADER
from ottla.security.certificate_files import Current
from ottla.security.tls_reads import ExactReads

PORT_UNREACHABLE: Final = Event("replication.port_unreachable", Severity.WARNING)

HEAD_START_MS: Final = 20
"""How much earlier the replication port is tried: more than the jitter of a healthy network."""

PORT_RETRY_MS: Final = 10_000
"""How often a follower on the gRPC port tries the replication port again."""

WINDOW_BYTES: Final = 4 * FOLLOW_CREDIT_BYTES
"""The follower's credit limits the leader. Even half of this window never does."""

_PATIENCE: Final = Patience(PING_INTERVAL_MS, PING_TIMEOUT_MS)
_STATUS_NAMES: Final = {str(code.value[0]): code.name for code in grpc.StatusCode}


class CallToLeader(Connection):
    """A follower's connection, whose end is an error unless the follower has cancelled it."""

    def __init__(self, address: Address, patience: Patience) -> None:
        framing = Framing(
            is_client=True, window_bytes=WINDOW_BYTES, message_bytes_max=REQUEST_BYTES_MAX
        )
        super().__init__(framing, patience)
        self.address: Final = address

    async def receive(self, handle: Handle = leave_to_task) -> memoryview | None:
        message = await super().receive(handle)
        if message is None and not self.is_cancelled:
            raise BrokerNotAvailableError(f"{self.address}: {self._why_ended()}")
        return message

    def _why_ended(self) -> str:
        headers = dict(self.framing.headers)
        if (status := headers.get("grpc-status")) is not None:
            details = unquote(headers.get("grpc-message", "")) or "the leader has ended the call"
            return f"{_STATUS_NAMES.get(status, status)}: {details}"
        if self.framing.reset_code is not None:
            return f"the call was reset with HTTP/2 error {self.framing.reset_code}"
        return self.failure or f"the response has HTTP status {headers.get(':status')}"


class LeaderDialer:
    """Calls the leaders of one broker. Used on one event loop."""

    def __init__(
        self,
        tls: Current[ssl.SSLContext] | None = None,
        sign: Sign | None = None,
        *,
        patience: Patience = _PATIENCE,
        port_retry_ms: int = PORT_RETRY_MS,
    ) -> None:
        """``tls`` returns the newest certificates, and ``sign`` makes the proof of each call."""
        self._tls = tls
        self._sign = sign
        self._patience = patience
        self._port_retry_ms = port_retry_ms
        self._watched: dict[CallToLeader, asyncio.Task[None]] = {}

    async def dial(self, address: Address, replication_port: int | None) -> CallToLeader:
        """Wait until the broker at ``address`` can be reached, however long, and call it."""
        preferred = address._replace(port=replication_port or address.port)
        backoff = Backoff(RECONNECT_BACKOFF_MIN_MS, RECONNECT_BACKOFF_MAX_MS)
        while True:
            with suppress(OSError):  # The controller reports a broker that is down.
                call = await self._open_either(preferred, address)
                break
            await backoff.pause()
        proofs = () if self._sign is None else self._sign(address, METHOD)
        call.send_headers(
            [
                (":method", "POST"),
                (":scheme", "http" if self._tls is None else "https"),
                (":path", METHOD),
                (":authority", str(call.address)),
                ("content-type", CONTENT_TYPE),
                ("te", "trailers"),
                *((PROOF_HEADER, proof) for proof in proofs),
            ]
        )
        self._watched[call] = asyncio.create_task(self._watch(call, preferred))
        return call

    async def reconnect_all(self) -> None:
        """End all calls after a CA was withdrawn, so that new handshakes judge the leaders."""
        for call in self._watched:
            call.cancel()

    async def close(self) -> None:
        """End all calls, and wait until their connections are closed."""
        await self.reconnect_all()
        await asyncio.gather(*self._watched.values())

    async def _watch(self, call: CallToLeader, preferred: Address) -> None:
        """Wait until a connection is closed; on the gRPC port, try the other port meanwhile."""
        moving = None
        if call.address != preferred:
            moving = asyncio.create_task(self._leave_when_reachable(call, preferred))
        try:
            await call.until(lambda: call.is_lost)
        finally:
            del self._watched[call]
            if moving is not None:
                moving.cancel()

    async def _leave_when_reachable(self, call: CallToLeader, preferred: Address) -> None:
        """The first attempt comes at once, because the leader may only have been starting."""
        while True:
            try:
                (await self._open(preferred)).cancel()
            except OSError as error:
                emit(
                    PORT_UNREACHABLE,
                    about=preferred,
                    address=preferred,
                    reason=str(error) or "there was no response",
                    advice="replication uses the leader's slower gRPC port; open this port "
                    "between brokers",
                )
                await asyncio.sleep(self._port_retry_ms / 1000)
            else:
                call.cancel()
                return

    async def _open_either(self, preferred: Address, address: Address) -> CallToLeader:
        """Open a connection to ``preferred``, or else to ``address``; raises :exc:`OSError`."""
        if preferred == address:
            return await self._open(address)
        accepted = asyncio.Event()
        opening = may_go_unretrieved(asyncio.create_task(self._open(preferred, accepted.set)))
        try:
            await asyncio.wait([opening], timeout=HEAD_START_MS / 1000)
            if not accepted.is_set():
                fallback = await self._open(address)
                if not accepted.is_set():
                    return fallback
                fallback.cancel()
            with suppress(OSError):  # For example, only one of the two ports has TLS.
                return await opening
        finally:
            opening.cancel()
        return await self._open(address)

    async def _open(
        self, address: Address, accepted: Callable[[], None] = lambda: None
    ) -> CallToLeader:
        """Connect, and wait for the peer's settings; raises :exc:`OSError`."""
        call = CallToLeader(address, self._patience)
        try:
            async with asyncio.timeout(READY_TIMEOUT_MS / 1000):
                await self._connect(address, call, accepted)
                await call.until(lambda: call.framing.is_established or call.has_ended)
        except BaseException:
            call.cancel()
            raise
        if call.has_ended:
            call.cancel()
            raise ConnectionError(call.failure)
        return call

    async def _connect(
        self, address: Address, call: CallToLeader, accepted: Callable[[], None]
    ) -> None:
        """Give ``call`` a transport; the simulation replaces this."""
        peer = await _connected_socket(address)
        accepted()
        tls = None if self._tls is None else self._tls()
        await asyncio.get_running_loop().create_connection(
            lambda: ExactReads(call) if tls else call,
            sock=peer,
            ssl=tls,
            server_hostname=address.host if tls else None,
        )


async def _connected_socket(address: Address) -> socket.socket:
    """Connect to the first address that a name has now and that accepts; raises :exc:`OSError`."""
    loop = asyncio.get_running_loop()
    failure = OSError(f"{address.host} has no address")
    for family, kind, _, _, place in await loop.getaddrinfo(*address, type=socket.SOCK_STREAM):
        peer = socket.socket(family, kind)
        try:
            peer.settimeout(0)
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            async with asyncio.timeout(CONNECT_TIMEOUT_MS / 1000):
                await loop.sock_connect(peer, place)
        except BaseException as error:
            peer.close()
            if not isinstance(error, OSError):
                raise
            failure = error
        else:
            return peer
    raise failure
