"""A follower's end of ``Follow``: connects to a leader, and begins the call.

The call goes to the leader's replication port. A firewall may drop connections to that port, which
must not delay a fail-over. So if it has not accepted after a short head start, the gRPC port is
tried as well. Both are equally far away, and the kernel accepts even for a busy broker, so a port
that is open wins.

A connection proves nothing, because a proxy accepts it and sends HTTP/2 settings of its own. Only
the leader's response counts:

* The replication port sends the headers of its response at once. Without them, it is not used.
* After a call there has ended without a message, the next one goes to the gRPC port.
* A *test call* sends an empty message, which only a leader rejects as invalid. It decides whether a
  call that stays silent is kept, and when a follower returns to the replication port.
"""

import asyncio
import socket
import ssl
from collections.abc import Callable
from typing import Final
from urllib.parse import unquote

import grpc

from ottla.cluster.replicas.replication.follow_call import Handle, leave_to_task
from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.cluster.rpc.channels import (
    CONNECT_TIMEOUT_MS,
    PING_INTERVAL_MS,
    PING_TIMEOUT_MS,
    READY_TIMEOUT_MS,
    RECONNECT_BACKOFF_MAX_MS,
    RECONNECT_BACKOFF_MIN_MS,
)
from ottla.cluster.rpc.follow.connection import LEADER_HEADER, METHOD, Connection, Patience
from ottla.cluster.rpc.follow.framing import CONTENT_TYPE, Framing
from ottla.cluster.rpc.signing import Sign
from ottla.common.config.addresses import Address
from ottla.common.runtime.backoff import Backoff, backoff_delay_ms
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.security.broker_secret import PROOF_HEADER
from ottla.common.security.certificate_files import Current
from ottla.common.security.tls_reads import ExactReads
from ottla.model.errors import BrokerNotAvailableError
from ottla.model.ids import BrokerId
from ottla.model.limits import FOLLOW_CREDIT_BYTES, REQUEST_BYTES_MAX

PORT_UNREACHABLE: Final = Event("replication.port_unreachable", Severity.WARNING)
LEADER_UNREACHABLE: Final = Event("replication.leader_unreachable", Severity.WARNING)

HEAD_START_MS: Final = 20
"""How much earlier the replication port is tried: more than the jitter of a healthy network."""

RESPONSE_HEAD_START_MS: Final = 500
"""How much longer a replication port that has accepted may take to respond: a TLS handshake."""

PORT_RETRY_MS: Final = 10_000
"""How often a follower on the gRPC port tries the replication port again."""

WINDOW_BYTES: Final = 4 * FOLLOW_CREDIT_BYTES
"""The follower's credit limits the leader. Even half of this window never does."""

_PATIENCE: Final = Patience(PING_INTERVAL_MS, PING_TIMEOUT_MS)
_STATUS_NAMES: Final = {str(code.value[0]): code.name for code in grpc.StatusCode}
_INVALID_ARGUMENT: Final = str(grpc.StatusCode.INVALID_ARGUMENT.value[0])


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
            raise BrokerNotAvailableError(f"{self.address}: {self.why_ended()}")
        return message

    def why_ended(self) -> str:
        """Return the peer's status, or what has happened to the connection."""
        headers = dict(self.framing.headers)
        if (status := headers.get("grpc-status")) is not None:
            details = unquote(headers.get("grpc-message", "")) or "the leader has ended the call"
            return f"{_STATUS_NAMES.get(status, status)}: {details}"
        if self.framing.reset_code is not None:
            return f"the call was reset with HTTP/2 error {self.framing.reset_code}"
        return self.failure or (
            f"the response has HTTP status {headers.get(':status')}, content type "
            f"{headers.get('content-type', 'none')}, and no gRPC status"
        )


