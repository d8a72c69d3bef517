"""Checks that ports are available, and suggests free ones.

gRPC only reports that binding failed, without the reason, so each port is tested before anything
starts. If another program takes it in between, the user gets gRPC's message.

Several brokers on one machine use consecutive ports.
"""

import errno
import socket
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from typing import Final, NamedTuple

from ottla.cli.failure import CommandError
from ottla.common.config.addresses import PORT_MAX, Address
from ottla.common.runtime.listening import bind, places_of

ALTERNATIVES_MAX: Final = 100
"""Ports above the wanted one that are tried; with more taken, the system's choice will do."""

RESERVATION_TIMEOUT_S: Final = 0.1
"""The timeout of a connection within this machine, which only a firewall holds up."""


class Endpoint(NamedTuple):
    """A service that listens, and the option that lets it listen elsewhere."""

    what: str
    """``gRPC``, ``gRPC replication``, ``Kafka``, ``HTTP`` or ``schema registry``."""
    address: Address
    """The address of the first broker; port 0 stands for any port."""
    brokers: int = 1
    """How many brokers there are, each with the port after that of the one before."""
    by_flags: bool = True
    """Whether the command takes ``--host`` and ``--grpc-port``; if not, it takes settings."""
    listener: str = ""
    """The name of a listener, if it has one."""

    @property
    def option(self) -> str:
        """The flag or the setting that chooses its port."""
        name = self.what.lower()
        if self.by_flags:
            return f"--{name.replace(' ', '-')}-port"
        return "listeners" if self.what == "Kafka" else f"{name.replace(' ', '.')}.listen"

    def choice(self, address: Address) -> str:
        """Return the option that chooses ``address`` instead."""
        if not self.by_flags:
            return f"--set {self.option}={self.listener and f'{self.listener}://'}{address}"
        if address.host != self.address.host:
            return f"--host {address.host}"
        return f"{self.option} {address.port}"


def check_port(endpoint: Endpoint) -> None:
    """Raise :exc:`CommandError` with what to do unless all its ports can be listened on."""
    for address in _row(endpoint.address, endpoint.brokers):
        try:
            _bind(address)
        except OSError as error:
            raise CommandError(_advice(endpoint, address, error)) from error


def free_ports(host: str, count: int) -> list[int]:
    """Return different ports that were free, and that the system gives to nobody for a while.

    Raises :exc:`CommandError` if ``host`` is not an address of this machine.
    """
    try:
        with ExitStack() as held:
            probes = [held.enter_context(_listening(Address(host, 0))) for _ in range(count)]
            for probe in probes:
                _reserve(probe)
            return [_port(probe) for probe in probes]
    except OSError as error:
        endpoint = Endpoint("gRPC", Address(host, 0))
        raise CommandError(_advice(endpoint, endpoint.address, error)) from error


def _reserve(probe: socket.socket) -> None:
    """Leave a closed connection at its port, if that can be done.

    While the kernel remembers one (TIME_WAIT, a minute on Linux), it does not choose that port for
    another program or for an outgoing connection; a server that names it still gets it.
    """
    probe.settimeout(RESERVATION_TIMEOUT_S)
    with suppress(OSError), socket.socket(probe.family) as client:
        client.settimeout(RESERVATION_TIMEOUT_S)
        client.connect(probe.getsockname())
        probe.accept()[0].close()  # the end that closes first is the one that is remembered


def _row(first: Address, count: int) -> Iterable[Address]:
    return [first._replace(port=first.port + index) for index in range(count if first.port else 1)]


def _advice(endpoint: Endpoint, address: Address, error: OSError) -> str:
    match error.errno:
        case errno.EADDRINUSE:
            free = endpoint.choice(endpoint.address._replace(port=_free_port(endpoint)))
            if endpoint.brokers > 1:
                free += f" starts {endpoint.brokers} free ports"
            else:
                free += " is free"
            return (
                f"{endpoint.what} port {address.port} is already in use, perhaps by a running "
                f"Ottla; use that one, stop it, or choose another port: {free}, "
                f"{endpoint.choice(address._replace(port=0))} picks any free port"
            )
        case errno.EACCES:
            free_address = endpoint.address._replace(port=_free_port(endpoint, above=1023))
            return (
                f"{endpoint.what} port {address.port} requires root privileges; choose one from "
                f"1024 up, e.g. {endpoint.choice(free_address)}"
            )
        case errno.EADDRNOTAVAIL:
            return (
                f"{address.host} is not an address of this machine; choose another, "
                f"e.g. {endpoint.choice(address._replace(host='127.0.0.1'))}"
            )
        case _:
            return (
                f"cannot listen on {address} for {endpoint.what}: {error.strerror}; choose another "
                f"host, e.g. {endpoint.choice(address._replace(host='127.0.0.1'))}"
            )


def _free_port(endpoint: Endpoint, *, above: int | None = None) -> int:
    """Return the first port of a row that is free."""
    start = (endpoint.address.port if above is None else above) + 1
    for port in range(start, min(start + ALTERNATIVES_MAX, PORT_MAX - endpoint.brokers)):
        try:
            for address in _row(endpoint.address._replace(port=port), endpoint.brokers):
                _bind(address)
        except OSError:
            continue
        return port
    return _bind(endpoint.address._replace(port=0))


def _bind(address: Address) -> int:
    """Listen for a moment, and return the port."""
    with _listening(address) as probe:
        return _port(probe)


def _port(probe: socket.socket) -> int:
    port: int = probe.getsockname()[1]
    return port


def _listening(address: Address) -> socket.socket:
    # Where the broker can do without the port, it logs that itself.
    first = [place for place in places_of(address.host) if place.needed][:1]
    (probe,) = bind(first, address.port)
    try:
        probe.listen()
    except OSError:
        probe.close()
        raise
    return probe
