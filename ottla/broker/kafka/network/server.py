"""The Kafka server: its listeners, their connections, and the bounds on all of them together.

::

    bind ──► (addresses are registered) ──► serve ──► run ──► stop

This module accounts for shared resources: connections, in total and per address, and the memory of
all their requests and responses.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from ottla.broker.kafka.handling import Connection, ServedApi
from ottla.broker.kafka.metadata.advertised import AddressAdvice
from ottla.broker.kafka.network.connected_users import ConnectedUsers
from ottla.broker.kafka.network.connection import KafkaConnection, Shared
from ottla.broker.kafka.network.dispatch import Dispatch
from ottla.broker.kafka.network.instruments import KafkaInstruments
from ottla.broker.kafka.network.listener import Listener
from ottla.cluster.api.services import QuotasService
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import ConnectionLimits
from ottla.common.config.brokers.listeners import KafkaListener
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.network import default_gateway
from ottla.common.runtime.posix import open_files_limit
from ottla.common.runtime.request_memory import UnsentResponses
from ottla.common.runtime.scheduler import paced
from ottla.common.security.certificate_files import CertificateFiles, Current
from ottla.common.security.passwords import Credentials
from ottla.common.security.session import Sasl, SaslSession
from ottla.model.image import BrokerListener
from ottla.model.limits import KAFKA_RECEIVE_BYTES
from ottla.model.replacing import replace

if TYPE_CHECKING:
    import ssl

KAFKA_SWEEP_INTERVAL_MS: Final = 1_000
"""How often Kafka connections are checked for expired timeouts."""


class _Admitted(NamedTuple):
    """A connection that is counted."""

    listener: str
    host: str


class KafkaServer:
    """Owns a broker's Kafka listeners and their connections."""

    def __init__(
        self,
        listeners: Sequence[KafkaListener],
        limits: ConnectionLimits,
        files: CertificateFiles,
        *,
        machine: str,
        instruments: KafkaInstruments,
        memory: BrokerMemory | None = None,
        yields_to_others: Callable[[], bool] = bool,
    ) -> None:
        """``machine`` is the name under which others reach this one.

        While ``yields_to_others``, new connections get their first response late.

        Raises :exc:`InvalidConfigError` if the certificates cannot be used.
        """
        self._with_sasl = {listener.name for listener in listeners if listener.has_sasl}
        self._sasl = Sasl({})
        self._quotas: QuotasService | None = None
        self._limits = limits
        self._memory = memory or BrokerMemory(queued_bytes_max=limits.queued_bytes_max)
        self._machine = machine
        self._yields_to_others = yields_to_others
        self._instruments = instruments
        self._connections_max = min(limits.connections_max, open_files_limit() // 2)
        self._admitted: dict[int, _Admitted] = {}
        self._by_host: Counter[str] = Counter()
        self._by_listener: Counter[str] = Counter()
        self._connections: dict[int, KafkaConnection] = {}
        self._next_number = 0
        self._is_suspended = False
        self._shared: Shared | None = None
        self._listeners = [
            Listener(
                listener,
                tls=_context(files, listener),
                admit=self._admit,
                released=self._release,
                connect=self._connect,
            )
            for listener in listeners
        ]

    @property
    def addresses(self) -> dict[str, Address]:
        """The bound address of each listener, by its name."""
        return {listener.config.name: listener.address for listener in self._listeners}

    @property
    def registered(self) -> tuple[BrokerListener, ...]:
        """The addresses to register with the cluster, once bound."""
        return tuple(map(self._registered, self._listeners))

    async def bind(self) -> None:
        """Bind all addresses; clients cannot connect yet.

        Raises :exc:`OSError` if one cannot be bound, with the address as ``filename``.
        """
        try:
            for listener in self._listeners:
                await listener.bind()
        except BaseException:  # also if the start is cancelled
            self.close()
            raise

    def serve(
        self,
        apis: Sequence[ServedApi],
        quotas: QuotasService,
        *,
        sasl: Sasl | None = None,
    ) -> None:
        """Accept clients; ``sasl`` authenticates them on the listeners that require it.

        Raises :exc:`OSError` if another program has taken an address meanwhile.
        """
        limits = self._limits
        request_bytes_max = min(limits.request_bytes_max, self._memory.budget.message_bytes)
        self._quotas = quotas
        self._sasl = sasl or Sasl({})
        self._shared = Shared(
            dispatch=Dispatch(
                apis,
                request_bytes_max=request_bytes_max,
                instruments=self._instruments,
                quotas=quotas,
                responses=self._memory.responses,
            ),
            memory=self._memory.requests,
            unsent=UnsentResponses(self._memory.budget.unsent_bytes),
            received=memoryview(bytearray(KAFKA_RECEIVE_BYTES)),
            request_bytes_max=request_bytes_max,
            idle_max_ms=limits.idle_max_ms,
            instruments=self._instruments,
            advice=AddressAdvice(
                {
                    listener.name: Address(listener.host, listener.port)
                    for listener in self.registered
                    if not listener.any_address
                },
                gateway=default_gateway,
            ),
            users=ConnectedUsers(quotas),
            yields_to_others=self._yields_to_others,
        )
        for listener in self._listeners:
            listener.listen()

    async def run(self) -> None:
        """Check the connections' timeouts, until cancelled."""
        loop = asyncio.get_running_loop()
        checked = loop.time()
        while True:
            await asyncio.sleep(KAFKA_SWEEP_INTERVAL_MS / 1000)
            now = loop.time()
            elapsed_ms, checked = round((now - checked) * 1000), now
            # A pause of the broker does not count towards a client's timeout.
            await self.check_timeouts(min(elapsed_ms, 2 * KAFKA_SWEEP_INTERVAL_MS))

    async def check_timeouts(self, elapsed_ms: int) -> None:
        """Close connections whose timeouts have expired; ``elapsed_ms`` is since the last check."""
        async for connection in paced(list(self._connections.values())):
            connection.check_timeouts(elapsed_ms)

    def end_revoked_logins(self, credentials: Credentials) -> None:
        """Close the connections whose passwords are no longer among ``credentials``."""
        for connection in list(self._connections.values()):
            connection.close_if_revoked(credentials)

    def suspend(self) -> None:
        """Drop all connections, and new ones until :meth:`resume`; clients use other brokers."""
        self._is_suspended = True
        for connection in list(self._connections.values()):
            connection.abort()

    def resume(self) -> None:
        """Accept connections again."""
        self._is_suspended = False

    def close(self) -> None:
        """Accept no more connections. Harmless if closed already."""
        for listener in self._listeners:
            listener.close()

    async def stop(self, *, grace_ms: int) -> None:
        """Accept no more connections, let requests finish within ``grace_ms``, and disconnect."""
        self.close()
        for connection in list(self._connections.values()):
            connection.finish()
        await self._wait_lost(grace_ms)
        for connection in list(self._connections.values()):
            connection.abort()
        await self._wait_lost(grace_ms)
        for listener in self._listeners:
            await listener.wait_closed()

    async def _wait_lost(self, timeout_ms: int) -> None:
        if waiting := [connection.lost for connection in self._connections.values()]:
            await asyncio.wait(waiting, timeout=timeout_ms / 1000)

    # --- Connections ---

    def _admit(self, listener: str, host: str) -> int | None:
        if self._is_suspended:
            return None
        if (
            len(self._admitted) >= self._connections_max
            or self._by_host[host] >= self._limits.connections_per_ip_max
            or self._exceeds_connection_rate(host)
        ):
            self._instruments.connection_refused(listener)
            return None
        number = self._next_number
        self._next_number += 1
        self._admitted[number] = _Admitted(listener, host)
        self._by_host[host] += 1
        self._count(listener, 1)
        return number

    def _exceeds_connection_rate(self, host: str) -> bool:
        """Whether an address opens connections faster than its quota allows; counts this one."""
        rate = None if self._quotas is None else self._quotas.connection_rate(host)
        if rate is None:
            return False
        if rate.wait_ms():
            return True
        rate.spend(1)
        return False

    def _release(self, number: int) -> None:
        admitted = self._admitted.pop(number, None)
        if admitted is None:
            return
        self._by_host[admitted.host] -= 1
        if not self._by_host[admitted.host]:
            del self._by_host[admitted.host]
        self._count(admitted.listener, -1)
        self._connections.pop(number, None)

    def _count(self, listener: str, change: int) -> None:
        self._by_listener[listener] += change
        self._instruments.connections_changed(listener, self._by_listener[listener])

    def _connect(self, connection: Connection, logged_in: Callable[[], None]) -> KafkaConnection:
        assert self._shared is not None
        if connection.listener in self._with_sasl:
            connection = replace(connection, sasl=SaslSession(self._sasl, logged_in))
        return KafkaConnection(self._shared, connection, made=self._made, gone=self._release)

    def _made(self, number: int, connection: KafkaConnection) -> None:
        self._connections[number] = connection
        if self._is_suspended:  # since it was admitted, during its TLS handshake
            asyncio.get_running_loop().call_soon(connection.abort)

    def _registered(self, listener: Listener) -> BrokerListener:
        config, address = listener.config, listener.address
        plain = BrokerListener(
            name=config.name,
            host=address.host,
            port=address.port,
            security_protocol=config.security_protocol,
        )
        if config.advertised is not None:
            return replace(plain, host=config.advertised.host, port=config.advertised.port)
        if address.is_wildcard:
            return replace(plain, host=self._machine, any_address=True)
        return plain


def _context(files: CertificateFiles, listener: KafkaListener) -> Current[ssl.SSLContext] | None:
    """Return a listener's TLS context, or ``None`` if it is plaintext."""
    # With SASL a client needs no certificate, as in Kafka.
    return files.of_port(asks_clients=not listener.has_sasl) if listener.is_encrypted else None
