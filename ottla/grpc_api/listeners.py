"""The broker's gRPC listeners: usually one, or one per client network.

A gRPC method cannot tell on which port it was called. So each listener is a separate server that
knows its name and returns the matching addresses. The services for clients are the same on all;
only the inter-broker listener has the services that brokers call.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from ottla.config.addresses import Address
from ottla.config.listeners import GrpcListener
from ottla.model.image import GrpcEndpoint


class Server(Protocol):
    """Serves one listener: a ``GrpcServer``, or the replication port."""

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: a free one for 0. Raises :exc:`OSError`."""

    async def announce(self, *, serving: bool) -> None:
        """Set in the health service whether requests are accepted."""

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
    ) -> None:
        """``make`` returns the server of a listener; ``machine`` is this one's name for others."""
        self._listeners = listeners
        self._servers = [make(listener) for listener in listeners]
        self._machine = machine
        self._addresses: list[Address] = []

    @property
    def address(self) -> Address:
        """Where the first listener listens, once started."""
        return self._addresses[0]

    @property
    def advertised(self) -> Address:
        """The address that its clients and other brokers get."""
        return self._advertised[0]

    def addresses_of(self, listener: GrpcListener) -> tuple[Address, Address]:
        """Return where a listener listens and what it advertises, once started."""
        index = self._listeners.index(listener)
        return self._addresses[index], self._advertised[index]

    @property
    def registered(self) -> tuple[GrpcEndpoint, ...]:
        """The listeners with a name, to register with the cluster."""
        return tuple(
            GrpcEndpoint(listener.name, *address)
            for listener, address in zip(self._listeners, self._advertised, strict=True)
            if listener.name
        )

    async def start(self) -> None:
        """Listen everywhere, or raise :exc:`OSError` and listen nowhere."""
        for listener, server in zip(self._listeners, self._servers, strict=True):
            try:
                port = await server.start(*listener.listen)
            except OSError:
                for started in self._servers[: len(self._addresses)]:
                    await started.stop(grace_s=0)
                raise
            self._addresses.append(listener.listen._replace(port=port))

    async def announce(self, *, serving: bool) -> None:
        """Set in the health service whether requests are accepted."""
        for server in self._servers:
            await server.announce(serving=serving)

    async def stop(self, *, grace_s: float) -> None:
        """Refuse new calls, wait up to ``grace_s`` for those under way, and close the ports."""
        await asyncio.gather(*(server.stop(grace_s=grace_s) for server in self._servers))

    @property
    def _advertised(self) -> list[Address]:
        return [
            listener.advertised
            or (address._replace(host=self._machine) if address.is_wildcard else address)
            for listener, address in zip(self._listeners, self._addresses, strict=True)
        ]
