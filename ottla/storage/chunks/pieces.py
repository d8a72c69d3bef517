"""Gathers the content of a lost chunk from the batches of a replica or a backup. No I/O."""

from collections.abc import Iterable
from typing import Final

from ottla.common.record.batch import RecordBatch
from ottla.model.archive_repair import Piece
from ottla.model.limits import MIB
from ottla.storage.chunks.batches import only_offsets
from ottla.storage.chunks.names import is_placeholder

PIECE_BYTES_MAX: Final = 16 * MIB
"""Only its last batch takes a chunk beyond this size."""


def piece_bytes_for(name: str) -> int:
    """A chunk is replaced whole, and a placeholder with any number of chunks of the usual size."""
    return PIECE_BYTES_MAX // 2 if is_placeholder(name) else PIECE_BYTES_MAX


def piece_of(batches: Iterable[RecordBatch], offsets: range, bytes_max: int) -> Piece:
    """Return the batches at ``offsets``, up to the one that reaches ``bytes_max``."""
    content, end_offset = bytearray(), offsets.start
    for batch in batches:
        header = batch.header
        if header.base_offset >= offsets.stop:
            break
        if header.next_offset <= offsets.start or not header.record_count:
            continue
        if content and len(content) >= bytes_max:
            return Piece(range(offsets.start, end_offset), bytes(content))
        if kept := batch if header.base_offset >= offsets.start else only_offsets(batch, offsets):
            content += kept.view
        end_offset = header.next_offset
    return Piece(offsets, bytes(content))
