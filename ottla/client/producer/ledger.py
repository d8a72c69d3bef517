"""Keeps the failures that have not reached the application, until something raises them.

A failure is *reported* when its handle is checked, or when ``flush`` or ``stop`` raises it. The
records of a transaction are owed until the application commits or aborts it. A ledger that is still
open when the process ends goes to :mod:`ottla.client.producer.process_exit`.

Handles are checked on any thread, and a signal handler may interrupt that. So there is no lock, and
each change is one operation on a dictionary or a set.
"""

from collections.abc import Mapping, Sequence
from typing import Final, Protocol

from ottla.client.errors import ClientClosedError, RecordsFailedError, TransactionAbortedError
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition

FAILED_BATCHES_MAX: Final = 10_000
"""Of older batches only the number of records is kept, so their handles no longer report them."""


class PendingBatch(Protocol):
    """A batch that has no outcome."""

    topic_partition: TopicPartition

    def count_records(self) -> int:
        """Return how many records it has so far."""


class FailedRecords:
    """The records of one batch that have failed, by their indexes in it."""

    __slots__ = ("_checked", "_count", "_errors", "_owed", "topic_partition")

    def __init__(
        self,
        topic_partition: TopicPartition,
        errors: Sequence[tuple[range, OttlaError]],
        owed: dict[FailedRecords, None],
    ) -> None:
        self.topic_partition = topic_partition
        self._errors = errors
        self._count = sum(len(indexes) for indexes, _ in errors)
        self._checked: set[int] = set()
        self._owed = owed

    def check(self, index: int) -> None:
        """Note that the application has the error of one record."""
        self._checked.add(index)
        if len(self._checked) == self._count:
            self._owed.pop(self, None)

    def unchecked(self) -> tuple[int, OttlaError | None]:
        """Return how many records were not checked, and the error of the first."""
        errors = (error for indexes, error in self._errors if not self._checked.issuperset(indexes))
        return self._count - len(self._checked), next(errors, None)


class Ledger:
    """One for a producer; it outlives the sessions of a producer that reconnects."""

    def __init__(self) -> None:
        self.unsettled: Mapping[int, PendingBatch] = {}
        """The batches of the current session that have no outcome."""
        self.uncommitted_count = 0
        """Records that were acknowledged in the open transaction."""
        self.last_report: RecordsFailedError | None = None
        self.is_closed = False
        """Whether nobody will ask for a report any more."""
        self._owed: dict[FailedRecords, None] = {}
        self._older = _Tally()

    @property
    def has_failures(self) -> bool:
        """Whether a failure has not been reported."""
        return bool(self._owed or self._older.count)

    def add(
        self, place: TopicPartition, errors: Sequence[tuple[range, OttlaError]]
    ) -> FailedRecords | None:
        """Note that some records of a batch have failed."""
        if self.is_closed:
            return None
        failed = FailedRecords(place, errors, self._owed)
        self._owed[failed] = None
        if len(self._owed) > FAILED_BATCHES_MAX:
            for oldest in list(self._owed)[: FAILED_BATCHES_MAX // 10]:
                self._owed.pop(oldest, None)
                self._older.add(oldest.topic_partition, *oldest.unchecked())
        return failed

    def end_transaction(self) -> None:
        """Forget the transaction's records, because the application learns how it ends."""
        self.uncommitted_count = 0
        self._take_failures()

    def report(self, *, since: RecordsFailedError | None) -> RecordsFailedError | None:
        """Return the error of a ``flush`` that began when ``last_report`` was ``since``.

        Concurrent calls all get it, because each may have waited for the records that failed.
        """
        self.last_report = self._take_failures().error() or self.last_report
        return None if self.last_report is since else self.last_report

    def close(self) -> RecordsFailedError | None:
        """Return the error for all that is owed, including what can no longer be sent."""
        if self.is_closed:
            return None
        self.is_closed = True
        tally = self._take_failures()
        for batch in list(self.unsettled.values()):
            tally.add(batch.topic_partition, batch.count_records(), ClientClosedError(_NOT_AWAITED))
        tally.add(None, self.uncommitted_count, left_open())
        return tally.error()

    def _take_failures(self) -> _Tally:
        tally, self._older = self._older, _Tally()
        for failed in list(self._owed):
            self._owed.pop(failed, None)
            tally.add(failed.topic_partition, *failed.unchecked())
        return tally


class _Tally:
    """A number of records, and the first error among them."""

    def __init__(self) -> None:
        self.count = 0
        self._first: tuple[TopicPartition | None, OttlaError] | None = None

    def add(self, place: TopicPartition | None, count: int, error: OttlaError | None) -> None:
        if count and error is not None:
            self.count += count
            self._first = self._first or (place, error)

    def error(self) -> RecordsFailedError | None:
        if self._first is None:
            return None
        place, cause = self._first
        subject = "1 record" if self.count == 1 else f"{self.count:,} records"
        first = "" if self.count == 1 else ", the first"
        where = "" if place is None else f" for {place}"
        error = RecordsFailedError(
            f"{subject} failed{first}{where} with {cause.name}: {cause}", count=self.count
        )
        error.__cause__ = cause
        return error


def left_open() -> TransactionAbortedError:
    """Return the error of a record whose transaction was open when the producer ended."""
    return TransactionAbortedError(
        "the producer ended with an open transaction, which is aborted; call commit_transaction() "
        "or abort_transaction() first"
    )


_NOT_AWAITED: Final = (
    "the producer ended before the acknowledgement; use it in a 'with' block, or call stop() and "
    "wait for it"
)
