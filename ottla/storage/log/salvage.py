"""Salvages the intact part of a damaged log, after an operator found no better replica.

Corrupt and unreadable batches are removed. All others keep their offsets, also after the damage. A
*gap* replaces the lost records, as after compaction (:mod:`ottla.common.record.rewriting`).

    before    [ 0 .. 9 ][ ???????? ][ 30 .. 41 ]            [ 90 .. 99 ] ????
    after     [ 0 .. 9 ][ gap: 10 .. 29 ][ 30 .. 41 ][ gap: 42 .. 89 ][ 90 .. 99 ]

Only damaged segments are rewritten. Each is written next to the old one, and then replaces it.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.record.rewriting import gap
from ottla.common.runtime.files import File, FileSystem
from ottla.common.runtime.unreadable import Readable, read_around_bad_sectors
from ottla.model.limits import MIB
from ottla.storage.directory.partition_files import TEMPORARY_SUFFIX, remove_key_index
from ottla.storage.format import LOG_SUFFIX, RELATIVE_OFFSET_MAX, segment_file
from ottla.storage.log.listing import tidy_directory
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.intact_batches import next_sound_batch

_COPY_BYTES: Final = 4 * MIB


class Loss(NamedTuple):
    """Records that are gone."""

    start_offset: int
    end_offset: int
    """Exclusive."""

    def __str__(self) -> str:
        return f"{self.start_offset} to {self.end_offset - 1}"


class _Range(NamedTuple):
    """Sound bytes of the old file."""

    position: int
    end: int


def salvage(
    directory: Path, *, start_offset: int, end_offset: int, file_system: FileSystem
) -> list[Loss]:
    """Make a log sound that is not, and return what it lost. It must not be open.

    ``start_offset`` and ``end_offset`` are what the log once had. Waits for the disk, for as long
    as it takes to read the log. Raises :exc:`OSError`; trying again goes on.
    """
    remove_key_index(directory, file_system=file_system)  # It may have the lost records.
    bases = tidy_directory(directory, file_system=file_system).base_offsets
    if not bases:
        return [Loss(start_offset, end_offset)] if start_offset < end_offset else []
    losses = [Loss(start_offset, bases[0])] if start_offset < bases[0] else []
    for base_offset, successor in pairwise((*bases, None)):
        assert base_offset is not None
        path = segment_file(directory, base_offset, LOG_SUFFIX)
        segment = _Salvage(path, base_offset, file_system=file_system)
        segment.run(successor)
        losses += segment.losses
        if successor is None and segment.next_offset < end_offset:
            losses.append(Loss(segment.next_offset, end_offset))
    return [loss for loss in losses if loss.end_offset > start_offset]


class _Salvage:
    """The work on one segment."""

    def __init__(self, path: Path, base_offset: int, *, file_system: FileSystem) -> None:
        self._path = path
        self._file_system = file_system
        self._pieces: list[_Range | bytes] = []
        self._epoch = 0
        self._offset_max = base_offset + RELATIVE_OFFSET_MAX
        self.next_offset = base_offset
        self.losses: list[Loss] = []

    def run(self, successor: int | None) -> None:
        """Keep what is sound; ``successor`` is where the next segment begins."""
        self._zero_bad_sectors()
        log = self._file_system.open(self._path)
        try:
            self._look_through(log)
            if successor is not None and self.next_offset < successor:
                self._lose_up_to(successor)
            if self._pieces != [_Range(0, log.size)] and (self._pieces or log.size):
                self._replace_with(self._kept(log))
        finally:
            log.close()

    def _zero_bad_sectors(self) -> None:
        """Rewrite the segment if it has any, so that only the batches in them are lost."""
        with closing(self._file_system.open(self._path)) as log:
            if any(piece.failure is not None for piece in _readable_pieces(log)):
                self._replace_with(piece.content for piece in _readable_pieces(log))

    def _look_through(self, log: File) -> None:
        position: int | None = 0
        while position is not None:
            scan = BatchScan(log, next_offset=self.next_offset, position=position)
            for _, batch in scan:
                self._epoch = batch.header.partition_leader_epoch
                self.next_offset = batch.header.next_offset
            if scan.position > position:
                self._pieces.append(_Range(position, scan.position))
            if scan.unsound is None:
                return
            position = next_sound_batch(
                log, scan.position, offset_min=self.next_offset, bytes_max=log.size
            )
            if position is not None:
                _, batch = next(iter(BatchScan(log, next_offset=None, position=position)))
                if batch.header.last_offset > self._offset_max:
                    return
                if batch.header.base_offset > self.next_offset:
                    self._lose_up_to(batch.header.base_offset)

    def _lose_up_to(self, offset: int) -> None:
        self.losses.append(Loss(self.next_offset, offset))
        self._pieces.append(bytes(gap(self.next_offset, offset, leader_epoch=self._epoch).view))
        self.next_offset = offset

    def _kept(self, log: File) -> Iterator[bytes]:
        for piece in self._pieces:
            if isinstance(piece, bytes):
                yield piece
                continue
            for position in range(piece.position, piece.end, _COPY_BYTES):
                yield log.read_at(position, min(_COPY_BYTES, piece.end - position))

    def _replace_with(self, contents: Iterable[bytes]) -> None:
        path = self._path.with_name(self._path.name + TEMPORARY_SUFFIX)
        copy = self._file_system.open(path, create=True)
        try:
            copy.truncate(0)
            for content in contents:
                copy.append([content])
            copy.sync()
        finally:
            copy.close()
        self._file_system.rename(path, self._path)
        self._file_system.sync_directory(self._path.parent)


def _readable_pieces(log: File) -> Iterator[Readable]:
    for position in range(0, log.size, _COPY_BYTES):
        yield read_around_bad_sectors(log, position, _COPY_BYTES)


def total(losses: Sequence[Loss]) -> int:
    """Return how many offsets are concerned."""
    return sum(loss.end_offset - loss.start_offset for loss in losses)
