"""Forks brokers from a process that has imported their modules.

Imports account for most of a broker's start-up time and idle memory, and forks share them.
:func:`fork` must be called while no thread or event loop runs. So a supervisor calls it only at its
start, and a restarted broker is a new program. Tests, which start brokers at any time, have it
called by :mod:`ottla.cli.server.fork_server`.

Linux only: macOS does not support forking a process that has loaded its frameworks.
"""

import asyncio
import os
import signal
import sys
from collections.abc import Sequence
from typing import BinaryIO

from ottla.cli.server.lean_imports import lean_imports


class ForkedChild:
    """What the supervisor uses of :class:`asyncio.subprocess.Process`, after :meth:`connect`."""

    def __init__(self, pid: int, *, stdin: int, stdout: int, stderr: int) -> None:
        """Take over the parent's ends of its pipes."""
        self.pid = pid
        self.stdin: BinaryIO = os.fdopen(stdin, "wb", buffering=0)
        self._outputs = [os.fdopen(end, "rb", buffering=0) for end in (stdout, stderr)]
        self.stdout: asyncio.StreamReader | None = None
        self.stderr: asyncio.StreamReader | None = None
        self.returncode: int | None = None

    async def connect(self) -> None:
        """Read what it writes on the running event loop."""
        self.stdout, self.stderr = [await _reader_of(pipe) for pipe in self._outputs]

    async def wait(self) -> int:
        """Return its exit status, or the negative number of the signal that ended it."""
        # Its number stays taken until the next line, so that `kill` cannot meet another process.
        await asyncio.to_thread(os.waitid, os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)
        _, status = os.waitpid(self.pid, 0)  # noqa: ASYNC222 -- it has ended
        self.returncode = os.waitstatus_to_exitcode(status)
        self.stdin.close()
        return self.returncode

    def kill(self) -> None:
        """``kill -9``, unless it has ended."""
        if self.returncode is None:
            os.kill(self.pid, signal.SIGKILL)

    def terminate(self) -> None:
        """Send SIGTERM, unless it has ended."""
        if self.returncode is None:
            os.kill(self.pid, signal.SIGTERM)

    def discard(self) -> None:
        """Kill it and wait for that, instead of :meth:`connect`."""
        self.kill()
        os.waitpid(self.pid, 0)
        self.let_go()

    def let_go(self) -> None:
        """Close its pipes. A sibling must, or the child's input would never end."""
        for pipe in (self.stdin, *self._outputs):
            pipe.close()


def import_broker() -> None:
    """Import the modules that the forks share."""
    with lean_imports():  # also so that collections in the brokers do not copy these pages
        import ottla.cli.server.broker  # noqa: PLC0415 -- for the forks
        import ottla.cli.server.run_broker  # noqa: F401, PLC0415


def fork(stdin: int, stdout: int, stderr: int) -> int:
    """Return the child's process id, and 0 in it; :exc:`OSError` if the system refuses.

    The descriptors become its standard streams, and are closed here. It has a process group of its
    own, and takes signals as a new program does.
    """
    sys.stdout.flush()
    sys.stderr.flush()
    pid = os.fork()
    for number, end in enumerate((stdin, stdout, stderr)):
        if not pid:
            os.dup2(end, number)
        os.close(end)
    if not pid:
        os.setpgid(0, 0)
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
    return pid


def fork_with_pipes(siblings: Sequence[ForkedChild]) -> ForkedChild | None:
    """Return a child whose standard streams are pipes, and ``None`` in it."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # while it is ignored, no exit status is kept
    reads, stdin = os.pipe()
    stdout, prints = os.pipe()
    stderr, complains = os.pipe()
    child = ForkedChild(fork(reads, prints, complains), stdin=stdin, stdout=stdout, stderr=stderr)
    if child.pid:
        return child
    for other in (child, *siblings):
        other.let_go()
    return None


async def _reader_of(pipe: BinaryIO) -> asyncio.StreamReader:
    reader = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
    return reader
