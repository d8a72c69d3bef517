"""A child process of a broker, which exchanges lines with it on standard input and output.

It is not started by the event loop. uvloop calls ``fork``, which runs gRPC's fork handlers; with
calls under way, about one child in sixty then crashes before it executes its program.
:mod:`subprocess` uses ``vfork`` on Linux, which runs no handlers.
"""

import asyncio
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Self

from ottla.common.runtime.idle_class import StarvationWatch, idle_cpu_use

NICENESS: Final = 5
"""Added to the broker's. Beside a busy broker, a child gets a quarter of a processor."""

_EXIT_POLL_S: Final = 0.005


def describe_exit(status: int) -> str:
    """Return how a process with this ``returncode`` ended, as the predicate of a sentence."""
    if status < 0:
        return f"was killed by {signal.Signals(-status).name}"
    return f"exited with status {status}"


class ChildProcess:
    """See the module. Used on the event loop."""

    def __init__(
        self,
        process: subprocess.Popen[bytes],
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self._process = process
        self._reader = reader
        self._writer = writer
        self.pid: Final = process.pid
        self._watch = StarvationWatch(lambda: idle_cpu_use(process.pid))
        self._reaper: threading.Thread | None = None

    @classmethod
    async def start(cls, command: Sequence[str], *, line_bytes_max: int = 65_536) -> Self:
        """Run ``command``; raises :exc:`OSError` if it cannot be started."""
        ours, theirs = socket.socketpair()
        with theirs:
            reader, writer = await asyncio.open_unix_connection(sock=ours, limit=line_bytes_max)
            end = theirs.fileno()
            try:
                process = subprocess.Popen(command, stdin=end, stdout=end)  # noqa: ASYNC220, S603
            except OSError:
                writer.close()
                raise
        # The child could do this only after its imports, which take longer than most jobs.
        with suppress(OSError):  # It may have exited.
            niceness = os.getpriority(os.PRIO_PROCESS, 0) + NICENESS
            os.setpriority(os.PRIO_PROCESS, process.pid, niceness)
        return cls(process, reader, writer)

    @property
    def returncode(self) -> int | None:
        """The exit status; ``None`` while it runs."""
        return self._process.poll()

    def send(self, line: bytes) -> None:
        """Send a line, unless the process is gone; :meth:`read_line` reports that."""
        if not self._writer.is_closing():
            self._writer.write(line)

    async def read_line(self) -> bytes:
        """Return the next line; it lacks its newline if the process is gone.

        Raises :exc:`ValueError` for a line that is longer than ``line_bytes_max``.
        """
        with suppress(ConnectionError):
            return await self._reader.readline()
        return b""

    async def read_line_unless_starved(self) -> bytes:
        """Like :meth:`read_line`; raises :exc:`~ottla.common.runtime.idle_class.StarvedError`."""
        return await self._watch.wait(self.read_line)

    async def kill(self, *, wait_s: float) -> None:
        """Kill the process, and wait at most so long for its exit."""
        self._process.kill()
        self._writer.close()
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    while self.returncode is None:  # noqa: ASYNC110 -- there is no portable event
                        await asyncio.sleep(_EXIT_POLL_S)
        finally:
            if self.returncode is None and self._reaper is None:  # or it would become a zombie
                self._reaper = threading.Thread(target=self._process.wait, daemon=True)
                self._reaper.start()
