"""Turns a client's batch of requests into the batches that ``__scheduled_records`` stores.

A due record is read from the log by its offset, which means decoding its batch. So requests are
stored uncompressed, in *pieces* of a few kilobytes. The pieces of an idempotent producer keep its
id and its sequence numbers. The log remembers only a producer's last five batches, so a retry is
recognised here instead, by :class:`Sequences`.
"""

from collections.abc import Callable, Sequence
from typing import Final

from ottla.common.config.mirroring import read_only_error
from ottla.common.record.batch import NO_SEQUENCE, BatchHeader, RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.schedule_headers import Cancellation, Scheduling
from ottla.common.record.scheduled_records import Payload, stored_key, stored_value
from ottla.coordinator.scheduling.records import Target
from ottla.model.limits import KIB, SEQUENCE_MAX

PIECE_BYTES_MAX: Final = 4 * KIB
"""The size of a stored batch, unless its only record is larger."""

LATE_STARTERS_MAX: Final = 100_000
"""Producers whose first sequence number in the log is remembered: as many as a log keeps."""

type Stored = tuple[bytes, bytes | None]
"""A key and a value of the log."""


def to_store(
    request: Scheduling | Cancellation, target_of: Callable[[str], Target], new_id: bytes
) -> Stored:
    """Return the record for a request; raise the error with which its target would reject it."""
    key = stored_key(request.topic, request.schedule_id or new_id)
    if isinstance(request, Cancellation):
        return key, None
    target = target_of(request.topic)
    if target.mirror_source:  # No topic becomes a copy later, so deliveries need no check.
        raise read_only_error(target.name, target.mirror_source)
    payload = Payload(
        target.topic_id.bytes,
        request.partition,
        request.key,
        request.value,
        request.headers,
        request.delay_ms,
    )
    if (rejection := target.rejection(key, payload)) is not None:
        raise rejection
    return key, stored_value(request.due_ms, payload)


def pieces(
    records: Sequence[Stored], header: BatchHeader, *, first_index: int, wall_ms: int
) -> list[RecordBatch]:
    """Return batches of ``records``, which begin at ``first_index`` of the client's batch."""
    builders: list[BatchBuilder] = []
    for index, (key, value) in enumerate(records, start=first_index):
        last = builders[-1] if builders else None
        if last and last.try_append(key=key, value=value, timestamp_ms=wall_ms) is not None:
            continue
        sequence = (header.base_sequence + index) & SEQUENCE_MAX
        builder = BatchBuilder(
            producer_id=header.producer_id,
            producer_epoch=header.producer_epoch,
            base_sequence=sequence if header.has_producer else NO_SEQUENCE,
            size_bytes_max=PIECE_BYTES_MAX,
        )
        builder.append(key=key, value=value, timestamp_ms=wall_ms)
        builders.append(builder)
    return [RecordBatch.at(builder.build()) for builder in builders]


class Sequences:
    """Tells how much of a producer's batch the log already has.

    A log accepts any sequence number from a producer that it does not know. If a producer's second
    batch overtook its first in that way, the first must not be taken for a duplicate.
    """

    def __init__(self) -> None:
        self._first: dict[tuple[int, int], int] = {}

    def started(self, header: BatchHeader) -> None:
        """Take note of the first batch that the log has of a producer and epoch."""
        if header.base_sequence > 0:
            self._first[header.producer_id, header.producer_epoch] = header.base_sequence
            if len(self._first) > LATE_STARTERS_MAX:
                del self._first[next(iter(self._first))]

    def stored_count(self, header: BatchHeader, last_sequence: int | None) -> int:
        """Return how many records of a batch are stored, given its producer's last stored one."""
        if last_sequence is None:
            return 0
        first = self._first.get((header.producer_id, header.producer_epoch))
        if first is not None and _distance(header.base_sequence, first) > 0:
            return 0
        return min(max(0, _distance(header.base_sequence, last_sequence) + 1), header.record_count)


def _distance(start: int, end: int) -> int:
    """Return the steps from one sequence number to another, which wrap; negative if it is back."""
    steps = (end - start) & SEQUENCE_MAX
    return steps if steps <= SEQUENCE_MAX // 2 else steps - SEQUENCE_MAX - 1
