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

from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from ottla.common.record.batch import HEADER_BYTES
from ottla.common.record.rewriting import is_gap
from ottla.common.runtime.files import FileSystem
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.batch_filter import BatchFilter
from ottla.storage.compaction.key_hashes import KeyHashes
from ottla.storage.compaction.latest_offsets import LatestOffsets
from ottla.storage.compaction.rewriter import CompactedGroup, Group, SegmentRewriter
from ottla.storage.compaction.rules import CompactedTo, CompactionRules
from ottla.storage.compaction.space import AskForSpace, unlimited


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
        self._rules = rules
        self._segments = SegmentRewriter(
            directory,
            file_system=file_system,
            index_interval_bytes=index_interval_bytes,
            has_read=has_read,
            ask=ask,
        )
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
            with closing(self._segments.batches(segment)) as batches:
                if not latest.add_all(batches, aborted):
                    break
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
        if self._segments.has_space(group, size_bytes, is_measured=False):
            return self._segments.write(group, self._filter.apply)
        second = self._filter.for_second_reading()
        if (kept_bytes := self._measure(group, self._filter)) is not None:
            if self._segments.has_space(group, kept_bytes, is_measured=True):
                return self._segments.write(group, second.apply)
            self._has_skipped = True
            self._filter.set_no_horizons()
        return CompactedGroup(size_bytes=size_bytes, is_new=False)

    def _measure(self, group: Group, batch_filter: BatchFilter) -> int | None:
        """Return about how many bytes stay of ``group``; ``None`` if no record changes."""
        size_bytes, has_changed, is_in_gap = 0, False, False
        for segment in group:
            with closing(self._segments.batches(segment)) as batches:
                for batch in batches:
                    kept = batch_filter.apply(batch)
                    has_changed |= kept is not batch and not is_gap(batch.header)
                    if kept is not None:
                        size_bytes += kept.header.size_bytes
                    elif not is_in_gap:
                        size_bytes += HEADER_BYTES
                    is_in_gap = kept is None
        return size_bytes if has_changed else None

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
