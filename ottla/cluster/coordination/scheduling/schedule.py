"""Runs the timetable for one leader epoch of ``__scheduled_records``: loads it, then delivers.

Before each round of deliveries, the leader commits something: the tombstones of earlier deliveries,
or a barrier. A deposed leader cannot do that, so it cannot deliver a record that was cancelled at
its successor before it was due. A record's tombstone is written after its delivery is committed,
so a fail-over can repeat a delivery, but not lose one.

Records are due by the time that the broker's clock confirms. A delay was added to the wall clock of
its day, which may have been wrong. If a record seems to have been accepted in the future, it is
therefore delivered after its delay on the monotonic clock at the latest.

Records are decoded on the event loop, in slices of about a millisecond. A thread would hold the
interpreter's lock for longer than that.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from typing import ClassVar, Final

from msgspec import Struct, field

from ottla.cluster.api.erasure_index import ErasureIndex
from ottla.cluster.api.forwarding import Forwarder
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.coordination.coordinator.log import GroupLog, GroupLogContext
from ottla.cluster.replicas.erasure.progress import first_unapplied
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.record.scheduled_records import payload_of
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import Work, give_way
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.effects import GroupRecord
from ottla.coordinator.scheduling.entries import entry_offset
from ottla.coordinator.scheduling.records import BARRIER_KEY, Target
from ottla.coordinator.scheduling.requests import Sequences
from ottla.coordinator.scheduling.timetable import Delivery, Due, Timetable
from ottla.model.errors import NotCoordinatorError, OttlaError
from ottla.model.ids import Offset
from ottla.model.limits import MIB, SCHEDULED_DELIVERY_TIMEOUT_MS
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead

SLICE_RECORDS: Final = 100
"""Records that are appended as one batch, or read together."""

READ_BYTES_MAX: Final = 1 * MIB
"""What is read at a time while loading, and the records that one round holds in memory."""

ROUND_INTERVAL_MS: Final = 10
BEHIND_MS: Final = 30
"""The pause after a round, so that records share commits; none while records are this late."""

CLOCK_CHECK_MS: Final = 1_000
"""While records are pending, a wall clock that was set forward is noticed within this time."""

SET_BACK_MIN_MS: Final = 5_000
"""If the clock is set back by less, delays become that much longer, and the log is not searched."""

BARRIER_TIMEOUT_MS: Final = 5_000
FAILURE_PAUSE_MS: Final = 200
"""After the log could not be read, or did not commit a barrier in time."""

LOADED: Final = Event("scheduled.loaded")
STALLED: Final = Event("scheduled.stalled", Severity.WARNING)
DELIVERY_FAILED: Final = Event("scheduled.delivery_failed", Severity.WARNING)
DROPPED: Final = Event("scheduled.dropped", Severity.WARNING)


class Counts(Struct):
    """Records since the broker started."""

    delivered: int = 0
    failed: int = 0
    dropped: int = 0


class ScheduleContext(Struct, frozen=True, kw_only=True):
    """What a broker's schedules, one after another, have in common."""

    log: GroupLogContext
    forwarder: Forwarder
    target_of: Callable[[str], Target | None]
    random_bytes: Callable[[], bytes]
    """Returns 16."""
    erasures: ErasureIndex
    counts: Counts = field(default_factory=Counts)


