"""Declares the data directory stalled when a disk operation exceeds ``log.disk.timeout.ms``.

This is the only deadline on the disk. Everything else (readiness, metrics, the transfer of
leadership, a bounded stop) follows from :attr:`DataDirectory.stall`.

* The deadline is for one operation, not for a queue of them: a disk that is slow but makes
  progress is not stalled.
* Time is counted in checks, not read from a clock. A process that was paused makes one check when
  it resumes, however long the pause was, so a pause is not blamed on the disk.
* An operation that blocks the event loop blocks these checks too. It also stops the broker's
  heartbeats, so the controller fences the broker; :mod:`ottla.broker.loop_watch` disconnects its
  clients.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.intervals import until_next_beat_s

CHECKS_PER_TIMEOUT: Final = 20
"""A stall is detected at most a twentieth of the timeout late."""


class DiskWatch:
    """Watches the disk of one data directory. Used on one event loop."""

    def __init__(
        self, directory: DataDirectory, waits: Callable[[], Iterable[DiskWait]], *, timeout_ms: int
    ) -> None:
        """Watch the operations in progress, which ``waits`` returns."""
        self._directory = directory
        self._waits = waits
        self._timeout_ms = timeout_ms
        self._checks: dict[DiskWait, int] = {}
        """In how many consecutive checks each operation was in progress."""

    async def run(self) -> None:
        """Check at intervals, until cancelled."""
        while True:
            await asyncio.sleep(until_next_beat_s(self._timeout_ms // CHECKS_PER_TIMEOUT))
            self.check()

    def check(self) -> None:
        """Count one interval for each operation in progress, and update the directory."""
        self._checks = {wait: self._checks.get(wait, 0) + 1 for wait in self._waits()}
        for wait, checks in self._checks.items():
            if self.is_overdue(checks):
                self._directory.stalled(wait, timeout_ms=self._timeout_ms)
                return
        self._directory.responds()

    def is_overdue(self, checks: int) -> bool:
        """Return whether an operation that so many checks have seen has missed its deadline."""
        return checks > CHECKS_PER_TIMEOUT
