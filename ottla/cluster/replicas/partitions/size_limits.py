"""Enforces ``max.topic.bytes``: the leader of a full partition rejects producers.

Each partition has an equal *share* of its topic's limit, so that a leader decides alone. It accepts
a batch of any size while it is below its share. It counts the local bytes that are still needed:
from the log start, or from a queue's oldest unfinished job, even inside a segment::

    [ segment ][ finished jobs | unfinished jobs ][ active segment ]
                               |<----------- counted ------------>|

Finding that position may wait for the disk, so it is remembered. A remembered position counts too
much, and is renewed before a batch is rejected.

Only the produce service asks, so markers, coordinators, restores and followers are never rejected.
A full partition still acknowledges the retry of a stored batch, and a compacted one accepts
tombstones. The limit deletes nothing but finished jobs. Retention, compaction and the archive work
on closed segments, so every replica rolls at a fraction of its share.
"""

import asyncio
from collections.abc import Mapping, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from typing import Final, NamedTuple, Protocol

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.config.brokers.share_settings import keeps_unfinished
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES
from ottla.common.record.batch import RecordBatch
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.model.administration import SizeLimitStatus
from ottla.model.errors import (
    OttlaError,
    OutOfOrderSequenceError,
    ThrottlingQuotaExceededError,
    TopicFullError,
)
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import KIB
from ottla.model.wording import as_size
from ottla.storage.log.counting import position_in
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.lookups import reading_failed
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.segment import Segment

SEGMENTS_PER_SHARE: Final = 8
"""Retention then frees a partition in steps of an eighth."""

ROLL_BYTES_MIN: Final = 64 * KIB
"""A tiny limit does not make a segment of every batch."""

SHORT_OF_SPACE_RATIO: Final = 0.75
"""From this part of its share, a replica frees space early, so that it does not become full."""

TOMBSTONE_SHARES: Final = 2
"""Tombstones are accepted up to this many shares: about enough to delete every key."""

TOPIC_FULL: Final = Event("topic.full", Severity.WARNING)
"""Logged because some clients show only the error's code."""


class Backlogs(Protocol):
    """The progress of queues; see :mod:`ottla.cluster.coordination.delivery.backlogs`."""

    def finished_before(self, partition: Partition) -> Offset | None:
        """Return the first unfinished job; 0 if this is not a queue, and ``None`` if unknown."""

    async def load(self, partition: Partition) -> None:
        """Try to make :meth:`finished_before` known, for a bounded time."""


class _Start(NamedTuple):
    """Where counting begins."""

    offset: Offset
    segment: Segment
    position: int


class _Meter:
    """Counts the bytes of one log during one leadership, in which it is never truncated."""

    __slots__ = ("_closed_bytes", "_log", "_segments", "leadership", "start")

    def __init__(self, partition: Partition) -> None:
        self.leadership: Final = partition.leadership
        self._log = partition.log
        first = self._log.segments.all[0]
        self.start = _Start(Offset(first.base_offset), first, 0)
        self._segments: Sequence[Segment] = ()
        self._closed_bytes = 0

    @property
    def used_bytes(self) -> int:
        segments = self._log.segments
        if segments.all is not self._segments:
            self._segments = segments.all
            counted = segments.from_offset(self.start.offset)
            self._closed_bytes = sum(each.extent.size_bytes for each in counted[:-1])
            if counted[0] is self.start.segment:
                self._closed_bytes -= self.start.position
        return self._closed_bytes + segments.active.extent.size_bytes

    def starts_at(self, offset: Offset | None) -> bool:
        """Whether the remembered position is that of ``offset``, in a segment that is in use."""
        start = self.start
        return offset == start.offset and start.segment is _segment_of(self._log, start.offset)

    def move(self, start: _Start) -> None:
        self.start, self._segments = start, ()


