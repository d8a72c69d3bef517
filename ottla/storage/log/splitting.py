"""Splits the first segment of a log, so that the deleted records at its beginning can be removed.

A file can only shrink at its end. So the records after the log start offset move to new segments,
last *piece* first, and the old file is shortened after each one. That needs free space for one
piece only, and the log has the same batches after every step:

    log start offset     v
    [ 0 ................................................ ]
    [ 0 .................................. ][ 80 ....... ]
    [ 0 ................ ][ 60 ........... ][ 80 ....... ]      now segment 0 can be removed

The first steps read the headers from the beginning, for the producer snapshot of each piece. Each
later step writes and syncs a piece, gives it its name, and shortens the segment. A crash between
these last two leaves an overlap, which :mod:`ottla.storage.log.split_note` removes.

Threads
-------
:meth:`Split.begin` and :meth:`Split.end` run on the appending thread. In between, the segment is
not removed, compacted or read on that thread. :meth:`Split.step` waits for the disk, on the thread
that truncates logs. It holds back readers while it shortens the segment.
"""

from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from ottla.common.runtime.file_errors import passes
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.producers import EncodedProducers
from ottla.storage.compaction.segment_writer import SegmentWriter
from ottla.storage.format import (
    CLEANED_SUFFIX,
    LOG_SUFFIX,
    PRODUCERS_SUFFIX,
    SEGMENT_SUFFIXES,
    SNAPSHOT_SUFFIX,
    TRANSACTION_INDEX_SUFFIX,
    segment_file,
)
from ottla.storage.log import split_note
from ottla.storage.log.earlier_batches import encode_earlier
from ottla.storage.log.lookups import reading_failed
from ottla.storage.log.producer_replay import replay
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.log.state import LogState
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.damage import UnreadableError
from ottla.storage.segment.offset_index import OffsetPosition
from ottla.storage.segment.reader import trusting_index_first
from ottla.storage.segment.segment import Segment


class FirstSegment(NamedTuple):
    """The bytes of a log's first segment before and after the log start offset."""

    deleted_bytes: int
    kept_bytes: int


class _Piece(NamedTuple):
    start: OffsetPosition
    """The base offset and the position of its first batch."""
    producers: EncodedProducers


def measure_first_segment(state: LogState) -> FirstSegment:
    """Return how much a split would free and copy. May wait for the disk.

    Raises:
        StorageError: the segment is damaged, or the disk failed.
    """
    segment = state.segments.all[0]
    try:
        position = _first_kept(state, segment).position
    except OSError as error:
        raise reading_failed(state, error) from error
    return FirstSegment(position, segment.extent.size_bytes - position)


def _first_kept(state: LogState, segment: Segment) -> OffsetPosition:
    offset = min(max(state.log_start_offset, segment.base_offset), segment.extent.next_offset)
    position, base_offset = trusting_index_first(
        segment, lambda reader: reader.place_of(offset), closed=segment is not state.segments.active
    )
    return OffsetPosition(base_offset, position)


