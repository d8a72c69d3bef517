"""Puts the segments that the compaction process has written in the place of the old ones."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from typing import Final

from ottla.cluster.replicas.compaction.messages import Group
from ottla.cluster.replicas.compaction.space import JobSpace
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.clock import BrokerClock
from ottla.model.errors import TransientStorageError
from ottla.storage.compaction.segment_writer import remove_unfinished
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.log.state import Swap

SWAP_RETRY_MS: Final = 100
"""The pause before renaming files again after it failed for lack of space or of a descriptor."""


class LogChangedError(Exception):
    """The log is not as it was when its job was planned."""


class SegmentSwaps:
    """The swaps of one broker, for compaction and for erasures. Used on the event loop."""

    def __init__(
        self, hosted: ReplicaManager, *, logs: LogManager, clock: BrokerClock, log_thread: Executor
    ) -> None:
        self._hosted = hosted
        self._logs = logs
        self._clock = clock
        self._log_thread = log_thread

    def is_hosted(self, partition: Partition) -> bool:
        """Return whether this broker still has exactly this replica."""
        return self._hosted.partitions.get(partition.topic_partition) is partition

    async def on_log_thread[Result](self, work: Callable[[], Result]) -> Result:
        """Run ``work`` on the thread that truncates logs."""
        return await asyncio.get_running_loop().run_in_executor(self._log_thread, work)

    async def swap(
        self, partition: Partition, group: Group, *, shortenings: int, space: JobSpace
    ) -> RemovedSegments:
        """Exchange segments, and return the old ones for :meth:`remove_replaced`.

        Raises:
            LogChangedError: they are not as they were when the log had these ``shortenings``.
            StorageError: the disk failed.
        """
        log = partition.log
        if (
            not self.is_hosted(partition)
            or log.failure is not None
            or partition.is_truncating
            or log.shortenings != shortenings
        ):
            raise LogChangedError
        swap = log.begin_swap(group)
        if swap is None:
            raise LogChangedError
        space.unfinished = None  # From here on, opening the log needs the new files.
        await self._carry_out(partition, swap)
        removed = log.end_swap(swap)
        if not self.is_hosted(partition):
            log.abandon()  # Once more: it has a new segment since.
        return removed

    async def remove_replaced(
        self, partition: Partition, removed: RemovedSegments, *, at_once: bool = False
    ) -> None:
        """Remove old segments after the usual delay, or now if the disk cannot spare them."""
        if not removed:
            return
        log, spare = partition.log, partition.directory.spare
        is_short = spare.available_bytes() < removed.size_bytes + log.size_bytes
        if at_once or is_short or spare.is_nearly_full:
            with suppress(OSError):  # It is retried, and reported then.
                await self.on_log_thread(removed.remove)
                return
        due_ms = self._clock.now_ms() + log.config.file_delete_delay_ms
        self._logs.retention.remove_later(removed, due_ms=due_ms)

    async def remove_unfinished(self, partition: Partition, space: JobSpace) -> None:
        """Free the space of a segment whose process was killed, or whose swap never began."""
        if space.unfinished is not None and self.is_hosted(partition):
            log = partition.log
            remove = partial(remove_unfinished, log.directory, space.unfinished)
            with suppress(OSError):  # The next start removes it.
                await self.on_log_thread(partial(remove, file_system=log.file_system))
        space.release()

    async def _carry_out(self, partition: Partition, swap: Swap) -> None:
        """Exchange files; what is half done must be finished, so wait while there is no room."""
        log = partition.log
        while True:
            try:
                await self.on_log_thread(
                    partial(log.carry_out_swap, swap, now_ms=self._clock.wall_ms())
                )
            except TransientStorageError as error:
                if not self.is_hosted(partition):
                    return
                partition.directory.fail(error)
                await asyncio.sleep(SWAP_RETRY_MS / 1000)
            else:
                return
