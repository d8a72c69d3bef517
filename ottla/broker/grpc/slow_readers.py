"""Disconnects a gRPC client that holds memory by not taking its response.

gRPC's Python server can neither cancel a call nor close a connection, and a status queues behind
the response that is not being read. So the connection's socket is looked up among the process's
descriptors and shut down; gRPC then cancels the calls on it and frees their messages.
"""

import asyncio
from functools import partial
from typing import Final

from ottla.broker.grpc.callers import address_of
from ottla.common.grpc.errors import Context
from ottla.common.runtime.dropping import Ends, drop_where
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.response_memory import Reservation

SLOW_READER_DISCONNECTED: Final = Event("grpc.slow_reader_disconnected", Severity.WARNING)
"""A client did not take its response in time, while other readers waited for that memory."""


def start_sending(reservation: Reservation, context: Context) -> None:
    """Start the time that the client of a call has to take the response."""
    reservation.sending(partial(_disconnect, context))


def _disconnect(context: Context) -> None:
    peer = Ends.of(0, address_of(context.peer()))
    emit(SLOW_READER_DISCONNECTED, about=(peer.peer_ip,), client=peer.peer_ip)
    dropping = partial(drop_where, lambda ends: ends._replace(local_port=0) == peer)
    may_go_unretrieved(asyncio.get_running_loop().run_in_executor(None, dropping))
