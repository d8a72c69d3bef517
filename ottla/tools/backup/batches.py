"""Turns the stored batches of a partition into those of a restored log. No I/O.

A backup has the batches as the leader had them. Two steps follow, each a generator:

* :func:`up_to` ends the log, and leaves no transaction open. For a restore up to a point in time,
  it also aborts transactions with a later commit marker. All markers of a transaction have the same
  time, so the outcome is the same in all partitions.
* :func:`committed`, only for a running cluster, removes aborted records, markers and producer ids.

Then :func:`ottla.storage.chunks.batches.contiguous` fills the missing offsets with empty batches.

A restore decodes records only in markers, and in a batch that the log's start or end divides.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import (
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    TRANSACTIONAL_BIT,
    BatchHeader,
    RecordBatch,
    with_header,
)
from ottla.common.record.compression import Buffer
from ottla.common.record.reader import iterate_records
from ottla.common.record.rewriting import gap
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch, read_marker
from ottla.model.ids import NO_PRODUCER_ID
from ottla.model.limits import MIB, RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import batches_in, commit_time_ms, only_offsets
from ottla.storage.chunks.chunk import Chunk
from ottla.tools.backup.manifest import PartitionBackup

RUN_BYTES_MAX: Final = 4 * MIB
"""Bytes that are appended at a time, unless one batch is larger."""

RUN_BATCHES_MAX: Final = 4_096
"""Batches that are appended at a time: some milliseconds of a broker's event loop."""

DISORDER_MS: Final = 60_000
"""Producers that write at the same time are out of order by less."""


class Cut(Struct, frozen=True, kw_only=True):
    """Where a restored log ends."""

    time_ms: int
    """Of the abort markers that are added."""
    commits_until_ms: int | None
    """Transactions that were committed later are aborted."""
    first_late_offset: int
    """From here on, only transactional batches are kept."""
    end_offset: int
    unknown_outcomes: tuple[range, ...] = ()
    """Skipped offsets that may have had markers. Transactions that are open there are aborted."""


def find_cut(
    partition: PartitionBackup,
    *,
    backup_ms: int,
    until_ms: int | None,
    has_whole_commits: bool,
    read: Callable[[Chunk], Buffer],
) -> Cut:
    """Return where a log ends that is restored up to ``until_ms``; reads at most two chunks.

    It ends before its first later record, or after its last commit marker that is not later.
    """
    end_offset = partition.end_offset
    if until_ms is None:
        return Cut(
            time_ms=backup_ms,
            commits_until_ms=None if has_whole_commits else backup_ms,
            first_late_offset=end_offset,
            end_offset=end_offset,
        )
    time_ms = until_ms if has_whole_commits else min(backup_ms, until_ms)
    late = next((each for each in partition.chunks if each.max_timestamp_ms > until_ms), None)
    if late is not None:
        end_offset = max(partition.start_offset, _first_late_offset(read(late), until_ms))
    first_late_offset = end_offset
    for chunk in reversed(partition.chunks):
        if chunk.end_offset <= first_late_offset:
            break
        if chunk.first_commit_ms is not None and chunk.first_commit_ms <= time_ms:
            for batch in batches_in(read(chunk)):
                if (at_ms := commit_time_ms(batch)) is not None and at_ms <= time_ms:
                    end_offset = max(end_offset, batch.header.next_offset)
            break
    return Cut(
        time_ms=min(backup_ms, until_ms),
        commits_until_ms=time_ms,
        first_late_offset=first_late_offset,
        end_offset=end_offset,
    )


def _first_late_offset(content: Buffer, until_ms: int) -> int:
    batch = next(each for each in batches_in(content) if each.header.max_timestamp > until_ms)
    if batch.header.is_transactional:
        return batch.header.base_offset
    late = (each.offset for each in iterate_records(batch) if each.timestamp_ms > until_ms)
    return next(late, batch.header.next_offset)


def has_stranded_records(content: Buffer, until_ms: int) -> bool:
    """Return whether a chunk has a record up to ``until_ms`` that follows a far later one."""
    batches = (each for each in batches_in(content) if not each.header.is_control)
    late = next((each for each in batches if each.header.max_timestamp > until_ms), None)
    if late is None:
        return False
    times_ms = chain(  # Only one batch is decoded.
        (record.timestamp_ms for record in iterate_records(late)),
        (batch.header.max_timestamp for batch in batches),
    )
    latest_ms = until_ms
    for time_ms in times_ms:
        if time_ms <= until_ms < latest_ms and time_ms < latest_ms - DISORDER_MS:
            return True
        latest_ms = max(latest_ms, time_ms)
    return False


def without_repeats(batches: Iterable[RecordBatch]) -> Iterator[RecordBatch]:
    """Skip the rest of a batch if the previous chunk has the whole batch.

    Releases before 0.5.0 stored both when deleted records had reappeared since the last backup.
    """
    previous = range(0)
    for batch in batches:
        offsets = range(batch.header.base_offset, batch.header.next_offset)
        if offsets != previous:
            yield batch
        previous = offsets


