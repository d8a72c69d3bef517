"""A batch that is being delivered, and the handle of one record in it.

Records share their batch's outcome, so a handle is just a batch and an index, not a future. A
million handles cost only a million small objects; futures and callbacks are created only for
handles that are awaited.

A batch that is too large for its topic, or that has invalid records, is sent in parts
(:mod:`ottla.client.producer.batch_splitting`). It completes when all parts have, and each record
gets the outcome of its part.

Batches are filled on the application's thread and completed on the event loop's. In the asyncio
client these are the same thread; in the blocking one, the accumulator's lock synchronises them.
"""

import asyncio
from bisect import bisect_right
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from typing import NamedTuple, Self

from ottla.client.producer.ledger import FailedRecords
from ottla.common.record.batch import HEADER_BYTES, RecordBatch, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import OttlaError, RefusedBatchError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace


class Appended(NamedTuple):
    """What a broker acknowledged: the place of a batch in the log."""

    base_offset: int
    """-1 if the broker does not return it."""

    log_append_time_ms: int
    """When the broker stamped the records, -1 if it leaves them as they are."""


class SplitOutcome(NamedTuple):
    """What became of a batch that was sent in parts."""

    parts: tuple[tuple[int, Appended | OttlaError], ...]
    """In order: the number of the first record of each part, and what became of it."""

    def at(self, index: int) -> tuple[int, Appended | OttlaError]:
        """Return the part that has the record ``index``."""
        return self.parts[bisect_right(self.parts, index, key=_first_index) - 1]


def _first_index(part: tuple[int, Appended | OttlaError]) -> int:
    return part[0]


Outcome = Appended | OttlaError | SplitOutcome
"""What a batch ends with."""


class RecordMetadata(NamedTuple):
    """The position of a record in the log."""

    topic: str
    partition: int
    offset: int
    """-1 if the broker no longer knows the offset of a batch that it appended long ago."""

    timestamp_ms: int
    """Milliseconds since 1970: the record's own, or the broker's on topics with LogAppendTime."""

    @property
    def topic_partition(self) -> TopicPartition:
        """Topic and partition as one value."""
        return TopicPartition(self.topic, self.partition)


class ProducerBatch:
    """Records of one partition that are sent together, and what became of them."""

    __slots__ = (
        "base_sequence",
        "builder",
        "created_ms",
        "failed",
        "failures",
        "indexes",
        "is_abandoned",
        "is_due",
        "is_urgent",
        "listeners",
        "may_be_appended",
        "outcome",
        "parts",
        "payload",
        "producer_epoch",
        "producer_id",
        "record_count",
        "reserved_bytes",
        "serial",
        "size_bytes",
        "topic_partition",
        "waiters",
        "was_sent",
    )

    def __init__(
        self,
        topic_partition: TopicPartition,
        builder: BatchBuilder,
        *,
        serial: int,
        created_ms: float,
        reserved_bytes: int,
    ) -> None:
        self.topic_partition = topic_partition
        self.builder: BatchBuilder | None = builder
        """Until the batch is sealed."""
        self.serial = serial
        """Rises from one batch to the next, over all partitions."""
        self.created_ms = created_ms
        """Monotonic; the delivery time-out counts from here."""
        self.reserved_bytes = reserved_bytes
        """What it counts against ``buffer_memory``."""
        self.record_count = 0
        """Set when the batch is closed."""
        self.size_bytes = 0
        """Before compression; set when the batch is closed."""
        self.payload: bytes | None = None
        """From sealing on: what is sent, and sent again."""
        self.producer_id = -1
        self.producer_epoch = -1
        self.base_sequence = -1
        self.failures = 0
        """How often sending it did not end with an answer that settles it."""
        self.is_due = False
        """Whether it is to be sent although it is not full."""
        self.is_urgent = False
        """Whether it is due and must not wait for the response to an earlier request."""
        self.was_sent = False
        """Whether a broker may have it, under its present sequence number."""
        self.is_abandoned = False
        """Timed out while a broker had it: its records failed, but the answer still matters."""
        self.may_be_appended = False
        """Whether a broker may have appended it without an acknowledgement."""
        self.parts: Parts | None = None
        """Of a batch that was split, and of its parts: how far they are."""
        self.indexes: Sequence[int] = ()
        """Of a part: the numbers of its records within the whole."""
        self.failed: FailedRecords | None = None
        """If records have failed: where their handles note that they were checked."""
        self.outcome: Outcome | None = None
        self.listeners: list[Callable[[], object]] = []
        """Called once when there is an outcome."""
        self.waiters: list[asyncio.Future[None]] = []
        """One for each task that waits for the outcome, so that each can be cancelled alone."""

    def number(self, *, producer_id: int, producer_epoch: int, base_sequence: int) -> None:
        """Give the batch the numbers by which a broker recognises it."""
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.base_sequence = base_sequence
        if self.payload is not None:
            self.payload = _renumbered(self)

    def count_records(self) -> int:
        """Return how many records it has, also while it is open."""
        builder = self.builder
        return self.record_count if builder is None else builder.record_count

    def seal(self) -> bytes:
        """Return the bytes to send: built the first time, the very same ones from then on."""
        if self.payload is None:
            builder = self.builder
            assert builder is not None
            builder.producer_id = self.producer_id
            builder.producer_epoch = self.producer_epoch
            builder.base_sequence = self.base_sequence
            self.payload = builder.build()
            self.builder = None
        return self.payload

    def complete(self, outcome: Outcome) -> None:
        """Settle the batch: call the listeners, then wake the waiting tasks."""
        assert self.outcome is None, "a batch has one outcome"
        self.outcome = outcome
        # Who keeps the handles of a million records should not keep the records.
        self.builder = None
        self.payload = None
        for listener in self.listeners:
            listener()
        self.listeners.clear()
        for waiter in self.waiters:
            if not waiter.done():
                waiter.set_result(None)
        self.waiters.clear()

    def __repr__(self) -> str:
        state = "open" if self.builder and not self.record_count else "closed"
        if self.outcome is not None:
            state = repr(self.outcome)
        return (
            f"<ProducerBatch {self.serial} for {self.topic_partition} sequence "
            f"{self.producer_epoch}:{self.base_sequence} {state}>"
        )


