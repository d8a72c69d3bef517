"""Disconnects a gRPC client that holds memory by not taking its response.

gRPC's Python server can neither cancel a call nor close a connection, and a status queues behind
the response that is not being read. So the connection's socket is looked up among the process's
descriptors and shut down; gRPC then cancels the calls on it and frees their messages.
"""

from __future__ import annotations

import asyncio
import os
import socket
import stat
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from ottla.grpc_api.callers import host_of
from ottla.grpc_common.errors import Context
from ottla.runtime.futures import may_go_unretrieved
from ottla.runtime.logging import Event, Severity, emit
from ottla.runtime.response_memory import Reservation

SLOW_READER_DISCONNECTED: Final = Event("grpc.slow_reader_disconnected", Severity.WARNING)
"""A client did not take its response in time, while other readers waited for that memory."""


def start_sending(reservation: Reservation, context: Context) -> None:
    """Start the time that the client of a call has to take the response."""
    reservation.sending(partial(_disconnect, context))


def _disconnect(context: Context) -> None:
    peer = context.peer()
    host, port = host_of(peer), peer.rpartition(":")[2]
    emit(SLOW_READER_DISCONNECTED, about=(host,), client=host)
    may_go_unretrieved(asyncio.get_running_loop().run_in_executor(None, _shut_down, host, port))


def _shut_down(host: str, port: str) -> None:
    peer = _address(host), int(port)
    for descriptor in map(int, os.listdir("/dev/fd")):  # noqa: PTH208 -- only numbers are needed
        with suppress(OSError):  # Closed meanwhile, or not connected.
            # Never a duplicate of a file: closing it would release the process's locks on it.
            if stat.S_ISSOCK(os.fstat(descriptor).st_mode):
                _shut_down_if_connected_to(peer, descriptor)


def _shut_down_if_connected_to(peer: tuple[object, int], descriptor: int) -> None:
    # A duplicate stays the same socket even if gRPC closes its descriptor and reuses the number.
    duplicate = os.dup(descriptor)
    try:
        connection = socket.socket(fileno=duplicate)
    except OSError:
        os.close(duplicate)
        raise
    with connection:
        if connection.family in {socket.AF_INET, socket.AF_INET6}:
            host, port, *_ = connection.getpeername()
            if (_address(host), port) == peer:
                connection.shutdown(socket.SHUT_RDWR)


def _address(host: str) -> IPv4Address | IPv6Address:
    address = ip_address(host.partition("%")[0])
    return getattr(address, "ipv4_mapped", None) or address
