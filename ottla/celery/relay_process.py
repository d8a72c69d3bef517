"""Starts and ends a process's relay (:mod:`ottla.celery.relay`), and exchanges frames with it.

Sockets and locks are created when they are needed, so that gevent's replacements apply.
"""

from __future__ import annotations

import atexit
import os
import posix
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from typing import Final
from weakref import WeakSet, finalize

from kombu.exceptions import ConnectionError as BrokerConnectionError
from kombu.exceptions import OperationalError

from ottla.celery import frames
from ottla.celery._internal.requests import Publish

EXIT_TIMEOUT_S: Final = 10
"""Longer than a share consumer waits for its last acknowledgements and for leaving."""

PROGRAM: Final = "ottla.celery.relay"

_CALLS_MAX: Final = 128
"""Concurrent calls, each with a socket. More greenlets than that take turns."""

_RESPONSE_TIMEOUT_S: Final = 900
"""The relay's own timeouts are far shorter, so it is stopped or stuck."""

_sockets: Final[WeakSet[socket.socket]] = WeakSet()
_relays: Final[dict[int, RelayProcess]] = {}
_starting: Final[dict[int, threading.RLock]] = {}
"""Both by process id, because a forked child needs its own."""


class RelayLink:
    """A socket to the relay. Any thread may send.

    Methods raise kombu's ``ConnectionError`` if the relay has ended.
    """

    def __init__(self, ours: socket.socket) -> None:
        self._socket = ours
        self._socket.settimeout(_RESPONSE_TIMEOUT_S)  # also makes its descriptor non-blocking
        _sockets.add(ours)
        finalize(self, ours.close).atexit = False  # kombu does not close pooled connections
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
            raise _ended() from error

    def receive(self, *, waits: bool = False) -> Iterator[frames.Frame]:
        """Return the frames that have arrived, after waiting for some bytes if ``waits``."""
        try:
            if waits:
                piece = self._socket.recv(frames.READ_BYTES)
            else:
                piece = posix.read(self.fileno(), frames.READ_BYTES)  # eventlet's os.read waits
        except BlockingIOError:
            return self._reader.frames()
        except OSError as error:
            raise _ended() from error
        if not piece:
            raise _ended()
        self._reader.feed(piece)
        return self._reader.frames()

    def close(self) -> None:
        """Have the unsettled tasks returned, and wait until the relay has done that."""
        with suppress(BrokerConnectionError, OSError), self._socket:
            self._socket.settimeout(EXIT_TIMEOUT_S)
            self.send(frames.Close())
            while self._socket.recv(frames.READ_BYTES):
                pass

    def hang_up(self) -> None:
        """End the connection, but keep the descriptor, which an event loop may be watching."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def abandon(self) -> None:
        """Close the socket without waiting."""
        self._socket.close()


class RelayProcess(RelayLink):
    """A relay, and the first socket to it."""

    def __init__(self) -> None:
        ours, theirs = socket.socketpair()
        super().__init__(ours)
        self._new_links, their_links = socket.socketpair()
        _sockets.add(self._new_links)
        with theirs, their_links:
            self._process = subprocess.Popen(  # noqa: S603 -- our own program
                [sys.executable, "-P", "-m", PROGRAM, str(their_links.fileno())],
                stdin=theirs.fileno(),
                pass_fds=[their_links.fileno()],
                env={**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
                start_new_session=True,
            )
        self._links: WeakSet[RelayLink] = WeakSet()
        self._idle: list[RelayLink] = []
        self._calls = threading.BoundedSemaphore(_CALLS_MAX)

    @classmethod
    def shared(cls) -> RelayProcess:
        """Return this process's relay, after starting it if it is not running."""
        pid = os.getpid()
        with _starting.get(pid) or _starting.setdefault(pid, threading.RLock()):
            relay = _relays.get(pid)
            if relay is None or relay._process.poll() is not None:  # noqa: SLF001
                cls.close_shared()
                relay = _relays[pid] = cls()
            return relay

    @staticmethod
    def is_shared() -> bool:
        """Return whether this process has started a relay."""
        return os.getpid() in _relays

    @staticmethod
    def close_shared() -> None:
        """End this process's relay, if it has one."""
        if (relay := _relays.pop(os.getpid(), None)) is not None:
            relay.close()

    def link(self) -> RelayLink:
        """Return a new socket to the relay."""
        ours, theirs = socket.socketpair()
        link = RelayLink(ours)
        try:
            with theirs, self._sending:
                socket.send_fds(self._new_links, [b"+"], [theirs.fileno()])
        except OSError as error:
            link.abandon()
            raise _ended() from error
        self._links.add(link)
        return link

    def serves(self, link: RelayLink) -> bool:
        """Return whether a socket leads to this relay, and not to an earlier one."""
        return link in self._links

    def call(self, call: frames.Call) -> frames.Result:
        """Return the relay's response."""
        with self._calls:
            try:
                link = self._idle.pop()
            except IndexError:
                link = self.link()
            try:
                link.send(call)
                result = _response(link, call)
            except BaseException:  # also a task's time limit, after which the response still comes
                link.abandon()
                raise
            self._idle.append(link)
            return result

    def close(self) -> None:
        """Have the unsettled tasks returned, and wait until the relay has disconnected."""
        if self.fileno() < 0:
            return
        while self._idle:
            self._idle.pop().abandon()
        self._new_links.close()
        super().close()
        for link in list(self._links):
            link.hang_up()
        try:
            self._process.wait(EXIT_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


def _response(link: RelayLink, call: frames.Call) -> frames.Result:
    try:
        while (result := next(link.receive(waits=True), None)) is None:
            pass
    except BrokerConnectionError as error:
        if isinstance(call.request, Publish):
            raise OperationalError(
                "the process that publishes to Ottla has ended, and the message may be stored; "
                "send it again only if a duplicate is acceptable"
            ) from error
        raise
    assert isinstance(result, frames.Result)
    return result


def _ended() -> Exception:
    error: Exception = BrokerConnectionError(
        "the child process that connects to Ottla has ended; its unacknowledged tasks are "
        "delivered again"
    )
    return error


def _close_in_child() -> None:
    """A pool process that kept the socket open would hide its worker's death from the relay."""
    for inherited in list(_sockets):
        inherited.close()


os.register_at_fork(after_in_child=_close_in_child)
atexit.register(RelayProcess.close_shared)