class Parts:
    """Shared by the parts of a batch; see :mod:`ottla.client.producer.batch_splitting`."""

    __slots__ = ("in_doubt", "outcomes", "unsettled", "whole")

    def __init__(self, whole: ProducerBatch) -> None:
        self.whole = whole
        self.unsettled: list[ProducerBatch] = []
        self.outcomes: dict[int, Appended | OttlaError] = {}
        """Of the settled ones, by the number of their first record."""
        self.in_doubt = False
        """Whether the whole may be in the log, so that its parts would be there twice."""


def _renumbered(batch: ProducerBatch) -> bytes:
    """Put other numbers on a batch that was built: it was refused and begins a new sequence."""
    assert batch.payload is not None
    built = RecordBatch.at(batch.payload)
    header = replace(
        built.header,
        producer_id=batch.producer_id,
        producer_epoch=batch.producer_epoch,
        base_sequence=batch.base_sequence,
    )
    return bytes(with_header(header, built.view[HEADER_BYTES:]).view)


class RecordHandle:
    """A record that was sent. Await it for the record's position in the log.

    ``await handle`` returns :class:`RecordMetadata`, or raises the delivery error. Any number of
    tasks may await it, or none. Cancelling a waiting task does not cancel the record.

    If no handle has raised or returned an error, the producer's ``flush`` or ``stop`` raises.
    """

    __slots__ = ("_index", "_timestamp_ms", "batch")

    def __init__(self, batch: ProducerBatch, index: int, timestamp_ms: int) -> None:
        self.batch = batch
        """What the record travels in; of interest to the client itself."""
        self._index = index
        self._timestamp_ms = timestamp_ms

    def __await__(self) -> Generator[object, None, RecordMetadata]:
        batch = self.batch
        if batch.outcome is None:
            waiter = asyncio.get_running_loop().create_future()
            batch.waiters.append(waiter)
            try:
                yield from waiter
            finally:
                if batch.outcome is None:
                    batch.waiters.remove(waiter)
        return self.result()

    @property
    def topic_partition(self) -> TopicPartition:
        """The record's topic and partition, which are known from the start."""
        return self.batch.topic_partition

    def done(self) -> bool:
        """Whether the record was acknowledged or has failed."""
        return self.batch.outcome is not None

    def result(self) -> RecordMetadata:
        """Return the record's position in the log, or raise its delivery error.

        Raises :exc:`asyncio.InvalidStateError` if the record is still pending.
        """
        first_index, outcome = 0, self.batch.outcome
        if not isinstance(outcome, Appended):
            first_index, outcome = self._outcome()
            if isinstance(outcome, OttlaError):
                self._note_checked()
                # Raised for every record of the batch: without this, each adds to one traceback.
                raise outcome.with_traceback(None)
        base_offset, log_append_time_ms = outcome
        topic, partition = self.batch.topic_partition
        offset = base_offset + self._index - first_index if base_offset >= 0 else -1
        timestamp_ms = log_append_time_ms if log_append_time_ms >= 0 else self._timestamp_ms
        # Half the cost of calling the class.
        return tuple.__new__(RecordMetadata, (topic, partition, offset, timestamp_ms))

    def exception(self) -> OttlaError | None:
        """Return the delivery error, or ``None`` if delivery succeeded.

        Raises :exc:`asyncio.InvalidStateError` if the record is still pending.
        """
        if (error := unreported_error(self)) is not None:
            self._note_checked()
        return error

    def add_done_callback(self, callback: Callable[[Self], object]) -> None:
        """Have the event loop call ``callback(handle)`` when the record is acknowledged or fails.

        If that has already happened, it is called in the loop's next iteration. Exceptions of the
        callback go to the loop's exception handler.
        """
        loop = asyncio.get_running_loop()
        if self.batch.outcome is not None:
            loop.call_soon(callback, self)
        else:
            self.batch.listeners.append(lambda: loop.call_soon(callback, self))

    def _note_checked(self) -> None:
        if self.batch.failed is not None:
            self.batch.failed.check(self._index)

    def _outcome(self) -> tuple[int, Appended | OttlaError]:
        """Return what the record's batch, or part of it, ended with, and where that begins."""
        outcome = self.batch.outcome
        if outcome is None:
            raise asyncio.InvalidStateError("the record is not acknowledged yet; await the handle")
        first_index = 0
        if isinstance(outcome, SplitOutcome):
            first_index, outcome = outcome.at(self._index)
        if isinstance(outcome, RefusedBatchError):
            outcome = outcome.of_record(self._index - first_index)
        return first_index, outcome

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._index} of {self.batch!r}>"


def unreported_error(handle: RecordHandle) -> OttlaError | None:
    """Return the error of a settled record, without counting that as a check by the application."""
    _, outcome = handle._outcome()  # noqa: SLF001
    return outcome if isinstance(outcome, OttlaError) else None


async def wait_for_outcome(handle: RecordHandle) -> None:
    """Wait until the record is settled. The caller has to pass its error on."""
    with suppress(OttlaError):
        await handle
