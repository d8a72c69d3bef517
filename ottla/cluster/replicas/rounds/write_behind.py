"""Writes the tails of logs to their segments, some time after the journal has them.

Each pass visits the logs that have a tail, or batches that are only in the journal. It appends the
latter, drops from memory the batches that the previous pass wrote, and writes the rest. So a
leader's batch can be read from memory for one to two intervals, and a busy log costs one system
call per pass. After large appends a pass starts early, which bounds memory use.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from ottla.common.runtime.scheduler import Work, paced
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.limits import MIB, WRITE_BEHIND_INTERVAL_MS
from ottla.storage.log.log import PartitionLog

WRITE_BEHIND_BYTES: Final = 4 * MIB
"""Bytes collected in all logs that trigger writing them to their segments before
``WRITE_BEHIND_INTERVAL_MS`` has passed. About twice this is held in memory.
"""


class WriteBehind:
    """Writes the tails of one data directory's logs. Used on the event loop."""

    def __init__(
        self,
        *,
        apply: Callable[[PartitionLog], None],
        failed: Callable[[PartitionLog, StorageError], None],
    ) -> None:
        """``apply`` appends the parts that only the journal has of a log.

        ``failed`` is called for a log that could not be written; a full disk is retried.
        """
        self._apply = apply
        self._failed = failed
        self.logs: dict[PartitionLog, None] = {}
        self.appended_bytes = 0
        """The bytes appended since the last pass began."""
        self._is_idle = True
        self._due = asyncio.Event()

    def add(self, log: PartitionLog, size_bytes: int) -> None:
        """Record an append of ``size_bytes`` to the tail of ``log``."""
        self.add_all((log,), size_bytes)

    def add_all(self, logs: Iterable[PartitionLog], size_bytes: int) -> None:
        """Record appends of ``size_bytes`` in total to the tails of ``logs``."""
        self.logs.update(dict.fromkeys(logs))
        self.appended_bytes += size_bytes
        if self._is_idle or self.appended_bytes >= WRITE_BEHIND_BYTES:
            self._is_idle = False
            self._due.set()

    def discard(self, log: PartitionLog) -> None:
        """Leave a log alone until it is added again."""
        self.logs.pop(log, None)

    async def run(self) -> None:
        """Make passes until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            self._due.clear()
            if not self.logs:
                self._is_idle = True
                await self._due.wait()
                continue
            if self.appended_bytes < WRITE_BEHIND_BYTES:
                timer = loop.call_later(WRITE_BEHIND_INTERVAL_MS / 1000, self._due.set)
                await self._due.wait()
                timer.cancel()
            await self._pass()

    async def _pass(self) -> None:
        self.appended_bytes = 0
        async for log in paced(list(self.logs), Work.BROKER):
            if log not in self.logs:
                continue
            self._apply(log)
            try:
                if log.trim_tail():
                    log.write_behind()
                elif log.config.write_caching or not log.unflushed_records:
                    del self.logs[log]  # otherwise its round hangs, and more may be appended
            except StorageError as error:
                if not isinstance(error, TransientStorageError):
                    del self.logs[log]
                self._failed(log, error)
