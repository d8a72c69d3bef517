"""Decides when the next round of the partitions that this broker leads is due, without I/O.

Appends wait until the followers of some waiting partition have acknowledged all earlier rounds, so
that they share messages and journal writes. A slow follower therefore delays only the partitions
that it replicates, and those by ``WAIT_MAX_S`` at most.

If rounds wait for a slow link or disk, they *overlap* instead, a few milliseconds apart
(:mod:`ottla.cluster.replicas.rounds.overlap`).

A broker that is busy with writes waits longer. There a late round means a lack of CPU time, and
overlapping rounds would cost more of it: followers append and acknowledge their parts one by one.

Rules for the shell
-------------------
1. When a method returns ``True``, begin a round if one :attr:`~OutgoingRounds.is_due`, and call
   :meth:`~OutgoingRounds.review` at :attr:`~OutgoingRounds.review_at_s`.
2. Report each follower that a round was sent to, and each of its acknowledgements.
"""

from collections.abc import Callable, Iterable
from math import inf
from typing import Final

from ottla.cluster.replicas.rounds.overlap import RoundOverlap, interval_s
from ottla.model.ids import BrokerId
from ottla.model.limits import MIB

WAIT_MAX_S: Final = 0.05
"""How long appends wait for followers to acknowledge earlier rounds, and then for the journal."""

BUSY_WAITS_MAX: Final = 8
"""How many times a busy broker repeats that wait."""

BUSY_SHARE: Final = 0.1
"""A broker is busy if writes took this much of a wait. Their commits take several times as long."""

WAITING_BYTES_MAX: Final = 1 * MIB
"""Bytes of appends that begin a round at once: a larger one would save nothing."""


class OutgoingRounds[Log]:
    """The appends of one data directory that wait for a round."""

    def __init__(self, overlap: RoundOverlap, writes_used_s: Callable[[], float]) -> None:
        """``writes_used_s`` returns the total time of all turns of writes."""
        self.overlap: Final = overlap
        self.waiting: dict[Log, None] = {}
        self.is_due = False
        self.is_overdue = False
        """Whether the journal has not taken a round that was due a whole wait ago."""
        self._writes_used_s = writes_used_s
        self._in_flight: dict[BrokerId, list[float]] = {}
        """When the unacknowledged rounds were sent, for each follower that has any."""
        self._busy = self._in_flight.keys()
        self._waiting_bytes = 0
        self._awaited: set[frozenset[BrokerId]] = set()
        """The followers of each waiting partition."""
        self._wait_ends_s = self._overlaps_at_s = inf
        self._busy_from_s = 0.0
        """The time used by writes at which the current wait counts as busy."""
        self._busy_waits = 0

    # --- Appends ---

    def add(self, log: Log, awaited: frozenset[BrokerId], size_bytes: int, now_s: float) -> bool:
        """Let an append wait for the next round; commits of ``log`` wait for ``awaited``."""
        if is_first := not self.waiting:
            self._wait(now_s)
        self.waiting[log] = None
        self._waiting_bytes += size_bytes
        if self.is_due:
            return is_first
        self._awaited.add(awaited)
        if self._busy.isdisjoint(awaited) or self._waiting_bytes >= WAITING_BYTES_MAX:
            self.is_due = True
        elif is_first and self.overlap.is_worthwhile:
            sent_at_s = max((self._in_flight[each] for each in self._busy & awaited), key=len)
            self._overlaps_at_s = sent_at_s[-1] + interval_s(len(sent_at_s))
            self.is_due = self._overlaps_at_s <= now_s
        return is_first or self.is_due

    def forget(self, log: Log) -> None:
        """Leave a log out of the next round."""
        self.waiting.pop(log, None)

    def has_any(self, logs: Iterable[Log]) -> bool:
        """Return whether an append to one of ``logs`` waits for a round."""
        return not self.waiting.keys().isdisjoint(logs)

    # --- Rounds ---

    @property
    def may_precede_journal(self) -> bool:
        """Whether the round that is due is worth sending before the journal can take it."""
        is_small = self._waiting_bytes < WAITING_BYTES_MAX
        return self.is_due and is_small and self.overlap.is_worthwhile

    def take(self) -> dict[Log, None]:
        """Return the logs of the next round, even if it is not due."""
        waiting, self.waiting = self.waiting, {}
        self._waiting_bytes, self.is_due, self.is_overdue = 0, False, False
        self._wait_ends_s = self._overlaps_at_s = inf
        self._awaited.clear()
        return waiting

    def is_busy(self, follower: BrokerId) -> bool:
        """Return whether a follower has unacknowledged rounds."""
        return follower in self._busy

    def on_sent(self, follower: BrokerId, now_s: float) -> None:
        """Record that a follower was sent a round."""
        self._in_flight.setdefault(follower, []).append(now_s)

    def on_acknowledged(self, follower: BrokerId, in_flight: int, now_s: float) -> bool:
        """Record that a follower has acknowledged all but ``in_flight`` of its rounds."""
        sent_at_s = self._in_flight[follower]
        count = len(sent_at_s) - in_flight
        self.overlap.on_acknowledged(follower, sent_at_s[count - 1], now_s)
        del sent_at_s[:count]
        return not in_flight and self.release(follower)

    def release(self, follower: BrokerId) -> bool:
        """Wait no longer for the rounds that a follower was sent."""
        self._in_flight.pop(follower, None)
        if self.is_due or not any(map(self._busy.isdisjoint, self._awaited)):
            return False
        self.is_due = True
        return True

    # --- Time ---

    @property
    def review_at_s(self) -> float:
        """When to call :meth:`review`; infinite while no append waits."""
        return self._wait_ends_s if self.is_due else min(self._wait_ends_s, self._overlaps_at_s)

    def review(self, now_s: float) -> None:
        """Make the round due if its appends have waited long enough, or else overdue."""
        if now_s >= self._wait_ends_s:
            if self._writes_used_s() >= self._busy_from_s and self._busy_waits < BUSY_WAITS_MAX:
                self._wait(now_s, self._busy_waits + 1)
            else:
                self.is_overdue, self.is_due = self.is_due, True
                self._wait(now_s)
        if now_s >= self._overlaps_at_s:
            self.is_due = True

    def _wait(self, now_s: float, busy_waits: int = 0) -> None:
        self._busy_waits = busy_waits
        self._busy_from_s = self._writes_used_s() + BUSY_SHARE * WAIT_MAX_S
        self._wait_ends_s = now_s + WAIT_MAX_S
