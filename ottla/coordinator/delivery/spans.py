"""The unfinished records of a share group in one partition, as sorted spans.

Only unfinished records take memory: an offset that was delivered and is in no span is finished. So
a record that stays locked for hours costs one span, however many later ones are processed.

Each span is in the sorted list of all spans, and in the index of its phase. A span that
:meth:`Spans.detach` returns is in no index and no count, until it is passed to :meth:`Spans.place`
or :meth:`Spans.remove`.
"""

from bisect import bisect_left, bisect_right, insort
from enum import IntEnum
from heapq import heappop, heappush
from operator import attrgetter
from typing import Final

from msgspec import Struct

_FIRST: Final = attrgetter("first")
_END: Final = attrgetter("end")


class Phase(IntEnum):
    """The state of an unfinished record that was delivered, or passed over, before."""

    READY = 0
    LOCKED = 1
    RETRYING = 2
    ARCHIVING = 3
    DETACHED = 4


READY, LOCKED, RETRYING, ARCHIVING, DETACHED = Phase


class Holder:
    """The owner of locks. One holder may have locks in several partitions."""

    __slots__ = ("lock_grace_ms", "name", "records", "suspects")

    def __init__(self) -> None:
        self.name = ""
        """The holder's member id, which is shown to operators."""
        self.lock_grace_ms = 0
        """The time that the holder's locks outlast their deadlines."""
        self.records = 0
        """The records that it holds."""
        self.suspects = 0
        """The number of held records that may have crashed earlier holders."""


class Span(Struct, eq=False):
    """Consecutive records in the same state."""

    first: int
    end: int
    delivery_count: int
    phase: Phase = DETACHED
    holder: Holder | None = None
    deadline_ms: int = 0
    """The time at which the lock or the back-off ends."""
    is_suspect: bool = False
    cause: str = ""
    """Why the last attempt failed."""
    acquired_ms: int = 0
    is_unchecked: bool = False
    """Whether the cause may be that of an erased record."""
    no_retry: bool = False
    """Whether its jobs have started, and must not be delivered again."""

    @property
    def checked_cause(self) -> str:
        """The cause, if it may be stored and shown."""
        return "" if self.is_unchecked else self.cause


class Spans:
    """The spans of one partition, with their indexes."""

    def __init__(self) -> None:
        self.all: Final[list[Span]] = []
        self.ready: Final[list[Span]] = []
        self.ready_suspects: Final[list[Span]] = []
        self.locked: Final[dict[Holder, dict[Span, None]]] = {}
        self.archiving: Final[dict[Span, None]] = {}
        self.unchecked: Final[dict[Span, None]] = {}
        self.records: Final = [0] * len(Phase)
        """The number of records in each phase."""
        self.cause_characters = 0
        """The length of all causes.

        Change a cause while its span is detached, or with :meth:`set_cause`.
        """
        self._retrying: list[tuple[int, int, Span]] = []
        """A heap, which may still contain spans whose back-off was ended early."""
        self._entries = 0

    def overlapping(self, first: int, end: int) -> list[Span]:
        """Return the spans that have records from ``first`` to before ``end``."""
        spans = self.all
        start = bisect_right(spans, first, key=_END)
        if start < len(spans) and spans[start].first < end <= spans[start].end:
            return [spans[start]]
        return spans[start : bisect_left(spans, end, start, key=_FIRST)]

    def append(self, first: int, end: int, delivery_count: int) -> Span:
        """Add a detached span after all others."""
        assert first < end, (first, end)
        assert not self.all or self.all[-1].end <= first, (self.all[-1], first)
        span = Span(first, end, delivery_count)
        self.all.append(span)
        return span

    def detach(self, span: Span, first: int, end: int) -> Span:
        """Return the part of ``span`` from ``first`` to before ``end``; the rest is unchanged."""
        if first > span.first:
            self._index(self._split_front(span, first), span.phase)
        phase, holder = span.phase, span.holder
        if end < span.end:
            part = self._split_front(span, end)
        else:
            self._unindex(span)
            part = span
        self._count(part, phase, holder, part.first - part.end)
        return part

    def place(self, span: Span, phase: Phase, holder: Holder | None = None) -> None:
        """Put a detached span into a phase; a locked one needs a ``holder``."""
        assert span.phase is DETACHED, span
        span.holder = holder
        self._index(span, phase)
        self._count(span, phase, holder, span.end - span.first)

    def remove(self, span: Span) -> None:
        """Forget a detached span, whose records are finished."""
        assert span.phase is DETACHED, span
        del self.all[bisect_left(self.all, span.first, key=_FIRST)]

    def set_cause(self, span: Span, cause: str, *, is_unchecked: bool) -> None:
        """Change the cause of a span that is in a phase."""
        self.cause_characters += len(cause) - len(span.cause)
        span.cause, span.is_unchecked = cause, is_unchecked
        if is_unchecked:
            self.unchecked[span] = None
        else:
            self.unchecked.pop(span, None)

    @property
    def next_retry_ms(self) -> int | None:
        """The time at which the first back-off ends."""
        return self._retrying[0][0] if self._retrying else None

    def end_backoffs(self, now_ms: int) -> list[Span]:
        """Make the records ready whose back-off has ended; detach and return those of no retry."""
        retrying, lost = self._retrying, []
        while retrying and retrying[0][0] <= now_ms:
            span = heappop(retrying)[2]
            if span.phase is RETRYING and span.deadline_ms <= now_ms:
                self.detach(span, span.first, span.end)
                if span.no_retry:
                    lost.append(span)
                else:
                    self.place(span, READY)
        return lost

    def _split_front(self, span: Span, offset: int) -> Span:
        """Move the records before ``offset`` to a new span, which is in no index yet."""
        front = Span(
            span.first,
            offset,
            span.delivery_count,
            DETACHED,
            span.holder,
            span.deadline_ms,
            span.is_suspect,
            span.cause,
            span.acquired_ms,
            span.is_unchecked,
            span.no_retry,
        )
        self.all.insert(bisect_left(self.all, span.first, key=_FIRST), front)
        span.first = offset
        return front

    def _count(self, span: Span, phase: Phase, holder: Holder | None, records: int) -> None:
        self.records[phase] += records
        if holder is not None:
            holder.records += records
            if span.is_suspect:
                holder.suspects += records

    def _index(self, span: Span, phase: Phase) -> None:
        span.phase = phase
        if span.is_unchecked:
            self.unchecked[span] = None
        if span.cause:
            self.cause_characters += len(span.cause)
        if span.holder is not None:
            self.locked.setdefault(span.holder, {})[span] = None
        elif phase is READY:
            insort(self.ready_suspects if span.is_suspect else self.ready, span, key=_FIRST)
        elif phase is RETRYING:
            self._entries += 1
            heappush(self._retrying, (span.deadline_ms, self._entries, span))
        else:
            assert phase is ARCHIVING, span
            self.archiving[span] = None

    def _unindex(self, span: Span) -> None:
        if span.is_unchecked:
            del self.unchecked[span]
        if span.cause:
            self.cause_characters -= len(span.cause)
        if span.holder is not None:
            held = self.locked[span.holder]
            del held[span]
            if not held:
                del self.locked[span.holder]
        elif span.phase is READY:
            ready = self.ready_suspects if span.is_suspect else self.ready
            del ready[bisect_left(ready, span.first, key=_FIRST)]
        elif span.phase is ARCHIVING:
            del self.archiving[span]
        span.phase = DETACHED
