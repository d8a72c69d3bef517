"""Decides which records of one partition a share group's members get, and tracks the outcomes.

::

    never delivered ──► locked ──accept, gap──────────────────────────► finished
                        ▲ │ │ └──reject, last attempt──► archiving ───────▲
                        │ │ └──release──► retrying                dead letter written
                        │ ▼ return, lock expired, session ended    │
                        ready ◄────────────────────────────────────┘ back-off ended

Every change takes effect at once. :meth:`DeliveryMachine.take_changes` returns what must be stored,
and the shell confirms an acknowledgement only after that. Locks are not stored: after a change
of leader, holders *reclaim* their records with their acknowledgements.

Locked records, records that wait for another attempt, and unwritten dead letters have separate
bounds. None depends on the distance from the oldest unfinished record.

A record that crashes its worker fails the records that were delivered with it. So from half the
limit of attempts on, a span is delivered in halves, and a last attempt alone, as in Kafka. A stream
holds many deliveries at once, which would defeat that. Therefore such a span is a *suspect* if its
last delivery ended without an acknowledgement, and a holder gets one suspect at a time.

A holder can forbid the retry of a job that it has started, which is stored as its future cause. If
such a lock ends without an outcome, the record waits as a retrying one for its holder to reclaim
it, and then becomes a dead letter.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.common.config.brokers.share_settings import (
    RECORD_LOCKS_MAX,
    RETRY_BACKOFF_MAX_MS,
    ShareSettings,
)
from ottla.coordinator.delivery.spans import ARCHIVING, LOCKED, READY, RETRYING, Holder, Span, Spans
from ottla.model.errors import PolicyViolationError
from ottla.model.ids import Offset
from ottla.model.jobs import DeliveryState, JobRange
from ottla.model.share_delivery import (
    CAUSE_CHARACTERS_MAX,
    FAILURE_BYTES_MAX,
    LOST_CAUSE,
    TRACEBACK_SEPARATOR,
    Acknowledgement,
    AcknowledgeType,
    AcquiredRange,
    traceback_that_fits,
)
from ottla.model.share_state import RecordState, ShareState, StoredRange

RETRYING_RECORDS_MAX: Final = 20_000
"""Records of a group in one partition that wait for another attempt. Beyond that, no new records
are delivered. Each may need a span in memory, and a range in the stored state.
"""

_SPAN_BYTES: Final = 400
"""The memory of a span with a short cause."""

ARCHIVING_RECORDS_MAX: Final = 2_000
"""Unwritten dead letters of a group in one partition, beyond which delivery pauses. Their causes
are part of the stored state.
"""

PASSED_SPANS_MAX: Final = 2_000
"""Runs of undelivered records between cancelled ones. Each may need two stored ranges."""

STORED_ERROR_BYTES_MAX: Final = 128
"""The most bytes stored of the error of a record that gets another attempt. A new leader shows only
this much."""

LOCK_CHECK_INTERVAL_MIN_MS: Final = 20
"""A check looks at all locks of the partition, so a lock may expire this much too late."""

GRACE_CHECK_INTERVAL_MS: Final = 500
"""The interval between checks of a lock in its holder's grace period, which can change at any time.
Such a lock may expire this much too late."""

RECLAIM_WAIT_MS: Final = 15_000
"""How long a job without retry waits for its holder: long enough to find a new leader."""

_HALVING_LIMIT_MIN: Final = 3
"""The lowest limit of attempts at which Kafka halves the number of records in a redelivery."""

_PHASES: Final = {
    DeliveryState.WAITING: READY,
    DeliveryState.RUNNING: LOCKED,
    DeliveryState.RETRYING: RETRYING,
}

_REJECTED: Final = "rejected by the consumer"
_EXHAUSTED: Final = "released at the limit of delivery attempts"
_SESSION_ENDED: Final = "the consumer's session ended"
_LOCK_EXPIRED: Final = "lock expired"

_GAP, _ACCEPT, _RELEASE, _REJECT, _RENEW, _RETURN = AcknowledgeType


class Offer(NamedTuple):
    """The next records that a holder may acquire."""

    first_offset: int
    end_offset: int
    is_isolated: bool = False
    """Whether they must be delivered without any other records."""


class DeadRange(Struct, frozen=True, gc=False):
    """Records whose dead letters are not yet written."""

    first_offset: int
    end_offset: int
    delivery_count: int
    cause: str

    @property
    def may_quote_records(self) -> bool:
        """Whether a member has stated the cause."""
        return self.cause not in {
            "",
            _REJECTED,
            _EXHAUSTED,
            _SESSION_ENDED,
            _LOCK_EXPIRED,
            LOST_CAUSE,
        }


class DeliveryMachine:
    """Decides which records of a partition a share group's members get, and tracks the outcomes.

    Times are monotonic, except in stored ranges.
    """

    def __init__(
        self, state: ShareState, settings: ShareSettings, *, now_ms: int, wall_ms: int
    ) -> None:
        """Continue from a stored state that has a start offset."""
        assert state.start_offset >= 0, state
        self.settings = settings
        """The shell replaces them when the group's settings change."""
        self.bytes_max: int | None = None
        """The :attr:`memory_bytes` from which no new records are delivered. The shell sets it."""
        self.keeps_tracebacks = True
        """Otherwise a retry keeps only the start of its error, as stored. The shell sets it."""
        self.fresh_offset: int = state.start_offset
        """No record from this offset on was ever delivered."""
        self.dead_records = state.dead_records
        self.erasures_applied = state.erasures_applied
        """No checked cause is that of a record of the cluster's first so many erasures."""
        self._erased_before = 0
        self.acknowledged: Final = [0] * len(AcknowledgeType)
        """Records by the type of their acknowledgement, since this machine was created."""
        self.expired_records = 0
        self.deleted_records = 0
        self._abandoned_records = 0
        self._attempts_taken = 0, 0
        self._spans: Final = Spans()
        self._changed: list[tuple[int, int]] = []
        self._lock_check_ms: int | None = None
        for stored in state.ranges:
            if stored.end_offset > self.fresh_offset:
                self._load(stored, now_ms, wall_ms)

    def _load(self, stored: StoredRange, now_ms: int, wall_ms: int) -> None:
        spans, first = self._spans, max(stored.first_offset, self.fresh_offset)
        if first > self.fresh_offset:
            spans.place(spans.append(self.fresh_offset, first, 0), READY)
        self.fresh_offset = stored.end_offset
        if stored.state in {RecordState.ACKNOWLEDGED, RecordState.ARCHIVED}:
            return
        span = spans.append(first, stored.end_offset, stored.delivery_count)
        span.cause = stored.cause
        if stored.state is RecordState.ARCHIVING:
            spans.place(span, ARCHIVING)
        elif stored.cause == LOST_CAUSE:
            span.cause, span.no_retry, span.deadline_ms = "", True, now_ms + RECLAIM_WAIT_MS
            spans.place(span, RETRYING)
        elif stored.not_before_ms > wall_ms:
            wait_ms = stored.not_before_ms - wall_ms
            if wait_ms > RETRY_BACKOFF_MAX_MS:  # Nobody can request that, so a clock was wrong.
                wait_ms = self.settings.retry_backoff_max_ms
            span.deadline_ms = now_ms + wait_ms
            spans.place(span, RETRYING)
        else:
            span.is_suspect = not stored.not_before_ms and self._halvings(span) > 0
            spans.place(span, READY)

    def truncate(self, log_end_offset: int) -> None:
        """Forget loaded state beyond the end of the log, so that new records there are delivered.

        A reset to too high an offset leaves such state.
        """
        if log_end_offset >= self.fresh_offset:
            return
        for span in self._spans.overlapping(log_end_offset, self.fresh_offset):
            self._spans.remove(self._spans.detach(span, log_end_offset, span.end))
        self._changed.append((log_end_offset, self.fresh_offset))
        self.fresh_offset = log_end_offset

    # --- Counts ---

    @property
    def start_offset(self) -> int:
        """All records before it are finished."""
        spans = self._spans.all
        return spans[0].first if spans else self.fresh_offset

    @property
    def ready_records(self) -> int:
        """Records below :attr:`fresh_offset` that can be acquired."""
        return self._spans.records[READY]

    @property
    def locked_records(self) -> int:
        """Records that members hold."""
        return self._spans.records[LOCKED]

    @property
    def retrying_records(self) -> int:
        """Records in their back-off."""
        return self._spans.records[RETRYING]

    @property
    def archiving_records(self) -> int:
        """Records whose dead letters are not yet written."""
        return self._spans.records[ARCHIVING]

    @property
    def memory_bytes(self) -> int:
        """The approximate memory of the unfinished records."""
        return _SPAN_BYTES * len(self._spans.all) + FAILURE_BYTES_MAX * len(self._spans.archiving)

    @property
    def cause_bytes(self) -> int:
        """The approximate memory of the errors and tracebacks of unfinished records."""
        return self._spans.cause_characters

    @property
    def holders(self) -> list[Holder]:
        """The holders that have locked records of this partition."""
        return list(self._spans.locked)

    def is_held_by(self, holder: Holder) -> bool:
        """Return whether ``holder`` has records of this partition."""
        return holder in self._spans.locked

    # --- Acquiring ---

    def offer(self, end_offset: int, *, with_suspects: bool) -> Offer | None:
        """Return the first records below ``end_offset`` that can be acquired."""
        spans = self._spans
        records = spans.records
        free_locks = self.settings.record_locks_max - records[LOCKED]
        if free_locks <= 0 or records[ARCHIVING] >= ARCHIVING_RECORDS_MAX:
            return None
        span = self._first_ready(with_suspects=with_suspects)
        if span is not None and span.first < end_offset:
            if not span.delivery_count and records[RETRYING] >= RETRYING_RECORDS_MAX:
                return None  # A cancellation may have passed over any number of new records.
            size = span.end - span.first
            limit = self.settings.delivery_count_limit
            halvings = self._halvings(span) if span.is_suspect or limit >= _HALVING_LIMIT_MIN else 0
            if halvings:
                size = 1 if span.delivery_count >= limit - 1 else max(1, size >> halvings)
            end = min(span.first + min(size, free_locks), end_offset)
            return Offer(span.first, end, halvings > 0)
        first = self.fresh_offset
        if first >= end_offset or records[READY] + records[RETRYING] >= RETRYING_RECORDS_MAX:
            return None
        if self.bytes_max is not None and self.memory_bytes >= self.bytes_max:
            return None
        return Offer(first, min(first + free_locks, end_offset))

    def acquire(self, holder: Holder, first: int, end: int, now_ms: int) -> AcquiredRange:
        """Lock the beginning of the latest :meth:`offer`, or all of it."""
        spans = self._spans
        if first == self.fresh_offset:
            span = spans.append(first, end, 0)
            self.fresh_offset = end
        else:
            (ready,) = spans.overlapping(first, end)
            assert ready.phase is READY and end <= ready.end, (ready, end)  # noqa: PT018
            span = spans.detach(ready, first, end)
        span.delivery_count += 1
        span.acquired_ms = now_ms
        self._lock(span, holder, now_ms)
        return AcquiredRange(first, end, span.delivery_count)

    def skip(self, first: int, end: int) -> int:
        """Finish offsets without records to deliver, from an offer on; return how many there were.

        Locked and archiving records are not affected.
        """
        assert first <= self.fresh_offset, (first, self.fresh_offset)
        spans, skipped = self._spans, 0
        for span in spans.overlapping(first, end):
            if span.phase is READY or span.phase is RETRYING:
                part = spans.detach(span, first, end)
                skipped += part.end - part.first
                self._finish(part)
        if end > self.fresh_offset:
            skipped += end - self.fresh_offset
            self._changed.append((self.fresh_offset, end))
            self.fresh_offset = end
        return skipped

    def delete_before(self, log_start_offset: int) -> None:
        """Finish the records that were deleted from the log before anyone acquired them."""
        if log_start_offset > self.start_offset:
            self.deleted_records += self.skip(self.start_offset, log_start_offset)

    def _first_ready(self, *, with_suspects: bool) -> Span | None:
        ready, suspects = self._spans.ready, self._spans.ready_suspects
        if with_suspects and suspects and (not ready or suspects[0].first < ready[0].first):
            return suspects[0]
        return ready[0] if ready else None

    def _halvings(self, span: Span) -> int:
        """Return how often the span is halved for its next delivery."""
        threshold = (self.settings.delivery_count_limit + 1) // 2
        return max(0, span.delivery_count - threshold + 1)

    def _lock(self, span: Span, holder: Holder, now_ms: int) -> None:
        span.deadline_ms = now_ms + self.settings.lock_duration_ms
        self._spans.place(span, LOCKED, holder)
        if self._lock_check_ms is None or span.deadline_ms < self._lock_check_ms:
            self._lock_check_ms = span.deadline_ms

    # --- Outcomes ---

    def acknowledge(
        self,
        holder: Holder,
        ranges: Sequence[Acknowledgement],
        now_ms: int,
        *,
        has_records: Callable[[Acknowledgement], bool] = lambda _: False,
    ) -> list[AcquiredRange]:
        """Apply validated acknowledgements; return the records that ``holder`` does not hold.

        ``has_records`` returns whether the log has the very records that a range reclaims.
        """
        spans = self._spans
        rejected: list[AcquiredRange] = []
        for each in ranges:
            if each.reclaim is None:
                rejected += self.not_held(holder, (each,))
            elif has_records(each):
                rejected += self._reclaim(holder, each, each.reclaim.delivery_count, now_ms)
            else:
                rejected.append(AcquiredRange(each.first_offset, each.end_offset, 0))
                continue
            for span in spans.overlapping(each.first_offset, each.end_offset):
                if span.holder is holder:
                    part = spans.detach(span, each.first_offset, each.end_offset)
                    self.acknowledged[each.type] += part.end - part.first
                    self._apply(part, holder, each, now_ms)
        return rejected

    def _reclaim(
        self, holder: Holder, each: Acknowledgement, attempt: int, now_ms: int
    ) -> list[AcquiredRange]:
        """Lock the records whose ``attempt`` has not ended; return those to report as not held."""
        spans, first, end = self._spans, each.first_offset, each.end_offset
        if (
            len(spans.all) >= RETRYING_RECORDS_MAX
            or spans.records[LOCKED] + end - first > RECORD_LOCKS_MAX
        ):
            return self.not_held(holder, (each,))
        if end > self.fresh_offset:  # The previous leader delivered them, but stored nothing.
            spans.place(spans.append(self.fresh_offset, end, 0), READY)
            self.fresh_offset = end
        attempt = min(attempt, self.settings.delivery_count_limit)
        for span in spans.overlapping(first, end):
            if span.phase in {READY, RETRYING} and span.delivery_count < attempt:
                part = spans.detach(span, first, end)
                part.delivery_count, part.acquired_ms = attempt, now_ms
                self._lock(part, holder, now_ms)
        if each.type == _RENEW:
            return self.not_held(holder, (each,))
        # The previous leader may have stored the outcome, and only its confirmation was lost.
        return [
            AcquiredRange(max(span.first, first), min(span.end, end), 0)
            for span in spans.overlapping(first, end)
            if each.type == _ACCEPT and span.holder is not holder
        ]

    def not_held(self, holder: Holder, ranges: Sequence[Acknowledgement]) -> list[AcquiredRange]:
        """Return the acknowledged records that ``holder`` does not hold."""
        missing: list[AcquiredRange] = []
        for each in ranges:
            # A client may also report the gaps between its records, which were never acquired.
            if each.type == _GAP:
                continue
            offset, end = each.first_offset, each.end_offset
            for span in self._spans.overlapping(offset, end):
                if span.holder is holder:
                    if span.first > offset:
                        missing.append(AcquiredRange(offset, span.first, 0))
                    offset = span.end
            if offset < end:
                missing.append(AcquiredRange(offset, end, 0))
        return missing

    def _apply(self, span: Span, holder: Holder, outcome: Acknowledgement, now_ms: int) -> None:
        kind = outcome.type
        if span.no_retry != (kind == _RENEW and (outcome.no_retry or span.no_retry)):
            span.no_retry = not span.no_retry
            self._changed.append((span.first, span.end))
        if kind <= _ACCEPT:
            self._finish(span)
        elif kind == _RENEW:
            self._lock(span, holder, now_ms)
        elif kind == _RETURN:
            self._give_back(span)
        elif kind == _REJECT:
            self._archive(span, _cause(outcome) or _REJECTED)
        elif span.delivery_count >= self.settings.delivery_count_limit:
            self._archive(span, _cause(outcome) or _EXHAUSTED)
        else:
            wait_ms = outcome.retry_after_ms
            if wait_ms is None:
                doubled_ms = self.settings.retry_backoff_ms << (span.delivery_count - 1)
                wait_ms = min(doubled_ms, self.settings.retry_backoff_max_ms)
            span.is_suspect, span.deadline_ms = False, now_ms + wait_ms
            span.cause = _cause(outcome) if self.keeps_tracebacks else _summary(outcome.reason)
            span.is_unchecked = bool(span.cause) and span.first < self._erased_before
            self._spans.place(span, RETRYING if wait_ms else READY)
            self._changed.append((span.first, span.end))

    def release_all(self, holder: Holder, now_ms: int, *, counts_as_attempt: bool) -> None:
        """End the locks of a holder whose session has ended."""
        spans = self._spans
        for span in list(spans.locked.get(holder, ())):
            spans.detach(span, span.first, span.end)
            if counts_as_attempt or span.no_retry:
                self._abandon(span, _SESSION_ENDED, now_ms)
            else:
                self._give_back(span)

    @property
    def next_deadline_ms(self) -> int | None:
        """The time at which :meth:`tick` is due."""
        retry_ms, check_ms = self._spans.next_retry_ms, self._lock_check_ms
        if retry_ms is None or check_ms is None:
            return check_ms if retry_ms is None else retry_ms
        return min(retry_ms, check_ms)

    def tick(self, now_ms: int) -> list[Holder]:
        """End the back-offs and locks that are due; return the holders that lost records."""
        spans = self._spans
        for span in spans.end_backoffs(now_ms):
            span.delivery_count, span.no_retry = span.delivery_count + 1, False
            self._abandoned_records += span.end - span.first
            self._archive(span, LOST_CAUSE)
        if self._lock_check_ms is None or now_ms < self._lock_check_ms:
            return []
        losers: dict[Holder, None] = {}
        for holder, held in list(spans.locked.items()):
            expired_ms = now_ms - self._grace_ms(holder)
            for span in [span for span in held if span.deadline_ms <= expired_ms]:
                losers[holder] = None
                self.expired_records += span.end - span.first
                self._abandon(spans.detach(span, span.first, span.end), _LOCK_EXPIRED, now_ms)
        deadlines = (span.deadline_ms for held in spans.locked.values() for span in held)
        first_ms = min(
            (each if each > now_ms else now_ms + GRACE_CHECK_INTERVAL_MS for each in deadlines),
            default=None,
        )
        self._lock_check_ms = (
            None if first_ms is None else max(first_ms, now_ms + LOCK_CHECK_INTERVAL_MIN_MS)
        )
        return list(losers)

    def _grace_ms(self, holder: Holder) -> int:
        settings = self.settings
        if not (holder.lock_grace_ms and settings.renew_enabled):
            return 0
        longest_ms = settings.lock_duration_max_ms - settings.lock_duration_ms
        return max(0, min(holder.lock_grace_ms, longest_ms))

    def _give_back(self, span: Span) -> None:
        span.delivery_count -= 1
        self._spans.place(span, READY)

    def _abandon(self, span: Span, cause: str, now_ms: int) -> None:
        """End a delivery that was never acknowledged. Its records need no back-off."""
        if span.no_retry:  # The attempt stays open, so that its holder can reclaim it.
            span.delivery_count -= 1
            span.deadline_ms = now_ms + RECLAIM_WAIT_MS
            self._spans.place(span, RETRYING)
            return
        self._abandoned_records += span.end - span.first
        if span.delivery_count >= self.settings.delivery_count_limit:
            self._archive(span, cause)
            return
        span.is_suspect, span.cause, span.is_unchecked = self._halvings(span) > 0, cause, False
        self._spans.place(span, READY)
        self._changed.append((span.first, span.end))

    def _archive(self, span: Span, cause: str) -> None:
        self.dead_records += span.end - span.first
        if not self.settings.dead_letter_topic:
            self._finish(span)
            return
        span.cause, span.is_unchecked = cause, span.first < self._erased_before
        self._spans.place(span, ARCHIVING)
        self._changed.append((span.first, span.end))

    def _finish(self, span: Span) -> None:
        self._spans.remove(span)
        self._changed.append((span.first, span.end))

    # --- Operators ---

    def ranges(
        self, state: DeliveryState, first: int, limit: int, *, wall_ahead_ms: int
    ) -> list[JobRange]:
        """Return the first ranges in a state from ``first`` on, below :attr:`fresh_offset`."""
        phase = _PHASES[state]
        spans = self._spans.overlapping(first, self.fresh_offset)
        return [
            JobRange(
                max(first, span.first),
                span.end,
                span.delivery_count,
                span.holder.name if span.holder else "",
                span.acquired_ms + wall_ahead_ms if phase is LOCKED else 0,
                span.deadline_ms + wall_ahead_ms if phase is RETRYING else 0,
                span.checked_cause.replace(TRACEBACK_SEPARATOR, "\n"),
            )
            for span in islice((span for span in spans if span.phase is phase), limit)
        ]

    def cancel(self, offsets: Sequence[int]) -> int:
        """Finish those of the log's records that wait or retry; return how many there were."""
        spans, last = self._spans, max(offsets, default=-1)
        passed = sum(not span.delivery_count for span in spans.ready)
        if passed >= PASSED_SPANS_MAX and not all(map(self._was_delivered, offsets)):
            raise PolicyViolationError(
                f"cancelled jobs split the partition's waiting jobs into {passed} ranges, and the "
                f"limit is {PASSED_SPANS_MAX}; let workers finish some, or purge the queue"
            )
        if last >= self.fresh_offset:
            spans.place(spans.append(self.fresh_offset, last + 1, 0), READY)
            self.fresh_offset = last + 1
        return sum(self.skip(offset, offset + 1) for offset in offsets)

    def _was_delivered(self, offset: int) -> bool:
        spans = self._spans.overlapping(offset, offset + 1)
        return offset < self.fresh_offset and all(span.delivery_count for span in spans)

    def end_backoff(self, offset: int) -> bool:
        """Make a retrying record ready; return whether it was retrying."""
        for span in self._spans.overlapping(offset, offset + 1):
            if span.phase is RETRYING:
                part = self._spans.detach(span, offset, offset + 1)
                part.no_retry = False
                self._spans.place(part, READY)
                self._changed.append((offset, offset + 1))
                return True
        return False

    def take_attempts(self) -> tuple[int, int]:
        """Return how many attempts have finished, and how many failed, since the last call."""
        counts, before = self.acknowledged, self._attempts_taken
        failed = counts[_RELEASE] + counts[_REJECT] + self._abandoned_records
        self._attempts_taken = counts[_ACCEPT], failed
        return counts[_ACCEPT] - before[0], failed - before[1]

    # --- Dead letters ---

    def dead_ranges(self) -> list[DeadRange]:
        """Return the records whose dead letters can be written now, in ascending order."""
        return [
            DeadRange(span.first, span.end, span.delivery_count, span.cause)
            for span in sorted(self._spans.archiving, key=lambda span: span.first)
            if not span.is_unchecked
        ]

    def archived(self, first: int, end: int) -> None:
        """Finish the archiving records in a range: their dead letters are committed."""
        for span in self._spans.overlapping(first, end):
            if span.phase is ARCHIVING:
                self._finish(self._spans.detach(span, first, end))

    # --- Erasures ---

    def note_erasures(self, count: int, *, new_end: int, end: int) -> None:
        """Of ``count`` erasures, the new ones reach up to ``new_end``, and none beyond ``end``."""
        self.erasures_applied, self._erased_before = count, end
        for span in self._spans.overlapping(0, new_end):
            if span.cause or span.phase is ARCHIVING:
                self._spans.set_cause(span, span.cause, is_unchecked=True)

    @property
    def has_unchecked_errors(self) -> bool:
        """Whether some causes may be those of erased records."""
        return bool(self._spans.unchecked)

    def unchecked_ranges(self) -> list[range]:
        """Return the offsets of each such cause, in ascending order."""
        spans = sorted(self._spans.unchecked, key=lambda span: span.first)
        return [range(span.first, span.end) for span in spans]

    def errors_checked(self, offsets: range, *, keeps: bool, erased: Sequence[int]) -> None:
        """Keep or drop the cause of one such range, and finish its records that were ``erased``."""
        for span in self._spans.overlapping(offsets.start, offsets.stop):
            self._spans.set_cause(span, span.cause if keeps else "", is_unchecked=False)
            self._changed.append((span.first, span.end))
        for offset in erased:
            self.skip(offset, offset + 1)
            self.archived(offset, offset + 1)

    # --- Storing ---

    @property
    def has_changes(self) -> bool:
        """Whether :meth:`take_changes` has something to store."""
        return bool(self._changed)

    def take_changes(self, *, now_ms: int, wall_ms: int) -> list[StoredRange]:
        """Return the state of the offsets from :attr:`start_offset` on that have changed.

        Accepted and dead records are both stored as acknowledged, so that their ranges merge.
        """
        changed, self._changed = self._changed, []
        ranges: list[StoredRange] = []
        for first, end in _merged(changed, self.start_offset):
            offset = first
            for span in self._spans.overlapping(first, end):
                if span.first > offset:
                    ranges.append(_finished(offset, span.first))
                stored = _stored(span, max(span.first, offset), end, wall_ms - now_ms)
                ranges.append(stored)
                offset = stored.end_offset
            finished_end = max(offset, min(end, self.fresh_offset))
            if offset < finished_end:
                ranges.append(_finished(offset, finished_end))
            if finished_end < end:  # after a truncation
                ranges.append(StoredRange(Offset(finished_end), Offset(end), RecordState.AVAILABLE))
        return ranges

    def not_stored(self, ranges: Sequence[StoredRange]) -> None:
        """Include the offsets of a failed write in the next one."""
        self._changed += [(each.first_offset, each.end_offset) for each in ranges]