class SizeLimits:
    """The size limits of one broker's partitions. Used on one event loop."""

    def __init__(
        self,
        partitions: Mapping[TopicPartition, Partition],
        metadata: MetadataCache,
        log_thread: Executor,
    ) -> None:
        self.backlogs: Backlogs | None = None
        """Without it, finished jobs count."""
        self._log_thread = log_thread
        self._partitions = partitions
        self._metadata = metadata
        self._meters: dict[Partition, _Meter] = {}

    def share_bytes(self, partition: Partition) -> int | None:
        """Return a partition's share of its topic's limit; ``None`` if there is no limit."""
        limit_bytes = partition.settings.topic_bytes_max
        if limit_bytes is None:
            return None
        topic = self._metadata.image.topics.get(partition.topic_partition.topic)
        return -(-limit_bytes // (1 if topic is None else len(topic.partitions)))

    def is_short_of_space(self, partition: Partition) -> bool:
        """Whether the segments of a replica, with finished jobs, take most of its share."""
        share_bytes = self.share_bytes(partition)
        return (
            share_bytes is not None
            and partition.settings.frees_for_limit
            and partition.log.size_bytes >= share_bytes * SHORT_OF_SPACE_RATIO
        )

    def status(self, partition: Partition) -> SizeLimitStatus | None:
        """Describe a partition with a limit that this broker leads, once its size is known."""
        limit_bytes, share_bytes = partition.settings.topic_bytes_max, self.share_bytes(partition)
        if limit_bytes is None or share_bytes is None or self._first_counted(partition) is None:
            return None
        return SizeLimitStatus(
            used_bytes=self._meter(partition).used_bytes,
            share_bytes=share_bytes,
            topic_limit_bytes=limit_bytes,
        )

    # --- Producers ---

    def must_measure(self, partition: Partition) -> bool:
        """Whether a led partition seems to be full, but may have become smaller."""
        share_bytes = self.share_bytes(partition)
        if share_bytes is None:
            return False
        meter = self._meter(partition)
        return meter.used_bytes >= share_bytes and not meter.starts_at(
            self._first_counted(partition)
        )

    async def measure(self, partition: Partition) -> None:
        """Renew the position from which a partition is counted; raises retriable errors."""
        if self.backlogs is not None and self._first_counted(partition) is None:
            await self.backlogs.load(partition)
        if (offset := self._first_counted(partition)) is None:
            raise ThrottlingQuotaExceededError(
                f"the size of {partition.topic_partition} is not known until its leader has loaded "
                "the state of the queue; retry"
            )
        await self._move_start(partition, offset)

    def check(
        self, partition: Partition, batches: Sequence[RecordBatch], *, only_deletes: bool
    ) -> None:
        """Raise :exc:`TopicFullError` unless a led partition may append ``batches``."""
        share_bytes, used_bytes = self.share_bytes(partition), self._meter(partition).used_bytes
        if share_bytes is None or used_bytes < share_bytes:
            return
        if only_deletes and used_bytes < share_bytes * TOMBSTONE_SHARES:
            return
        # A gap in the sequence is what the rejection of the previous batch has left.
        with suppress(OutOfOrderSequenceError):
            if all(partition.log.producer_states.check_all([each.header for each in batches])):
                return
        reason = self._why_full(partition, used_bytes, share_bytes)
        emit(TOPIC_FULL, about=partition.topic_partition.topic, reason=reason)
        raise TopicFullError(reason)

    def _why_full(self, partition: Partition, used_bytes: int, share_bytes: int) -> str:
        (topic, number), settings = partition.topic_partition, partition.settings
        limit = f"{MAX_TOPIC_BYTES}={settings.topic_bytes_max}"
        size = f"it has {as_size(used_bytes)}, and its limit is {as_size(share_bytes)} ({limit})"
        if share_bytes != settings.topic_bytes_max:
            size = (
                f"partition {number} has {as_size(used_bytes)}, and its equal share of {limit} is "
                f"{as_size(share_bytes)}"
            )
        remedy = "delete records, shorten retention"
        if keeps_unfinished(self._metadata.image.group_configs.get(topic, {})):
            remedy = "let workers finish jobs"
        elif settings.is_compacted:
            remedy = "delete keys"
        elif settings.archive.is_copying:
            remedy = "lower local.retention.ms"
        return f"topic {topic!r} is full: {size}; {remedy}, or raise {MAX_TOPIC_BYTES}"

    # --- Maintenance ---

    async def maintain(self, wall_ms: int) -> None:
        """Roll segments, and renew what :meth:`status` reports; raises :exc:`StorageError`."""
        self._meters = {
            partition: meter
            for partition, meter in self._meters.items()
            if partition.is_leader and meter.leadership is partition.leadership
        }
        limited = [
            each for each in self._partitions.values() if each.settings.topic_bytes_max is not None
        ]
        async for partition in paced(limited):
            if self._is_roll_due(partition):
                partition.log.roll(now_ms=wall_ms)
            if (offset := self._first_counted(partition)) is not None:
                with suppress(OttlaError):  # which the next producer of a full partition gets
                    await self._move_start(partition, offset)

    def _is_roll_due(self, partition: Partition) -> bool:
        log, share_bytes = partition.log, self.share_bytes(partition)
        if (
            share_bytes is None
            or self._partitions.get(partition.topic_partition) is not partition
            or partition.is_truncating
            or log.failure is not None
            or partition.directory.trouble is not None
        ):
            return False
        if partition.settings.is_compacted and log.size_bytes >= share_bytes:
            return True
        # Finished jobs can make a log far larger than its share, but must not multiply segments.
        roll_bytes = max(max(share_bytes, log.size_bytes) // SEGMENTS_PER_SHARE, ROLL_BYTES_MIN)
        return log.segments.active.extent.size_bytes >= roll_bytes

    # --- Counting ---

    def _meter(self, partition: Partition) -> _Meter:
        meter = self._meters.get(partition)
        if meter is None or meter.leadership is not partition.leadership:
            meter = self._meters[partition] = _Meter(partition)
        return meter

    def _first_counted(self, partition: Partition) -> Offset | None:
        """Return ``None`` on a follower, and while a queue's progress is unknown."""
        if not partition.is_leader:
            return None
        finished = Offset(0) if self.backlogs is None else self.backlogs.finished_before(partition)
        if finished is None:
            return None
        return min(max(finished, partition.local_start_offset), partition.log.log_end_offset)

    async def _move_start(self, partition: Partition, offset: Offset) -> None:
        log, meter = partition.log, self._meter(partition)
        if meter.starts_at(offset):
            return
        segment, position = _segment_of(log, offset), 0
        if offset > segment.base_offset:
            loop = asyncio.get_running_loop()
            finding = loop.run_in_executor(self._log_thread, position_in, log, segment, offset)
            try:
                position = await partition.directory.unless_stalled(finding)
            except DamagedLogError as error:
                partition.damage_found(error)
                raise
            except OSError as error:
                if segment is _segment_of(log, offset):  # Otherwise it was removed meanwhile.
                    raise reading_failed(log, error) from error
        meter.move(_Start(offset, segment, position))


def _segment_of(log: PartitionLog, offset: Offset) -> Segment:
    return log.segments.from_offset(offset)[0]
