"""Finds the state of keys in one partition, in one leader epoch.

It combines the tail (:mod:`ottla.cluster.serving.keys.tail`) with the index, and waits for the
watermarks that make a state permanent. It exists only while the partition has calls, and briefly
afterwards.
"""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.readers import Watch, Watchlist
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.replicas.replication.confirmations import leadership_ended
from ottla.cluster.serving.keys.conditions import Observation
from ottla.cluster.serving.keys.expiry import KeyExpiry
from ottla.cluster.serving.keys.index import KeyIndex
from ottla.cluster.serving.keys.index_store import KEYS_PER_LOOKUP
from ottla.cluster.serving.keys.leader_call import Awaited, LeaderCall
from ottla.cluster.serving.keys.listing import KeyListing
from ottla.cluster.serving.keys.records import RecordReader
from ottla.cluster.serving.keys.shared_lookups import SharedLookups
from ottla.cluster.serving.keys.tail import IndexLookup, KeyTail, TailLookup
from ottla.cluster.serving.keys.tail_scan import TailScan
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.scheduler import give_way
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset
from ottla.model.keys import ABSENT
from ottla.storage.log.removal import RemovedSegments

IDLE_MS: Final = 1_000
"""How long a tail outlasts the last call, and how late a waiting request sees retention."""

WATERMARK_WAIT_MS: Final = 5_000
"""A call renews its wait for a watermark after this long, so that a cancelled one leaves none."""

_NOT_ASKED: Final = IndexLookup({}, 0)


class LeaderContext(Struct, frozen=True, kw_only=True):
    """What the partitions of one broker share."""

    waiters: Waiters
    clock: Clock
    reader: RecordReader
    tasks: TaskSupervisor
    expiry_of: Callable[[Partition], KeyExpiry]
    remove_later: Callable[[RemovedSegments, int], None]
    tail_records_max: Callable[[], int]
    look_in_tail: Callable[[Partition, KeyTail, Iterable[bytes]], TailLookup]