class LeaderDialer:
    """Calls the leaders of one broker. Used on one event loop."""

    def __init__(
        self,
        tls: Current[ssl.SSLContext] | None = None,
        sign: Sign | None = None,
        *,
        patience: Patience = _PATIENCE,
        port_retry_ms: int = PORT_RETRY_MS,
        response_timeout_ms: int = READY_TIMEOUT_MS,
    ) -> None:
        """``tls`` returns the newest certificates, and ``sign`` makes the proof of each call."""
        self._tls = tls
        self._sign = sign
        self._patience = patience
        self._port_retry_ms = port_retry_ms
        self._response_timeout_s = response_timeout_ms / 1000
        self._watched: dict[CallToLeader, asyncio.Task[None]] = {}

    async def dial(
        self, address: Address, replication_port: int | None, status: LinkStatus
    ) -> CallToLeader:
        """Wait until the broker at ``address`` can be reached, however long, and call it."""
        preferred = address._replace(port=replication_port or address.port)
        backoff = Backoff(RECONNECT_BACKOFF_MIN_MS, RECONNECT_BACKOFF_MAX_MS)
        while True:
            try:
                call = await self._call_either(preferred, address, status)
                break
            except OSError as error:
                status.of_port.end()  # The leader may be restarting, so either port may be next.
                status.of_link.note(reason := f"{address}: {_reason(error)}")
                if status.of_link.is_lasting or isinstance(error, ssl.SSLCertVerificationError):
                    emit(LEADER_UNREACHABLE, about=reason, leader=status.leader, reason=reason)
            await backoff.pause()
        self._watched[call] = asyncio.create_task(self._watch(call, preferred, address, status))
        return call

    async def reconnect_all(self) -> None:
        """End all calls after a CA was withdrawn, so that new handshakes judge the leaders."""
        for call in self._watched:
            call.cancel()

    async def close(self) -> None:
        """End all calls, and wait until their connections are closed."""
        await self.reconnect_all()
        await asyncio.gather(*self._watched.values())

    async def _watch(
        self, call: CallToLeader, preferred: Address, address: Address, status: LinkStatus
    ) -> None:
        """Wait until a connection is closed; on the gRPC port, try the other port meanwhile."""
        tasks = [asyncio.create_task(self._end_if_unanswered(call, address, status))]
        if call.address != preferred:
            tasks.append(asyncio.create_task(self._return_to(preferred, call, address, status)))
        try:
            await call.until(lambda: call.has_ended)
            _note_end(call, status, is_on_port=call.address != address)
            await call.until(lambda: call.is_lost)
        finally:
            del self._watched[call]
            for task in tasks:
                task.cancel()

    async def _end_if_unanswered(
        self, call: CallToLeader, address: Address, status: LinkStatus
    ) -> None:
        """A proxy responds to pings itself, so they do not show that its leader is missing."""
        await asyncio.sleep(self._response_timeout_s)
        if not call.framing.has_data:
            reason = await self._why_no_leader(call.address, address, status.leader)
            if reason is None:
                status.of_link.end()
            elif not call.framing.has_data:
                call.fail(reason)

    async def _return_to(
        self, preferred: Address, call: CallToLeader, address: Address, status: LinkStatus
    ) -> None:
        """The first test comes soon, because the leader may only have been starting."""
        if failures := status.failed_port_calls:
            delay_ms = backoff_delay_ms(failures, RECONNECT_BACKOFF_MIN_MS, self._port_retry_ms)
            await asyncio.sleep(delay_ms / 1000)
        while reason := await self._why_no_leader(preferred, address, status.leader):
            status.of_port.note(f"{preferred}: {reason}")
            emit(
                PORT_UNREACHABLE,
                about=preferred,
                address=preferred,
                reason=reason,
                advice="replication uses the leader's slower gRPC port; open this port between "
                "brokers",
            )
            await asyncio.sleep(self._port_retry_ms / 1000)
        status.of_port.end()
        call.cancel()

    async def _why_no_leader(self, port: Address, address: Address, leader: BrokerId) -> str | None:
        """Make a test call; return ``None`` if the leader responds to it."""
        try:
            call = await self._call(port, address, leader)
        except OSError as error:
            return _reason(error)
        try:
            call.send(b"")
            async with asyncio.timeout(self._response_timeout_s):
                await call.until(lambda: call.has_ended)
        except TimeoutError as error:
            return _reason(error)
        finally:
            call.cancel()
        is_leader = dict(call.framing.headers).get("grpc-status") == _INVALID_ARGUMENT
        return None if is_leader else call.why_ended()

    async def _call_either(
        self, preferred: Address, address: Address, status: LinkStatus
    ) -> CallToLeader:
        """Begin a call at ``preferred``, or else at ``address``; raises :exc:`OSError`."""
        if preferred == address or status.of_port.reason:
            return await self._call(address, address, status.leader)
        accepted = asyncio.Event()
        calling = self._call(preferred, address, status.leader, accepted.set)
        first = may_go_unretrieved(asyncio.create_task(calling))
        try:
            await asyncio.wait([first], timeout=HEAD_START_MS / 1000)
            if accepted.is_set():
                await asyncio.wait([first], timeout=RESPONSE_HEAD_START_MS / 1000)
            if first.done() and first.exception() is None:
                return first.result()
            return await self._call_unless_beaten(address, status.leader, first, accepted)
        except BaseException:
            _abandon(first)
            raise

    async def _call_unless_beaten(
        self,
        address: Address,
        leader: BrokerId,
        first: asyncio.Task[CallToLeader],
        accepted: asyncio.Event,
    ) -> CallToLeader:
        """Begin a call at the gRPC port, and keep it unless the ``first`` call succeeds in time."""
        has_had_its_time = accepted.is_set()
        try:
            fallback = await self._call(address, address, leader)
        except OSError:
            if accepted.is_set():
                await asyncio.wait([first])
                if first.exception() is None:
                    return first.result()
            raise
        try:
            if accepted.is_set() and not has_had_its_time:
                await asyncio.wait([first], timeout=RESPONSE_HEAD_START_MS / 1000)
        except BaseException:
            fallback.cancel()
            raise
        if first.done() and first.exception() is None:
            fallback.cancel()
            return first.result()
        first.cancel()
        return fallback

    async def _call(
        self,
        port: Address,
        address: Address,
        leader: BrokerId,
        accepted: Callable[[], None] = lambda: None,
    ) -> CallToLeader:
        """Begin a call at a ``port`` of the broker at ``address``; raises :exc:`OSError`."""
        call = CallToLeader(port, self._patience)
        try:
            async with asyncio.timeout(self._response_timeout_s):
                await self._connect(port, call, accepted)
                await call.until(lambda: call.framing.is_established or call.has_ended)
                if not call.has_ended:
                    call.send_headers(self._headers(port, address))
                if port != address:  # grpcio sends its headers only with its first message.
                    await call.until(lambda: call.framing.headers or call.has_ended)
            _check_response(call, leader)
        except BaseException:
            call.cancel()
            raise
        return call

    def _headers(self, port: Address, address: Address) -> list[tuple[str, str]]:
        proofs = () if self._sign is None else self._sign(address, METHOD)
        return [
            (":method", "POST"),
            (":scheme", "http" if self._tls is None else "https"),
            (":path", METHOD),
            (":authority", str(port)),
            ("content-type", CONTENT_TYPE),
            ("te", "trailers"),
            *((PROOF_HEADER, proof) for proof in proofs),
        ]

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


def _note_end(call: CallToLeader, status: LinkStatus, *, is_on_port: bool) -> None:
    """After a call that has never worked, choose the other port for the next one."""
    if call.framing.has_data:
        if is_on_port:
            status.failed_port_calls = 0
    elif not call.is_cancelled:
        if is_on_port:
            status.failed_port_calls += 1
            status.of_port.note(f"{call.address}: {call.why_ended()}")
        else:
            status.of_port.end()


def _check_response(call: CallToLeader, leader: BrokerId) -> None:
    if call.has_ended:
        raise ConnectionError(call.why_ended())
    # Brokers of 0.7.0 do not name themselves.
    if (reached := dict(call.framing.headers).get(LEADER_HEADER, str(leader))) != str(leader):
        raise ConnectionError(f"broker {reached} responds there instead of broker {leader}")


def _abandon(calling: asyncio.Task[CallToLeader]) -> None:
    if not calling.cancel() and not calling.cancelled() and calling.exception() is None:
        calling.result().cancel()


def _reason(error: OSError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the leader's certificate is not accepted: {error.verify_message}"
    if isinstance(error, TimeoutError):
        return "there was no response"
    return str(error) or "the peer has disconnected"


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
