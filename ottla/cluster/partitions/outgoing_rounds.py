"""Decides when the next round of the partitions that this broker leads begins.

A round is built once, as parts in the journal's format. The flusher writes them to the leader's
journal, and each follower gets those of its partitions in one message
(:mod:`ottla.cluster.replication.sent_rounds`)::

    append ─► waits ─► round ─┬─► journal ──────────────────────► LocalDurable ──────┬─► commit
                              └─► followers' journals ─► numbers ─► RoundAcknowledged ─┘

Appends wait until the followers of some waiting partition have acknowledged all earlier rounds, so
that they share messages and journal writes. A slow follower therefore delays only the partitions
that it replicates, and those by ``WAIT_MAX_S`` at most.

If rounds wait for a slow link or disk, they *overlap* instead, a few milliseconds apart
(:mod:`ottla.cluster.partitions.round_overlap`).

A broker that is busy with writes waits longer. There a late round means a lack of CPU time, and
overlapping rounds would cost more of it: followers append and acknowledge their parts one by one.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import Final, Protocol

from ottla.cluster.partitions.log_flushes import LogFlushes
from ottla.cluster.partitions.round_overlap import RoundOverlap, interval_s
from ottla.model.ids import BrokerId
from ottla.model.limits import MIB
from ottla.runtime.scheduler import Work, running_scheduler

WAIT_MAX_S: Final = 0.05
"""How long appends wait for followers to acknowledge earlier rounds, and then for the journal."""

BUSY_WAITS_MAX: Final = 8
"""How many times a busy broker repeats that wait."""

BUSY_SHARE: Final = 0.1
"""A broker is busy if writes took this much of a wait. Their commits take several times as long."""

WAITING_BYTES_MAX: Final = 1 * MIB
"""Bytes of appends that begin a round at once: a larger one would save nothing."""


class RoundStream(Protocol):
    """The stream of a follower that reads rounds."""

    def send(self) -> bool:
        """Send the parts that its partitions have joined; return whether there were any."""


class OutgoingRounds:
    """The appends of one data directory that wait for a round. Used on the event loop."""

    def __init__(self, *, begin: Callable[[], None], request: Callable[[LogFlushes], None]) -> None:
        """``begin`` has the flusher :meth:`take` a round; ``request`` flushes a log outside one."""
        self._begin = begin
        self._request = request
        self._loop = asyncio.get_running_loop()
        self._streams: dict[BrokerId, RoundStream] = {}
        self._in_flight: dict[BrokerId, list[float]] = {}
        """When the unacknowledged rounds were sent, for each follower that has any."""
        self._busy = self._in_flight.keys()
        self._waiting: dict[LogFlushes, None] = {}
        self._waiting_bytes = 0
        self._awaited: set[frozenset[BrokerId]] = set()
        """The followers of each waiting partition."""
        self._is_due = False
        self._deadline_s = 0.0
        self._writes = running_scheduler().lanes[Work.WRITE]
        self._busy_from_s = 0.0
        """The time used by writes at which the current wait counts as busy."""
        self._busy_waits = 0
        self._timer: asyncio.TimerHandle | None = None
        self._overlap_timer: asyncio.TimerHandle | None = None
        lanes = running_scheduler().lanes.values()
        self.overlap: Final = RoundOverlap(
            lambda: sum(lane.used_s for lane in lanes), self._loop.time()
        )

    # --- Followers ---

    def add_stream(self, follower: BrokerId, stream: RoundStream) -> None:
        """Send rounds to ``follower`` through ``stream`` from now on."""
        self._streams[follower] = stream
        self._release(follower)

    def remove_stream(self, follower: BrokerId, stream: RoundStream) -> None:
        """Forget a stream that has ended; the follower may have opened another."""
        if self._streams.get(follower) is stream:
            del self._streams[follower]
            self._release(follower)

    def acknowledged(self, follower: BrokerId, in_flight: int = 0) -> None:
        """Record that a follower has acknowledged all but ``in_flight`` of its rounds."""
        sent_at_s = self._in_flight.get(follower, [])
        if (count := len(sent_at_s) - in_flight) > 0:  # A replaced stream may still report.
            self.overlap.on_acknowledged(follower, sent_at_s[count - 1], self._loop.time())
            del sent_at_s[:count]
        if not in_flight:
            self._release(follower)

    def _release(self, follower: BrokerId) -> None:
        self._in_flight.pop(follower, None)
        if any(map(self._busy.isdisjoint, self._awaited)):
            self._make_due()

    # --- Partitions ---

    def add(self, flushes: LogFlushes, awaited: frozenset[BrokerId], size_bytes: int) -> bool:
        """Let an append wait for the next round, unless none of ``awaited`` reads rounds."""
        if awaited.isdisjoint(self._streams):
            return False
        if is_first := not self._waiting:
            self._wait()
        self._waiting[flushes] = None
        self._waiting_bytes += size_bytes
        if not self._is_due:
            self._awaited.add(awaited)
            if self._busy.isdisjoint(awaited) or self._waiting_bytes >= WAITING_BYTES_MAX:
                self._make_due()
            elif is_first and self.overlap.is_worthwhile:
                self._overlap(awaited)
        return True

    # --- The flusher ---

    @property
    def due_count(self) -> int:
        """The number of logs that :meth:`take` would return."""
        return len(self._waiting) if self._is_due else 0

    @property
    def may_precede_journal(self) -> bool:
        """Whether the round that is due is worth sending before the journal can take it."""
        is_small = self._waiting_bytes < WAITING_BYTES_MAX
        return self._is_due and is_small and self.overlap.is_worthwhile

    def has_any(self, logs: Iterable[LogFlushes]) -> bool:
        """Return whether an append to one of ``logs`` waits for a round."""
        return not self._waiting.keys().isdisjoint(logs)

    def take(self, *, even_if_not_due: bool) -> dict[LogFlushes, None]:
        """Return the logs of the next round. The caller flushes and replicates each of them."""
        if not (self._is_due or even_if_not_due):
            return {}
        waiting, self._waiting = self._waiting, {}
        self._waiting_bytes, self._is_due = 0, False
        self._awaited.clear()
        if self._overlap_timer is not None:
            self._overlap_timer.cancel()
            self._overlap_timer = None
        return waiting

    def forget(self, flushes: LogFlushes) -> None:
        """Leave a log out of the next round."""
        self._waiting.pop(flushes, None)

    def send(self) -> None:
        """Send the round that was taken."""
        now_s = self._loop.time()
        for follower, stream in self._streams.items():
            if stream.send():
                self._in_flight.setdefault(follower, []).append(now_s)

    def close(self) -> None:
        """Stop the timers."""
        for timer in (self._timer, self._overlap_timer):
            if timer is not None:
                timer.cancel()

    def _make_due(self) -> None:
        self._is_due = True
        self._begin()

    def _overlap(self, awaited: frozenset[BrokerId]) -> None:
        """Begin the next round without the acknowledgements of the earlier ones."""
        sent_at_s = max((self._in_flight[each] for each in self._busy & awaited), key=len)
        due_s = sent_at_s[-1] + interval_s(len(sent_at_s))
        if due_s <= self._loop.time():
            self._make_due()
        else:
            self._overlap_timer = self._loop.call_at(due_s, self._make_due)

    def _wait(self, busy_waits: int = 0) -> None:
        self._busy_waits = busy_waits
        self._busy_from_s = self._writes.used_s + BUSY_SHARE * WAIT_MAX_S
        self._deadline_s = self._loop.time() + WAIT_MAX_S
        if self._timer is None:
            self._timer = self._loop.call_at(self._deadline_s, self._expire, self._deadline_s)

    def _expire(self, deadline_s: float) -> None:
        self._timer = None
        if not self._waiting:
            return
        if deadline_s < self._deadline_s:  # it was set for an earlier round
            self._timer = self._loop.call_at(self._deadline_s, self._expire, self._deadline_s)
        elif self._writes.used_s >= self._busy_from_s and self._busy_waits < BUSY_WAITS_MAX:
            self._wait(self._busy_waits + 1)
        elif not self._is_due:
            self._make_due()
            self._wait()
        else:  # The journal is slow or hangs, which must not keep records from the followers.
            for flushes in self.take(even_if_not_due=True):
                assert flushes.listener is not None, flushes.log
                flushes.listener.replicate()
                self._request(flushes)