class Split:
    """One split of one segment; see the module."""

    def __init__(self, state: LogState, piece_bytes: int, now_ms: int) -> None:
        """Use :meth:`begin`."""
        self._state = state
        self._segment = state.segments.all[0]
        self._piece_bytes = piece_bytes
        self._now_ms = now_ms
        self._cuts = state.cuts
        self._steps = self._run()

    @classmethod
    def begin(cls, state: LogState, *, piece_bytes: int, now_ms: int) -> Split | None:
        """Begin to split the first segment; ``None`` unless it is closed, synced and not in use.

        A piece exceeds ``piece_bytes`` by at most one batch.
        """
        first = state.segments.all[0]
        is_in_use = state.swap is not None or state.splitting is not None
        if first is state.segments.active or not first.synced or is_in_use:
            return None
        state.splitting = first
        return cls(state, piece_bytes, now_ms)

    def step(self) -> bool:
        """Read or move about one piece; return whether more steps follow. Waits for the disk.

        No step follows an error, or a truncation or the deletion of the log.

        Raises:
            TransientStorageError: no space, no descriptor, or a hard link; the log is intact.
            DamagedLogError: the segment is damaged.
            StorageError: the disk failed.
        """
        state = self._state
        if state.splitting is not self._segment or state.cuts != self._cuts or state.failure:
            return False
        try:
            return next(self._steps, False)
        except OSError as error:
            raise state.failed(error, "splitting a segment of") from error

    def end(self) -> None:
        """Release the segment, however far the split got. Not during a step."""
        self._state.splitting = None

    def _run(self) -> Iterator[bool]:
        state, segment = self._state, self._segment
        first = _first_kept(state, segment)
        if not 0 < first.position < segment.extent.size_bytes:
            return
        self._check_not_linked()
        segment.verified_indexes()
        pieces: list[_Piece] = []
        yield from self._find_pieces(first, pieces)
        starts = [OffsetPosition(segment.base_offset, 0), *(piece.start for piece in pieces)]
        split_note.write_split_note(state.directory, starts, file_system=state.file_system)
        while pieces and state.log_start_offset < segment.extent.next_offset:
            self._move(pieces.pop())
            yield True
        state.file_system.remove(state.directory / split_note.FILE_NAME)

    def _find_pieces(self, first: OffsetPosition, pieces: list[_Piece]) -> Iterator[bool]:
        """Fill ``pieces`` from ``first`` on; yield after each stretch of headers."""
        state, segment = self._state, self._segment
        producers = ProducerStates(expiration_ms=state.config.producer_id_expiration_ms)
        offset = segment.base_offset
        with suppress(FileNotFoundError):  # a new restart point has replaced that snapshot
            known = state.snapshots.load(producers, offset_min=offset, offset_max=first.offset)
            offset = max(offset, known or 0)
        size_bytes, step_bytes = segment.extent.size_bytes, self._piece_bytes
        for position in range(first.position % step_bytes, size_bytes, step_bytes):
            start = self._batch_at(position)
            replay(producers, [segment], start_offset=offset, end_offset=start.offset)
            offset = max(offset, start.offset)
            if position >= first.position and (not pieces or pieces[-1].start != start):
                snapshot = producers.encode()
                earlier = encode_earlier(producers.earlier_batches(), snapshot=snapshot)
                pieces.append(_Piece(start, EncodedProducers(snapshot, earlier)))
            yield True

    def _check_not_linked(self) -> None:
        """Operators copy a running broker by hard links, which would lose the pieces."""
        path = self._path(self._segment.base_offset, LOG_SUFFIX)
        if self._state.file_system.link_count(path) > 1:
            raise TransientStorageError(f"{path} has a hard link; remove that to free its space")

    def _batch_at(self, position: int) -> OffsetPosition:
        return trusting_index_first(self._segment, lambda it: it.batch_at(position), closed=True)

    def _move(self, piece: _Piece) -> None:
        state, segment = self._state, self._segment
        try:
            segment.check_truncation(*piece.start)
            segment.open_indexes()
            self._copy(piece.start)
            self._put_in_place(piece)
            self._check_not_linked()
            new = self._open(piece.start.offset)
        except OSError, StorageError:
            self._discard(piece.start.offset)
            raise
        with state.read_lock.exclusive():
            state.splits += 1
            state.segments.insert_after(segment, new)
            state.snapshots.add(new.base_offset)
            segment.counted.clear()
            try:
                segment.truncate_to(*piece.start)
            except (OSError, UnreadableError) as error:
                raise state.failed_midway(error, "splitting a segment of") from error
            segment.synced = True
            segment.finish()
        segment.sync_indexes()

    def _copy(self, start: OffsetPosition) -> None:
        """Write and sync the segment's batches from ``start`` on, under temporary names."""
        state, segment = self._state, self._segment
        writer = SegmentWriter(
            state.directory,
            start.offset,
            file_system=state.file_system,
            index_interval_bytes=state.config.index_interval_bytes,
            unchanged=None,
        )
        try:
            scan = BatchScan(segment.log, next_offset=start.offset, position=start.position)
            for _, batch in scan:
                writer.keep(batch, changed=False)
            if scan.next_offset != segment.extent.next_offset:
                raise segment.damaged() or StorageError(f"{segment.log.path}: {scan.unsound}")
            for transaction in segment.transactions.ended_from(start.offset):
                writer.abort_of(transaction)
            writer.finish(segment.extent.next_offset)
        except OSError, StorageError:
            writer.discard()
            raise

    def _put_in_place(self, piece: _Piece) -> None:
        """Give the piece its names, durably. The log is last: without it, the rest is garbage."""
        state, files, base_offset = self._state, self._state.file_system, piece.start.offset
        if not state.snapshots.has(base_offset):
            for suffix, content in zip(
                (SNAPSHOT_SUFFIX, PRODUCERS_SUFFIX), piece.producers, strict=True
            ):
                if content:
                    with closing(files.open(self._path(base_offset, suffix), create=True)) as file:
                        file.truncate(0)
                        file.append([content])
                        file.sync()
        for suffix in reversed(SEGMENT_SUFFIXES):
            if suffix == LOG_SUFFIX:
                files.sync_directory(state.directory)
            if files.exists(written := self._path(base_offset, suffix + CLEANED_SUFFIX)):
                files.rename(written, self._path(base_offset, suffix))
        files.sync_directory(state.directory)

    def _open(self, base_offset: int) -> Segment:
        state, files = self._state, self._state.file_system
        new = Segment(
            state.directory,
            base_offset,
            file_system=files,
            index_interval_bytes=state.config.index_interval_bytes,
            created_ms=self._now_ms,
            has_transactions=files.exists(self._path(base_offset, TRANSACTION_INDEX_SUFFIX)),
        )
        new.adopt(self._segment.extent.next_offset)
        new.synced = new.name_synced = True
        return new

    def _discard(self, base_offset: int) -> None:
        """Remove a piece that has not become part of the log."""
        state = self._state
        keeps_snapshot = state.snapshots.has(base_offset)
        try:
            for suffix in SEGMENT_SUFFIXES:
                if keeps_snapshot and suffix in {SNAPSHOT_SUFFIX, PRODUCERS_SUFFIX}:
                    continue
                for name in (suffix, suffix + CLEANED_SUFFIX):
                    if state.file_system.exists(path := self._path(base_offset, name)):
                        state.file_system.remove(path)
                        if name == LOG_SUFFIX:  # which must not come back without its indexes
                            state.file_system.sync_directory(state.directory)
        except OSError as error:
            if not passes(error):
                raise state.failed_midway(error, "splitting a segment of") from error

    def _path(self, base_offset: int, suffix: str) -> Path:
        return segment_file(self._state.directory, base_offset, suffix)
