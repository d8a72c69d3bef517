"""Tells consumers' requests which of their partitions have changed.

A fetch, a fetch session or a stream has a :class:`Watchlist`, with a :class:`Watch` for each of its
partitions. A watch is *armed*, *due*, or both::

    armed ── the partition changes ──► due ── Watchlist.take ──► armed, and the reader reads

A reader reads only the partitions that are due, so an idle partition costs nothing. Watches are
armed before they are read, so no change is missed while a read waits for the disk. A change disarms
them, so a reader that is slow or gone costs a partition one notification, not one per round.

The first change wakes the reader. It runs after the round that made the change, and finds all
partitions of that round due.

Everything that changes the result of a read must be reported here: a new high watermark to
:meth:`Readers.committed`; another role, another log start or a truncation to
:meth:`Readers.changed`. The last stable offset changes only together with one of these.
"""

import asyncio
from collections.abc import Iterable
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Any, Final

from ottla.common.runtime.clock import Clock
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.memory import memory_budget
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import WAITERS_MAX
from ottla.storage.log.log import PartitionLog

_ENDED_WAITS_MIN: Final = 64
"""Ended waits are dropped from the heap when they outnumber the others by this many."""


class Watch:
    """One reader's position in one partition. Subclasses set all attributes."""

    __slots__ = (
        "has_company",
        "has_news",
        "offset",
        "read_committed",
        "topic_partition",
        "watchlist",
    )

    watchlist: Watchlist[Any]
    topic_partition: TopicPartition
    read_committed: bool
    offset: Offset
    """Where the next read starts."""
    has_news: bool
    """Whether the partition has changed since :meth:`Watchlist.take` last cleared this flag."""
    has_company: bool
    """Whether the last commit that this watch saw was news for other watches too."""


