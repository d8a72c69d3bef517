"""Frees the space of deleted records that share a segment with kept ones, on every replica.

That takes a copy of the kept records (:mod:`ottla.storage.log.splitting`), so it needs a reason:

* A partition's space is *urgent* on a nearly full disk, if another replica's disk is full, near its
  topic's size limit, and after its retention was lowered. That lasts for a while. A leader then
  also applies retention exactly (:mod:`ottla.storage.log.exact_retention`).
* Records were deleted on request, or the partition was opened recently and may have missed an
  urgent time. Then the copy may be at most twice as large as what it frees.
* Records that were deleted on request have been in the first segment for an hour. They may be
  personal data, so that split is made however little it frees.

In a steady state none of these holds, and segments are deleted whole.

For the first three causes the partition is also *short of space*, and loses finished jobs that no
retention would delete. So a disk must then be short with the reserve that peers confirm, too.

Any other split must free at least one *step*, a sixteenth of the log. Pieces have that size too, so
they are later deleted whole, and are not copied again.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.partitions.data_directory import DISK_RESERVE_SHARE, DataDirectory, Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.spare_space import NEARLY_FULL_RESERVES
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.disk_usage import DiskUsage
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.ids import TopicPartition
from ottla.model.image import BrokerImage
from ottla.model.limits import KIB, MIB
from ottla.model.replacing import replace
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.log.splitting import FirstSegment, Split, measure_first_segment
from ottla.storage.log_config import LogConfig
from ottla.storage.segment.damage import DamagedLogError

URGENT_MS: Final = 600_000
"""How long space stays urgent after its cause. That covers the upload of a segment to the archive,
the splits of many partitions, and the rest of a backlog whose first part has ended the shortage."""

DELETED_KEPT_MAX_MS: Final = 3_600_000
"""How long records that were deleted on request may stay in a segment. It also limits the copies
for that reason to one segment per partition in this time."""

LOOK_INTERVAL_MS: Final = 5_000
"""Between two searches for segments to split, unless retention has just deleted records."""

WORK_PER_ROUND_MS: Final = 1_000
"""No further step begins after this long, so that the other maintenance goes on."""

STEP_BYTES_MIN: Final = 64 * KIB
"""Less is not worth the files of a new segment."""

STEP_BYTES_MAX: Final = 32 * MIB
"""A step of this size keeps the log thread for about a second with the smallest batches."""

_STEPS_PER_LOG: Final = 16

_PIECES_MAX: Final = 256
"""Each becomes a segment. A split that would need more waits until more space is free."""

_FREE_BYTES_PER_PIECE_BYTE: Final = 3
"""A piece also has indexes and its last batch, and others write in the reserve meanwhile."""

SEGMENT_SPLIT: Final = Event("retention.segment_split")
SPLIT_POSTPONED: Final = Event("retention.split_postponed", Severity.WARNING)

MeasurePeer = Callable[[BrokerImage, Sequence[TopicPartition]], Awaitable[DiskUsage | None]]
"""Returns another broker's disk with its replicas among these; ``None`` without a response."""


class _Watched(Struct):
    """What was last seen of a partition."""

    partition: Partition
    config: LogConfig
    configs: object
    """The settings in the image that ``config`` came from."""
    log_start_offset: int
    opened_ms: int
    short_until_ms: int = -1
    urgent_until_ms: int = -1
    deleted_since: tuple[int, int] | None = None
    """The base offset of a first segment with records deleted on request, and since when."""


