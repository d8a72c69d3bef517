"""Observes the reader of standard output, if that is a pipe."""

import asyncio
import os
import select
import stat
import sys
from typing import Final

from ottla.common.runtime.host import IS_UNIX

LOOK_INTERVAL_S: Final = 0.02

EXIT_WAIT_S: Final = 0.25
"""The time that a reader such as ``head`` may take to exit after its last read."""


class OutputPipe:
    """Standard output. Anything but a pipe takes what is written at once, and never goes away."""

    def __init__(self) -> None:
        self._descriptor = sys.stdout.fileno()
        self.exists = IS_UNIX and stat.S_ISFIFO(os.fstat(self._descriptor).st_mode)

    def is_reader_gone(self) -> bool:
        """Return whether the reader has exited.

        A write would reveal that, but no write happens while no record arrives or matches:
        ``consume --follow | head -1`` would never exit.
        """
        if not IS_UNIX:
            return False
        look = select.poll()
        look.register(self._descriptor, 0)  # errors are always reported
        return any(event & select.POLLERR for _, event in look.poll(0))

    def unread_bytes(self) -> int:
        """Return how many bytes wait in the pipe."""
        if not self.exists:
            return 0
        import fcntl  # noqa: PLC0415 -- only Unix has these
        import termios  # noqa: PLC0415

        count = fcntl.ioctl(self._descriptor, termios.FIONREAD, bytes(4))
        return int.from_bytes(count, sys.byteorder)

    async def wait_until_read(self) -> None:
        """Wait until the reader has taken everything and waits for more, or has exited."""
        while self.unread_bytes() and not self.is_reader_gone():  # noqa: ASYNC110 -- no event
            await asyncio.sleep(LOOK_INTERVAL_S)
        if self.exists:
            await asyncio.sleep(EXIT_WAIT_S)
