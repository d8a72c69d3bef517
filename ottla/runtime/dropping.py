"""Drops the connections of this process's servers, without help from the code that serves them.

gRPC does not expose its sockets, so they are found among the process's descriptors, by their local
port. A connection is only shut down, not closed: its owner sees it end, and closes the descriptor.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from ottla.runtime.accepting import BACKLOG

_DESCRIPTORS: Final = "/dev/fd"


def drop_connections(ports: Collection[int]) -> None:
    """Drop all connections to ``ports``, also those not yet accepted. Safe on any thread.

    The ports keep listening. Their listening sockets must be non-blocking.
    """
    with suppress(OSError):  # no descriptor is free for the listing
        for descriptor in map(int, os.listdir(_DESCRIPTORS)):  # noqa: PTH208 -- numbers, not paths
            with suppress(OSError):  # not a socket, closed meanwhile, or the backlog is empty
                # Files are never duplicated, because closing one may wait for its disk.
                if _local_port(descriptor) in ports:
                    _drop(descriptor, ports)


def _drop(descriptor: int, ports: Collection[int]) -> None:
    duplicate = os.dup(descriptor)
    try:
        if _local_port(duplicate) in ports:  # the owner may have reused the number meanwhile
            _shut_down(socket.socket(fileno=duplicate))
    finally:
        os.close(duplicate)


def _shut_down(borrowed: socket.socket) -> None:
    try:
        if _is_connected(borrowed):
            borrowed.shutdown(socket.SHUT_RDWR)
        else:
            for _ in range(BACKLOG):
                borrowed.accept()[0].close()
    finally:
        borrowed.detach()


def _is_connected(borrowed: socket.socket) -> bool:
    try:
        borrowed.getpeername()
    except OSError:
        return False
    return True


def _local_port(descriptor: int) -> int | None:
    borrowed = socket.socket(fileno=descriptor)
    try:
        is_internet = borrowed.family in (socket.AF_INET, socket.AF_INET6)
        if is_internet and borrowed.type == socket.SOCK_STREAM:
            return int(borrowed.getsockname()[1])
        return None
    finally:
        borrowed.detach()