class Reclaimer:
    """Splits the segments of one data directory, one at a time."""

    def __init__(
        self,
        *,
        replicas: ReplicaManager,
        directory: DataDirectory,
        clock: Clock,
        log_thread: Executor,
        checkpoint: Callable[[], Awaitable[None]],
        remove_later: Callable[[RemovedSegments, int], None],
    ) -> None:
        """``checkpoint`` waits for the requested syncs, and writes the recovery points."""
        self._replicas = replicas
        self._directory = directory
        self._clock = clock
        self._log_thread = log_thread
        self._checkpoint = checkpoint
        self._remove_later = remove_later
        self._watched: dict[TopicPartition, _Watched] = {}
        self._waiting: deque[tuple[Partition, FirstSegment]] = deque()
        self._current: tuple[Partition, Split] | None = None
        self._look_at_ms = 0
        self._on_full_peers: set[TopicPartition] = set()
        self._on_short_peers: set[TopicPartition] = set()
        """Those whose peer would also be full with the confirmed reserve."""
        self.confirmed_reserve_bytes: Callable[[], int] = lambda: directory.reserve_bytes
        """Returns this broker's reserve, or that of most machines if theirs is smaller."""
        self.measure_peer: MeasurePeer | None = None
        """Without it, only this broker's disk counts."""
        self.is_disk_short = False
        """Whether the disk was full or nearly full at the last :meth:`watch`."""
        self.urgent: list[Partition] = []
        """The partitions whose space was urgent then."""

    def watch(self) -> bool:
        """Find out where space is urgent; return whether a retention has just been lowered."""
        now_ms, is_lowered = self._clock.now_ms(), False
        self.is_disk_short = self._directory.is_full or self._directory.spare.is_nearly_full
        is_confirmed = self._directory.is_short_with(self.confirmed_reserve_bytes())
        earlier, self._watched, self.urgent = self._watched, {}, []
        for name, partition in self._replicas.partitions.items():
            log, watched = partition.log, earlier.get(name)
            if watched is None or watched.partition is not partition:
                configs = self._configs(name)
                watched = _Watched(partition, log.config, configs, log.log_start_offset, now_ms)
            if watched.config is not log.config:
                # A limit also falls when peers confirm this broker's defaults, at every start.
                configs = self._configs(name)
                keeps_less = configs != watched.configs and _keeps_less(log.config, watched.config)
                if keeps_less and partition.had_records_when_reconfigured:
                    watched.urgent_until_ms, is_lowered = now_ms + URGENT_MS, True
                watched.config, watched.configs = log.config, configs
            self._watched[name] = watched
            if (
                is_confirmed
                or name in self._on_short_peers
                or self._replicas.size_limits.is_short_of_space(partition)
            ):
                watched.short_until_ms = now_ms + URGENT_MS
            if self.is_disk_short or name in self._on_full_peers:
                watched.urgent_until_ms = now_ms + URGENT_MS
            if now_ms < max(watched.short_until_ms, watched.urgent_until_ms):
                self.urgent.append(partition)
        return is_lowered

    def is_short_of_space(self, partition: Partition) -> bool:
        """Whether a disk or the topic's size limit has lately been close to rejecting producers."""
        watched = self._watched.get(partition.topic_partition)
        return watched is not None and self._clock.now_ms() < watched.short_until_ms

    def look_soon(self) -> None:
        """Search in the next round, because log start offsets are about to advance."""
        self._look_at_ms = 0

    async def run_due(self) -> None:
        """Do the work of one round. Raises :exc:`StorageError` if the disk fails."""
        now_ms = self._clock.now_ms()
        if self._current is None and not self._waiting and now_ms >= self._look_at_ms:
            self._look_at_ms = now_ms + LOOK_INTERVAL_MS
            await self._find_full_peers()
            await self._look()
        until_ms = self._clock.now_ms() + WORK_PER_ROUND_MS
        while self._clock.now_ms() < until_ms:
            if self._current is not None:
                await self._step(*self._current)
            elif self._waiting:
                self._begin(*self._waiting.popleft())
            else:
                return

    # --- Choosing ---

    def _configs(self, name: TopicPartition) -> object:
        image = self._replicas.image
        return (topic := image.topics.get(name.topic)) and topic.configs, image.broker_configs

    async def _find_full_peers(self) -> None:
        """A full broker hands over leadership, and then frees only what its leaders delete."""
        image, measure = self._replicas.image, self.measure_peer
        # It makes the same announcement as one that stops, or whose disk has failed.
        leaving = [each for each in image.brokers.values() if each.shutting_down]
        self._on_full_peers, self._on_short_peers = set(), set()
        if measure is None or not leaving:
            return
        led = [name for name, each in self._replicas.partitions.items() if each.is_leader]
        if led:
            for disk in await asyncio.gather(*(measure(broker, led) for broker in leaving)):
                if disk is not None and disk.is_exhausted:
                    self._on_full_peers.update(disk.replicas)
                    if _is_short_with(disk, self.confirmed_reserve_bytes()):
                        self._on_short_peers.update(disk.replicas)

    async def _look(self) -> None:
        urgent = set(self.urgent)
        for partition in filter(self._is_usable, self.urgent):
            self._keep_segments_small(partition)
        overdue = {each.partition for each in self._watched.values() if self._is_overdue(each)}
        candidates = [
            watched.partition
            for watched in self._watched.values()
            if watched.partition in overdue
            or (
                self._has_deleted_records(watched.partition)
                and (watched.partition in urgent or self._has_lesser_reason(watched))
            )
        ]
        if not candidates:
            return
        chosen = [
            (partition, first)
            for partition, first in await asyncio.get_running_loop().run_in_executor(
                self._log_thread, partial(_measure, candidates)
            )
            if self._is_usable(partition)
            and first.deleted_bytes >= (1 if partition in overdue else _step_bytes(partition))
            and (
                partition in urgent
                or partition in overdue
                or first.kept_bytes <= 2 * first.deleted_bytes
            )
        ]
        for partition, _ in chosen:
            if partition.log.segment_count == 1:
                self._roll(partition)
            partition.sync()
        if chosen:
            # Recovery then skips the segments.
            await self._checkpoint()
        self._waiting += sorted(chosen, key=lambda one: one[1].kept_bytes / one[1].deleted_bytes)

    def _keep_segments_small(self, partition: Partition) -> None:
        """Roll a log that keeps losing records, or that must be archived before it can."""
        log, watched = partition.log, self._watched[partition.topic_partition]
        has_moved = watched.log_start_offset != log.log_start_offset
        watched.log_start_offset = log.log_start_offset
        awaits_upload = partition.is_leader and partition.settings.archive.is_copying
        if has_moved or awaits_upload:
            step_bytes = _step_bytes(partition)
            if log.segments.active.extent.size_bytes >= step_bytes and (
                has_moved or 0 <= log.config.retention_bytes <= log.size_bytes - step_bytes
            ):
                self._roll(partition)

    def _has_deleted_records(self, partition: Partition) -> bool:
        first = partition.log.segments.all[0]
        return (
            first.base_offset < partition.log.log_start_offset
            and first.extent.size_bytes >= _step_bytes_min(partition)
            and self._is_usable(partition)
        )

    def _has_lesser_reason(self, watched: _Watched) -> bool:
        is_new = self._clock.now_ms() < watched.opened_ms + URGENT_MS
        return is_new or self._is_requested(watched.partition)

    def _is_requested(self, partition: Partition) -> bool:
        image = self._replicas.image.partition(partition.topic_partition)
        return (
            image is not None and partition.log.segments.all[0].base_offset < image.deleted_before
        )

    def _is_overdue(self, watched: _Watched) -> bool:
        """Track how long the first segment has had records that were deleted on request."""
        partition, now_ms = watched.partition, self._clock.now_ms()
        if not self._is_requested(partition):
            watched.deleted_since = None
            return False
        base_offset = partition.log.segments.all[0].base_offset
        if watched.deleted_since is None or watched.deleted_since[0] != base_offset:
            watched.deleted_since = base_offset, now_ms
        is_late = now_ms - watched.deleted_since[1] >= DELETED_KEPT_MAX_MS
        return is_late and self._is_usable(partition)

    def _is_usable(self, partition: Partition) -> bool:
        return (
            self._replicas.partitions.get(partition.topic_partition) is partition
            and not partition.is_truncating
            and partition.log.failure is None
            and self._directory.failure is None
        )

    def _roll(self, partition: Partition) -> None:
        try:
            partition.log.roll(now_ms=self._clock.wall_ms())
        except TransientStorageError as error:
            self._directory.fail(error)  # the others may have something to free

    # --- Splitting ---

    def _begin(self, partition: Partition, first: FirstSegment) -> None:
        if not self._is_usable(partition):
            return
        if not first.kept_bytes:
            self._remove_deleted(partition)
            return
        free_bytes = self._directory.available_bytes(Use.RELIEF)
        step_bytes = _step_bytes(partition, without_bytes=first.deleted_bytes)
        piece_bytes = min(step_bytes, free_bytes // _FREE_BYTES_PER_PIECE_BYTE)
        if piece_bytes < _step_bytes_min(partition) or first.kept_bytes > piece_bytes * _PIECES_MAX:
            reason = f"only {free_bytes} bytes are free; free some space"
            _postponed(partition, reason)
        elif split := Split.begin(
            partition.log, piece_bytes=piece_bytes, now_ms=self._clock.wall_ms()
        ):
            self._current = partition, split

    async def _step(self, partition: Partition, split: Split) -> None:
        try:
            if self._is_usable(partition) and await asyncio.get_running_loop().run_in_executor(
                self._log_thread, split.step
            ):
                return
        except DamagedLogError as error:
            partition.damage_found(error)
            _postponed(partition, str(error))
        except StorageError as error:
            _postponed(partition, str(error))
            if partition.log.failure is not None:
                self._directory.fail(error)
        split.end()
        self._current = None
        if self._is_usable(partition):
            self._remove_deleted(partition)

    def _remove_deleted(self, partition: Partition) -> None:
        log = partition.log
        if removed := log.delete_records_before(log.log_start_offset):
            self._remove_later(removed, log.config.file_delete_delay_ms)
            emit(
                SEGMENT_SPLIT,
                partition=partition.topic_partition,
                size_bytes=removed.size_bytes,
                log_start_offset=log.log_start_offset,
            )


def _step_bytes(partition: Partition, *, without_bytes: int = 0) -> int:
    step_bytes = min((partition.log.size_bytes - without_bytes) // _STEPS_PER_LOG, STEP_BYTES_MAX)
    return max(step_bytes, _step_bytes_min(partition))


def _step_bytes_min(partition: Partition) -> int:
    """The segments of the simulation are smaller than any topic's."""
    return min(STEP_BYTES_MIN, partition.log.config.segment_bytes // 4 + 1)


def _is_short_with(disk: DiskUsage, reserve_bytes: int) -> bool:
    """What a peer withholds follows from its own settings."""
    reserve_bytes = min(reserve_bytes, disk.total_bytes // DISK_RESERVE_SHARE)
    return replace(disk, withheld_bytes=NEARLY_FULL_RESERVES * reserve_bytes).is_exhausted


def _keeps_less(new: LogConfig, old: LogConfig) -> bool:
    limits = (new.retention_ms, old.retention_ms), (new.retention_bytes, old.retention_bytes)
    return any(now >= 0 and not 0 <= before <= now for now, before in limits)


def _measure(partitions: Sequence[Partition]) -> list[tuple[Partition, FirstSegment]]:
    """On the log thread. Readers report the damage of the logs that are left out."""
    measured = []
    for partition in partitions:
        with suppress(StorageError, ValueError):  # the latter if it was deleted, and is closed
            measured.append((partition, measure_first_segment(partition.log)))
    return measured


def _postponed(partition: Partition, reason: str) -> None:
    name = partition.topic_partition
    emit(SPLIT_POSTPONED, about=str(name), partition=name, reason=reason)
