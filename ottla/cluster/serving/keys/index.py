"""The key index of one replica: where each key's records are, up to the last stable offset.

The index follows the log, so appends do nothing for it. It is derived, and is rebuilt if

* its file is damaged, or belongs to another partition;
* the log no longer has the indexed records, or has regained records that had expired;
* records have been erased from the log;
* compaction has removed a tombstone that the index may not have seen.

Compaction stays below the checkpoint, so the last case needs a file that has lost its end. During a
rebuild :attr:`KeyIndex.end_offset` starts again from 0, and queries in progress fail.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from enum import Enum, auto
from functools import partial
from random import Random
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.index_scan import scan_log
from ottla.cluster.serving.keys.index_store import IndexStore
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.administration import KeyIndexStatus
from ottla.model.errors import (
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    OttlaError,
    StorageError,
)
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.replication.leader import PartitionLeader
from ottla.storage.keys.entries import Entry
from ottla.storage.keys.index_file import IndexFile, UnreadableIndexError
from ottla.storage.keys.listing import Listed
from ottla.storage.keys.merging import due_merge
from ottla.storage.keys.runs import Checkpoint, DamagedIndexError
from ottla.storage.segment.damage import DamagedLogError

REBUILDING: Final = Event("key_index.rebuilding", Severity.WARNING)
FAILED: Final = Event("key_index.failed", Severity.WARNING)

RUNS_MAX: Final = 64
"""An index with this many runs is not flushed until some are merged."""

REPEATED_DAMAGE_MS: Final = 60_000
"""Damage this soon after a rebuild counts as a failure, which is reported and delays the next."""


class IndexContext(Struct, frozen=True, kw_only=True):
    """What the indexes of a broker share."""

    sizes: KeyIndexSizes
    clock: Clock
    random: Random
    thread: Executor
    readers: Executor
    file_of: Callable[[Partition], IndexFile]
    is_hosted: Callable[[Partition], bool]
    count_rebuild: Callable[[], None]


class _Activity(Enum):
    SCAN = auto()
    FLUSH = auto()
    MERGE = auto()


class _Failure(NamedTuple):
    reason: str
    retry_at_ms: int


class KeyIndex:
    """The key index of one replica. :class:`~.indexes.KeyIndexes` runs its work.

    Requests have no deadline of their own. They raise :exc:`OffsetNotAvailableError` when a rebuild
    begins, :exc:`StorageError` if the index cannot be built, and :exc:`NotLeaderOrFollowerError`
    when the partition is no longer hosted.
    """

    def __init__(
        self, partition: Partition, context: IndexContext, hurry: Callable[[KeyIndex], None]
    ) -> None:
        """``hurry`` asks for a call of :meth:`scan`, because a request is waiting."""
        self.partition: Final = partition
        self._context = context
        self._hurry = hurry
        self._store = self._new_store()
        self._rebuilt_at_ms: int | None = None
        self._compared_at_cuts: int | None = None
        """The log's count of truncations when the index was last found to match it."""
        self._has_older_entries = False
        """Whether it has entries from before a restart or a truncation."""
        self._caught_up_under: PartitionLeader | None = None
        self._failures: dict[_Activity, _Failure] = {}
        self._changed = asyncio.Event()
        self._is_closed = False
        self._ready_offset = 0
        """What a follower must have indexed before it should lead."""
        self._behind_since_ms: int | None = None

    # --- Requests ---

    @property
    def end_offset(self) -> Offset:
        """Every record below this offset is indexed."""
        self._compare_with_log()
        return Offset(self._store.indexed.end_offset)

    async def reach(self, offset: int) -> None:
        """Wait until the file is open, and :attr:`end_offset` is at least ``offset``."""
        while self.end_offset < offset or not self._store.is_open:
            self._check_open()
            if (failure := self._failures.get(_Activity.SCAN)) is not None:
                raise StorageError(f"{self} cannot be built: {failure.reason}")
            self._hurry(self)
            await self._changed.wait()

    async def room(self) -> None:
        """Slow a writer while the index lags. Neither a rebuild nor a failure stops writes."""
        lag_max, end_offset = self._context.sizes.lag_offsets, self.end_offset
        if (excess := self._stable_offset - end_offset - lag_max) > 0:
            with suppress(StorageError):
                await self.reach(end_offset + min(excess, lag_max))

    def check_is_behind(self, *, is_in_sync: bool) -> bool:
        """Return whether a voluntary change of leader to this follower should wait.

        It waits for all that the log had when it joined the in-sync set, or when the index last
        lagged by more than a burst of writes explains.
        """
        log, sizes = self.partition.log, self._context.sizes
        if not self._has_log:
            return True
        indexed = max(self.end_offset, log.log_start_offset)
        indexable = log.last_stable_offset(log.log_end_offset)
        if not is_in_sync or indexable - indexed > 2 * sizes.lag_offsets:
            self._ready_offset = indexable
        is_behind = indexed < min(self._ready_offset, indexable)
        if not (is_behind and is_in_sync):
            self._behind_since_ms = None
            return is_behind
        now_ms = self._context.clock.now_ms()
        if self._behind_since_ms is None:
            self._behind_since_ms = now_ms
        return now_ms - self._behind_since_ms < sizes.behind_max_ms

    async def latest(self, digests: Sequence[bytes]) -> list[Entry | None]:
        """Return the last entry of each key, as of :attr:`end_offset` or later.

        Entries below the log start may be omitted, and so may tombstones of a compacted topic.
        """
        return await self._query(lambda store: store.latest(digests))

    def latest_now(self, digests: Sequence[bytes], end_offset: int) -> dict[bytes, Entry | None]:
        """Return the last entries of those keys that need no waiting.

        For them, this does the work of :meth:`reach` and :meth:`latest`.
        """
        if self.end_offset < end_offset or not self._store.is_open or self._is_closed:
            return {}
        if self._may_miss_tombstones and not self._has_looked_for_removals:
            return {}
        return self._store.latest_in_memory(digests)

    async def history(
        self, digest: bytes, offsets: range, *, limit: int, backwards: bool
    ) -> list[int]:
        """Return the first ``limit`` offsets of a key in an uncompacted topic, with tombstones."""
        return await self._query(
            lambda store: store.history(digest, offsets, limit=limit, backwards=backwards)
        )

    async def listed(self, start_digest: bytes, *, start_offset: int) -> Listed:
        """Return the last entries of the next few keys, omitting none from ``start_offset`` on."""
        listed = await self._query(lambda store: store.listed(start_digest))
        if self._store.start_offset > start_offset:
            raise OffsetNotAvailableError(f"{self} was swept while it was being listed; retry")
        return listed

    def rebuild(self, reason: str) -> None:
        """Discard the index, and index the log from its start."""
        if self._is_closed:
            return
        emit(REBUILDING, partition=self.partition.topic_partition, reason=reason)
        self._context.count_rebuild()
        self._begin_anew()

    async def forget_erased(self) -> None:
        """Like :meth:`rebuild`, but no sign of damage. Returns when the old files are gone."""
        self._check_open()
        self._begin_anew()
        await self.reach(0)

    def _begin_anew(self) -> None:
        self._store.close()
        self._store = self._new_store()
        self._compared_at_cuts = None
        self._rebuilt_at_ms = self._context.clock.now_ms()
        self._failures.clear()
        self._announce()

    async def _query[T](self, ask: Callable[[IndexStore], Awaitable[T]]) -> T:
        store = self._store
        await self.reach(0)
        if self._may_miss_tombstones:
            await self._look_for_removals()
        self._check_open()
        try:
            if store is self._store:
                result = await ask(store)
                if store is self._store:
                    return result
        except DamagedIndexError as error:
            if store is self._store:
                self._damaged(error)
        raise OffsetNotAvailableError(f"{self} is being rebuilt; retry")

    @property
    def _may_miss_tombstones(self) -> bool:
        return self._has_older_entries and self.partition.settings.is_compacted

    async def _look_for_removals(self) -> None:
        """Scan all that compaction may have changed, once for each leadership."""
        if not self._has_looked_for_removals:
            leader = self.partition.leadership
            is_final = leader is not None and leader.served_high_watermark is not None
            await self.reach(self._stable_offset)
            self._caught_up_under = leader if is_final else None

    @property
    def _has_looked_for_removals(self) -> bool:
        leader = self.partition.leadership
        return leader is not None and leader is self._caught_up_under

    def _check_open(self) -> None:
        if self._is_closed:
            raise NotLeaderOrFollowerError(
                f"this broker no longer hosts {self.partition.topic_partition}; refresh the "
                "metadata"
            )

    def __str__(self) -> str:
        return f"the key index of {self.partition.topic_partition}"

    # --- Work that is due ---

    @property
    def unflushed_entries(self) -> int:
        """The number of entries in memory."""
        return self._store.unflushed_entries

    @property
    def run_count(self) -> int:
        """The number of runs that a lookup may have to read."""
        return len(self._store.file.manifest.runs)

    @property
    def is_scan_due(self) -> bool:
        """Whether the file must be opened, or the log has stable records that are not indexed."""
        return self._may(_Activity.SCAN) and (
            self.end_offset < self._stable_offset
            or not self._store.is_open
            or _Activity.SCAN in self._failures
        )

    @property
    def can_flush(self) -> bool:
        """Whether the checkpoint can advance now."""
        return (
            self.end_offset > self._store.checkpoint_offset
            and self.run_count < RUNS_MAX
            and self._may(_Activity.FLUSH)
        )

    @property
    def is_flush_due(self) -> bool:
        """Whether enough is in memory, or a closed segment cannot be compacted without a flush."""
        if not self.can_flush:
            return False
        store, sizes = self._store, self._context.sizes
        return (
            store.unflushed_entries >= sizes.flush_entries
            or store.unflushed_bytes >= sizes.flush_bytes
            or _Activity.FLUSH in self._failures
            or self._holds_compaction_back
        )

    @property
    def _holds_compaction_back(self) -> bool:
        log = self.partition.log
        return (
            log.config.compaction is not None
            and self._store.checkpoint_offset
            < log.segments.from_offset(self.end_offset)[0].base_offset
        )

    @property
    def _may_borrow(self) -> bool:
        """Whether it must keep up with producers, or let compaction free a full disk."""
        if self._stable_offset - self.end_offset > 2 * self._context.sizes.lag_offsets:
            return False  # It is being built.
        has_producers = self.partition.directory.has_space_for(1, self.partition.producers_use)
        return has_producers or self._holds_compaction_back

    @property
    def is_merge_due(self) -> bool:
        """Whether runs should be merged, or swept of expired entries."""
        self._compare_with_log()
        runs = self._store.file.manifest.runs if self._store.is_open else ()
        due = due_merge(runs, log_start_offset=self.partition.log.log_start_offset)
        return bool(due) and self._may(_Activity.MERGE)

    @property
    def _stable_offset(self) -> Offset:
        partition = self.partition
        if partition.is_truncating:
            return Offset(0)
        return partition.log.last_stable_offset(partition.high_watermark)

    def _may(self, activity: _Activity) -> bool:
        failure = self._failures.get(activity)
        return self._has_log and (
            not failure or self._context.clock.now_ms() >= failure.retry_at_ms
        )

    @property
    def _has_log(self) -> bool:
        return self._context.is_hosted(self.partition) and not self.partition.is_truncating

    # --- Work ---

    async def scan(self, *, has_memory: bool) -> bool:
        """Index some more records; return whether to continue at once.

        Records that arrive meanwhile are no reason to: they cost less when scanned together.
        """
        store, stable_offset = self._store, self._stable_offset
        before = store, store.is_open, store.indexed
        if not store.is_open:
            await self._attempt(_Activity.SCAN, store.open(discard=self._rebuilt_at_ms is not None))
        elif has_memory and store.unflushed_entries < 2 * self._context.sizes.flush_entries:
            await self._attempt(_Activity.SCAN, self._scan(store))
        elif failure := self._failures.get(_Activity.FLUSH) or self._failures.get(_Activity.MERGE):
            self._fail(_Activity.SCAN, failure.reason)
        elif (trouble := self.partition.directory.trouble) is not None:
            self._fail(_Activity.SCAN, str(trouble))
        has_changed = before != (self._store, store.is_open, store.indexed)
        if has_changed:
            self._announce()
        return has_changed and self.end_offset < stable_offset

    async def flush(self) -> None:
        """Write the entries in memory to the file, and advance the checkpoint."""
        await self._write(_Activity.FLUSH, partial(self._store.flush, may_borrow=self._may_borrow))

    async def merge(self) -> None:
        """Do one merge that is due."""
        store, partition = self._store, self.partition
        await self._write(
            _Activity.MERGE,
            lambda: store.merge(
                log_start_offset=partition.log.log_start_offset,
                keeps_history=not partition.settings.is_compacted,
                may_borrow=self._may_borrow,
            ),
        )

    def close(self) -> None:
        """Close the file, and fail the waiting requests."""
        self._is_closed = True
        self._store.close()
        self._announce()

    async def _scan(self, store: IndexStore) -> None:
        log, cuts = self.partition.log, self.partition.log.cuts
        start = Offset(max(store.indexed.end_offset, log.log_start_offset))
        try:
            scanned = await scan_log(
                log,
                start,
                self._stable_offset,
                entries_max=self._context.sizes.flush_entries // 4 + 1,
                readers=self._context.readers,
            )
        except OttlaError, ValueError:  # the latter from a file that has been closed
            if self._has_log and log.cuts == cuts and start >= log.log_start_offset:
                raise
            return
        if not self._has_log or log.cuts != cuts:
            return
        if scanned.has_removal_mark and self._may_miss_tombstones:
            raise DamagedIndexError("the log has been compacted beyond its checkpoint")
        indexed = Checkpoint(
            start_offset=start if start > store.indexed.end_offset else store.indexed.start_offset,
            end_offset=scanned.end_offset,
            leader_epoch=log.leader_epochs.epoch_at(Offset(scanned.end_offset - 1)),
        )
        await store.add(scanned.entries, indexed, log_bytes=scanned.size_bytes)

    async def _write(self, activity: _Activity, write: Callable[[], Awaitable[None]]) -> None:
        directory = self.partition.directory
        if (trouble := directory.trouble) is not None and not directory.available_bytes(Use.RELIEF):
            self._fail(activity, str(trouble))
        else:
            await self._attempt(activity, write())

    async def _attempt(self, activity: _Activity, work: Awaitable[None]) -> None:
        store, cuts = self._store, self.partition.log.cuts
        try:
            await work
        except OttlaError as error:
            if store is not self._store or not self._context.is_hosted(self.partition):
                return
            if isinstance(error, DamagedIndexError):
                self._damaged(error)
                return
            if isinstance(error, DamagedLogError):
                self.partition.damage_found(error)
            self._fail(activity, str(error))
        else:
            if store is self._store:
                self._failures.pop(activity, None)
        if self.partition.log.cuts != cuts:
            self._compared_at_cuts = None  # The work may have been for the log as it was before.
        self._compare_with_log()
        self._publish()

    def _compare_with_log(self) -> None:
        """Rebuild the index unless it matches the log; after opening, and after a truncation."""
        log, store = self.partition.log, self._store
        if log.cuts == self._compared_at_cuts or not store.is_open or not self._has_log:
            return
        self._compared_at_cuts, self._caught_up_under = log.cuts, None
        end_offset = store.indexed.end_offset
        self._has_older_entries = has_entries = end_offset > log.log_start_offset
        if store.start_offset > log.log_start_offset or end_offset > log.log_end_offset:
            self.rebuild(
                f"it covers offsets {store.start_offset} to {end_offset}, but the log covers "
                f"{log.log_start_offset} to {log.log_end_offset}"
            )
        elif not has_entries:  # They cannot be compared, so they must never count again.
            store.indexed = replace(store.indexed, start_offset=end_offset)
        elif log.leader_epochs.epoch_at(Offset(end_offset - 1)) != store.indexed.leader_epoch:
            self.rebuild(f"the log has another leader epoch before offset {end_offset}")

    def _damaged(self, error: DamagedIndexError) -> None:
        previous_ms, now_ms = self._rebuilt_at_ms, self._context.clock.now_ms()
        if isinstance(error, UnreadableIndexError):
            self.partition.directory.damaged.read_failed(error.path, str(error))
        self.rebuild(str(error))
        if previous_ms is not None and now_ms - previous_ms < REPEATED_DAMAGE_MS:
            self._fail(_Activity.SCAN, f"{error}, soon after a rebuild; check the disk")

    def _fail(self, activity: _Activity, reason: str) -> None:
        if not self._failures:
            emit(FAILED, partition=self.partition.topic_partition, reason=reason)
        retry_at_ms = self._context.clock.now_ms() + self._context.sizes.retry_ms
        self._failures[activity] = _Failure(reason, retry_at_ms)
        self._announce()

    def _announce(self) -> None:
        self._publish()
        self._changed.set()
        self._changed.clear()

    def _publish(self) -> None:
        store = self._store
        self.partition.key_index = KeyIndexStatus(
            checkpoint_offset=store.checkpoint_offset,
            end_offset=store.indexed.end_offset,
            size_bytes=store.file.size_bytes,
            failure=next((each.reason for each in self._failures.values()), ""),
        )

    def _new_store(self) -> IndexStore:
        context = self._context
        file = context.file_of(self.partition)
        spare = self.partition.directory.spare
        return IndexStore(file, context.thread, context.sizes, context.random, spare)
