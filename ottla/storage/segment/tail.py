"""The log file of a segment, with its newest small batches in memory.

    in the file                       written behind, later
    [ ............ [ b1 ][ b2 ][ b3 ]][ b4 ][ b5 ]
                   |<----------- the tail ------>|

The journal, followers and consumers take batches from the tail, without a system call and without
checking them again. A read through the file interface includes the unwritten batches.

One thread appends, writes, trims and calls :meth:`SegmentFile.read_tail`. Other threads may read as
from any file, because the tail only grows, and a trim replaces the list.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import STAMPED, SoundBatches
from ottla.common.runtime.files import BLOCK_BYTES, Buffer, File
from ottla.common.runtime.unreadable import erase_bad_blocks
from ottla.model.ids import Offset
from ottla.storage.segment.verified_runs import RUN_BATCHES_MAX, RUN_BATCHES_MIN, VerifiedRuns


class HeldBatches(Struct, frozen=True, gc=False):
    """Consecutive whole batches in memory, and their place in the segment."""

    records: bytes
    base_offset: Offset
    next_offset: Offset
    position: int
    size_bytes: int


_RECORDS: Final = attrgetter("records")
_BASE_OFFSET: Final = attrgetter("base_offset")
_NEXT_OFFSET: Final = attrgetter("next_offset")
_POSITION: Final = attrgetter("position")


class SegmentFile:
    """A :class:`~ottla.common.runtime.files.File`; see the module."""

    __slots__ = ("_file", "_written", "has_empty_batches", "tail", "verified")

    def __init__(self, file: File) -> None:
        self._file = file
        self.tail: list[HeldBatches] = []
        """One batch per element. To append in memory, add the batch that begins at :attr:`size`."""
        self._written = 0
        """How many batches of the tail are in the file."""
        self.has_empty_batches = False
        """Whether the tail may have batches without records."""
        self.verified: Final = VerifiedRuns()

    # --- The tail ---

    def read_tail(self, offset: int, end_offset: int, max_bytes: int) -> HeldBatches | None:
        """Return the batches from ``offset`` that end by ``end_offset`` and fit.

        ``None``: the tail has no such batch.
        """
        tail = self.tail
        if not tail or offset >= tail[-1].next_offset:
            return None
        newest = tail[-1]
        if newest.base_offset == offset:  # what most readers ask for
            fits = newest.next_offset <= end_offset and newest.size_bytes <= max_bytes
            return newest if fits else None
        start = bisect_left(tail, offset, key=_BASE_OFFSET)
        if offset > newest.base_offset or tail[start].base_offset != offset:
            return None
        position = tail[start].position
        found = tail[start:]
        if newest.next_offset > end_offset:
            del found[bisect_right(found, end_offset, key=_NEXT_OFFSET) :]
        if found and found[-1].position + found[-1].size_bytes > position + max_bytes:
            del found[bisect_right(found, position + max_bytes, key=_POSITION) - 1 :]
        if not found:
            return None
        last = found[-1]
        size_bytes = last.position + last.size_bytes - position
        records = b"".join(map(_RECORDS, found))
        return HeldBatches(records, found[0].base_offset, last.next_offset, position, size_bytes)

    @property
    def unwritten_bytes(self) -> int:
        """How much is in memory only."""
        tail = self.tail
        return self.size - tail[self._written].position if self._written < len(tail) else 0

    def write_behind(self) -> None:
        """Write what is in memory only. :exc:`OSError`: it stays there."""
        if unwritten := self.tail[self._written :]:
            content = b"".join(map(_RECORDS, unwritten))
            self._file.append([content])
            self._written = len(self.tail)
            if len(unwritten) >= RUN_BATCHES_MIN and not self.has_empty_batches:
                self._note_runs(unwritten, memoryview(content))

    def _note_runs(self, written: Sequence[HeldBatches], content: memoryview) -> None:
        """The batches were verified before they were appended, and their epochs never decrease."""
        for index in range(0, len(written), RUN_BATCHES_MAX):
            run = written[index : index + RUN_BATCHES_MAX]
            first, last = run[0], run[-1]
            size_bytes = last.position + last.size_bytes - first.position
            epoch = STAMPED.unpack_from(first.records)[2]
            if epoch == STAMPED.unpack_from(last.records)[2]:
                batches = SoundBatches(size_bytes, last.next_offset, len(run), leader_epoch=epoch)
                self.verified.note(content[:size_bytes], first.position, first.base_offset, batches)
            content = content[size_bytes:]

    def erase_bad_end(self, error: OSError) -> int:
        """Erase the last block if it made an append raise ``error``, and return its position.

        Raises ``error`` if that had another cause.
        """
        end = self._file.size
        erase_bad_blocks(self, error, written=range(end, end))
        return end - end % BLOCK_BYTES

    def trim(self) -> bool:
        """Drop from memory what is in the file; return whether a tail is left."""
        if self._written:
            self.tail, self._written = self.tail[self._written :], 0
        if not self.tail:
            self.has_empty_batches = False
        return bool(self.tail)

    def settle(self) -> None:
        """Write everything, and keep nothing in memory. :exc:`OSError`: it stays there."""
        if self.tail:
            self.write_behind()
            self.trim()

    # --- As a file ---

    @property
    def path(self) -> Path:
        return self._file.path

    @property
    def size(self) -> int:
        tail = self.tail
        if not tail:
            return self._file.size
        newest = tail[-1]
        return newest.position + newest.size_bytes

    def append(self, buffers: Sequence[Buffer]) -> None:
        self.settle()
        self._file.append(buffers)

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        del sync
        raise AssertionError(f"{len(buffers)} buffers at {position}: a segment only grows")

    def read_at(self, position: int, size: int) -> bytes:
        in_file, held = self._split(position, size)
        return self._file.read_at(position, in_file) + held if in_file else held

    def read_cached(self, position: int, size: int) -> bytes | None:
        in_file, held = self._split(position, size)
        content = self._file.read_cached(position, in_file) if in_file else b""
        return None if content is None else content + held

    def read_direct(self, position: int, size: int) -> bytes:
        in_file, held = self._split(position, size)
        return self._file.read_direct(position, in_file) + held if in_file else held

    def erase_bad_block(self, position: int) -> bool:
        self.verified.clear()
        return self._file.erase_bad_block(position)

    def _split(self, position: int, size: int) -> tuple[int, bytes]:
        """Return how many of these bytes to read from the file, and those that follow."""
        tail, end = self.tail, position + size
        if not tail or end <= tail[0].position:
            return size, b""
        start = max(position, tail[0].position)
        first = bisect_right(tail, start, key=_POSITION) - 1
        held = b"".join(map(_RECORDS, tail[first : bisect_left(tail, end, key=_POSITION)]))
        return start - position, held[start - tail[first].position : end - tail[first].position]

    def drop_cached(self, end: int) -> None:
        self._file.drop_cached(end)

    def sync(self) -> None:
        """Sync what is in the file; the rest of the tail is not."""
        self._file.sync()

    def truncate(self, size: int) -> None:
        self.settle()
        self.verified.clear()
        self._file.truncate(size)

    def close(self) -> None:
        self.tail, self._written = [], 0
        self.verified.clear()
        self._file.close()
