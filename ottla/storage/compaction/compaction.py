"""Compacts one log, a group of segments at a time. Reads its files and changes none of them.

    1. read the keys of the new records    -> the last offset of each key
    2. for each group, oldest first:
       copy the records that are kept      -> new segment, next to the old ones

This waits for the disk and is CPU-bound, so it runs in its own process
(:mod:`ottla.cluster.replicas.compaction`). After each group, the broker swaps the new segment for
the old ones (:mod:`ottla.storage.log.swapping`). The oldest must go first, so that a tombstone is
not removed while an older value of its key remains.

If the disk has no space for a group as it is, the group is first read to measure what stays of it.
If that does not fit either, it is skipped, and later groups may still free space. Such a pass must
not be recorded, because only the recorded part of a log loses its tombstones and markers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.record.batch import HEADER_BYTES, RecordBatch
from ottla.record.rewriting import is_gap
from ottla.runtime.files import File, FileSystem
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.batch_filter import BatchFilter
from ottla.storage.compaction.key_hashes import KeyHashes
from ottla.storage.compaction.latest_offsets import LatestOffsets
from ottla.storage.compaction.rules import CompactedTo, CompactionRules, SegmentToCompact
from ottla.storage.compaction.segment_writer import SegmentWriter
from ottla.storage.compaction.space import AskForSpace, SegmentPlanned, unlimited
from ottla.storage.format import LOG_SUFFIX, segment_file
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.damage import Damage, DamagedLogError
from ottla.storage.segment.transaction_index import AbortedTransaction, TransactionIndex

Group = Sequence[SegmentToCompact]
"""Segments that follow on each other and become one."""

_INDEX_ENTRY_BYTES: Final = 8 + 12
"""Of the offset index and the time index together."""


class CompactedGroup(Struct, frozen=True, kw_only=True):
    """What became of a group."""

    size_bytes: int
    is_new: bool
    """Whether there is a new segment to put in the place of the old ones."""


class Compaction:
    """One pass over one log."""

    def __init__(
        self,
        directory: Path,
        rules: CompactionRules,
        *,
        file_system: FileSystem,
        index_interval_bytes: int,
        has_read: Callable[[int], None] = lambda _size: None,
        ask: AskForSpace = unlimited,
    ) -> None:
        """Compact the log in ``directory``.

        ``has_read`` is called for each batch with its size; it may take its time, so that the disk
        has some for others.
        """
        self._directory = directory
        self._rules = rules
        self._file_system = file_system
        self._index_interval_bytes = index_interval_bytes
        self._has_read = has_read
        self._ask = ask
        self._has_skipped = False
        self._hashes = KeyHashes(directory, file_system=file_system, ask=ask)
        self._filter: BatchFilter | None = None
        self._end_offset = 0

    def read_keys(self, segments: Group, *, start_offset: int, bytes_max: int) -> int:
        """Read the keys from ``start_offset`` on; return up to where they had room.

        Raises:
            DamagedLogError: a segment is not sound.
            OSError: the disk failed, or a segment was deleted meanwhile.
        """
        latest = LatestOffsets(start_offset=start_offset, bytes_max=bytes_max)
        aborted = AbortedTransactions(self._rules.aborted)
        for segment in segments:
            if segment.next_offset <= start_offset:
                continue
            log = self._open(segment)
            try:
                if not latest.add_all(self._batches(log, segment), aborted):
                    break
            finally:
                log.close()
        latest.finish()
        self._filter = BatchFilter(self._rules, latest, self._hashes)
        self._end_offset = latest.end_offset
        return latest.end_offset

    def compact(self, group: Group) -> CompactedGroup:
        """Write what stays of ``group``, after :meth:`read_keys` and all groups before it.

        Raises as :meth:`read_keys`, and :exc:`SpaceWithdrawnError`. A group that would not fit into
        a segment fails the pass, too.
        """
        assert self._filter is not None, "the keys come first"
        size_bytes = sum(each.size_bytes for each in group)
        if self._has_space(group, size_bytes, is_measured=False):
            return self._write(group, self._filter)
        second = self._filter.for_second_reading()
        if (kept_bytes := self._measure(group, self._filter)) is not None:
            if self._has_space(group, kept_bytes, is_measured=True):
                return self._write(group, second)
            self._has_skipped = True
            self._filter.set_no_horizons()
        return CompactedGroup(size_bytes=size_bytes, is_new=False)

    def _has_space(self, group: Group, size_bytes: int, *, is_measured: bool) -> bool:
        entries = size_bytes // max(self._index_interval_bytes, HEADER_BYTES)
        return self._ask(
            SegmentPlanned(
                base_offset=group[0].base_offset,
                size_bytes=size_bytes + entries * _INDEX_ENTRY_BYTES,
                replaced_bytes=sum(each.size_bytes for each in group),
                is_measured=is_measured,
            )
        )

    def _measure(self, group: Group, batch_filter: BatchFilter) -> int | None:
        """Return about how many bytes stay of ``group``; ``None`` if no record changes."""
        size_bytes, has_changed, is_in_gap = 0, False, False
        for segment in group:
            with closing(self._open(segment)) as log:
                for batch in self._batches(log, segment):
                    kept = batch_filter.apply(batch)
                    has_changed |= kept is not batch and not is_gap(batch.header)
                    if kept is not None:
                        size_bytes += kept.header.size_bytes
                    elif not is_in_gap:
                        size_bytes += HEADER_BYTES
                    is_in_gap = kept is None
        return size_bytes if has_changed else None

    def _write(self, group: Group, batch_filter: BatchFilter) -> CompactedGroup:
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
                self._compact_segment(segment, log, batch_filter, writer)
            is_new = writer.finish(last.next_offset)
        finally:
            if not is_new:
                writer.discard()
            for log in logs:
                log.close()
        size_bytes = writer.size_bytes if is_new else sum(each.size_bytes for each in group)
        return CompactedGroup(size_bytes=size_bytes, is_new=is_new)

    def finish(self) -> CompactedTo | None:
        """Return what to write down after the last group; ``None`` if one was skipped.

        Raises :exc:`OSError`.
        """
        assert self._filter is not None, "the keys come first"
        self._hashes.finish()
        if self._has_skipped:
            return None
        return CompactedTo(offset=self._end_offset, horizon_ms=self._filter.next_horizon_ms)

    def close(self) -> None:
        """Close all files, finished or not."""
        self._hashes.close()

    def _compact_segment(
        self, segment: SegmentToCompact, log: File, batch_filter: BatchFilter, writer: SegmentWriter
    ) -> None:
        aborted = self._aborted_in(segment)
        if aborted is None:
            aborted = {}
        else:
            writer.has_transactions()
        for batch in self._batches(log, segment):
            kept = batch_filter.apply(batch)
            if kept is None:
                writer.drop(batch)
                continue
            if is_gap(kept.header):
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
