"""Tracks the records that the application has received but may not have processed yet.

A record counts as processed when the application asks for the next one. Committing it earlier would
lose it if the process died. So automatic commits and partition revocations wait until the
application asks again. Stopping confirms nothing, because a program also stops after a failure.

An application in another thread receives records in lists, and the ones that it has not seen yet
*wait* there. :class:`DeliveredToThread` both queues and tracks those records.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from ottla.client.consumer.record import ConsumerRecord
from ottla.model.ids import TopicPartition

LOOK_INTERVAL_S: Final = 0.02
"""The time between two looks at what another thread does, while a partition is to be given up."""


class DeliveredRecords:
    """What the application has, and since when."""

    def __init__(self) -> None:
        self._handed_at_s = time.monotonic()
        self._record: ConsumerRecord | None = None
        self._records: dict[TopicPartition, int] = {}
        """The first offsets of the lists that were handed out last, which the caller may change."""
        self._returned: dict[tuple[str, int], list[int]] = {}
        """The first and the last offset that each partition has returned since its last seek."""
        self._has_lost = False
        self._polled = asyncio.Event()
        self._is_awaited = False
        self.is_transactional = False
        """Whether transactions commit the offsets, so that asking for more confirms nothing."""

    # --- What the consumer reports ----------------------------------------------------------------

    def polled(self) -> None:
        """The application comes for records: it is done with those it has."""
        self._record = None
        self._records = {}
        self._has_lost = False
        if self._is_awaited:
            self._polled.set()

    def settled(self) -> None:
        """The application is done with all it has."""
        self.polled()

    def one(self, record: ConsumerRecord) -> None:
        """Hand out one record."""
        self._handed_at_s = time.monotonic()
        self._record = record
        self._note(record.topic, record.partition, record.offset, record.offset)

    def next(self, record: ConsumerRecord) -> None:
        """Hand out one record to an application that is done with those it has."""
        self._handed_at_s = time.monotonic()
        self._record = record
        self._note(record.topic, record.partition, record.offset, record.offset)
        if self._records or self._has_lost:
            self._records = {}
            self._has_lost = False
        if self._is_awaited:
            self._polled.set()

    def many(self, records: Mapping[TopicPartition, list[ConsumerRecord]]) -> None:
        """Hand out several."""
        self._handed_at_s = time.monotonic()
        self._records = {partition: some[0].offset for partition, some in records.items()}
        for partition, some in records.items():
            self._note(*partition, some[0].offset, some[-1].offset)

    def _note(self, topic: str, partition: int, first: int, last: int) -> None:
        known = self._returned.get((topic, partition))
        if known is None or first <= known[1]:  # or the log was truncated
            self._returned[topic, partition] = [first, last]
        else:
            known[1] = last

    def pause(self, partitions: Iterable[TopicPartition]) -> None:
        """Hand out nothing that waits of these partitions."""

    def resume(self, partitions: Iterable[TopicPartition]) -> None:
        """Go on with these partitions."""

    def drop(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Forget what waits of these partitions; return where that began."""
        del partitions  # here, nothing waits
        return {}

    def sought(self, partitions: Iterable[TopicPartition]) -> None:
        """Forget what these partitions have returned, and what waits: they have new positions."""
        for partition in partitions:
            self.drop((partition,))
            self._returned.pop(partition, None)

    def rewound(self, positions: Mapping[TopicPartition, int]) -> None:
        """The application has given back the records from these offsets on, and has no others."""
        self.drop(positions)
        for partition, position in positions.items():
            if (known := self._returned.get(partition)) is not None:
                known[1] = min(known[1], position - 1)
        self.settled()

    def gone(self, partitions: Iterable[TopicPartition]) -> None:
        """Forget these partitions: they are not read any more."""
        self.sought(partitions)

    def lost(self) -> None:
        """Others may process by now what the application has in hand."""
        self._has_lost = bool(self.unsettled())

    # --- What the group asks --------------------------------------------------------------------

    @property
    def has_lost(self) -> bool:
        """Whether others may process what the application has in hand."""
        return self._has_lost

    @property
    def busy_since_s(self) -> float | None:
        """The time at which the application got its records; ``None`` if it has none or waits."""
        return self._handed_at_s if self._record or self._records else None

    def unsettled(self) -> dict[TopicPartition, int]:
        """Return the offset of the first record, by partition, that may not be processed."""
        unsettled = dict(self._records)
        if self._record is not None:
            unsettled[self._record.topic_partition] = self._record.offset
        return unsettled

    def returned(self) -> dict[TopicPartition, range]:
        """Return the offsets that each partition has handed out since its last seek."""
        return {
            TopicPartition(*partition): range(first, last + 1)
            for partition, (first, last) in self._returned.copy().items()
        }

    def waiting(self) -> dict[TopicPartition, int]:
        """Return the offset of the first record, by partition, that waits to be handed out."""
        return {}

    async def wait_polled(self) -> None:
        """Wait until the application comes for records."""
        self._is_awaited = True
        self._polled.clear()
        await self._polled.wait()

    async def settle(self, partitions: Iterable[TopicPartition]) -> None:
        """Wait until the application is done with all it has of these partitions."""
        waited_for = frozenset(partitions)
        while not waited_for.isdisjoint(self.unsettled()):
            await self.wait_polled()

    async def settle_all(self) -> None:
        """Wait until the application is done with all it has."""
        while self.unsettled():
            await self.wait_polled()


