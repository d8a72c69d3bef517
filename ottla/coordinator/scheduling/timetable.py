"""Decides which scheduled records are delivered, when, and to which partition.

The shell applies every record of the log, committed or not, as it is loaded or appended. So the
timetable always knows whether an entry is still the latest for its key. The steps of a delivery::

    take_due ──► (shell reads the records, and commits a barrier) ──► route
    route ──► (shell forwards each delivery) ──► delivered or failed
    delivered ──► tombstones ──► (shell appends them) ──► tombstones_written

Each step drops stale entries. In particular, a record that was replaced during its delivery gets no
tombstone, which would cancel the replacement.

Each target topic has its own queue, and gets an equal share of a round. A target partition has a
*lane*. While the lane is full or backing off, its due entries are parked there without their
records, so an unavailable partition costs no further memory and delays no other.

Due times are compared at each step with ``wall_ms``, a time that has surely passed, and are never
converted to monotonic time. Retries wait on the monotonic clock, so they do not keep a wrong time.
Nor does a delay that was counted from one: see :meth:`Timetable.deliver_by`.
"""

import heapq
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import Final

from msgspec import Struct, field

from ottla.common.record.builder import BatchBuilder
from ottla.common.record.key_hash import placement_for
from ottla.common.record.scheduled_records import Payload, due_ms_of
from ottla.coordinator.scheduling.entries import (
    DueQueue,
    EntryIndex,
    entry_digest,
    entry_due_ms,
    entry_offset,
    make_entry,
)
from ottla.coordinator.scheduling.records import BARRIER_KEY, Target
from ottla.model.errors import OttlaError, TopicFullError
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.limits import BATCH_BYTES_MAX, KIB

ROUND_RECORDS_MAX: Final = 400
"""Entries taken or tombstones written at a time: a few milliseconds of work."""

LANE_DELIVERIES_MAX: Final = 8
LANE_BYTES_MAX: Final = 256 * KIB
"""A lane with this many deliveries or bytes in flight is full."""

RETRY_MS: Final = 500
"""How long a lane backs off after a transient failure."""

REJECTED_RETRY_MS: Final = 60_000
"""A record that its target rejects, because a setting has changed, is postponed by this much."""

_STALE_SHARE: Final = 4
_STALE_MIN: Final = 64
_PURGE_STEPS: Final = 8
"""While over a quarter of a topic's entries are stale, each change examines this many."""


class _Lane(Struct, eq=False):
    parked: DueQueue = field(default_factory=DueQueue)
    in_flight: dict[Delivery, None] = field(default_factory=dict)
    retry_at_ms: int = 0

    @property
    def is_full(self) -> bool:
        return (
            len(self.in_flight) >= LANE_DELIVERIES_MAX
            or sum(each.builder.size_bytes for each in self.in_flight) >= LANE_BYTES_MAX
        )

    def is_open(self, now_ms: int) -> bool:
        return now_ms >= self.retry_at_ms and not self.is_full


class _Topic(Struct, eq=False):
    name: bytes
    waiting: DueQueue = field(default_factory=DueQueue)
    lanes: dict[int, _Lane] = field(default_factory=dict)
    postponed: OrderedDict[bytes, int] = field(default_factory=OrderedDict)
    """Rejected entries, which are in no queue, with the monotonic times of their retries."""
    batch_bytes_max: int = BATCH_BYTES_MAX
    """Lowered when a batch is rejected, until all lanes are idle: a leader's own settings may be
    stricter. It is not per lane, because records without a key are retried in another one."""
    pending: int = 0
    queued: int = 0
    """Entries in its queues, including stale ones."""
    keyless_partition: int = -1


class Due(Struct, eq=False):
    """An entry that was taken from its queue. The shell fills in the record."""

    entry: bytes
    topic: _Topic
    queue: DueQueue
    key: bytes = b""
    payload: Payload | None = None
    """``None`` if the log has no such record."""

    @property
    def offset(self) -> int:
        """The record's offset in the log."""
        return entry_offset(self.entry)


class Delivery(Struct, eq=False):
    """One batch for one partition."""

    topic_partition: TopicPartition
    topic_id: TopicId
    builder: BatchBuilder
    lane: _Lane
    records: list[Due] = field(default_factory=list)


class Routed(Struct):
    """What became of the records of a round."""

    deliveries: list[Delivery] = field(default_factory=list)
    dropped: list[str] = field(default_factory=list)
    """For each record that cannot ever be delivered, its topic."""
    rejected: list[tuple[str, OttlaError]] = field(default_factory=list)
    """For each postponed record, its topic and the reason."""


