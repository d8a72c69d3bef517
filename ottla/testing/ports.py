"""Reserves ports for a test, even while no broker listens on them.

A port that was free a moment ago may be taken before a broker listens on it, especially with
parallel test workers or when a killed broker restarts. A socket that is bound to the port without
listening reserves it: clients are refused, and the system gives the port to no other program. Linux
still lets a server listen there if both use ``SO_REUSEADDR``, as servers do. On other systems the
port is only known to have been free.
"""

import contextlib
import errno
import os
import random
import socket
import sys
from itertools import chain
from typing import Final

HOST: Final = "127.0.0.1"

_PORTS: Final = range(14_000, 32_000)
"""None of those that systems give to outgoing connections."""

_CAN_HOLD: Final = sys.platform == "linux"


class HeldPort:
    """A loopback port, held until :meth:`release`."""

    def __init__(self) -> None:
        """Take one; :exc:`OSError` if there is none."""
        self._holder, self.port = _take()
        if _CAN_HOLD:
            # Not before it is ours alone: two that both set it could hold the same one.
            self._holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        else:
            self._holder.close()

    def listener(self) -> socket.socket:
        """Return a socket that is bound to it and can listen; the caller closes it."""
        bound = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        try:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            bound.bind((HOST, self.port))
        except OSError:
            bound.close()
            raise
        return bound

    def release(self) -> None:
        """Let others have it. Harmless a second time."""
        self._holder.close()

    def __repr__(self) -> str:
        return f"<HeldPort {self.port}>"


def _take() -> tuple[socket.socket, int]:
    # Each worker of pytest-xdist begins in a part of its own: a port that another one has released
    # may still be meant for a broker.
    share = len(_PORTS) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    first = share * int(worker) if worker.isdecimal() else 0
    start = (first + random.randrange(share)) % len(_PORTS)  # noqa: S311 -- few look at the same
    for port in chain(_PORTS[start:], _PORTS[:start]):
        holder = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
        with contextlib.suppress(OSError):
            holder.bind((HOST, port))
            return holder, port
        holder.close()
    raise OSError(errno.EADDRINUSE, f"every port in {_PORTS} is in use")
