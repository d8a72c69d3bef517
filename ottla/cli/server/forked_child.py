"""A broker process forked from ``ottla up``, with its modules already imported.

Imports account for most of a broker's start-up time and idle memory, and forks share them. Brokers
are forked only at the start, before an event loop exists; a restarted broker is a new program.

Linux only: macOS does not support forking a process that has loaded its frameworks.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import Sequence
from typing import BinaryIO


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


def fork(siblings: Sequence[ForkedChild]) -> ForkedChild | None:
    """Return the child here, and ``None`` in it; :exc:`OSError` if the system refuses.

    It has a process group of its own, pipes as its standard streams, and takes signals as a new
    program does.
    """
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # while it is ignored, no exit status is kept
    reads, stdin = os.pipe()
    stdout, prints = os.pipe()
    stderr, complains = os.pipe()
    sys.stdout.flush()
    sys.stderr.flush()
    child = ForkedChild(os.fork(), stdin=stdin, stdout=stdout, stderr=stderr)
    for number, end in enumerate((reads, prints, complains)):
        if not child.pid:
            os.dup2(end, number)
        os.close(end)
    if child.pid:
        return child
    for other in (child, *siblings):
        other.let_go()
    os.setpgid(0, 0)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    return None


async def _reader_of(pipe: BinaryIO) -> asyncio.StreamReader:
    reader = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), pipe)
    return reader
