"""Writers that wait for their records to be committed.

Appends to a partition have rising end offsets, so each partition keeps its waiters in a FIFO queue,
and a rising high watermark takes them from the front. Only the retry of an earlier batch is
inserted further ahead.

Nearly every waiter is committed long before its deadline, so deadlines are not indexed. One timer
expires at the earliest deadline seen and sweeps all queues; under steady traffic that happens once
per request timeout. Sweeps are spaced in proportion to their size, which delays a timeout by about
100 ms when the broker has as many waiters as it allows.

A waiter's callback runs inside :meth:`CommitWaiters.advance`, so a response is written by the same
callback of the event loop that commits its round. The callback must not wait, raise, append or
watch.

Everything runs on the event loop. Check the high watermark and then watch, without awaiting in
between. A waiter cannot be cancelled: it ends with its commit, a failure, or its deadline.
"""

import asyncio
import sys
from bisect import insort
from collections import defaultdict, deque
from operator import itemgetter
from typing import Final

from ottla.common.runtime.clock import Clock
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.purgatory import Done, Outcome
from ottla.model.errors import OttlaError, ThrottlingQuotaExceededError
from ottla.model.ids import TopicPartition
from ottla.model.limits import WAITERS_MAX

type _Waiter = tuple[int, int, Done]
"""End offset, deadline and callback."""

_END_OFFSET: Final = itemgetter(0)
_NEVER_MS: Final = sys.maxsize
_SWEPT_PER_MS_OF_PAUSE: Final = 1_000


class CommitWaiters:
    """The waiting writers of all partitions of one broker."""

    def __init__(self, clock: Clock, *, waiters_max: int = WAITERS_MAX) -> None:
        self._clock = clock
        self._waiters_max = waiters_max
        self._queues: defaultdict[TopicPartition, deque[_Waiter]] = defaultdict(deque)
        self._waiting = 0
        self._timer = DeadlineTimer(clock, self.expire_due)
        self._first_deadline_ms = _NEVER_MS
        """No waiter has an earlier deadline."""
        self._pause_until_ms = 0
        self.stale_reason: str | None = None
        """Why no producer should begin to wait for followers: they may have another leader."""

    def __repr__(self) -> str:
        return f"<CommitWaiters {self._waiting}>"

    def __len__(self) -> int:
        return self._waiting

    def foremost(self) -> set[tuple[TopicPartition, int]]:
        """Return the end offset that each partition's first waiter waits for."""
        return {(key, queue[0][0]) for key, queue in self._queues.items() if queue}

    def check_capacity(self, count: int) -> None:
        """Raise :exc:`ThrottlingQuotaExceededError` unless ``count`` more may :meth:`watch`."""
        if self._waiting + count > self._waiters_max:
            raise ThrottlingQuotaExceededError(
                f"{self._waiting} appends are waiting for acknowledgement, and the limit is "
                f"{self._waiters_max}; retry shortly"
            )

    def watch(self, key: TopicPartition, end_offset: int, deadline_ms: int, done: Done) -> None:
        """Call ``done`` when everything below ``end_offset`` is committed, or at the deadline.

        Call :meth:`check_capacity` first.
        """
        assert self._waiting < self._waiters_max, self
        queue = self._queues[key]
        if queue and queue[-1][0] > end_offset:
            insort(queue, (end_offset, deadline_ms, done), key=_END_OFFSET)
        else:
            queue.append((end_offset, deadline_ms, done))
        self._waiting += 1
        if deadline_ms < self._first_deadline_ms:
            self._sweep_by(deadline_ms)

    def outcome(
        self, key: TopicPartition, end_offset: int, deadline_ms: int
    ) -> asyncio.Future[Outcome | OttlaError]:
        """Watch from now on, and return the future result; raises as :meth:`check_capacity`."""
        self.check_capacity(1)
        future: asyncio.Future[Outcome | OttlaError] = asyncio.get_running_loop().create_future()

        def done(outcome: Outcome | OttlaError) -> None:
            if not future.cancelled():
                future.set_result(outcome)

        self.watch(key, end_offset, deadline_ms, done)
        return future

    def advance(self, key: TopicPartition, high_watermark: int) -> None:
        """Wake the waiters of a partition whose records are below ``high_watermark``."""
        queue = self._queues.get(key)
        while queue and queue[0][0] <= high_watermark:
            _, _, done = queue.popleft()
            self._waiting -= 1
            done(Outcome.REACHED)

    def fail(self, key: TopicPartition, error: OttlaError) -> None:
        """Wake all waiters of a partition with ``error``."""
        for _, _, done in self._queues.pop(key, ()):
            self._waiting -= 1
            done(error)

    def fail_all(self, error: OttlaError) -> None:
        """Wake all waiters with ``error``."""
        for key in list(self._queues):
            self.fail(key, error)

    def expire_due(self) -> None:
        """Wake the waiters whose deadline has passed. The timer calls this."""
        now_ms = self._clock.now_ms()
        swept = self._waiting + len(self._queues)
        self._pause_until_ms = now_ms + swept // _SWEPT_PER_MS_OF_PAUSE
        self._first_deadline_ms = _NEVER_MS
        queues, self._queues = self._queues, defaultdict(deque)
        for key, queue in queues.items():
            for waiter in queue:
                _, deadline_ms, done = waiter
                if deadline_ms <= now_ms:
                    self._waiting -= 1
                    done(Outcome.EXPIRED)
                    continue
                self._queues[key].append(waiter)
                if deadline_ms < self._first_deadline_ms:
                    self._sweep_by(deadline_ms)

    def _sweep_by(self, deadline_ms: int) -> None:
        self._first_deadline_ms = deadline_ms
        self._timer.ring_by(max(deadline_ms, self._pause_until_ms))
