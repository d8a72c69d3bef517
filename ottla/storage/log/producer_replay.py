"""Restores the producer state from the batches of a log.

The state is a function of the batches. :func:`remember` applies one batch; leader, follower and
recovery all use it. It needs only the header, except for a control batch, whose single record says
how a transaction ended (:mod:`ottla.common.record.transaction_markers`).
"""

from collections.abc import Iterable

from ottla.common.record.batch import RecordBatch
from ottla.common.record.transaction_markers import read_marker
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.segment.batch_scan import BatchScan, read_bytes
from ottla.storage.segment.reader import SegmentReader, trusting_index_first
from ottla.storage.segment.segment import Segment
from ottla.storage.segment.transaction_index import AbortedTransaction


def remember(
    producers: ProducerStates, batch: RecordBatch, *, now_ms: int | None = None
) -> AbortedTransaction | None:
    """Apply a batch that is in the log, with its final offsets; ``now_ms`` if it is new there.

    Returns what the transaction index must say of it: the transaction that it aborts, if it does.

    Raises:
        InvalidRecordError: it is a control batch without a transaction marker; nothing changed.
    """
    header = batch.header
    if not header.has_producer:
        return None
    if not header.is_control:
        producers.append(header, now_ms=now_ms)
        return None
    marker = read_marker(batch)
    completed = producers.end_transaction(
        header,
        coordinator_epoch=marker.coordinator_epoch,
        aborted=marker.aborted,
        now_ms=now_ms,
    )
    if completed is None or not completed.aborted:
        return None
    return AbortedTransaction(
        completed.producer_id,
        completed.first_offset,
        completed.last_offset,
        producers.last_stable_offset_after(completed),
    )


def replay(
    producers: ProducerStates, segments: Iterable[Segment], *, start_offset: int, end_offset: int
) -> None:
    """Apply every batch in ``[start_offset, end_offset)``, both of them batch boundaries.

    Reads headers, and the rest of control batches only. Waits for the disk.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
    """
    for segment in segments:
        start = max(start_offset, segment.base_offset)
        end = min(end_offset, segment.extent.next_offset)
        if start < end:
            _replay_segment(producers, segment, start_offset=start, end_offset=end)


def rebuild_transaction_index(producers: ProducerStates, segment: Segment) -> None:
    """Write the transaction index of a segment anew; ``producers`` are those at its base offset.

    Reads and checks every batch. Waits for the disk.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
    """
    extent = segment.extent
    scan = BatchScan(segment.log, next_offset=segment.base_offset, end=extent.size_bytes)
    aborted = [found for _, batch in scan if (found := remember(producers, batch)) is not None]
    if scan.next_offset != extent.next_offset and (damaged := segment.damaged()) is not None:
        raise damaged
    segment.transactions.replace(aborted)


def _replay_segment(
    producers: ProducerStates, segment: Segment, *, start_offset: int, end_offset: int
) -> None:
    def place_of_start(reader: SegmentReader) -> tuple[int, int]:
        return reader.place_of(start_offset)

    position, _ = trusting_index_first(segment, place_of_start, closed=False)
    for at, header in segment.headers(position):
        if header.base_offset >= end_offset:
            return
        if header.is_control:
            content = read_bytes(segment.log, at, header.size_bytes)
            remember(producers, RecordBatch.of(header, memoryview(content)))
        elif header.has_producer:
            producers.append(header)
