"""One Kafka listener: its listening sockets, and the connections that they accept.

The address is bound early in the broker's start, so that a port in use is reported at once. But
nothing listens until the broker serves: the kernel refuses earlier clients, which then try another
broker instead of waiting.

Connections are accepted manually, not by an :class:`asyncio.Server`, so that a connection can be
rejected before it costs anything, above all a TLS handshake.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable
from typing import Final

from ottla.broker.kafka.handling import Connection
from ottla.broker.kafka.network.connection import KafkaConnection
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import KafkaListener
from ottla.common.runtime.accepting import first_byte
from ottla.common.runtime.listening import bind, places_of
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.pending_logins import Close, PendingLogins, task_closer
from ottla.common.runtime.weak_calls import weakly
from ottla.common.security.handshake import wait_to_shake_hands, why_no_handshake
from ottla.common.security.identity import ANONYMOUS
from ottla.common.security.tls import report_handshake
from ottla.model.limits import KAFKA_TLS_HANDSHAKE_TIME_MAX_S, KAFKA_TLS_SHUTDOWN_TIME_MAX_S

KAFKA_BACKLOG: Final = 1_024
"""The listen backlog of a Kafka listener: enough for all clients of a restarted broker."""


KAFKA_ACCEPT_PAUSE_MS: Final = 1_000
"""The pause before a Kafka listener accepts again after the process ran out of file descriptors."""

ACCEPTING_FAILED: Final = Event("kafka.accepting_failed", Severity.ERROR)
HANDSHAKE_FAILED: Final = Event("kafka.handshake_failed", Severity.WARNING)

_MAPPED: Final = "::ffff:"

Admit = Callable[[str, str], int | None]
"""Takes a listener's name and a client's host. Returns the number of the connection, or ``None`` if
it exceeds a limit."""

Released = Callable[[int], None]
"""Called with the number of a connection that has closed."""

Connect = Callable[[Connection, Callable[[], None]], KafkaConnection]
"""Creates the protocol of a connection, which calls the function after a login by SASL."""


class Listener:
    """One of a broker's listeners, with all its sockets."""

    def __init__(
        self,
        config: KafkaListener,
        *,
        tls: Callable[[], ssl.SSLContext] | None,
        admit: Admit,
        released: Released,
        connect: Connect,
    ) -> None:
        """``tls`` returns the current TLS context for each new connection."""
        self.config = config
        self._tls = tls
        self._admit = admit
        self._released = released
        self._connect = connect
        self._logins = PendingLogins(config.name)
        self._sockets: list[socket.socket] = []
        self._connecting: set[asyncio.Task[None]] = set()
        self._retries: dict[socket.socket, asyncio.TimerHandle] = {}
        self.address = config.listen
        """After :meth:`bind`, it has the actual port."""

    async def bind(self) -> None:
        """Bind the address; clients cannot connect yet.

        Raises :exc:`OSError` if it cannot be bound, with the address as ``filename``.
        """
        host, port = self.config.listen
        try:
            self._sockets = bind(await asyncio.to_thread(places_of, host), port)
        except OSError as error:
            raise OSError(error.errno, error.strerror, str(self.config.listen)) from error
        self.address = self.address._replace(port=self._sockets[0].getsockname()[1])

    def listen(self) -> None:
        """Accept connections from now on.

        Raises :exc:`OSError` if another program has taken the address meanwhile.
        """
        for listening in self._sockets:
            try:
                listening.listen(KAFKA_BACKLOG)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(self.address)) from error
            self._accept_from(listening)

    def close(self) -> None:
        """Stop accepting connections. Harmless if closed already."""
        for listening in self._sockets:
            if listening in self._retries:
                self._retries.pop(listening).cancel()
            asyncio.get_running_loop().remove_reader(listening)
            listening.close()
        self._sockets = []

    async def wait_closed(self) -> None:
        """Cancel the handshakes in progress, and wait until they have ended."""
        for task in self._connecting:
            task.cancel()
        if self._connecting:
            await asyncio.wait(self._connecting)

    def _accept_from(self, listening: socket.socket) -> None:
        self._retries.pop(listening, None)
        asyncio.get_running_loop().add_reader(listening, self._accept, listening)

    def _accept(self, listening: socket.socket) -> None:
        try:
            accepted, peer = listening.accept()
        except BlockingIOError, InterruptedError, ConnectionAbortedError:
            return
        except OSError as error:  # out of descriptors or memory, or a network error
            self._accept_later(listening, error)
            return
        client = _address(peer)
        number = self._admit(self.config.name, client.host)
        if number is None:
            accepted.close()
            return
        task = asyncio.get_running_loop().create_task(self._serve(accepted, client, number))
        self._connecting.add(task)
        task.add_done_callback(self._connecting.discard)

    def _accept_later(self, listening: socket.socket, error: OSError) -> None:
        """Pause accepting; new connections wait in the kernel's backlog."""
        emit(ACCEPTING_FAILED, listener=self.config.name, reason=error.strerror)
        loop = asyncio.get_running_loop()
        loop.remove_reader(listening)
        self._retries[listening] = loop.call_later(
            KAFKA_ACCEPT_PAUSE_MS / 1000, self._accept_from, listening
        )

    async def _serve(self, accepted: socket.socket, client: Address, number: int) -> None:
        """Hand an accepted connection to its protocol, after a handshake if there is one."""
        made: KafkaConnection | None = None
        disconnect = task_closer()

        def close() -> None:
            disconnect()

        def release(_: object = None) -> None:
            self._logins.release(close)

        try:
            accepted.settimeout(0)
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if not await self._wait_for_turn(accepted, client.host, close):
                return
            connection = Connection(
                listener=self.config.name,
                client=client,
                local=_address(accepted.getsockname()),
                principal=ANONYMOUS,
                number=number,
            )
            protocol = self._connect(connection, release)
            timeouts = (
                {}
                if self._tls is None
                else {
                    "ssl_handshake_timeout": KAFKA_TLS_HANDSHAKE_TIME_MAX_S,
                    "ssl_shutdown_timeout": KAFKA_TLS_SHUTDOWN_TIME_MAX_S,
                }
            )
            context = None if self._tls is None else self._tls()
            transport, _ = await asyncio.get_running_loop().connect_accepted_socket(
                lambda: protocol, accepted, ssl=context, **timeouts
            )
            made = protocol  # With TLS, uvloop returns a protocol of its own.
            disconnect = weakly(made, KafkaConnection.abort)  # Its session refers to `release`.
            if context is not None:
                report_handshake(context, transport)
        except OSError as error:  # including TLS errors and timeouts
            if self._tls is not None:
                reason = why_no_handshake(error)
                emit(
                    HANDSHAKE_FAILED,
                    about=(self.config.name, client.host, reason),
                    listener=self.config.name,
                    client=client,
                    reason=reason,
                )
        finally:
            if made is not None and self.config.has_sasl:
                made.lost.add_done_callback(release)
            else:
                release()
            if made is None:
                with contextlib.suppress(OSError):
                    accepted.close()
                self._released(number)

    async def _wait_for_turn(self, accepted: socket.socket, host: str, close: Close) -> bool:
        """Wait until a client may log in; return ``False`` if it has only checked the port."""
        if self._tls is not None:
            if not await first_byte(accepted, timeout_s=KAFKA_TLS_HANDSHAKE_TIME_MAX_S):
                return False
            await self._logins.wait(host, close)
            await wait_to_shake_hands(host)
        elif self.config.has_sasl:
            await self._logins.wait(host, close)
        return True


def _address(place: tuple[str | int, ...]) -> Address:
    """Return a socket's address; an IPv4-mapped one as plain IPv4."""
    host, port = str(place[0]), int(place[1])
    return Address(host.removeprefix(_MAPPED).partition("%")[0], port)
