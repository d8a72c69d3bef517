"""Group commit for record deletions: checkpoints the log start offsets.

Deleted records are hidden at once, but a crash would bring them back until the new log start offset
is on disk. One file has the offsets of all logs in a directory. A request that raises one asks for
a checkpoint and continues; requests that arrive during a write share the next one. So one write
serves any number of partitions.
"""

import asyncio
from concurrent.futures import Executor
from typing import Protocol

from ottla.model.errors import StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.storage.directory.log_manager import LogManager


class LogStartOwner(Protocol):
    """A partition whose log start offset has advanced."""

    @property
    def topic_partition(self) -> TopicPartition:
        """The partition's name."""

    def log_start_kept(self, log_start_offset: Offset) -> None:
        """Record that no crash can restore the records below this offset."""

    def log_start_failed(self, error: StorageError) -> None:
        """Record that the disk failed."""


class LogStarts:
    """Stores the log start offsets of one data directory."""

    def __init__(self, logs: LogManager, *, log_thread: Executor) -> None:
        """Write on ``log_thread``, where the other checkpoints are written."""
        self._logs = logs
        self._log_thread = log_thread
        self._waiting: dict[LogStartOwner, None] = {}
        self._arrived = asyncio.Event()

    def keep(self, partition: LogStartOwner) -> None:
        """Store the log start offset of ``partition`` soon, and notify it."""
        self._waiting[partition] = None
        self._arrived.set()

    async def run(self) -> None:
        """Write the requested offsets, until cancelled."""
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            partitions, self._waiting = self._waiting, {}
            await self._write(partitions)

    async def _write(self, partitions: dict[LogStartOwner, None]) -> None:
        try:
            kept = await asyncio.get_running_loop().run_in_executor(
                self._log_thread, self._logs.retention.checkpoint_log_starts
            )
        except StorageError as error:
            for partition in partitions:
                partition.log_start_failed(error)
            return
        for partition in partitions:
            # The log is missing if its topic was deleted meanwhile.
            if partition.topic_partition in kept:
                partition.log_start_kept(kept[partition.topic_partition])