class DeliveredToThread(DeliveredRecords):
    """Tracks the records of an application in another thread, which is given them in pieces.

    The lock is held for moments only, by either thread. A signal can interrupt the application's
    thread at any line, so a record is in hand before it stops waiting.
    """

    def __init__(self) -> None:
        super().__init__()
        self._lock = threading.RLock()
        self._waiting: dict[TopicPartition, deque[ConsumerRecord]] = {}
        self._in_hand: dict[TopicPartition, int] = {}
        """What was handed out last, by first offset."""
        self._paused: set[TopicPartition] = set()

    # --- In the application's thread ------------------------------------------------------------

    def take_one(self) -> ConsumerRecord | None:
        """The application comes for a record; ``None`` if none waits."""
        with self._lock:
            self._in_hand = {}
            self._has_lost = False
            for partition, records in self._waiting.items():
                if records and partition not in self._paused:
                    self._handed_at_s = time.monotonic()
                    self._in_hand = {partition: records[0].offset}
                    record = records.popleft()
                    self._note(*partition, record.offset, record.offset)
                    if not records:
                        del self._waiting[partition]
                    return record
        return None

    def take(
        self, records_max: int | None, *, partitions_max: int | None = None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        """The application comes for records; ``None``: for all that wait."""
        with self._lock:
            self._in_hand = {}
            self._has_lost = False
            self._handed_at_s = time.monotonic()
            return self._take(records_max, partitions_max)

    @contextmanager
    def unlocked(self) -> Iterator[None]:
        """Let the event loop's thread work, also if a signal handler has interrupted a take."""
        try:
            self._lock.release()
        except RuntimeError:  # this thread does not hold it
            was_held = False
        else:
            was_held = True
        try:
            yield
        finally:
            if was_held:
                self._lock.acquire()

    def settled(self) -> None:
        """The application is done with all it has."""
        with self._lock:
            self._in_hand = {}
            self._has_lost = False

    def _take(
        self, records_max: int | None, partitions_max: int | None
    ) -> dict[TopicPartition, list[ConsumerRecord]]:
        taken: dict[TopicPartition, list[ConsumerRecord]] = {}
        left = records_max
        for partition in [each for each in self._waiting if each not in self._paused]:
            if left == 0 or len(taken) == partitions_max:
                break
            if not (waiting := self._waiting.get(partition)):
                continue
            count = len(waiting) if left is None else min(left, len(waiting))
            self._in_hand[partition] = waiting[0].offset
            taken[partition] = [waiting.popleft() for _ in range(count)]
            self._note(*partition, taken[partition][0].offset, taken[partition][-1].offset)
            left = None if left is None else left - count
            if not waiting:
                del self._waiting[partition]
        return taken

    # --- In the event loop's thread -------------------------------------------------------------

    def put(self, fetched: Mapping[TopicPartition, list[ConsumerRecord]]) -> None:
        """Let these records wait."""
        with self._lock:
            for partition, records in fetched.items():
                self._waiting.setdefault(partition, deque()).extend(records)

    def polled(self) -> None:
        """Nothing: that is what :meth:`take` and :meth:`take_one` say."""

    def many(self, records: Mapping[TopicPartition, list[ConsumerRecord]]) -> None:
        """Nothing: they are not in the application's hands yet."""

    def pause(self, partitions: Iterable[TopicPartition]) -> None:
        """Hand out none of the waiting records of these partitions."""
        with self._lock:
            self._paused.update(partitions)

    def resume(self, partitions: Iterable[TopicPartition]) -> None:
        """Hand out the records of these partitions again."""
        with self._lock:
            self._paused.difference_update(partitions)

    def drop(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Forget the waiting records of these partitions; return the first offset of each."""
        with self._lock:
            dropped = ((each, self._waiting.pop(each, None)) for each in partitions)
            return {partition: records[0].offset for partition, records in dropped if records}

    def gone(self, partitions: Iterable[TopicPartition]) -> None:
        """Forget these partitions, which are no longer read."""
        with self._lock:
            for partition in partitions:
                self.sought((partition,))
                self._paused.discard(partition)

    def lost(self) -> None:
        """Note that others may by now be processing what the application has in hand."""
        with self._lock:
            self._has_lost = bool(self._in_hand)

    @property
    def busy_since_s(self) -> float | None:
        """The time when the application got the records in its hand; ``None`` if it has none."""
        with self._lock:
            return self._handed_at_s if self._in_hand else None

    def unsettled(self) -> dict[TopicPartition, int]:
        """Return the offset of each partition's first record that may not be processed yet."""
        with self._lock:
            return {**self._first_waiting(), **self._in_hand}

    def waiting(self) -> dict[TopicPartition, int]:
        """Return the offset of each partition's first record that waits to be handed out."""
        with self._lock:
            return self._first_waiting()

    def _first_waiting(self) -> dict[TopicPartition, int]:
        return {each: records[0].offset for each, records in self._waiting.items() if records}

    async def wait_polled(self) -> None:
        """Wait a moment: a thread takes records without saying so here."""
        await asyncio.sleep(LOOK_INTERVAL_S)
