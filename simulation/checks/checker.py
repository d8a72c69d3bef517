"""Checks a finished history: every acknowledged record is present, once, and in order.

It runs after all faults have healed and all replicas agree. The final logs are compared with the
acknowledgements that producers received and the records that consumers read during the run.

=====================  ===========================================================================
``NoLostWrite``        every acknowledged record is in the log
``NoDuplicate``        an idempotent producer's record is there once
``NoReorder``          a producer's records are in the order in which it sent them
``ConsistentOffsets``  clients saw each record at the offset that it has in the log
``NothingInvented``    every record was sent by a client
``NothingUnseen``      consumers have read every record
``ReplicasAreEqual``   the replicas of a partition have the same records
=====================  ===========================================================================
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.common.record.batch import RecordBatch, split_batches
from ottla.common.record.transaction_markers import read_marker
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.storage.log.log import PartitionLog
from simulation.checks.archives import ArchivedLog, WholeLog
from simulation.checks.guarantees import LAST_READER, History, Outcome, Polled, Sent, check
from simulation.checks.history import PartitionHistory
from simulation.checks.ledger import Ledger
from simulation.workloads.clients.values import values_of
from simulation.world import Violation

READ_BYTES: int = 1 << 20

INVARIANTS: Final = {
    "lost": "NoLostWrite",
    "unseen": "NoLostWrite",
    "duplicated": "NoDuplicate",
    "reordered": "NoReorder",
    "inconsistent offset": "ConsistentOffsets",
    "skipped": "NothingUnseen",
    "never sent": "NothingInvented",
}
"""By what :func:`simulation.checks.guarantees.check` calls it."""


def read_whole_log(log: WholeLog) -> list[RecordBatch]:
    """Return all batches of a log."""
    batches: list[RecordBatch] = []
    offset = log.log_start_offset
    if isinstance(log, ArchivedLog):
        batches, offset, log = list(log.archived), log.local_from, log.local
    while offset < log.log_end_offset:
        read = log.read(offset, max_bytes=READ_BYTES, end_offset=log.log_end_offset)
        assert read is not None
        batches += split_batches(read.records)
        offset = Offset(read.next_offset)
    return batches


def committed_values(batches: Sequence[RecordBatch]) -> dict[Offset, bytes]:
    """Return what readers of committed records see of a whole log, by its markers alone."""
    values: dict[Offset, bytes] = {}
    open_transactions: defaultdict[int, list[tuple[Offset, bytes]]] = defaultdict(list)
    for batch in batches:
        header = batch.header
        if header.is_control:
            written = open_transactions.pop(header.producer_id, [])
            if not read_marker(batch).aborted:
                values.update(written)
        elif header.is_transactional:
            open_transactions[header.producer_id] += values_of(batch)
        else:
            values.update(values_of(batch))
    return dict(sorted(values.items()))


def check_replicas(topic_partition: TopicPartition, logs: Sequence[WholeLog]) -> Offset:
    """Return the offset from which all logs have records; raise unless they are equal there."""
    start_offset = max(log.log_start_offset for log in logs)
    contents = [
        b"".join(b.view for b in read_whole_log(log) if b.header.base_offset >= start_offset)
        for log in logs
    ]
    if any(content != contents[0] for content in contents):
        raise Violation("ReplicasAreEqual", f"the logs of {topic_partition} differ: {logs}")
    return start_offset


def check_partition(
    topic_partition: TopicPartition,
    history: PartitionHistory,
    logs: Sequence[WholeLog],
) -> Mapping[Offset, bytes]:
    """Return what is there; raise :exc:`Violation` unless it is what clients were promised."""
    start_offset = check_replicas(topic_partition, logs)
    batches = read_whole_log(logs[0])
    values = {
        offset: value
        for offset, value in committed_values(batches).items()
        if offset >= start_offset
    }
    _check_seen(topic_partition, history, values)
    known = _as_history(topic_partition.partition, history, values, start_offset)
    known.has_transactions = any(batch.header.is_control for batch in batches)
    _check_history(topic_partition, known)
    return values


def check_compacted_partition(
    ledger: Ledger, history: PartitionHistory, logs: Mapping[BrokerId, WholeLog]
) -> Mapping[Offset, bytes]:
    """As :func:`check_partition`, but return what would be there without compaction."""
    topic_partition = ledger.topic_partition
    for broker, log in logs.items():
        assert isinstance(log, PartitionLog), log
        assert log.log_start_offset == 0, log
        assert ledger.has_committed(log), log
        ledger.check_table(broker, log, read_whole_log(log))
    values = committed_values(ledger.committed_batches)
    latest = (Offset(record.offset) for record in ledger.table.values.values())
    _check_seen(topic_partition, history, {offset: values[offset] for offset in latest})
    # Consumers may have missed any other record.
    with_holes = replace(history, skipped_to=ledger.committed_end)
    known = _as_history(topic_partition.partition, with_holes, values, Offset(0))
    known.has_transactions = True
    _check_history(topic_partition, known)
    return values


def _check_seen(
    topic_partition: TopicPartition, history: PartitionHistory, values: Mapping[Offset, bytes]
) -> None:
    for offset, value in values.items():
        if offset >= history.skipped_to and offset not in history.seen:
            raise Violation(
                "NothingUnseen", f"{value!r} at {offset} of {topic_partition} was never read"
            )


def _check_history(topic_partition: TopicPartition, known: History) -> None:
    for kind, examples in check(known).wrong.items():
        raise Violation(INVARIANTS[kind], f"{topic_partition}, {kind}: {examples[0]}")


def _as_history(
    partition: int, known: PartitionHistory, values: dict[Offset, bytes], start_offset: Offset
) -> History:
    """Return what clients know, with ``values`` as what the last reader found."""
    sent = [
        _sent(partition, value, offset, known, outcome)
        for outcome, acknowledged in (
            (Outcome.ACKNOWLEDGED, known.acknowledged),
            (Outcome.UNKNOWN, known.acknowledged_by_leader),
            (Outcome.UNKNOWN, dict.fromkeys(sorted(known.in_doubt), Offset(-1))),
        )
        for value, offset in acknowledged.items()
    ]
    # Of a part that was deleted while they read, consumers may have seen some records only.
    polled = [
        Polled("consumers" if at >= known.skipped_to else f"consumer at {at}", partition, at, value)
        for at, value in sorted(known.seen.items())
    ]
    polled += [Polled(LAST_READER, partition, *item) for item in sorted(values.items())]
    return History(sent=sent, polled=polled, log_starts={partition: start_offset})


def _sent(
    partition: int, value: bytes, offset: Offset, known: PartitionHistory, outcome: Outcome
) -> Sent:
    producer, _, number = value.partition(b":")
    if value in known.perhaps_twice:
        outcome = Outcome.SENT_AGAIN
    elif outcome is Outcome.UNKNOWN:
        # The leader may have lost the record, and another one stands there now.
        offset = Offset(-1)
    return Sent(int(producer), int(number), value, partition, offset, outcome)
