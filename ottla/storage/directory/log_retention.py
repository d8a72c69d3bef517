"""Removes old segments from the logs of one data directory.

A segment first leaves its log. Its files are removed after a delay, and only once the new log start
offset is in the checkpoint, so that the next start does not report them as lost.

The thread that appends to logs calls :meth:`~LogRetention.retain`,
:meth:`~LogRetention.remove_later` and :meth:`~LogRetention.take_due_removals`, none of which waits
for the disk. The other operations may run on other threads, each on one thread at a time.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import MappingProxyType
from typing import Final

from ottla.common.runtime.file_errors import NO_ROOM
from ottla.common.runtime.files import FileSystem
from ottla.model.errors import StorageError
from ottla.model.ids import (
    Offset,
    TopicId,
    TopicPartition,
)
from ottla.storage.directory.arrival_checkpoint import read_arrivals, write_arrivals
from ottla.storage.directory.checkpoints import (
    DirectoryCheckpoints,
)
from ottla.storage.directory.log_removals import LogRemovals, Removal
from ottla.storage.io_errors import storage_error
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.removal import RemovedSegments, empty, remove_deleted
from ottla.storage.log.retention_plan import (
    CheckBudget,
    RetentionPlan,
    carry_out,
    plan_exactly,
    plan_retention,
)
from ottla.storage.segment.damage import DamagedLogError

_NONE: Final[Mapping[TopicPartition, int]] = MappingProxyType({})


class LogRetention:
    """Applies retention to the logs of a directory, and schedules the removal of files."""

    def __init__(
        self,
        directory: Path,
        logs: Mapping[TopicPartition, PartitionLog],
        offline: Mapping[TopicPartition, StorageError],
        checkpoints: DirectoryCheckpoints,
        *,
        file_system: FileSystem,
    ) -> None:
        """``logs`` and ``offline`` are the log manager's own mappings, which it keeps current."""
        self._directory = directory
        self._logs = logs
        self._offline = offline
        self._checkpoints = checkpoints
        self._file_system = file_system
        self.removals: Final = LogRemovals()
        self._has_new_arrivals = False

    def resume(self, topic_ids: Mapping[TopicPartition, TopicId]) -> None:
        """Give the logs that were just opened their arrival times, and :meth:`remove_deleted`."""
        stored = read_arrivals(self._directory, file_system=self._file_system)
        for name, log in self._logs.items():
            if name in topic_ids:
                log.arrivals.replace(stored.get((topic_ids[name], name.partition), ()))
                log.arrivals.truncate_to(log.log_end_offset)
        self.remove_deleted()

    def note_arrivals(
        self, high_watermarks: Mapping[TopicPartition, Offset], *, wall_ms: int
    ) -> None:
        """Mark when the committed records have arrived. On the thread on which logs are cut."""
        for name, log in list(self._logs.items()):
            if name in high_watermarks and log.failure is None:
                committed = range(log.log_start_offset, high_watermarks[name])
                with suppress(OSError):  # A segment has just been deleted, or a plan reports it.
                    self._has_new_arrivals |= log.arrivals.update(
                        log.segments.all, committed, log.leader_epochs.epoch_at, wall_ms=wall_ms
                    )

    def store_arrivals(self, topic_ids: Mapping[TopicPartition, TopicId]) -> None:
        """Write the arrival times down, if they have changed. Raises :exc:`OSError`."""
        if self._has_new_arrivals:
            marks = {
                (topic_id, name.partition): log.arrivals.marks
                for name, log in list(self._logs.items())
                if (topic_id := topic_ids.get(name)) is not None
            }
            write_arrivals(self._directory, marks, file_system=self._file_system)
            self._has_new_arrivals = False

    def plan(
        self,
        high_watermarks: Mapping[TopicPartition, Offset],
        *,
        wall_ms: int,
        exact: Mapping[TopicPartition, int] = _NONE,
    ) -> list[RetentionPlan]:
        """Find what should leave which log. Changes nothing; may wait for the disk.

        The logs in ``exact`` get exact retention, and lose the records before these offsets.
        Logs without a high watermark, failed and damaged ones are passed over. Raises
        :exc:`StorageError` if the disk fails.
        """
        plans, budget = [], CheckBudget()
        for topic_partition, log in list(self._logs.items()):
            high_watermark = high_watermarks.get(topic_partition)
            if high_watermark is None or log.failure is not None:
                continue
            try:
                plan = plan_retention(
                    log, high_watermark=high_watermark, wall_ms=wall_ms, budget=budget
                )
                if topic_partition in exact:
                    plan = plan_exactly(
                        log,
                        plan,
                        high_watermark=high_watermark,
                        wall_ms=wall_ms,
                        unneeded_before=exact[topic_partition],
                    )
            except DamagedLogError:
                continue  # A reader there gets the error.
            except OSError as error:
                raise self._failed(
                    f"looking for old segments of {topic_partition} in", error
                ) from error
            if plan is not None:
                plans.append(plan)
        return plans

    def retain(self, plan: RetentionPlan, *, wall_ms: int) -> RemovedSegments | None:
        """Do what was planned for a log; ``None`` if there is nothing left to do.

        The result is for :meth:`remove_later`. Raises :exc:`StorageError` if the disk fails.
        """
        log = plan.log
        if self._logs.get(log.topic_partition) is not log or log.failure is not None:
            return None
        return carry_out(plan, wall_ms=wall_ms)

    def remove_later(self, removed: RemovedSegments, *, due_ms: int) -> None:
        """Keep segments that are no longer part of a log until their files may go."""
        if removed:

            def close() -> None:
                for segment in removed.segments:
                    segment.close()

            def remove() -> None:
                if removed.paths:
                    self._before_removal(removed.paths)
                removed.remove()

            what = f"{len(removed.segments)} segments, {removed.size_bytes} bytes"
            self.removals.add(Removal(what, due_ms, remove, close))

    def _before_removal(self, paths: Sequence[Path]) -> None:
        """Write down where logs start, so that deleted segments are not taken for lost ones."""
        try:
            self._write_log_starts()
        except OSError as error:
            if error.errno not in NO_ROOM:
                raise
            # What is about to go makes the room. The marks say meanwhile why it went.
            empty(paths, file_system=self._file_system)
            self._write_log_starts()

    def remove_again(self, removal: Removal, *, due_ms: int) -> None:
        """Keep a removal that could not be done for another try."""
        self.removals.add(removal._replace(due_ms=due_ms))

    def take_due_removals(self, *, now_ms: int) -> Sequence[Removal]:
        """Hand out the removals whose time has come; the caller runs them, off the event loop."""
        return self.removals.take_due(now_ms)

    def sync_removals(self) -> None:
        """Make the removals of whole partitions durable. Raises :exc:`StorageError`."""
        try:
            self._file_system.sync_directory(self._directory)
        except OSError as error:
            raise self._failed("syncing", error) from error

    def remove_deleted(self) -> None:
        """Remove what was deleted before the last stop, once it is written down that it was."""
        paths = [path for log in self._logs.values() for path in log.recovery.deleted]
        if paths:
            try:
                self._before_removal(paths)
                remove_deleted(paths, file_system=self._file_system)
            except OSError as error:
                raise self._failed("removing deleted segments from", error) from error

    def checkpoint_log_starts(self) -> Mapping[TopicPartition, Offset]:
        """Write down where each log starts, and return that: what lies before stays deleted.

        A request that deletes records calls this before the answer, once for all partitions: it
        replaces one file, and does nothing if no log start has changed since the last time. Waits
        for the disk, on the thread that writes the checkpoints. Raises :exc:`StorageError` if it
        fails; the old file is there then.
        """
        try:
            return self._write_log_starts()
        except OSError as error:
            raise self._failed("writing the log start offsets of", error) from error

    def _write_log_starts(self) -> Mapping[TopicPartition, Offset]:
        starts = {partition: log.log_start_offset for partition, log in list(self._logs.items())}
        self._checkpoints.write_log_starts(starts, kept=list(self._offline))
        self.log_starts_kept(starts)
        return starts

    def log_starts_kept(self, starts: Mapping[TopicPartition, Offset]) -> None:
        """Tell each log that its log start offset is in the checkpoint."""
        for topic_partition, start in starts.items():
            log = self._logs.get(topic_partition)
            if log is not None:
                log.log_start_kept(start)

    def _failed(self, doing: str, error: OSError) -> StorageError:
        return storage_error(f"{doing} {self._directory}", self._directory, error)
