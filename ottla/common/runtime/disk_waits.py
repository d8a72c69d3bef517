"""The disk operations that threads are waiting for, so that another thread can notice a stall.

A system call cannot be given a timeout. Nothing here reads a clock either: an observer that sees
the same :class:`DiskWait` twice knows that the operation made no progress in between.
"""

from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import NamedTuple


class DiskWait(NamedTuple):
    """An operation in progress. It compares equal for as long as it makes no progress."""

    operation: str
    """The subject of a sentence, such as "a sync". It does not name topics."""
    serial: int
    path: Path | None = None


class DiskCalls:
    """The blocking file system calls of all threads."""

    def __init__(self) -> None:
        self._serials = count()
        self._running: dict[int, DiskWait] = {}

    def run[Result](self, operation: str, path: Path, call: Callable[[], Result]) -> Result:
        """Make ``call``, and list it among the :meth:`waits` until it returns."""
        serial = next(self._serials)
        self._running[serial] = DiskWait(operation, serial, path)
        try:
            return call()
        finally:
            del self._running[serial]

    def waits(self) -> list[DiskWait]:
        """Return the calls that have not returned yet, the oldest first."""
        return list(self._running.copy().values())