class Readers:
    """The readers of one broker: their armed watches, and the requests that wait for one."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._waiters_max = WAITERS_MAX
        self._waiters = 0
        self._waits: dict[asyncio.Future[None], int] = {}
        """The weight of each wait."""
        self._deadlines: list[tuple[int, int, asyncio.Future[None]]] = []
        """A heap, in which ended waits stay for a while."""
        self._numbers = count()
        self._timer = DeadlineTimer(clock, self.expire_due)
        self.armed: dict[TopicPartition, dict[Watch, None]] = {}
        """The armed watches by partition. Only this module changes them."""
        self.stream_partitions = 0
        """The partitions of all fetch streams and share sessions, which keep this count."""
        self.stream_partitions_max = memory_budget().stream_partitions

    def __len__(self) -> int:
        return self._waiters

    def stream_rejection(
        self, count: int, *, reserve: int = 0
    ) -> ThrottlingQuotaExceededError | None:
        """Return the error if ``count`` more partitions exceed the limit plus ``reserve``."""
        if count <= 0 or self.stream_partitions + count <= self.stream_partitions_max + reserve:
            return None
        return ThrottlingQuotaExceededError(
            f"the consumers and workers of this broker read {self.stream_partitions} partitions in "
            f"all, and its memory allows {self.stream_partitions_max}; stop unused consumers, or "
            "give the brokers more memory"
        )

    def begin_wait(self, deadline_ms: int, weight: int) -> asyncio.Future[None]:
        """Return a future for :meth:`end_wait`; see :meth:`Watchlist.wait`."""
        if self._waiters >= self._waiters_max:
            raise ThrottlingQuotaExceededError(
                f"the limit of {self._waiters} waiting requests is reached; retry shortly"
            )
        if len(self._deadlines) > 2 * len(self._waits) + _ENDED_WAITS_MIN:
            self._deadlines = [each for each in self._deadlines if each[2] in self._waits]
            heapify(self._deadlines)
        wait = asyncio.get_running_loop().create_future()
        self._waits[wait] = weight
        self._waiters += weight
        heappush(self._deadlines, (deadline_ms, next(self._numbers), wait))
        self._timer.ring_by(deadline_ms + 1)  # The clock counts whole milliseconds.
        return wait

    def end_wait(self, wait: asyncio.Future[None]) -> None:
        """End a wait, unless it has ended."""
        if wait in self._waits:
            self._waiters -= self._waits.pop(wait)
            if not wait.cancelled():
                wait.set_result(None)

    def end_all_waits(self) -> None:
        """Wake all readers, which then find that the broker has stopped serving."""
        for wait in list(self._waits):
            self.end_wait(wait)

    def expire_due(self) -> None:
        """End the waits whose deadline has passed. The timer calls it."""
        deadlines, now_ms = self._deadlines, self._clock.now_ms()
        while deadlines and (deadlines[0][0] <= now_ms or deadlines[0][2] not in self._waits):
            self.end_wait(heappop(deadlines)[2])
        if deadlines:
            self._timer.ring_by(deadlines[0][0] + 1)

    def committed(self, log: PartitionLog, high_watermark: Offset) -> None:
        """Report a new high watermark.

        A ``read_committed`` reader sleeps on until the last stable offset passes its position.
        """
        topic_partition = log.topic_partition
        if topic_partition not in self.armed:
            return
        stable_end: Offset | None = None
        watches = self.armed.pop(topic_partition)
        has_company = len(watches) > 1
        for watch in watches:
            watchlist = watch.watchlist
            watch.has_news, watch.has_company = True, has_company
            watchlist.due[watch] = None
            if watchlist.is_woken:
                continue
            if watch.read_committed:
                if stable_end is None:
                    stable_end = log.last_stable_offset(high_watermark)
                if stable_end <= watch.offset:
                    self.armed.setdefault(topic_partition, {})[watch] = None
                    continue
            watchlist.wake()

    def changed(self, topic_partition: TopicPartition) -> None:
        """Report any other change that a read of the partition would show."""
        for watch in self.armed.pop(topic_partition, ()):
            watch.has_news = True
            watch.watchlist.due[watch] = None
            watch.watchlist.wake()


class Watchlist[W: Watch]:
    """The watches of one reader. A watch joins the list by being put into :attr:`due`."""

    __slots__ = ("_readers", "_wait", "due", "is_woken")

    def __init__(self, readers: Readers) -> None:
        self._readers = readers
        self._wait: asyncio.Future[None] | None = None
        self.due: dict[W, None] = {}
        """The watches whose partitions are to be read, in this order."""
        self.is_woken = False
        """Whether :meth:`wake` was called since the last :meth:`take`."""

    def take(self) -> Iterable[W]:
        """Arm the watches that are due and return them; the caller must read their partitions."""
        taken, self.due = self.due, {}
        self.is_woken = False
        armed = self._readers.armed
        for watch in taken:
            watch.has_news = False
            if watch.topic_partition in armed:
                armed[watch.topic_partition][watch] = None
            else:
                armed[watch.topic_partition] = {watch: None}
        return taken

    def remove(self, watches: Iterable[W]) -> None:
        """Stop watching these partitions."""
        armed, due = self._readers.armed, self.due
        for watch in watches:
            if watch in due:
                del due[watch]
            if watch.topic_partition in armed and watch in (others := armed[watch.topic_partition]):
                del others[watch]
                if not others:
                    del armed[watch.topic_partition]

    def wake(self) -> None:
        """End the current :meth:`wait`, or else the next one."""
        self.is_woken = True
        if self._wait is not None:
            self._readers.end_wait(self._wait)

    async def wait(self, *, deadline_ms: int, weight: int = 1) -> None:
        """Wait until woken, until the deadline, or until the broker stops serving.

        Raises :exc:`ThrottlingQuotaExceededError` if too many wait already. This reader counts as
        ``weight`` of them.
        """
        if self.is_woken:
            return
        self._wait = wait = self._readers.begin_wait(deadline_ms, weight)
        try:
            await wait
        finally:
            self._readers.end_wait(wait)
