"""Reads batches from one segment, starting at an offset and limited by size and by an end offset.

    max_bytes from here
    |<----------------------------------->|
    [ offset ][        ][        ][       |]     trimmed to a batch boundary

The offset index gives a batch boundary at most ``index.interval.bytes`` (or one batch) before the
offset, and headers are scanned from there. That costs a small extra read, unless an earlier read
stopped at that position. The records themselves take one read.

Each batch's checksum is verified on every read, because data that was written or verified earlier
may now come from the disk, and many clients do not verify it. The checksum does not cover offsets,
so each batch must also follow the previous one. A read stops before a corrupt or unreadable batch,
and a read that starts there fails. So does a read at the end of a closed segment that does not
reach the next one. Small batches are verified in runs (:mod:`ottla.storage.segment.verified_runs`).

Every index entry is checked against the header that it points to. If they disagree, the index of a
closed segment is rebuilt, and that of the active segment is bypassed.
"""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import HEADER_BYTES, BatchHeader, read_header
from ottla.common.record.rewriting import gap, has_removal_mark, is_gap
from ottla.model.errors import CorruptMessageError, StorageError
from ottla.model.limits import KIB
from ottla.storage.segment.batch_scan import read_bytes, walk_headers
from ottla.storage.segment.damage import UnreadableError
from ottla.storage.segment.entry_file import WouldWaitError
from ottla.storage.segment.indexes import check_entry
from ottla.storage.segment.offset_index import OffsetPosition
from ottla.storage.segment.segment import KnownPositions, Segment
from ottla.storage.segment.time_index import TimeIndex

BATCHES_CHECKED_AT_ONCE_MAX: Final = 400
"""Batches that a *brief* read verifies one by one, in less than half a millisecond. Every read on
the event loop is brief. One on a thread may be, because it holds the interpreter's lock meanwhile.
"""


_HEADER_FIRST_BYTES_MIN: Final = 64 * KIB
"""Reading this much in vain, because the first batch is larger, costs more than a system call."""


class LogRead(Struct, frozen=True, kw_only=True):
    """Whole batches, contiguous in the log."""

    records: bytes | memoryview
    """The batches; empty if there is nothing to read."""
    base_offset: int
    """The base offset of the first batch, which may begin before the offset asked for."""
    next_offset: int
    """Exclusive end of the last batch: where to read on."""
    has_empty_batches: bool = False
    """False if all batches have records, as in a log that was never compacted."""
    oversized_bytes: int = 0
    """The size of the first batch, if nothing was read because that exceeds ``max_bytes``."""
    leader_epoch: int | None = None
    """The epoch in the headers of all batches; ``None`` if they may differ."""
    is_cut_short: bool = False
    """Whether a brief read stopped at :data:`BATCHES_CHECKED_AT_ONCE_MAX`; more may fit."""

    @property
    def size_bytes(self) -> int:
        """The size of the batches."""
        return len(self.records)


