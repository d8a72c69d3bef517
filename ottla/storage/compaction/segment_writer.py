"""Writes the compacted contents of several segments into one new segment next to them.

The new segment covers the same offsets as the old ones together. Unchanged batches are copied as
bytes; if there is only one segment and nothing in it changes, nothing is written. Offsets that no
longer have a batch are filled with gaps (:func:`~ottla.common.record.rewriting.gap`), one per
leader epoch, so that other replicas learn the epochs too. A gap with a removal mark ends with the
last batch that had such a mark: a replica whose log ends after that has missed nothing, and must
not be rebuilt.

Everything is synced when :meth:`SegmentWriter.finish` returns. The names end in ``.cleaned``, so a
crash leaves only garbage; :mod:`ottla.storage.log.swapping` makes the segment part of the log.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.record.batch import RecordBatch
from ottla.common.record.rewriting import gap, has_removal_mark, is_gap
from ottla.common.runtime.files import Buffer, File, FileSystem
from ottla.model.limits import MIB
from ottla.storage.compaction.space import AskForSpace, SpaceWithdrawnError, WritePlanned, unlimited
from ottla.storage.format import (
    CLEANED_SUFFIX,
    LOG_SUFFIX,
    OFFSET_INDEX_SUFFIX,
    POSITION_MAX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_SUFFIXES,
    segment_file,
)
from ottla.storage.segment.batch_scan import read_bytes
from ottla.storage.segment.indexes import SegmentIndexes
from ottla.storage.segment.transaction_index import AbortedTransaction, TransactionIndex

_WRITE_BYTES: Final = 4 * MIB
"""Written and synced at a time: producers wait for the broker's own syncs, which the disk may let
wait for one of these."""


class TooLargeError(OSError):
    """What is left does not fit into one segment: delete horizons make timestamps longer."""


class _Gap(NamedTuple):
    """Offsets without a batch, from the last one written on."""

    leader_epoch: int
    originals: dict[int, int]
    """Base offset and end of the gaps that were among them already."""
    marked_end: int | None
    """The end of the last of their batches that had a removal mark."""


def remove_unfinished(directory: Path, base_offset: int, *, file_system: FileSystem) -> None:
    """Remove what was written of a new segment whose swap has not begun; raises :exc:`OSError`."""
    for suffix in (LOG_SUFFIX, OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, *TRANSACTION_SUFFIXES):
        path = segment_file(directory, base_offset, suffix + CLEANED_SUFFIX)
        if file_system.exists(path):
            file_system.remove(path)


class SegmentWriter:
    """One new segment. Whatever writes may raise :exc:`SpaceWithdrawnError`."""

    def __init__(
        self,
        directory: Path,
        base_offset: int,
        *,
        file_system: FileSystem,
        index_interval_bytes: int,
        unchanged: File | None,
        ask: AskForSpace = unlimited,
    ) -> None:
        """Begin the segment; ``unchanged`` is the log of the only old one, if it may stay."""
        self._path = segment_file(directory, base_offset, LOG_SUFFIX + CLEANED_SUFFIX)
        self._base_offset = base_offset
        self._file_system = file_system
        self._ask = ask
        self._indexes = SegmentIndexes(
            directory,
            base_offset,
            file_system=file_system,
            interval_bytes=index_interval_bytes,
            name_suffix=CLEANED_SUFFIX,
        )
        self._indexes.discard()
        self._transactions = TransactionIndex(
            directory,
            base_offset,
            file_system=file_system,
            exists=False,
            name_suffix=CLEANED_SUFFIX,
        )
        self._unchanged = unchanged
        self._log: File | None = None
        self._waiting: list[Buffer] = []
        self._waiting_bytes = 0
        self._gap: _Gap | None = None
        self._next_offset = base_offset
        self.size_bytes = 0
        self._remove_files()  # of a process that was killed

    def keep(self, batch: RecordBatch, *, changed: bool) -> None:
        """Write a batch; ``changed``: it is not as it was. Raises :exc:`TooLargeError`."""
        if self._gap is not None:
            self._write_gap(batch.header.base_offset)
        self._write(batch, changed=changed)

    def drop(self, batch: RecordBatch, *, changed: bool = False) -> None:
        """Leave a batch out; its removal mark stays. Raises :exc:`TooLargeError`."""
        header = batch.header
        epoch = header.partition_leader_epoch
        if self._gap is not None and self._gap.leader_epoch != epoch:
            self._write_gap(header.base_offset)
        if self._gap is None:
            self._gap = _Gap(epoch, {}, None)
        if is_gap(header) and not changed:
            self._gap.originals[header.base_offset] = header.next_offset
        if has_removal_mark(header):
            self._gap = self._gap._replace(marked_end=header.next_offset)

    def has_transactions(self) -> None:
        """Make an index of aborted transactions, even if none is left: it replaces an old one."""
        self._transactions.begin()

    def abort_of(self, transaction: AbortedTransaction) -> None:
        """Take note of a transaction whose marker was kept."""
        self._transactions.append(transaction)

    def finish(self, end_offset: int) -> bool:
        """Make the segment durable; return whether it differs from what there was.

        If it does not, nothing is left of it. Waits for the disk.
        """
        if self._gap is not None:
            self._write_gap(end_offset)
        assert self._next_offset == end_offset, (self._next_offset, end_offset)
        if self._unchanged is not None:
            self.discard()
            return False
        self._flush()
        self._opened_log().close()
        self._indexes.finish()
        self._indexes.sync()
        self._indexes.close()
        self._transactions.finish()
        self._transactions.sync()
        self._transactions.close()
        return True

    def discard(self) -> None:
        """Remove what has been written."""
        if self._log is not None:
            self._log.close()
        self._indexes.close()
        self._transactions.close()
        self._remove_files()

    def _remove_files(self) -> None:
        remove_unfinished(self._path.parent, self._base_offset, file_system=self._file_system)

    def _write_gap(self, end_offset: int) -> None:
        assert self._gap is not None
        leader_epoch, originals, marked_end = self._gap
        self._gap = None
        for end, marked in ((marked_end, True), (end_offset, False)):
            if end is not None and end > self._next_offset:
                made = gap(self._next_offset, end, leader_epoch=leader_epoch, marked=marked)
                self._write(made, changed=originals.get(self._next_offset) != end)

    def _write(self, batch: RecordBatch, *, changed: bool) -> None:
        header = batch.header
        assert header.base_offset == self._next_offset, (header, self._next_offset)
        if self.size_bytes + header.size_bytes > POSITION_MAX:
            raise TooLargeError(
                f"a compacted segment would exceed {POSITION_MAX} bytes; lower segment.bytes"
            )
        if changed and self._unchanged is not None:
            self._copy_unchanged(self._unchanged)
        self._indexes.note(
            header.last_offset, header.size_bytes, header.newest_record_ms, self.size_bytes
        )
        self._indexes.spill_if_due()
        self._next_offset = header.next_offset
        self.size_bytes += header.size_bytes
        if self._unchanged is None:
            self._waiting.append(batch.view)
            self._waiting_bytes += header.size_bytes
            if self._waiting_bytes >= _WRITE_BYTES:
                self._flush()

    def _copy_unchanged(self, source: File) -> None:
        """Write what was the same so far."""
        self._unchanged = None
        for position in range(0, self.size_bytes, _WRITE_BYTES):
            size = min(_WRITE_BYTES, self.size_bytes - position)
            self._append([read_bytes(source, position, size)])

    def _flush(self) -> None:
        if self._waiting:
            self._append(self._waiting)
            self._waiting = []
            self._waiting_bytes = 0

    def _append(self, buffers: Sequence[Buffer]) -> None:
        if not self._ask(WritePlanned(size_bytes=sum(map(len, buffers)))):
            raise SpaceWithdrawnError
        log = self._opened_log()
        log.append(buffers)
        log.sync()

    def _opened_log(self) -> File:
        if self._log is None:
            self._log = self._file_system.open(self._path, create=True)
            self._log.truncate(0)
        return self._log
