"""A note that a segment is being split, so that a crash leaves no batch in two segments.

A piece gets its name before the segment that it was copied from is shortened
(:mod:`ottla.storage.log.splitting`). The note lists where that segment and its pieces begin:

    0 0                 base offset of the segment
    4711 5242880        base offset of a piece, and its position in the segment
    ...

Opening the log shortens the segment to the first piece that exists, but only if the batch at that
position has the piece's base offset. So an outdated note does no harm. The file has Kafka's
checkpoint format. Kafka and earlier releases ignore it, and read the segment up to its successor.
"""

from collections.abc import Sequence
from contextlib import closing, suppress
from itertools import pairwise
from pathlib import Path
from typing import Final

from ottla.common.record.batch import HEADER_BYTES, read_header
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.unreadable import read_whole_file
from ottla.model.errors import CorruptMessageError
from ottla.storage.format import (
    LOG_SUFFIX,
    OFFSET_INDEX_SUFFIX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_CHECKSUMS_SUFFIX,
    parse_name,
    segment_file,
)
from ottla.storage.segment.batch_scan import read_bytes
from ottla.storage.segment.offset_index import OffsetPosition
from ottla.storage.text_checkpoint import decode_lines, encode_lines

FILE_NAME: Final = "log-split-checkpoint"

_REBUILT_IF_MISSING: Final = (OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_CHECKSUMS_SUFFIX)


def write_split_note(
    directory: Path, starts: Sequence[OffsetPosition], *, file_system: FileSystem
) -> None:
    """Write where a segment and its pieces begin; that survives a crash when this returns."""
    lines = (f"{offset} {position}" for offset, position in starts)
    file_system.replace(directory / FILE_NAME, encode_lines(lines))


def finish_interrupted_split(
    directory: Path, names: Sequence[str], *, file_system: FileSystem
) -> Sequence[str]:
    """Shorten a segment that overlaps its piece; return the names of the files that are left.

    Waits for the disk. Raises :exc:`OSError`; it can be retried.
    """
    if FILE_NAME not in names:
        return names
    starts: list[OffsetPosition] = []
    with suppress(ValueError):
        starts = decode_lines(read_whole_file(file_system, directory / FILE_NAME), _start)
    positions = dict(starts[1:])
    files = filter(None, map(parse_name, names))
    for base_offset, successor in pairwise(base for base, suffix in files if suffix == LOG_SUFFIX):
        if successor in positions and base_offset == starts[0].offset:
            piece = OffsetPosition(successor, positions[successor])
            _shorten(directory, base_offset, piece, file_system=file_system)
    file_system.remove(directory / FILE_NAME)
    return file_system.list(directory)


def _start(words: Sequence[str]) -> OffsetPosition:
    offset, position = map(int, words)
    if position < 0:
        raise ValueError("the position is negative")
    return OffsetPosition(offset, position)


def _shorten(
    directory: Path, base_offset: int, piece: OffsetPosition, *, file_system: FileSystem
) -> None:
    for suffix in _REBUILT_IF_MISSING:
        with suppress(FileNotFoundError):
            file_system.remove(segment_file(directory, base_offset, suffix))
    file_system.sync_directory(directory)  # also the piece's name, if only the process crashed
    with closing(file_system.open(segment_file(directory, base_offset, LOG_SUFFIX))) as log:
        with suppress(CorruptMessageError):  # it ends there already
            header = read_header(read_bytes(log, piece.position, HEADER_BYTES))
            if header.base_offset == piece.offset:
                log.truncate(piece.position)
        log.sync()
