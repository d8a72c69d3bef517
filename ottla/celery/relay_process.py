"""Starts and ends a process's relay (:mod:`ottla.celery.relay`), and exchanges frames with it.

Sockets and locks are created when they are needed, so that gevent's replacements apply.
"""

import atexit
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Final
from weakref import WeakSet, finalize

from celery import signals
from kombu.exceptions import ConnectionError as BrokerConnectionError

from ottla.celery import frames
from ottla.client import host_process
from ottla.model.errors import InvalidConfigError

EXIT_TIMEOUT_S: Final = 10
"""Longer than a share consumer waits for its last acknowledgements and for leaving."""

PROGRAM: Final = "ottla.celery.relay"

_CALLS_MAX: Final = 128
"""Concurrent calls, each with a socket. More greenlets than that take turns."""

_RESPONSE_TIMEOUT_S: Final = 900
"""The relay's own timeouts are far shorter, so it is stopped or stuck."""

_read: Final = import_module(os.name).read
"""eventlet replaces ``os.read`` by one that waits."""

_sockets: Final[WeakSet[socket.socket]] = WeakSet()
_relays: Final[dict[int, RelayProcess]] = {}
"""By process id, because a forked child needs its own."""
_starting: Final = host_process.ProcessLock()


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
        """Return the descriptor that is readable when :meth:`receive` has something.

        It is negative in the child of a fork.
        """
        host_process.notice_fork()
        return self._socket.fileno()

    def send(self, frame: frames.Frame) -> None:
        """Send one frame."""
        host_process.notice_fork()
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
                piece = _read(self.fileno(), frames.READ_BYTES)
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
        python = _interpreter()
        ours, theirs = socket.socketpair()
        super().__init__(ours)
        self._new_links, their_links = socket.socketpair()
        _sockets.add(self._new_links)
        with theirs, their_links:
            self._process = subprocess.Popen(  # noqa: S603 -- our own program
                [python, "-P", "-m", PROGRAM, str(their_links.fileno())],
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
        host_process.notice_fork()
        pid = os.getpid()
        with _starting():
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
                while (result := next(link.receive(waits=True), None)) is None:
                    pass
            except BaseException:  # also a task's time limit, after which the response still comes
                link.abandon()
                raise
            self._idle.append(link)
            assert isinstance(result, frames.Result)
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


def _interpreter() -> str:
    """In a server that embeds Python, ``sys.executable`` is that server, or another Python."""
    if not hasattr(socket, "send_fds"):
        raise InvalidConfigError(
            "Celery's workers, rpc:// results and remote control need Unix with Ottla; run them "
            "on Linux, macOS or WSL"
        )
    name = f"python{sys.version_info.major}.{sys.version_info.minor}{sys.abiflags}"
    own = [Path(sys.executable)] if Path(sys.executable or "").name.startswith("python") else []
    places = [Path(sys.exec_prefix, "bin", name), *own, Path(sys.base_exec_prefix, "bin", name)]
    for place in places:
        if os.access(place, os.X_OK):
            return str(place)
    raise InvalidConfigError(
        f"Celery receives messages through a child process, but {places[0]} does not exist; "
        "specify the application's virtual environment in the server's settings (uWSGI: --home)"
    )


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


def _close_first_at_exit(**_: object) -> None:
    """After SIGHUP, an exit handler of Celery replaces the process, and earlier ones never run."""
    atexit.register(RelayProcess.close_shared)


host_process.after_fork.append(_close_in_child)
signals.worker_shutdown.connect(_close_first_at_exit)
atexit.register(RelayProcess.close_shared)