class SegmentReader:
    """One read of one segment; see :func:`read_segment`."""

    __slots__ = ("_cached_only", "_extent", "_positions", "_segment", "_use_index")

    def __init__(
        self, segment: Segment, *, cached_only: bool = False, use_index: bool = True
    ) -> None:
        """Look at the segment as it is now; what is appended later is not seen."""
        self._segment = segment
        # Together with the extent: a truncation replaces both.
        self._positions = segment.positions
        self._extent = segment.extent
        self._cached_only = cached_only
        self._use_index = use_index

    def read(
        self,
        offset: int,
        *,
        max_bytes: int,
        end_offset: int,
        minimum_one: bool,
        closed: bool,
        brief: bool = False,
    ) -> LogRead:
        """Read from the batch that holds ``offset``, which must be in the segment."""
        end_offset = min(end_offset, self._extent.next_offset)
        stop = self._known_position(end_offset)
        start, base_offset = self.place_of(offset)
        nothing = LogRead(records=b"", base_offset=offset, next_offset=offset)
        available = (self._extent.size_bytes if stop is None else stop) - start
        if available < HEADER_BYTES:
            if closed:
                raise self._ends_early(offset)
            return nothing
        wanted = min(available, max(max_bytes, HEADER_BYTES))
        header_first = _HEADER_FIRST_BYTES_MIN <= wanted < available
        content = self._read(start, HEADER_BYTES if header_first else wanted, needed=HEADER_BYTES)
        first = read_header(content)
        self._check_first(first, base_offset, offset)
        if first.size_bytes > self._extent.size_bytes - start:
            raise self._unsound(start)
        if first.next_offset > end_offset:
            return nothing
        if first.size_bytes > max_bytes and not minimum_one:
            return LogRead(
                records=b"",
                base_offset=offset,
                next_offset=offset,
                oversized_bytes=first.size_bytes,
            )
        wanted = max(wanted, first.size_bytes)
        if len(content) < wanted:
            content = self._read(start, wanted, needed=first.size_bytes)
        sound, is_cut_short = self._segment.log.verified.sound_prefix(
            content,
            start,
            base_offset=base_offset,
            end_offset=end_offset,
            checks_max=BATCHES_CHECKED_AT_ONCE_MAX if brief else len(content),
        )
        size, next_offset = sound.size_bytes, sound.next_offset
        if not size:
            raise self._unsound(start)
        self._positions.note(next_offset, start + size)
        return LogRead(
            records=content if size == len(content) else memoryview(content)[:size],
            base_offset=first.base_offset,
            next_offset=next_offset,
            has_empty_batches=sound.has_empty_batches,
            leader_epoch=sound.leader_epoch,
            is_cut_short=is_cut_short,
        )

    def place_of(self, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of the batch that holds ``offset``.

        Of the end of the segment, if ``offset`` is that.
        """
        known = self._known_position(offset)
        if known is not None:
            return known, offset
        for position, header in self.headers_from(offset):
            if header.next_offset > offset:
                return position, header.base_offset
        raise CorruptMessageError(
            f"{self._segment.log.path} has no batch with offset {offset}, although it should cover "
            f"offsets {self._segment.base_offset} to {self._extent.next_offset}"
        )

    def headers_from(self, offset: int) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) from the batch that holds ``offset``, or one close before it."""
        entry = None
        if self._use_index and offset > self._segment.base_offset:
            indexes = self._segment.checked_indexes(cached_only=self._cached_only)
            entry = indexes.offset.at_or_before(offset, cached_only=self._cached_only)
        return self._headers_from_entry(entry)

    def batch_at(self, position: int) -> OffsetPosition:
        """Return the base offset and position of the batch that has the byte at ``position``."""
        entry = None
        if self._use_index:
            entry = self._segment.checked_indexes().offset.at_or_before_position(position)
        for at, header in self._headers_from_entry(entry):
            if at + header.size_bytes > position:
                return OffsetPosition(header.base_offset, at)
        raise self._unsound(position)

    def _headers_from_entry(
        self, entry: OffsetPosition | None
    ) -> Iterator[tuple[int, BatchHeader]]:
        position = 0 if entry is None else entry.position
        for at, header in walk_headers(
            self._segment.log,
            position=position,
            end=self._extent.size_bytes,
            cached_only=self._cached_only,
        ):
            if entry is not None and at == position:
                check_entry(entry, header, self._segment.log)
            yield at, header

    def time_index(self) -> TimeIndex | None:
        """Return the time index; ``None`` if indexes are not to be trusted."""
        if not self._use_index:
            return None
        return self._segment.checked_indexes(cached_only=self._cached_only).time

    def _known_position(self, offset: int) -> int | None:
        if offset == self._extent.next_offset:
            return self._extent.size_bytes
        if offset == self._segment.base_offset:
            return 0
        return self._positions.find(offset)

    def _check_first(self, header: BatchHeader, base_offset: int, offset: int) -> None:
        if header.base_offset != base_offset or not base_offset <= offset < header.next_offset:
            raise self._unexpected(header, offset)
        if header.next_offset > self._extent.next_offset:
            raise self._unexpected(header, self._extent.next_offset)

    def _unexpected(self, header: BatchHeader, offset: int) -> CorruptMessageError:
        return CorruptMessageError(
            f"{self._segment.log.path} has {header.base_offset} to {header.last_offset} where "
            f"offset {offset} should be"
        )

    def _unsound(self, position: int) -> CorruptMessageError:
        return CorruptMessageError(
            f"{self._segment.log.path} has a batch at position {position} whose length or checksum "
            "is wrong"
        )

    def _ends_early(self, offset: int) -> CorruptMessageError:
        return CorruptMessageError(
            f"{self._segment.log.path} ends at offset {offset}, but the next segment begins at "
            f"offset {self._extent.next_offset}"
        )

    def _read(self, position: int, size: int, *, needed: int) -> bytes:
        log = self._segment.log
        return read_bytes(log, position, size, cached_only=self._cached_only, needed=needed)


def read_segment(
    segment: Segment,
    offset: int,
    *,
    max_bytes: int,
    end_offset: int,
    minimum_one: bool,
    cached_only: bool,
    closed: bool,
    brief: bool = False,
) -> LogRead:
    """Read whole batches from the one that holds ``offset``, which must be in the segment.

    Raises:
        WouldWaitError: ``cached_only``, and something has to come from the disk.
        DamagedLogError: there are no sound batches where they should be.
    """

    def read(reader: SegmentReader) -> LogRead:
        result = reader.read(
            offset,
            max_bytes=max_bytes,
            end_offset=end_offset,
            minimum_one=minimum_one,
            closed=closed,
            brief=brief or cached_only,
        )
        return _from_within_gap(result, offset) if result.base_offset < offset else result

    if cached_only:
        try:
            return read(SegmentReader(segment, cached_only=True))
        except CorruptMessageError:
            raise WouldWaitError from None
    return trusting_index_first(segment, read, closed=closed)


def _from_within_gap(read: LogRead, offset: int) -> LogRead:
    """Let a gap begin at ``offset``, where the batch began that a copy of the log goes on with."""
    header = read_header(read.records)
    if not is_gap(header):
        return read
    rest = gap(
        offset,
        header.next_offset,
        leader_epoch=header.partition_leader_epoch,
        marked=has_removal_mark(header),
    )
    return LogRead(
        records=b"".join((rest.view, memoryview(read.records)[header.size_bytes :])),
        base_offset=offset,
        next_offset=read.next_offset,
        has_empty_batches=True,
        is_cut_short=read.is_cut_short,
    )


def trusting_index_first[Result](
    segment: Segment, operation: Callable[[SegmentReader], Result], *, closed: bool
) -> Result:
    """Do ``operation``; if it finds an index wrong or unreadable, do it again without that index.

    Raises:
        DamagedLogError: it was not the index.
    """
    try:
        return operation(SegmentReader(segment))
    except CorruptMessageError:
        segment.positions = KnownPositions()
    except UnreadableError as error:
        if error.damage.path not in segment.indexes.paths:
            raise
    if closed:
        segment.rebuild_indexes()
    try:
        return operation(SegmentReader(segment, use_index=closed))
    except CorruptMessageError as error:
        raise segment.damaged() or StorageError(str(error)) from None