def up_to(batches: Iterable[RecordBatch], cut: Cut) -> Iterator[RecordBatch]:
    """Yield the batches before a cut, followed by an abort marker for each open transaction."""
    open_epochs: dict[int, int] = {}
    leader_epoch = 0
    skipped = deque(cut.unknown_outcomes)
    undecided: set[int] = set()  # too few offsets were skipped for their abort markers

    def abort_open(offsets: range) -> Iterator[RecordBatch]:
        for offset, producer_id in zip(offsets, list(open_epochs), strict=False):
            place = replace(
                gap(offset, offset + 1, leader_epoch=leader_epoch).header,
                producer_id=producer_id,
                producer_epoch=open_epochs.pop(producer_id),
            )
            yield _abort(place, cut.time_ms)

    for batch in batches:
        header = batch.header
        if header.base_offset >= cut.end_offset:
            break
        while skipped and skipped[0].start < header.base_offset:
            yield from abort_open(skipped.popleft())
            undecided = set(open_epochs)
        leader_epoch = header.partition_leader_epoch
        if header.is_control:
            open_epochs.pop(header.producer_id, None)
            at_ms, until_ms = commit_time_ms(batch), cut.commits_until_ms
            is_late = at_ms is not None and until_ms is not None and at_ms > until_ms
            yield (
                _abort(header, cut.time_ms) if is_late or header.producer_id in undecided else batch
            )
            undecided.discard(header.producer_id)
        elif header.is_transactional:
            open_epochs[header.producer_id] = header.producer_epoch
            yield batch
        elif header.next_offset <= cut.first_late_offset:
            yield batch
        elif header.base_offset < cut.first_late_offset and (
            part := only_offsets(batch, range(cut.first_late_offset))
        ):
            yield part
    yield from abort_open(range(cut.end_offset, cut.end_offset + len(open_epochs)))


def _abort(place: BatchHeader, time_ms: int) -> RecordBatch:
    """Return an abort marker with the offset, the leader epoch and the producer of ``place``."""
    marker = marker_batch(
        MarkerRecord(aborted=True, coordinator_epoch=0),
        producer_id=place.producer_id,
        producer_epoch=place.producer_epoch,
        timestamp_ms=time_ms,
    )
    header = replace(
        marker.header,
        base_offset=place.base_offset,
        partition_leader_epoch=place.partition_leader_epoch,
    )
    return with_header(header, marker.records)


def outcomes_of(batches: Iterable[RecordBatch]) -> bytearray:
    """Return one byte per transaction, in the order of their first batches: 1 if it commits."""
    outcomes = bytearray()
    open_indexes: dict[int, int] = {}
    for batch in batches:
        header = batch.header
        if header.is_control:
            if (index := open_indexes.pop(header.producer_id, None)) is not None:
                outcomes[index] = not read_marker(batch).aborted
        elif header.is_transactional and header.producer_id not in open_indexes:
            open_indexes[header.producer_id] = len(outcomes)
            outcomes.append(0)
    return outcomes


def committed(batches: Iterable[RecordBatch], outcomes: Iterable[int]) -> Iterator[RecordBatch]:
    """Yield the batches that a ``read_committed`` consumer gets, without their producers."""
    next_outcomes = iter(outcomes)
    open_outcomes: dict[int, int] = {}
    for batch in batches:
        header = batch.header
        if header.is_control:
            open_outcomes.pop(header.producer_id, None)
            continue
        if header.is_transactional:
            if header.producer_id not in open_outcomes:
                open_outcomes[header.producer_id] = next(next_outcomes)
            if not open_outcomes[header.producer_id]:
                continue
        yield without_producer(batch) if header.has_producer else batch


def without_producer(batch: RecordBatch) -> RecordBatch:
    """Return a batch that belongs to no producer or transaction."""
    header = replace(
        batch.header,
        attributes=batch.header.attributes & ~TRANSACTIONAL_BIT,
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
        base_sequence=NO_SEQUENCE,
    )
    return with_header(header, batch.records)


def runs(batches: Iterable[RecordBatch]) -> Iterator[list[RecordBatch]]:
    """Group contiguous batches so that each group can be appended at once."""
    run: list[RecordBatch] = []
    size_bytes = 0
    for batch in batches:
        if run and (
            size_bytes + batch.view.nbytes > RUN_BYTES_MAX
            or len(run) == RUN_BATCHES_MAX
            or batch.header.next_offset - run[0].header.base_offset
            > RESTORED_OFFSETS_PER_REQUEST_MAX
        ):
            yield run
            run, size_bytes = [], 0
        run.append(batch)
        size_bytes += batch.view.nbytes
    if run:
        yield run


def records_in(run: Iterable[RecordBatch]) -> int:
    """Count the records of batches, without transaction markers."""
    return sum(each.header.record_count for each in run if not each.header.is_control)
