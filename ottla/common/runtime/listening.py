"""Resolves a host to listening addresses, in the same way for every port of a broker.

==============================  ==================================================================
host                            listens at
==============================  ==================================================================
``0.0.0.0``, ``::``, ``*``      every address of the machine, IPv4 and IPv6
``127.0.0.1``, ``localhost``    this machine alone: at ``127.0.0.1`` and, where it has one, ``::1``
another name                    every address that it stands for and that the machine has
another address                 that one
==============================  ==================================================================

On many machines ``localhost`` resolves to ``::1`` first, and not every client falls back to
``127.0.0.1``. Libraries also differ: at ``0.0.0.0``, asyncio listens on IPv4 only and gRPC on both.
So hosts are resolved here, and libraries get numeric addresses.
"""

import errno
import socket
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from ottla.common.runtime.logging import Event, Severity, emit

NOT_AT_LOCALHOST: Final = Event("network.localhost_taken", Severity.WARNING)

EVERY_ADDRESS: Final = frozenset({"0.0.0.0", "::", "[::]", "*"})  # noqa: S104 -- recognised
_THIS_MACHINE: Final = frozenset({"127.0.0.1", "localhost"})
_NOT_HERE: Final = frozenset({errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT})


class Place(NamedTuple):
    """One address to listen at."""

    family: int
    host: str
    """As a number, with the zone of an IPv6 one if it has any."""
    needed: bool = True
    """Whether a port that is taken here is an error; if not, it is a warning."""

    def at(self, port: int) -> str:
        """Return ``host:port``."""
        return f"[{self.host}]:{port}" if ":" in self.host else f"{self.host}:{port}"


def places_of(host: str) -> Sequence[Place]:
    """Return where to listen for ``host``; asks the system's resolver for a name.

    Raises :exc:`OSError` if there is no such name.
    """
    if host in EVERY_ADDRESS:
        return [
            Place(socket.AF_INET6, "::") if _has_ipv6("::") else Place(socket.AF_INET, "0.0.0.0")  # noqa: S104 -- what was asked for
        ]
    if host.lower() in _THIS_MACHINE:
        second = [Place(socket.AF_INET6, "::1", needed=False)] if _has_ipv6("::1") else []
        return [Place(socket.AF_INET, "127.0.0.1"), *second]
    found = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    return list(dict.fromkeys(Place(family, _host(place)) for family, _, _, _, place in found))


def listen_at[T](
    places: Sequence[Place], port: int, listen: Callable[[Place, int], tuple[T, int]]
) -> tuple[list[T], int]:
    """Have ``listen`` take one port at all ``places``; return what it returned, and the port.

    ``listen`` returns the port that it took, which is a free one for 0, and raises :exc:`OSError`.
    The caller gives back what was taken before an error.
    """
    taken: list[T] = []
    missing: OSError | None = None
    for place in places:
        try:
            one, port = listen(place, port)
        except OSError as error:
            if error.errno in _NOT_HERE:
                missing = error
                continue
            if place.needed:
                raise
            emit(
                NOT_AT_LOCALHOST,
                address=place.at(port),
                advice="another program listens on this port at that address, and clients that "
                "connect to localhost may reach it instead; connect them to 127.0.0.1",
            )
        else:
            taken.append(one)
    if not taken:
        assert missing is not None, "nowhere to listen"
        raise missing
    return taken, port


def bind(places: Sequence[Place], port: int) -> list[socket.socket]:
    """Return sockets that have ``port`` at all ``places``, and do not listen yet.

    Port 0 is any free one, the same everywhere. Raises :exc:`OSError`, with nothing taken.
    """
    bound: list[socket.socket] = []

    def one(place: Place, wanted: int) -> tuple[socket.socket, int]:
        taken = _bound(place, wanted)
        bound.append(taken)
        return taken, taken.getsockname()[1]

    try:
        listen_at(places, port, one)
    except OSError:
        for taken in bound:
            taken.close()
        raise
    return bound


def _bound(place: Place, port: int) -> socket.socket:
    taken = socket.socket(place.family, socket.SOCK_STREAM)
    try:
        # A broker that starts again finds connections of its last process in the kernel.
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # What is accepted has this too: a peer that vanished is noticed.
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if place.family == socket.AF_INET6:
            taken.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, place.host != "::")
        taken.settimeout(0)
        taken.bind((place.host, port))
    except OSError:
        taken.close()
        raise
    return taken


def _has_ipv6(host: str) -> bool:
    try:
        _bound(Place(socket.AF_INET6, host), 0).close()
    except OSError:
        return False
    return True


def _host(place: Sequence[object]) -> str:
    host, *_, zone = place
    # Only IPv6 addresses have four parts, the last of which names the network of a local one.
    is_zoned = len(place) == 4 and zone and "%" not in str(host)  # noqa: PLR2004
    return f"{host}%{zone}" if is_zoned else str(host)
