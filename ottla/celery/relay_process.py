"""Starts and ends a relay (:mod:`ottla.celery.relay`), and exchanges frames with it."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from typing import Final
from weakref import WeakSet

from kombu.exceptions import ConnectionError as BrokerConnectionError

from ottla.celery import frames

EXIT_TIMEOUT_S: Final = 10
"""Longer than a share consumer waits for its last acknowledgements and for leaving."""

PROGRAM: Final = "ottla.celery.relay"

_sockets: Final[WeakSet[socket.socket]] = WeakSet()


class RelayProcess:
    """See above. Any thread may send. Methods raise kombu's ``ConnectionError`` if it has ended."""

    def __init__(self) -> None:
        self._socket, theirs = socket.socketpair()
        self._socket.settimeout(None)
        _sockets.add(self._socket)
        with theirs:
            self._process = subprocess.Popen(  # noqa: S603 -- our own program
                [sys.executable, "-P", "-m", PROGRAM],
                stdin=theirs.fileno(),
                env={**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
                start_new_session=True,
            )
        self._reader = frames.FrameReader()
        self._sending = threading.RLock()

    def fileno(self) -> int:
        """Return the descriptor that is readable when :meth:`receive` has something."""
        return self._socket.fileno()

    def send(self, frame: frames.Frame) -> None:
        """Send one frame."""
        try:
            with self._sending:
                self._socket.sendall(frames.encode(frame))
        except OSError as error:
            raise self._ended() from error

    def receive(self) -> Iterator[frames.Frame]:
        """Return the frames that have arrived, without waiting."""
        try:
            piece = self._socket.recv(frames.READ_BYTES, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return self._reader.frames()
        except OSError as error:
            raise self._ended() from error
        if not piece:
            raise self._ended()
        self._reader.feed(piece)
        return self._reader.frames()

    def close(self) -> None:
        """Have the unsettled tasks returned, and wait until the relay has disconnected."""
        if self.fileno() < 0:
            return
        with suppress(BrokerConnectionError):
            self.send(frames.Close())
        try:
            self._process.wait(EXIT_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        finally:
            self._socket.close()

    def _ended(self) -> Exception:
        error: Exception = BrokerConnectionError(
            f"the process that consumes from Ottla (pid {self._process.pid}) has ended; its "
            "unacknowledged tasks are delivered again"
        )
        return error


def _close_in_child() -> None:
    """A pool process that kept the socket open would hide its worker's death from the relay."""
    for inherited in list(_sockets):
        inherited.close()


os.register_at_fork(after_in_child=_close_in_child)