class Schedule:
    """The scheduled records of a partition that this broker leads. Used on one event loop."""

    timetable_type: ClassVar[type[Timetable]] = Timetable

    def __init__(self, partition: Partition, context: ScheduleContext) -> None:
        self.partition: Final = partition
        self.leadership: Final = partition.leader
        self.timetable = self.timetable_type(context.random_bytes())
        self.sequences = Sequences()
        self.settled = asyncio.Event()
        """Set when the log is loaded, or the schedule has ended."""
        self.is_loaded = False
        self.wake = asyncio.Event()
        self.log = GroupLog(partition, context.log)
        self.context = context
        self._clock = context.log.clock
        self._latest_ms = 0
        """No delay without a deadline was counted from a later time."""
        self._erasures_applied = 0
        """How many erasures of the metadata have been applied to the timetable."""
        self._in_flight: dict[asyncio.Future[PartitionAppended], None] = {}

    @property
    def is_current(self) -> bool:
        """Whether the leadership for which it was made continues."""
        return self.partition.leadership is self.leadership

    async def run(self) -> None:
        """Deliver until cancelled, or until the leadership ends."""
        try:
            while self.is_current:
                try:
                    await (self._round() if self.is_loaded else self._load())
                except OttlaError as error:
                    if not isinstance(error, NotCoordinatorError):
                        emit(STALLED, about=error.name, reason=str(error))
                    await asyncio.sleep(FAILURE_PAUSE_MS / 1000)
        finally:
            self.is_loaded = False
            self.settled.set()
            for committed in list(self._in_flight):
                committed.cancel()

    def store(self, records: Sequence[GroupRecord]) -> None:
        """Append records and apply them to the timetable. They are committed later."""
        first_offset = self.log.end_offset
        self.log.append(records)
        self.accepted_at(self._clock.wall_ms())
        for offset, record in enumerate(records, start=first_offset):
            self.timetable.apply(offset, record.key, record.value)
        self.wake.set()

    def accepted_at(self, wall_ms: int) -> None:
        """Take note of a time from which delays in the log were counted."""
        self._latest_ms = max(self._latest_ms, wall_ms)

    async def _batches(self) -> AsyncIterator[RecordBatch]:
        offset, end_offset = self.log.start_offset, self.log.end_offset
        while offset < end_offset:
            read = await self._read(offset, READ_BYTES_MAX)
            for batch in split_batches(read.records):
                if not (batch.header.is_control or batch.header.is_transactional):
                    yield batch
            offset = Offset(read.next_offset)

    async def _bound_delays(self) -> None:
        """Give a deadline to each delay that was counted from a time in the future."""
        wall_ms, latest_ms = self._clock.wall_ms(), self._latest_ms
        self.timetable.forget_deadlines()
        async for batch in self._batches():
            await give_way(Work.BROKER)
            if batch.header.max_timestamp <= wall_ms:
                continue
            for record in iterate_records(batch):
                payload = payload_of(record.value)
                if record.key and payload is not None and payload.delay_ms is not None:
                    deadline_ms = self._clock.now_ms() + payload.delay_ms
                    self.timetable.deliver_by(record.offset, record.key, deadline_ms=deadline_ms)
        if self._latest_ms == latest_ms:  # Nothing later was accepted meanwhile.
            self._latest_ms = wall_ms

    async def _load(self) -> None:
        began_ms = self._clock.now_ms()
        self._erasures_applied = first_unapplied(self.context.erasures, self.partition)
        timetable = self.timetable_type(self.context.random_bytes())
        producers: set[tuple[int, int]] = set()
        start_offset, count = self.log.start_offset, 0
        async for batch in self._batches():
            header = batch.header
            self.accepted_at(header.max_timestamp)
            if (producer := (header.producer_id, header.producer_epoch)) not in producers:
                producers.add(producer)
                self.sequences.started(header)
            for record in iterate_records(batch):
                if record.key is not None and record.offset >= start_offset:
                    timetable.apply(record.offset, record.key, record.value)
                count += 1
                await give_way(Work.BROKER)
        self.log.check_ours()
        self.timetable, self.is_loaded = timetable, True
        self.settled.set()
        took_ms = self._clock.now_ms() - began_ms
        emit(LOADED, pending=timetable.pending_count, records=count, took_ms=took_ms)

    async def _forget_erased(self) -> None:
        """Remove the records of new erasures, whether or not the log has lost them yet."""
        index, partition = self.context.erasures, self.partition
        erasures, key = index.erasures, (partition.topic_id, partition.topic_partition.partition)
        if eraser := index.to_apply(key, first=self._erasures_applied).eraser():
            async for batch in self._batches():
                if batch.header.base_offset >= eraser.end_offset:
                    break
                for record in iterate_records(eraser.apply(batch)):
                    if record.key is not None and record.value is None:
                        entry = self.timetable.entry_of(record.key)
                        if entry is not None and entry_offset(entry) == record.offset:
                            self.timetable.apply(record.offset, record.key, None)
                await give_way(Work.BROKER)
        self._erasures_applied = len(erasures)

    async def _round(self) -> None:
        await self._forget_erased()
        timetable, clock = self.timetable, self._clock
        if clock.wall_ms() < self._latest_ms - SET_BACK_MIN_MS:
            await self._bound_delays()
        taken = timetable.take_due(wall_ms=clock.confirmed_ms(), now_ms=clock.now_ms())
        try:
            self._write_tombstones(or_barrier=bool(taken))
            barrier_end = self.log.end_offset
            count = await self.read_due(taken)
            if taken:
                await self._confirm_leadership(barrier_end)
        except OttlaError:
            timetable.put_back(taken)
            raise
        if self._erasures_applied != len(self.context.erasures.erasures):
            count = 0  # The new one may have some of these.
        timetable.put_back(taken[count:])
        self._deliver(taken[:count])
        await self._wait_for_work()

    def _write_tombstones(self, *, or_barrier: bool) -> None:
        keys = self.timetable.tombstones()
        if keys:
            self.log.append([GroupRecord(key, None) for key in keys])
            self.timetable.tombstones_written()
        elif or_barrier:
            self.log.append([GroupRecord(BARRIER_KEY, None)])

    async def _confirm_leadership(self, barrier_end: Offset) -> None:
        await self.log.wait_committed(end_offset=barrier_end, timeout_ms=BARRIER_TIMEOUT_MS)
        self.log.check_ours()

    async def read_due(self, taken: Sequence[Due]) -> int:
        """Fill in the records of the first entries; return how many those are."""
        unread = {due.offset: due for due in taken}
        size_bytes = 0
        for count, due in enumerate(taken):
            if due.offset not in unread or due.offset < self.log.start_offset:
                continue
            if size_bytes >= READ_BYTES_MAX:
                return count
            read = await self._read(Offset(due.offset), 1)
            for batch in split_batches(read.records):
                for record in iterate_records(batch):
                    if (found := unread.pop(record.offset, None)) is not None:
                        found.key, found.payload = record.key or b"", payload_of(record.value)
                        size_bytes += len(record.value or b"")
            await give_way(Work.WRITE)
        return len(taken)

    async def _read(self, offset: Offset, max_bytes: int) -> LogRead:
        self.log.check_ours()
        read = partial(
            self.partition.log.read, offset, max_bytes=max_bytes, end_offset=self.log.end_offset
        )
        try:
            found = read(cached_only=True)
            if found is None:
                readers = self.context.log.readers
                found = await asyncio.get_running_loop().run_in_executor(readers, read)
        except DamagedLogError as error:
            self.partition.damage_found(error)  # so that a broker with a sound replica takes over
            raise
        assert found is not None, "a read that may wait does not give up"
        return found

    def _deliver(self, taken: Sequence[Due]) -> None:
        context, clock = self.context, self._clock
        routed = self.timetable.route(
            taken,
            context.target_of,
            wall_ms=clock.confirmed_ms(),
            timestamp_ms=clock.wall_ms(),
            now_ms=clock.now_ms(),
        )
        context.counts.dropped += len(routed.dropped)
        context.counts.failed += len(routed.rejected)
        for topic in dict.fromkeys(routed.dropped):
            emit(DROPPED, about=topic, topic=topic, reason="the topic or the record was deleted")
        for topic, error in dict(routed.rejected).items():
            emit(DELIVERY_FAILED, about=topic, topic=topic, reason=str(error))
        for delivery in routed.deliveries:
            committed = context.forwarder.append(
                delivery.topic_partition,
                delivery.builder.build(),
                timeout_ms=SCHEDULED_DELIVERY_TIMEOUT_MS,
                topic_id=delivery.topic_id,
                uses_reserve=True,
                erasure_count=self._erasures_applied,
            )
            self._in_flight[committed] = None
            committed.add_done_callback(partial(self._completed, delivery))

    def _completed(self, delivery: Delivery, committed: asyncio.Future[PartitionAppended]) -> None:
        del self._in_flight[committed]
        if committed.cancelled():
            return
        counts, clock, error = self.context.counts, self._clock, committed.exception()
        if error is None:
            counts.delivered += len(delivery.records)
            self.timetable.delivered(delivery)
        else:
            assert isinstance(error, OttlaError), error
            counts.failed += len(delivery.records)
            topic = delivery.topic_partition.topic
            emit(DELIVERY_FAILED, about=topic, topic=topic, reason=str(error))
            self.timetable.failed(delivery, error, now_ms=clock.now_ms())
        self.wake.set()

    async def _wait_for_work(self) -> None:
        clock = self._clock
        behind_ms = clock.confirmed_ms() - BEHIND_MS
        is_behind = self.timetable.wait_ms(wall_ms=behind_ms, now_ms=clock.now_ms()) == 0
        await asyncio.sleep(0 if is_behind else ROUND_INTERVAL_MS / 1000)
        self.wake.clear()
        wait_ms = self.timetable.wait_ms(wall_ms=clock.confirmed_ms(), now_ms=clock.now_ms())
        if wait_ms != 0:
            timeout_ms = None if wait_ms is None else min(wait_ms, CLOCK_CHECK_MS)
            await wait_for_event(self.wake, timeout_ms)
