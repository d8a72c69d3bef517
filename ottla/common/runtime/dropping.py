"""Drops connections of this process, without help from the code that serves them.

gRPC does not expose its sockets, so they are found among the process's descriptors, by their
addresses. A connection is only shut down, not closed: its owner sees it end, and closes the
descriptor. Everything here is safe on any thread, and takes time for each descriptor.
"""

import os
import socket
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from ipaddress import ip_address
from typing import Any, Final, NamedTuple

from ottla.common.runtime.accepting import BACKLOG

_DESCRIPTORS: Final = "/dev/fd"


class Ends(NamedTuple):
    """The addresses of a TCP socket; a listening one has no peer."""

    local_port: int
    peer_ip: str = ""
    peer_port: int = 0

    @classmethod
    def of(cls, local_port: int, peer: tuple[Any, ...]) -> Ends:
        """Return them with one spelling for each IP address."""
        address = ip_address(peer[0].partition("%")[0])
        return cls(local_port, str(getattr(address, "ipv4_mapped", None) or address), peer[1])


def drop_connections(ports: Collection[int]) -> None:
    """Drop all connections to ``ports``, also those not yet accepted.

    The ports keep listening. Their listening sockets must be non-blocking.
    """
    with suppress(OSError):  # no descriptor is free for the listing
        drop_where(lambda ends: ends.local_port in ports)


def descriptor_count() -> int:
    """Return how many descriptors are open. Raises :exc:`OSError` if they cannot be listed."""
    return len(os.listdir(_DESCRIPTORS))  # noqa: PTH208 -- numbers, not paths


def drop_where(is_dropped: Callable[[Ends], bool]) -> None:
    """Ask once about each TCP socket. Raises :exc:`OSError` if they cannot be listed."""
    for descriptor in map(int, os.listdir(_DESCRIPTORS)):  # noqa: PTH208 -- numbers, not paths
        with suppress(OSError):  # not a socket, closed meanwhile, or the backlog is empty
            # Files are never duplicated, because closing one may wait for its disk.
            if (ends := _ends_of(descriptor)) is not None and is_dropped(ends):
                _drop(descriptor, ends)


def _drop(descriptor: int, ends: Ends) -> None:
    duplicate = os.dup(descriptor)
    try:
        if _ends_of(duplicate) != ends:
            return  # the owner has reused the number meanwhile
        with _borrowed(duplicate) as borrowed:
            if ends.peer_ip:
                borrowed.shutdown(socket.SHUT_RDWR)
            else:
                for _ in range(BACKLOG):
                    borrowed.accept()[0].close()
    finally:
        os.close(duplicate)


def _ends_of(descriptor: int) -> Ends | None:
    with _borrowed(descriptor) as borrowed:
        is_internet = borrowed.family in (socket.AF_INET, socket.AF_INET6)
        if not is_internet or borrowed.type != socket.SOCK_STREAM:
            return None
        port = borrowed.getsockname()[1]
        try:
            return Ends.of(port, borrowed.getpeername())
        except OSError:
            return Ends(port)


@contextmanager
def _borrowed(descriptor: int) -> Iterator[socket.socket]:
    borrowed = socket.socket(fileno=descriptor)
    try:
        yield borrowed
    finally:
        borrowed.detach()
