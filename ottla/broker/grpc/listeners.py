"""The broker's gRPC listeners: usually one, or one per client network.

A gRPC method cannot tell on which port it was called. So each listener is a separate server that
knows its name and returns the matching addresses. The services for clients are the same on all;
only the inter-broker listener has the services that brokers call.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Final, Protocol

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import (
    REPLICATION_LISTEN,
    REPLICATION_NAMES,
    GrpcListener,
)
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.image import GrpcEndpoint

REPLICATION_PORT_TAKEN: Final = Event("replication.port_taken", Severity.WARNING)


class Server(Protocol):
    """Serves one listener: a ``GrpcServer``, or the replication port."""

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: a free one for 0. Raises :exc:`OSError`."""

    async def announce(self, *, serving: bool) -> None:
        """Tell the health service whether requests are accepted."""

    async def stop(self, *, grace_s: float) -> None:
        """Reject new calls, wait up to ``grace_s`` for those under way, and close the port."""


class GrpcListeners:
    """The servers of all gRPC listeners of one broker."""

    def __init__(
        self,
        listeners: Sequence[GrpcListener],
        make: Callable[[GrpcListener], Server],
        *,
        machine: str,
        watch: Callable[[], Coroutine[object, object, None]] | None = None,
    ) -> None:
        """``make`` returns the server of a listener; ``machine`` is this one's name for others.

        ``watch`` runs for as long as the servers do.
        """
        self._watch = watch
        self._watching: asyncio.Task[None] | None = None
        self._servers = {listener: make(listener) for listener in listeners}
        self._machine = machine
        self.addresses: Final[dict[GrpcListener, Address]] = {}
        """Where each listens, once started. A replication port that was taken is missing."""

    @property
    def address(self) -> Address:
        """Where the first listener listens, once started."""
        return next(iter(self.addresses.values()))

    @property
    def advertised(self) -> Address:
        """The address that its clients and other brokers get."""
        return self._advertised(next(iter(self.addresses)))

    def addresses_of(self, listener: GrpcListener) -> tuple[Address, Address]:
        """Return where a listener listens and what it advertises, once started."""
        return self.addresses[listener], self._advertised(listener)

    @property
    def registered(self) -> tuple[GrpcEndpoint, ...]:
        """The listeners with a name, to register with the cluster."""
        return tuple(
            GrpcEndpoint(listener.name, *self._advertised(listener))
            for listener in self.addresses
            if listener.name
        )

    async def start(self) -> None:
        """Listen everywhere, or raise :exc:`OSError` and listen nowhere.

        A broker does without its replication port, because followers can use the gRPC port.
        """
        for listener, server in self._servers.items():
            try:
                port = await server.start(*listener.listen)
            except OSError as error:
                if listener.name in REPLICATION_NAMES:
                    _warn_of_taken_port(listener.listen, error)
                    continue
                for started in self.addresses:
                    await self._servers[started].stop(grace_s=0)
                raise
            self.addresses[listener] = listener.listen._replace(port=port)
        if self._watch is not None:
            self._watching = asyncio.create_task(self._watch())

    async def announce(self, *, serving: bool) -> None:
        """Tell the health service of each listener whether requests are accepted."""
        for server in self._servers.values():
            await server.announce(serving=serving)

    async def stop(self, *, grace_s: float) -> None:
        """Refuse new calls, wait up to ``grace_s`` for those under way, and close the ports."""
        if self._watching is not None and self._watching.cancel():
            await asyncio.wait([self._watching])
        await asyncio.gather(*(server.stop(grace_s=grace_s) for server in self._servers.values()))

    def _advertised(self, listener: GrpcListener) -> Address:
        address = self.addresses[listener]
        return listener.advertised or (
            address._replace(host=self._machine) if address.is_wildcard else address
        )


def _warn_of_taken_port(address: Address, error: OSError) -> None:
    emit(
        REPLICATION_PORT_TAKEN,
        reason=f"cannot listen on {address} ({error.strerror or error}), so followers use the "
        f"slower gRPC port; set {REPLICATION_LISTEN} to a free port, and restart the broker",
    )
