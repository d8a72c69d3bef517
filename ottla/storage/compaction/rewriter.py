"""Reads the segments of a log, and writes what a filter keeps of them next to the old ones."""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import HEADER_BYTES, RecordBatch
from ottla.common.record.rewriting import is_gap
from ottla.common.runtime.files import File, FileSystem
from ottla.storage.compaction.rules import SegmentToCompact
from ottla.storage.compaction.segment_writer import SegmentWriter
from ottla.storage.compaction.space import AskForSpace, SegmentPlanned
from ottla.storage.format import LOG_SUFFIX, segment_file
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.damage import Damage, DamagedLogError
from ottla.storage.segment.transaction_index import AbortedTransaction, TransactionIndex

Keep = Callable[[RecordBatch], RecordBatch | None]
"""Returns what stays of a batch: the same object if all of it does."""

Group = Sequence[SegmentToCompact]
"""Segments that follow on each other and become one."""

_INDEX_ENTRY_BYTES: Final = 8 + 12
"""Of the offset index and the time index together."""


class CompactedGroup(Struct, frozen=True, kw_only=True):
    """What became of a group."""

    size_bytes: int
    is_new: bool
    """Whether there is a new segment to put in the place of the old ones."""


class SegmentRewriter:
    """For one log. Methods wait for the disk.

    They raise :exc:`DamagedLogError`, :exc:`SpaceWithdrawnError`, or :exc:`OSError` if the disk
    failed or a segment was deleted meanwhile.
    """

    def __init__(
        self,
        directory: Path,
        *,
        file_system: FileSystem,
        index_interval_bytes: int,
        has_read: Callable[[int], None],
        ask: AskForSpace,
    ) -> None:
        """``has_read`` is called with the size of each batch, and may wait to spare the disk."""
        self._directory = directory
        self._file_system = file_system
        self._index_interval_bytes = index_interval_bytes
        self._has_read = has_read
        self._ask = ask

    def batches(self, segment: SegmentToCompact) -> Generator[RecordBatch]:
        """Yield the batches of a segment. Its file is open until the generator ends."""
        with closing(self._open(segment)) as log:
            yield from self._batches(log, segment)

    def has_space(self, group: Group, size_bytes: int, *, is_measured: bool) -> bool:
        """Ask for the space of a new segment with ``size_bytes`` of batches."""
        entries = size_bytes // max(self._index_interval_bytes, HEADER_BYTES)
        return self._ask(
            SegmentPlanned(
                base_offset=group[0].base_offset,
                size_bytes=size_bytes + entries * _INDEX_ENTRY_BYTES,
                replaced_bytes=sum(each.size_bytes for each in group),
                is_measured=is_measured,
            )
        )

    def write(self, group: Group, keep: Keep, *, merges_gaps: bool = True) -> CompactedGroup:
        """Write what stays of a group, after :meth:`has_space` has agreed."""
        logs = [self._open(segment) for segment in group]
        first, last = group[0], group[-1]
        writer = SegmentWriter(
            self._directory,
            first.base_offset,
            file_system=self._file_system,
            index_interval_bytes=self._index_interval_bytes,
            unchanged=logs[0] if len(logs) == 1 else None,
            ask=self._ask,
        )
        is_new = False
        try:
            for segment, log in zip(group, logs, strict=True):
                self._write_segment(segment, log, keep, writer, merges_gaps=merges_gaps)
            is_new = writer.finish(last.next_offset)
        finally:
            if not is_new:
                writer.discard()
            for log in logs:
                log.close()
        size_bytes = writer.size_bytes if is_new else sum(each.size_bytes for each in group)
        return CompactedGroup(size_bytes=size_bytes, is_new=is_new)

    def _write_segment(
        self,
        segment: SegmentToCompact,
        log: File,
        keep: Keep,
        writer: SegmentWriter,
        *,
        merges_gaps: bool,
    ) -> None:
        aborted = self._aborted_in(segment)
        if aborted is None:
            aborted = {}
        else:
            writer.has_transactions()
        for batch in self._batches(log, segment):
            kept = keep(batch)
            if kept is None:
                writer.drop(batch)
                continue
            if merges_gaps and is_gap(kept.header):
                writer.drop(kept, changed=True)
                continue
            writer.keep(kept, changed=kept is not batch)
            if batch.header.base_offset in aborted:
                writer.abort_of(aborted[batch.header.base_offset])

    def _aborted_in(self, segment: SegmentToCompact) -> dict[int, AbortedTransaction] | None:
        """Return the transactions that end in ``segment``, by the offsets of their markers.

        They count for readers that still have the old segments, and go with the markers. ``None``
        if the segment has no index of them.
        """
        index = TransactionIndex(
            self._directory, segment.base_offset, file_system=self._file_system, exists=True
        )
        if not any(map(self._file_system.exists, index.paths)):
            return None
        try:
            if (damage := index.unsound()) is not None:
                raise DamagedLogError(damage)
            return {entry.last_offset: entry for entry in index.ended_from(0)}
        finally:
            index.close()

    def _open(self, segment: SegmentToCompact) -> File:
        return self._file_system.open(
            segment_file(self._directory, segment.base_offset, LOG_SUFFIX)
        )

    def _batches(self, log: File, segment: SegmentToCompact) -> Iterator[RecordBatch]:
        scan = BatchScan(log, next_offset=segment.base_offset, end=segment.size_bytes)
        for _, batch in scan:
            self._has_read(batch.header.size_bytes)
            yield batch
        if scan.unsound is not None or scan.next_offset != segment.next_offset:
            reason = scan.unsound or f"the next segment begins at offset {segment.next_offset}"
            offset = scan.next_offset or segment.base_offset
            damage = Damage(path=log.path, position=scan.position, offset=offset, reason=reason)
            raise DamagedLogError(damage)