def _merged(intervals: list[tuple[int, int]], lowest: int) -> Iterator[tuple[int, int]]:
    first = end = lowest
    for next_first, next_end in sorted(intervals):
        if next_first > end:
            if first < end:
                yield first, end
            first = next_first
        end = max(end, next_end)
    if first < end:
        yield first, end


def _finished(first: int, end: int) -> StoredRange:
    return StoredRange(Offset(first), Offset(end), RecordState.ACKNOWLEDGED)


def _stored(span: Span, first: int, end: int, wall_ahead_ms: int) -> StoredRange:
    cause = LOST_CAUSE if span.no_retry else span.checked_cause
    return StoredRange(
        Offset(first),
        Offset(min(span.end, end)),
        RecordState.ARCHIVING if span.phase is ARCHIVING else RecordState.AVAILABLE,
        span.delivery_count - (span.phase is LOCKED),
        span.deadline_ms + wall_ahead_ms if span.phase is RETRYING else 0,
        cause if span.phase is ARCHIVING else _summary(cause),
    )


def _cause(outcome: Acknowledgement) -> str:
    reason = outcome.reason[:CAUSE_CHARACTERS_MAX]
    traceback = traceback_that_fits(reason, outcome.traceback) if reason else ""
    return reason + TRACEBACK_SEPARATOR + traceback if traceback else reason


def _summary(error: str) -> str:
    return error.partition("\n")[0].encode()[:STORED_ERROR_BYTES_MAX].decode(errors="ignore")
