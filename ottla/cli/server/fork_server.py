"""Forks brokers on request, for tests, whose own process has threads and cannot fork.

Each broker is a fork of this process, by :mod:`ottla.cli.server.forked_child`, that continues as
the ``ottla`` command with the requested arguments.

Requests arrive on standard input, a socket. Each is one byte with four descriptors: a file with the
command, the broker's standard output and error, and its *line*, a socket that reports the process
id and later the exit status. A broker is reaped only after the client has closed its line, so the
client cannot signal a process that has reused the id.

When standard input closes, the client has exited, and all brokers are killed. If this process is
killed, the kernel kills them.
"""

import ctypes
import gc
import json
import os
import selectors
import signal
import socket
import sys
from typing import Any, Final, NamedTuple

from ottla.cli.server.forked_child import fork, import_broker

DESCRIPTORS: Final = 4
"""Of one request: what to start, output, errors, line."""

SHUTDOWN: Final = b""
_PR_SET_PDEATHSIG: Final = 1


class _Start(NamedTuple):
    """A broker to be."""

    arguments: list[str]
    environment: dict[str, str]
    directory: str


class _ForkServer:
    """Forks brokers, until its client is gone."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._selector = selectors.DefaultSelector()
        self._lines: dict[int, socket.socket] = {}
        """By process id."""
        self._reported: set[int] = set()
        """Those whose end was reported."""
        self._woken, self._wake = socket.socketpair()
        for end in (self._woken, self._wake):
            end.settimeout(0)

    def run(self) -> _Start | None:
        """Return in each process forked what it is to start, and here at the end nothing."""
        signal.set_wakeup_fd(self._wake.fileno())
        signal.signal(signal.SIGCHLD, lambda *_: None)
        self._selector.register(self._control, selectors.EVENT_READ)
        self._selector.register(self._woken, selectors.EVENT_READ)
        while True:
            for key, _ in self._selector.select():
                if key.fileobj is self._control:
                    message, descriptors, _, _ = socket.recv_fds(self._control, 1, DESCRIPTORS)
                    if message == SHUTDOWN:
                        self._end()
                        return None
                    if (start := self._fork(*descriptors)) is not None:
                        return start
                elif key.fileobj is self._woken:
                    self._woken.recv(4096)
                    self._tell_ends()
                else:
                    self._reap(key.data)

    def _fork(self, request: int, output: int, errors: int, line: int) -> _Start | None:
        with open(request, encoding="utf-8") as file:
            file.seek(0)
            start = _Start(**json.load(file))
        parent = os.getpid()
        pid = fork(os.open(os.devnull, os.O_RDONLY), output, errors)
        if pid == 0:
            self._leave()
            os.close(line)
            _die_with(parent)
            return start
        self._lines[pid] = socket.socket(fileno=line)
        self._selector.register(self._lines[pid], selectors.EVENT_READ, pid)
        self._report(pid, pid)
        return None

    def _leave(self) -> None:
        """Have nothing of this process in the one that was forked from it."""
        self._selector.close()
        for own in (self._control, self._woken, self._wake, *self._lines.values()):
            own.close()

    def _tell_ends(self) -> None:
        for pid in self._lines.keys() - self._reported:
            ended = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            if ended is not None:
                self._reported.add(pid)
                by_itself = ended.si_code == os.CLD_EXITED
                self._report(pid, ended.si_status if by_itself else -ended.si_status)

    def _report(self, pid: int, number: int) -> None:
        try:
            self._lines[pid].sendall(b"%d" % number)
        except OSError:
            # There is no reader; the end of the line will be noticed.
            return

    def _reap(self, pid: int) -> None:
        """The client has closed this broker's line."""
        self._selector.unregister(self._lines[pid])
        self._lines.pop(pid).close()
        self._reported.discard(pid)
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)

    def _end(self) -> None:
        for pid in list(self._lines):
            self._reap(pid)
        signal.set_wakeup_fd(-1)
        self._leave()


def _die_with(parent: int) -> None:
    """Have the kernel kill this process when its parent dies."""
    libc: Any = ctypes.CDLL(None)
    libc.prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
    if os.getppid() != parent:
        sys.exit(1)  # it died before the kernel knew


def main() -> None:
    """Serve requests; in each process forked, run the broker."""
    import_broker()
    from ottla.common.wire.codec import request_class  # noqa: PLC0415 -- after the lean imports
    from ottla.common.wire.messages.catalogue import APIS  # noqa: PLC0415

    for api_key in APIS:  # which each broker would otherwise import at its first requests
        request_class(api_key)
    gc.freeze()
    control = socket.socket(fileno=os.dup(0))
    start = _ForkServer(control).run()
    if start is None:
        return
    os.chdir(start.directory)
    os.environ.clear()
    os.environ.update(start.environment)
    sys.argv = ["ottla", *start.arguments]
    from ottla.cli.main import main as run_command  # noqa: PLC0415 -- imported by now

    run_command()


if __name__ == "__main__":
    main()
