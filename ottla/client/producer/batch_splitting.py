"""Sends a rejected batch again in parts, so that only the records at fault fail.

A batch that is too large for its topic is split into halves, repeatedly if necessary. A batch with
invalid records is sent again without them.

The parts inherit the batch's sequence numbers, order and deadline. A record's handle still refers
to the original batch, which completes when all its parts have completed.

The parts cannot reveal whether a batch with an unknown outcome is in the log, because a broker
recognises a duplicate by its first *and* last sequence number. Until one part is acknowledged, "out
of order" may therefore mean that the whole batch is already in the log: the parts are *in doubt*.
"""

from collections.abc import Sequence

from ottla.client.producer.delivery import Appended, Parts, ProducerBatch, SplitOutcome
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import OttlaError, RefusedBatchError
from ottla.model.limits import SEQUENCE_MAX


def split(batch: ProducerBatch) -> tuple[ProducerBatch, ProducerBatch]:
    """Return two batches with the records of ``batch``, which was sent and has several.

    They are to be sent in its place; :func:`part_settled` is true when all of them are settled.
    """
    assert batch.record_count > 1, "a record is not divided"
    parts, sent = _take_apart(batch)
    records = list(zip(_indexes(batch), iterate_records(sent), strict=True))
    middle = (batch.record_count + 1) // 2
    return (
        _part(batch, parts, records[:middle], 0, sent),
        _part(batch, parts, records[middle:], middle, sent),
    )


def without_invalid(batch: ProducerBatch, error: RefusedBatchError) -> ProducerBatch:
    """Fail the records that ``error`` names, and return a batch of the others."""
    parts, sent = _take_apart(batch)
    valid = []
    for position, (index, record) in enumerate(
        zip(_indexes(batch), iterate_records(sent), strict=True)
    ):
        if position in error.records:
            parts.outcomes[index] = _of_record(error, position)
        else:
            valid.append((index, record))
    return _part(batch, parts, valid, 0, sent)


def part_settled(
    part: ProducerBatch, outcome: Appended | OttlaError
) -> tuple[ProducerBatch, SplitOutcome] | None:
    """Note what became of a part; return the whole and its outcome if that was the last."""
    parts = part.parts
    assert parts is not None
    parts.unsettled.remove(part)
    for position, index in enumerate(part.indexes):
        if isinstance(outcome, RefusedBatchError) and outcome.records:
            parts.outcomes[index] = _of_record(outcome, position)
        elif position == 0 or index != part.indexes[position - 1] + 1:
            parts.outcomes[index] = _from_record(outcome, position)
    if parts.unsettled:
        return None
    return parts.whole, SplitOutcome(
        tuple((first, parts.outcomes[first]) for first in sorted(parts.outcomes))
    )


def _of_record(error: RefusedBatchError, position: int) -> RefusedBatchError:
    """Return the error of one record, without positions that only mean something in its part."""
    own = error.of_record(position)
    return type(own)(str(own))


def _from_record(outcome: Appended | OttlaError, position: int) -> Appended | OttlaError:
    if isinstance(outcome, Appended) and outcome.base_offset >= 0:
        return outcome._replace(base_offset=outcome.base_offset + position)
    return outcome


def _indexes(batch: ProducerBatch) -> Sequence[int]:
    return batch.indexes or range(batch.record_count)


def _take_apart(batch: ProducerBatch) -> tuple[Parts, RecordBatch]:
    assert batch.payload is not None, "it was sent"
    sent = RecordBatch.at(batch.payload)
    parts = batch.parts
    if parts is None:
        parts = batch.parts = Parts(batch)
    else:
        parts.unsettled.remove(batch)
    parts.in_doubt |= batch.may_be_appended
    # Not kept: handles keep the batch.
    batch.payload = None
    return parts, sent


def _part(
    batch: ProducerBatch,
    parts: Parts,
    records: list[tuple[int, Record]],
    begin: int,
    sent: RecordBatch,
) -> ProducerBatch:
    """Make a batch of some numbered records of ``batch``, with its sequence from ``begin`` on."""
    builder = BatchBuilder(
        sent.header.codec,
        producer_id=sent.header.producer_id,
        is_transactional=sent.header.is_transactional,
    )
    for _, record in records:
        builder.append(
            key=record.key,
            value=record.value,
            headers=record.headers,
            timestamp_ms=record.timestamp_ms,
        )
    part = ProducerBatch(
        batch.topic_partition,
        builder,
        serial=batch.serial,
        created_ms=batch.created_ms,
        reserved_bytes=builder.size_bytes,
    )
    part.parts = parts
    parts.unsettled.append(part)
    part.indexes = [index for index, _ in records]
    part.record_count = len(records)
    part.size_bytes = builder.size_bytes
    # What is behind it has to wait, as behind any batch that is sent again.
    part.failures = 1
    if batch.producer_id >= 0:
        part.number(
            producer_id=batch.producer_id,
            producer_epoch=batch.producer_epoch,
            base_sequence=(batch.base_sequence + begin) & SEQUENCE_MAX,
        )
    part.seal()
    return part
