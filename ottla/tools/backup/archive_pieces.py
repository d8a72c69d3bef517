"""Finds the records of an archive's lost chunk in backups."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from ottla.common.record.batch import RecordBatch
from ottla.common.record.transaction_markers import read_marker
from ottla.model.archive_repair import ArchiveFault, Piece
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.chunk import Chunk
from ottla.storage.chunks.names import is_placeholder
from ottla.storage.chunks.pieces import PIECE_BYTES_MAX, piece_of
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.rules import Aborted
from ottla.tools.backup.batches import committed
from ottla.tools.backup.errors import DamagedBackupError
from ottla.tools.backup.store import BackupStore


def pieces_in(store: BackupStore, chunks: Sequence[Chunk], lost: ArchiveFault) -> Iterator[Piece]:
    """Yield what a partition's chunks in one backup have of it; damaged files are skipped."""
    parts = [part for each in chunks if (part := _overlap(each, lost.offsets))]
    if is_placeholder(lost.name):
        for part in parts:
            left = part
            while left and (piece := _piece(store, chunks, left)):
                yield piece
                left = range(piece.offsets.stop, left.stop)
    elif sum(map(len, parts)) == len(lost.offsets) and (
        piece := _piece(store, chunks, lost.offsets)
    ):
        yield piece
        # If a restore wrote the chunk, it has neither producers nor markers.
        all_commit = bytes(1 for _ in batches_in(piece.batches))
        plain = committed(batches_in(piece.batches), all_commit)
        yield piece_of(plain, piece.offsets, PIECE_BYTES_MAX)


def _overlap(chunk: Chunk, offsets: range) -> range:
    return range(max(chunk.start_offset, offsets.start), min(chunk.end_offset, offsets.stop))


def _piece(store: BackupStore, chunks: Sequence[Chunk], offsets: range) -> Piece | None:
    def batches() -> Iterator[RecordBatch]:
        for chunk in chunks:
            if _overlap(chunk, offsets):
                yield from batches_in(store.read(chunk.file))

    with suppress(DamagedBackupError):
        if (aborted := _aborted(store, chunks, offsets)) is not None:
            kept = (each for each in batches() if not aborted.has(each.header))
            return piece_of(kept, offsets, PIECE_BYTES_MAX)
    return None


def _aborted(
    store: BackupStore, chunks: Sequence[Chunk], offsets: range
) -> AbortedTransactions | None:
    """Return ``None`` if the backup lacks the outcome of a transaction at ``offsets``."""
    aborted: list[Aborted] = []
    first_offsets: dict[int, int] = {}
    for chunk in (it for it in chunks if it.has_transactions and it.end_offset > offsets.start):
        if chunk.start_offset >= offsets.stop and not first_offsets:
            break
        for batch in batches_in(store.read(chunk.file)):
            producer_id, offset = batch.header.producer_id, batch.header.base_offset
            if batch.header.is_control:
                first = first_offsets.pop(producer_id, None)
                if first is not None and read_marker(batch).aborted:
                    aborted.append(
                        Aborted(producer_id=producer_id, first_offset=first, last_offset=offset)
                    )
            elif batch.header.is_transactional and batch.header.last_offset in offsets:
                first_offsets.setdefault(producer_id, offset)
    return None if first_offsets else AbortedTransactions(aborted)
