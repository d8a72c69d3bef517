"""The records that a subscription has delivered, and that are not acknowledged yet.

Deliveries are numbered consecutively. The ledger keeps them as *runs* of consecutive numbers and
offsets, so a response costs one entry, not one per record. Each run has a *lane*: its partition,
or whatever else the subscription needs to pass an acknowledgement on.

A delivery *expires* when the subscription loses the record, for example with its partition. An
acknowledgement of it is then harmless, but the client is told that it did not count.

Records that trickle in, or have gaps between their offsets, cost a run each. So the ledgers of a
broker share a budget, beyond which those with more than an equal share get no further records.
"""

import sys
from bisect import bisect_right, insort
from collections.abc import Callable, Hashable, Sequence
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

EXPIRED_RANGES_MAX: Final = 1_000
"""Ranges of expired numbers that are kept apart. All numbers before them count as expired."""

_END_NUMBER: Final = attrgetter("end_number")


class Run[Lane: Hashable](NamedTuple):
    """Records with consecutive numbers and consecutive offsets."""

    first_number: int
    end_number: int
    lane: Lane
    first_offset: int

    @property
    def end_offset(self) -> int:
        """The offset after the last record."""
        return self.first_offset + self.end_number - self.first_number

    def part(self, first_number: int, end_number: int) -> Run[Lane]:
        """Return some of the records."""
        first_offset = self.first_offset + first_number - self.first_number
        return Run(first_number, end_number, self.lane, first_offset)


class LedgerBudget:
    """Bounds the runs of all ledgers of a broker."""

    def __init__(self, runs_max: int = sys.maxsize) -> None:
        self.runs_max = runs_max
        self._runs = 0
        self._ledgers = 0
        self._waiting: dict[Callable[[], None], None] = {}

    def count(self, *, runs: int, ledgers: int = 0) -> None:
        """Add to the counts, or subtract. Wakes those that wait once a tenth is free."""
        self._runs += runs
        self._ledgers += ledgers
        if self._waiting and self._runs <= 0.9 * self.runs_max:
            waiting, self._waiting = self._waiting, {}
            for wake in waiting:
                wake()

    def room(self, held_runs: int, wake: Callable[[], None]) -> int:
        """Return how many runs a ledger may add; if none, ``wake`` is called when some are free."""
        share = max(1, self.runs_max // max(1, self._ledgers))
        room = max(self.runs_max - self._runs, share - held_runs, 0)
        if not room:
            self._waiting[wake] = None
        return room

    def forget(self, wake: Callable[[], None]) -> None:
        """Do not wake a subscription that has ended."""
        self._waiting.pop(wake, None)


class Ledger[Lane: Hashable]:
    """One subscription's unacknowledged records, at most ``window`` of them."""

    def __init__(
        self, *, window: int, ack_timeout_ms: int, budget: LedgerBudget | None = None
    ) -> None:
        self._budget = budget or LedgerBudget()
        self._budget.count(runs=0, ledgers=1)
        self.runs: list[Run[Lane]] = []
        """The runs, in the order of delivery. Only this class changes the list."""
        self.next_number = 0
        self.room = window
        """How many more records may be delivered now."""
        self._ack_timeout_ms = ack_timeout_ms
        self._oldest_since_ms = 0
        self._expired: list[tuple[int, int]] = []
        self._expired_before = 0

    @property
    def deadline_ms(self) -> int | None:
        """The time by which the oldest record must be acknowledged.

        A record's time starts when it becomes the oldest.
        """
        return self._oldest_since_ms + self._ack_timeout_ms if self.runs else None

    def deliver(self, lane: Lane, offsets: Sequence[int], now_ms: int) -> None:
        """Number the records of one lane that have these ascending offsets."""
        count = len(offsets)
        assert 0 < count <= self.room, (count, self.room)
        if not self.runs:
            self._oldest_since_ms = now_ms
        starts = [0]
        if offsets[-1] - offsets[0] >= count:
            starts += (i for i in range(1, count) if offsets[i] != offsets[i - 1] + 1)
        number = self.next_number
        for start, end in zip(starts, [*starts[1:], count], strict=True):
            self.runs.append(Run(number + start, number + end, lane, offsets[start]))
        self.next_number += count
        self.room -= count
        self._budget.count(runs=len(starts))

    def close(self) -> None:
        """Stop counting towards the budget; the runs are freed with the subscription."""
        self._budget.count(runs=-len(self.runs), ledgers=-1)
        self._budget = LedgerBudget()

    def settle(self, first_number: int, end_number: int, now_ms: int) -> list[Run[Lane]]:
        """Remove and return those of these numbers that are unacknowledged."""
        runs = self.runs
        begin = end = bisect_right(runs, first_number, key=_END_NUMBER)
        settled: list[Run[Lane]] = []
        kept: list[Run[Lane]] = []
        while end < len(runs) and (run := runs[end]).first_number < end_number:
            first, last = max(first_number, run.first_number), min(end_number, run.end_number)
            settled.append(run.part(first, last))
            self.room += last - first
            if run.first_number < first:
                kept.append(run.part(run.first_number, first))
            if last < run.end_number:
                kept.append(run.part(last, run.end_number))
            end += 1
        if settled and settled[0].first_number == runs[0].first_number:
            self._oldest_since_ms = now_ms
        runs[begin:end] = kept
        self._budget.count(runs=len(kept) - len(settled))
        return settled

    def expire_lanes(self, is_lost: Callable[[Lane], bool], now_ms: int) -> None:
        """Expire the unacknowledged records of some lanes."""
        for run in [run for run in self.runs if is_lost(run.lane)]:
            self.expire(run.first_number, run.end_number, now_ms)

    def expire(self, first_number: int, end_number: int, now_ms: int) -> list[Run[Lane]]:
        """Expire numbers, acknowledged or not; return those that were unacknowledged."""
        expired = self._expired
        if first_number < end_number:
            for other in [
                one for one in expired if one[0] <= end_number and first_number <= one[1]
            ]:
                expired.remove(other)
                first_number, end_number = min(first_number, other[0]), max(end_number, other[1])
            insort(expired, (first_number, end_number))
        if len(expired) > EXPIRED_RANGES_MAX:
            self._expired_before = max(self._expired_before, expired.pop(0)[1])
        return self.settle(first_number, end_number, now_ms)

    def has_expired(self, first_number: int, end_number: int) -> bool:
        """Return whether any of these numbers may have expired."""
        index = bisect_right(self._expired, first_number, key=itemgetter(1))
        return first_number < self._expired_before or (
            index < len(self._expired) and self._expired[index][0] < end_number
        )

    def first_offsets(self) -> dict[Lane, int]:
        """Return the first unacknowledged offset of each lane that has one."""
        return {run.lane: run.first_offset for run in reversed(self.runs)}