class LedKeys:
    """The keys of one partition. Methods raise if the leadership has ended when they return."""

    def __init__(self, partition: Partition, index: KeyIndex, context: LeaderContext) -> None:
        self.partition: Final = partition
        self.leader: Final = partition.leader
        self.index: Final = index
        self.calls: Final[dict[LeaderCall, None]] = {}
        self.used_at_ms = context.clock.now_ms()
        self._context = context
        self.scan: Final = TailScan(partition, index, context.reader, context.tail_records_max)
        self.waiters: Final = self.scan.waiters
        self.listing: Final = KeyListing(partition, index, context.reader)
        self._expiry = context.expiry_of(partition)
        self._lookups = SharedLookups(index, context.tasks)
        self._committed = asyncio.Event()
        """Pulsed when the high watermark may have advanced."""

    def check_leads(self) -> None:
        """Raise :exc:`NotLeaderOrFollowerError` if the leadership has ended."""
        if self.partition.leadership is not self.leader:
            raise leadership_ended(self.partition)

    async def run(self) -> None:
        """Wake waiting calls. Return when idle, or after interrupting the calls that must fail."""
        partition, clock = self.partition, self._context.clock
        watchlist, watch = Watchlist[Watch](self._context.waiters.reads), Watch()
        watch.watchlist, watch.topic_partition = watchlist, partition.topic_partition
        watch.read_committed = False
        watchlist.due[watch] = None
        start_offset = partition.start_offset
        try:
            while self.calls or clock.now_ms() < self.used_at_ms + IDLE_MS:
                self.check_leads()
                watchlist.take()
                self._committed.set()
                self._committed.clear()
                if start_offset != partition.start_offset:
                    start_offset = partition.start_offset
                    self.waiters.wake_before(start_offset)
                if self.waiters:
                    await self.scan.catch_up()
                await watchlist.wait(deadline_ms=clock.now_ms() + IDLE_MS)
        except OttlaError as error:
            for call in self.calls:
                call.interrupt(error)
        finally:
            watchlist.remove([watch])

    async def observe(self, call: LeaderCall, digests: Mapping[bytes, bytes]) -> Observation:
        """Return a state that each key had in the log during this call; ``digests`` is by key."""
        start_offset = self.partition.start_offset
        lookup, stored = await self._look_in_tail(call, digests), _NOT_ASKED
        while (entries := stored.completed(lookup)) is None:
            stored = await self._look_in_index(call, lookup)
        seen = Observation.of(digests, entries, start_offset)
        if self._may_have_expired(seen):
            await self.expire(call, seen.oldest_offset)
        if start_offset == self.partition.start_offset:
            return seen
        # A key may have been written again before the record that was found expired.
        return await self.observe_at_end(call, digests)

    async def observe_at_end(self, call: LeaderCall, digests: Mapping[bytes, bytes]) -> Observation:
        """Return the state at the log's end, which holds until the caller next waits."""
        stored, checked_offset = _NOT_ASKED, None
        while True:
            lookup = await self._look_in_tail(call, digests)
            if (entries := stored.completed(lookup)) is None:
                stored = await self._look_in_index(call, lookup)
            elif self.scan.tail.end_offset == self.partition.log.log_end_offset:
                seen = Observation.of(digests, entries, self.partition.start_offset)
                if not self._may_have_expired(seen) or seen.oldest_offset == checked_offset:
                    return seen
                await self.expire(call, checked_offset := seen.oldest_offset)

    def _may_have_expired(self, seen: Observation) -> bool:
        if self.partition.settings.key_ttl_ms is None:
            return False
        return (offset := seen.oldest_offset) is not None and self._expiry.may_be_due(offset)

    async def expire(self, call: LeaderCall, offset: int | None) -> None:
        """If the record at ``offset`` has outlived ``key.ttl.ms``, delete all that have."""
        partition = self.partition
        is_record = offset is not None and offset < partition.log.log_end_offset
        if offset is None or not is_record or not self._expiry.may_be_due(offset):
            return
        await self.wait_committed(call, offset + 1)
        call.awaited = Awaited.LOG
        end_offset = await self._expiry.due_before(offset)
        self.check_leads()
        if end_offset > partition.start_offset:
            removed = partition.delete_records_before(Offset(end_offset))
            self._context.remove_later(removed, partition.log.config.file_delete_delay_ms)

    async def wait_for_change(self, changed: asyncio.Event, seen: Observation) -> None:
        """Wait until keys that were just ``seen`` may have been written, or may have expired."""
        offset = seen.oldest_offset
        left_ms = None if offset is None else await self._expiry.left_ms(offset)
        await self.waiters.wait(changed, offset, left_ms)

    async def find_deletions(self, seen: Observation, after: Mapping[bytes, int]) -> None:
        """Add the tombstones at these offsets, which the index of a compacted topic may lack."""
        partition = self.partition
        for key, offset in after.items() if partition.settings.is_compacted else ():
            is_unexplained = seen.offsets[key] == ABSENT and key not in seen.deletions
            if is_unexplained and partition.start_offset <= offset < partition.high_watermark:
                await give_way()
                found = await self._context.reader.records_at(partition, [offset], max_bytes=1)
                self.check_leads()
                if found and (found[0].key, found[0].value) == (key, None):
                    seen.deletions[key] = offset

    async def _look_in_tail(self, call: LeaderCall, digests: Mapping[bytes, bytes]) -> TailLookup:
        """Also take what the index has in memory, which spares a few keys a shared lookup."""
        call.awaited = Awaited.LOG
        await self.scan.catch_up()
        lookup = self._context.look_in_tail(self.partition, self.scan.tail, digests.values())
        if 0 < len(lookup.missing) <= KEYS_PER_LOOKUP:
            lookup.add(self.index.latest_now(lookup.missing, lookup.index_end_offset))
        return lookup

    async def _look_in_index(self, call: LeaderCall, lookup: TailLookup) -> IndexLookup:
        await self.wait_indexed(call, lookup.index_end_offset)
        stored = await self._lookups.look_up(lookup.missing)
        self.check_leads()
        return stored

    async def wait_indexed(self, call: LeaderCall, end_offset: int) -> None:
        """Wait until the index has the records below ``end_offset``."""
        call.awaited, call.index_end_offset = Awaited.INDEX, end_offset
        self.check_leads()
        while self.partition.log.last_stable_offset(self.leader.high_watermark) < end_offset:
            await self._committed.wait()  # The index would see it only at its next interval.
            self.check_leads()
        await self.index.reach(end_offset)
        self.check_leads()

    async def wait_committed(self, call: LeaderCall, end_offset: int) -> None:
        """Wait until the records below ``end_offset`` are committed."""
        name, commits = self.partition.topic_partition, self._context.waiters.commits
        call.awaited = Awaited.COMMIT
        self.check_leads()
        while self.leader.high_watermark < end_offset:
            deadline_ms = self._context.clock.now_ms() + WATERMARK_WAIT_MS
            outcome = await commits.outcome(name, end_offset, deadline_ms)
            if isinstance(outcome, OttlaError):
                raise outcome
            self.check_leads()

    async def wait_deleted(self, call: LeaderCall, end_offset: int) -> None:
        """Wait until no possible leader has the expired records below ``end_offset``."""
        partition, deletions = self.partition, self._context.waiters.deletions
        call.awaited = Awaited.EXPIRY
        self.check_leads()
        while self.leader.low_watermark < end_offset:
            partition.keep_log_start()  # Retention neither stores nor announces the log start.
            partition.notify_readers()
            deadline_ms = self._context.clock.now_ms() + WATERMARK_WAIT_MS
            await deletions.wait([(partition.topic_partition, end_offset)], deadline_ms=deadline_ms)
            self.check_leads()