class _Round(Struct):
    """One topic's part of a round."""

    target: Target | None
    timestamp_ms: int
    now_ms: int
    keyless_partition: int | None = None
    is_open: dict[int, bool] = field(default_factory=dict)
    """Decided once per lane, so that a lane does not close in the middle of a round."""
    filling: dict[int, Delivery] = field(default_factory=dict)


class Timetable:
    """The pending records of one leader epoch."""

    def __init__(self, salt: bytes) -> None:
        self._index = EntryIndex(salt)
        self._topics: dict[bytes, _Topic] = {}
        self._finished: list[Due] = []
        """Delivered or dropped, and without a tombstone so far."""
        self._deadlines: list[tuple[int, bytes, bytes]] = []
        """A heap of monotonic times, each with an entry and the name of its topic."""

    @property
    def pending_count(self) -> int:
        """Records that have no tombstone yet."""
        return self._index.count

    def is_pending(self, key: bytes) -> bool:
        """Whether a record with this stored key is pending."""
        return self._index.has(self._index.digest(key))

    def apply(self, offset: int, key: bytes, value: bytes | None) -> None:
        """Take the next record of the log."""
        name, digest, due_ms = key.partition(b"/")[0], self._index.digest(key), due_ms_of(value)
        if due_ms is None:
            if self._index.remove(digest):
                self._removed(self._topics[name])
            return
        topic = self._topics.get(name)
        if topic is None:
            topic = self._topics[name] = _Topic(name)
        entry = make_entry(due_ms, offset, digest)
        topic.pending += self._index.put(entry)
        self._push(topic, topic.waiting, entry)

    def deliver_by(self, offset: int, key: bytes, *, deadline_ms: int) -> None:
        """Make a record due at a monotonic time, unless it is due earlier by the wall clock."""
        if (entry := self.entry_of(key)) is not None and entry_offset(entry) == offset:
            heapq.heappush(self._deadlines, (deadline_ms, entry, key.partition(b"/")[0]))

    def forget_deadlines(self) -> None:
        """Undo all calls of :meth:`deliver_by`."""
        self._deadlines = []

    # --- For operators ---

    def pending_of(self, name: str) -> int:
        """Return the number of pending records of one target."""
        topic = self._topics.get(name.encode())
        return topic.pending if topic else 0

    def entries_of(self, name: str) -> list[list[bytes]]:
        """Return copies of a target's queues, which lack the records that are being delivered."""
        if (topic := self._topics.get(name.encode())) is None:
            return []
        parked = (lane.parked.copy() for lane in topic.lanes.values())
        return [topic.waiting.copy(), list(topic.postponed), *parked]

    def entry_of(self, key: bytes) -> bytes | None:
        """Return the entry of the pending record with this stored key."""
        return self._index.get(self._index.digest(key))

    def is_current(self, entry: bytes) -> bool:
        """Whether an entry's record is still pending, and was not replaced."""
        return self._index.has(entry)

    def is_waiting(self, name: str, entry: bytes, *, wall_ms: int) -> bool:
        """Whether a pending record cannot be on its way: it is not due, or waits for a retry."""
        return self._index.has(entry) and (
            entry_due_ms(entry) > wall_ms or entry in self._topics[name.encode()].postponed
        )

    def to_read(self, name: str, entries: Iterable[bytes]) -> list[Due]:
        """Return entries of a target for the shell to fill in. They stay in their queues."""
        topic = self._topics.get(name.encode())
        return [Due(entry, topic, topic.waiting) for entry in entries] if topic else []

    # --- When ---

    def wait_ms(self, *, wall_ms: int, now_ms: int) -> int | None:
        """Return the time until there is work; ``None``: only another event can bring some."""
        if self._finished:
            return 0
        waits = [
            max(entry_due_ms(first) - wall_ms, retry_at_ms - now_ms)
            for _, _, first, retry_at_ms in self._queues()
        ]
        postponed = (topic.postponed for topic in self._topics.values() if topic.postponed)
        waits += (next(iter(each.values())) - now_ms for each in postponed)
        if self._deadlines:
            waits.append(self._deadlines[0][0] - now_ms)
        return max(0, min(waits)) if waits else None

    def overdue_ms(self, *, wall_ms: int) -> int:
        """Return how long the earliest undelivered record has been due."""
        firsts: list[bytes | None] = []
        for topic in self._topics.values():
            firsts.append(topic.waiting.first())
            for lane in topic.lanes.values():
                firsts += lane.parked.first(), *(each.records[0].entry for each in lane.in_flight)
        return max([0, *(wall_ms - entry_due_ms(first) for first in firsts if first)])

    def take_due(self, *, wall_ms: int, now_ms: int) -> list[Due]:
        """Start a round. Each entry must go to :meth:`route` or :meth:`put_back` before the next.

        The queues alternate in the result, so that any prefix of it is fair.
        """
        self._meet_deadlines(wall_ms, now_ms)
        for topic in self._topics.values():
            if topic.postponed:
                self._retry(topic, now_ms)
            if topic.lanes:
                topic.lanes = {
                    number: lane
                    for number, lane in topic.lanes.items()
                    if lane.in_flight or lane.parked.first() or now_ms < lane.retry_at_ms
                }
                if not topic.lanes:
                    topic.batch_bytes_max = BATCH_BYTES_MAX
        ready = [
            (topic, queue)
            for topic, queue, first, retry_at_ms in self._queues()
            if entry_due_ms(first) <= wall_ms and retry_at_ms <= now_ms
        ]
        share = max(1, ROUND_RECORDS_MAX // max(1, len(ready)))
        taken = [self._take(topic, queue, share, wall_ms) for topic, queue in ready]
        return [due for turn in zip_longest(*taken) for due in turn if due is not None]

    def put_back(self, taken: Iterable[Due]) -> None:
        """Return entries to the queues from which they came."""
        for due in taken:
            self._push(due.topic, due.queue, due.entry)

    def _meet_deadlines(self, wall_ms: int, now_ms: int) -> None:
        for _ in range(min(ROUND_RECORDS_MAX, len(self._deadlines))):
            if self._deadlines[0][0] > now_ms:
                return
            _, entry, name = heapq.heappop(self._deadlines)
            if self._index.has(entry) and entry_due_ms(entry) > wall_ms:
                due_now = make_entry(wall_ms, entry_offset(entry), entry_digest(entry))
                self._index.put(due_now)
                self._push(self._topics[name], self._topics[name].waiting, due_now)

    def _retry(self, topic: _Topic, now_ms: int) -> None:
        for _ in range(min(ROUND_RECORDS_MAX, len(topic.postponed))):
            if next(iter(topic.postponed.values())) > now_ms:
                return
            self._push(topic, topic.waiting, topic.postponed.popitem(last=False)[0])

    def _queues(self) -> Iterator[tuple[_Topic, DueQueue, bytes, int]]:
        """Yield the queues that may be taken from, with their first entry and their back-off."""
        for topic in self._topics.values():
            for lane in topic.lanes.values():
                if (first := lane.parked.first()) and not lane.is_full:
                    yield topic, lane.parked, first, lane.retry_at_ms
            if first := topic.waiting.first():
                yield topic, topic.waiting, first, 0

    def _take(self, topic: _Topic, queue: DueQueue, count: int, wall_ms: int) -> list[Due]:
        taken = []
        for _ in range(count):
            first = queue.first()
            if first is None or entry_due_ms(first) > wall_ms:
                break
            topic.queued -= 1
            if self._index.has(queue.pop()):
                taken.append(Due(first, topic, queue))
        return taken

    # --- Where ---

    def route(
        self,
        taken: Sequence[Due],
        target_of: Callable[[str], Target | None],
        *,
        wall_ms: int,
        timestamp_ms: int,
        now_ms: int,
    ) -> Routed:
        """Make batches of the records that were read, in order of due time."""
        routed = Routed()
        rounds: dict[_Topic, _Round] = {}
        for due in sorted(taken, key=lambda each: each.entry):
            if not self._index.has(due.entry):
                continue
            if entry_due_ms(due.entry) > wall_ms:  # the clock was set back
                self.put_back([due])
                continue
            name = due.topic.name.decode(errors="replace")
            if due.topic not in rounds:
                rounds[due.topic] = _Round(target_of(name), timestamp_ms, now_ms)
            round_ = rounds[due.topic]
            target, payload = round_.target, due.payload
            due.payload = None
            if payload is None or target is None or target.topic_id.bytes != payload.topic_id:
                routed.dropped.append(name)
                self._finished.append(due)
            elif (rejection := target.rejection(due.key, payload)) is not None:
                routed.rejected.append((name, rejection))
                due.topic.postponed[due.entry] = now_ms + REJECTED_RETRY_MS
            elif (delivery := self._place(due, payload, target, round_)) is not None:
                routed.deliveries.append(delivery)
        return routed

    def _place(self, due: Due, payload: Payload, target: Target, round_: _Round) -> Delivery | None:
        """Park a record or add it to a delivery; return the delivery if it is new."""
        number = _partition(due.topic, payload, target, round_)
        lane = due.topic.lanes.get(number)
        if lane is None:
            lane = due.topic.lanes[number] = _Lane()
        if number not in round_.is_open:
            round_.is_open[number] = lane.is_open(round_.now_ms)
        parked = lane.parked.first()
        if not round_.is_open[number] or (parked is not None and parked < due.entry):
            self._push(due.topic, lane.parked, due.entry)
            return None
        key, value, headers = payload.key, payload.value, payload.delivered_headers(due.key)
        delivery = round_.filling.get(number)
        if delivery is not None:
            added = delivery.builder.try_append(
                key=key, value=value, headers=headers, timestamp_ms=round_.timestamp_ms
            )
            if added is not None:
                delivery.records.append(due)
                return None
        size_bytes_max = min(target.batch_bytes_max, due.topic.batch_bytes_max)
        builder = BatchBuilder(size_bytes_max=size_bytes_max)
        builder.append(key=key, value=value, headers=headers, timestamp_ms=round_.timestamp_ms)
        name = TopicPartition(target.name, number)
        delivery = round_.filling[number] = Delivery(name, target.topic_id, builder, lane, [due])
        lane.in_flight[delivery] = None
        return delivery

    # --- Afterwards ---

    def delivered(self, delivery: Delivery) -> None:
        """Take note that a delivery is committed in its target."""
        del delivery.lane.in_flight[delivery]
        self._finished += delivery.records

    def failed(self, delivery: Delivery, error: OttlaError, *, now_ms: int) -> None:
        """Take note that a delivery failed. Its records stay pending; a rejected batch is split."""
        lane = delivery.lane
        del lane.in_flight[delivery]
        is_transient = error.retriable or isinstance(error, TopicFullError)
        if is_transient:
            lane.retry_at_ms = now_ms + RETRY_MS
        elif len(delivery.records) > 1:
            topic = delivery.records[0].topic
            topic.batch_bytes_max = min(topic.batch_bytes_max, delivery.builder.size_bytes // 2)
        for due in delivery.records:
            if is_transient or len(delivery.records) > 1:
                self._push(due.topic, lane.parked, due.entry)
            elif self._index.has(due.entry):
                due.topic.postponed[due.entry] = now_ms + REJECTED_RETRY_MS

    def tombstones(self) -> list[bytes]:
        """Return keys of finished records that are still the latest of their key.

        If the shell appends them, it calls :meth:`tombstones_written` before anything else.
        """
        first = [due for due in self._finished[:ROUND_RECORDS_MAX] if self._needs_tombstone(due)]
        if not first:
            del self._finished[:ROUND_RECORDS_MAX]
        return [due.key or BARRIER_KEY for due in first]

    def tombstones_written(self) -> None:
        """Forget the records whose keys :meth:`tombstones` has just returned."""
        for due in self._finished[:ROUND_RECORDS_MAX]:
            if self._needs_tombstone(due) and self._index.remove(entry_digest(due.entry)):
                self._removed(self._topics[due.topic.name])
        del self._finished[:ROUND_RECORDS_MAX]

    def _needs_tombstone(self, due: Due) -> bool:
        return self._index.has(due.entry)

    def _push(self, topic: _Topic, queue: DueQueue, entry: bytes) -> None:
        queue.push(entry)
        topic.queued += 1
        self._purge(topic, queue)

    def _removed(self, topic: _Topic) -> None:
        topic.pending -= 1
        if topic.pending:
            self._purge(topic, topic.waiting)
        else:
            del self._topics[topic.name]

    def _purge(self, topic: _Topic, queue: DueQueue) -> None:
        if topic.queued - topic.pending > topic.pending // _STALE_SHARE + _STALE_MIN:
            topic.queued -= queue.purge(self._index, steps=_PURGE_STEPS)


def _partition(topic: _Topic, payload: Payload, target: Target, round_: _Round) -> int:
    """Choose as a producer would. A round's records without a key share a healthy partition."""
    if payload.partition is not None:
        return payload.partition
    count = len(target.has_leader)
    if payload.key is not None:
        return placement_for(target.name, target.key_hash)(payload.key, count)
    if round_.keyless_partition is None:
        topic.keyless_partition = _least_busy(topic, target, round_.now_ms)
        round_.keyless_partition = topic.keyless_partition
    return round_.keyless_partition


def _least_busy(topic: _Topic, target: Target, now_ms: int) -> int:
    """Return the next idle partition in turn, or else the best of the others."""
    count = len(target.has_leader)
    busy: dict[int, tuple[bool, bool, int]] = {}
    for step in range(count):
        number = (topic.keyless_partition + 1 + step) % count
        lane = topic.lanes.get(number) or _Lane()
        busy[number] = not target.has_leader[number], not lane.is_open(now_ms), len(lane.in_flight)
        if not any(busy[number]):
            return number
    return min(busy, key=busy.__getitem__)
