"""A broker's event loop: uvloop, with a remedy for a stall of gRPC under load.

gRPC's polling thread writes a byte to a socket for each event. The loop then handles all events,
but reads only one byte. So bytes pile up while a busy loop has more events than iterations. Linux
blocks the thread at about 280 bytes, until three quarters are read. Those 200 iterations can take
seconds, in which the broker receives nothing from its peers, although its loop is responsive.
"""

import socket
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import uvloop

_GRPC_POLLER: Final = "PollerCompletionQueue"
"""If grpcio renames this class, brokers run without the remedy, and a test fails."""

_WAKE_UPS_MAX: Final = 4_096


class BrokerLoop(uvloop.Loop):
    """Discards gRPC's surplus wake-ups."""

    def add_reader(self, fd: Any, callback: Callable[..., Any], *args: Any) -> None:  # type: ignore[override]  # noqa: ANN401
        if isinstance(fd, socket.socket) and _GRPC_POLLER in repr(callback):
            callback = partial(_wake_once, fd, callback)
        super().add_reader(fd, callback, *args)


def _wake_once(
    wake_ups: socket.socket, handle_events: Callable[..., object], *args: object
) -> None:
    """Leave one byte, which gRPC expects. An event is queued before its byte, so none is missed."""
    if surplus := len(wake_ups.recv(_WAKE_UPS_MAX, socket.MSG_PEEK)[1:]):
        wake_ups.recv(surplus)
    handle_events(*args)
