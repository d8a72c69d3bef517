"""The log file of a segment, with its newest small batches in memory.

    in the file                       written behind, later
    [ ............ [ b1 ][ b2 ][ b3 ]][ b4 ][ b5 ]
                   |<----------- the tail ------>|

The journal, followers and consumers take batches from the tail, without a system call and without
checking them again. A read through the file interface includes the unwritten batches.

One thread appends, writes, trims and calls :meth:`SegmentFile.read_tail`. Other threads may read as
from any file, because the tail's lists only grow, and a trim replaces them together.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from ottla.runtime.files import Buffer, File


class _Tail(Struct, gc=False):
    """Batch ``i`` goes from ``offsets[i]`` and ``positions[i]`` to those of ``i + 1``."""

    batches: list[bytes]
    offsets: list[int]
    positions: list[int]


class SegmentFile:
    """A :class:`~ottla.runtime.files.File`; see the module."""

    __slots__ = ("_file", "_tail", "_written", "has_empty_batches")

    def __init__(self, file: File) -> None:
        self._file = file
        self._tail: _Tail | None = None
        self._written = 0
        """How many batches of the tail are in the file."""
        self.has_empty_batches = False
        """Whether the tail may have batches without records."""

    def __repr__(self) -> str:
        return f"SegmentFile({self._file!r}, {self.size} bytes)"

    # --- The tail ---

    def hold(self, batch: bytes, base_offset: int, next_offset: int) -> None:
        """Append a batch in memory."""
        tail = self._tail
        if tail is None:
            tail = self._tail = _Tail([], [base_offset], [self._file.size])
        tail.batches.append(batch)
        tail.offsets.append(next_offset)
        tail.positions.append(tail.positions[-1] + len(batch))

    def read_tail(self, offset: int, end_offset: int, max_bytes: int) -> tuple[bytes, int] | None:
        """Return the batches from ``offset`` that end by ``end_offset`` and fit, and their end.

        ``None``: the tail has no such batch.
        """
        tail = self._tail
        if tail is None or offset >= tail.offsets[-1]:
            return None
        offsets, positions = tail.offsets, tail.positions
        if offsets[-2] == offset and offsets[-1] <= end_offset:  # what most readers ask for
            fits = positions[-1] - positions[-2] <= max_bytes
            return (tail.batches[-1], offsets[-1]) if fits else None
        first, last = bisect_left(offsets, offset), bisect_right(offsets, end_offset) - 1
        if offsets[first] != offset or last <= first:
            return None
        if positions[last] - positions[first] > max_bytes:
            last = bisect_right(positions, positions[first] + max_bytes) - 1
        return (b"".join(tail.batches[first:last]), offsets[last]) if last > first else None

    @property
    def unwritten_bytes(self) -> int:
        """How much is in memory only."""
        tail = self._tail
        return 0 if tail is None else tail.positions[-1] - tail.positions[self._written]

    def write_behind(self) -> None:
        """Write what is in memory only. :exc:`OSError`: it stays there."""
        tail = self._tail
        if tail is not None and self._written < len(tail.batches):
            self._file.append([b"".join(tail.batches[self._written :])])
            self._written = len(tail.batches)

    def trim(self) -> bool:
        """Drop from memory what is in the file; return whether a tail is left."""
        tail, count = self._tail, self._written
        if tail is None or count == len(tail.batches):
            self._tail, self.has_empty_batches = None, False
        elif count:
            self._tail = _Tail(tail.batches[count:], tail.offsets[count:], tail.positions[count:])
        self._written = 0
        return self._tail is not None

    def settle(self) -> None:
        """Write everything, and keep nothing in memory. :exc:`OSError`: it stays there."""
        if self._tail is not None:
            self.write_behind()
            self.trim()

    # --- As a file ---

    @property
    def path(self) -> Path:
        return self._file.path

    @property
    def size(self) -> int:
        tail = self._tail
        return self._file.size if tail is None else tail.positions[-1]

    def append(self, buffers: Sequence[Buffer]) -> None:
        self.settle()
        self._file.append(buffers)

    def overwrite(self, position: int, buffers: Sequence[Buffer]) -> None:
        raise AssertionError(f"{len(buffers)} buffers at {position}: a segment only grows")

    def read_at(self, position: int, size: int) -> bytes:
        in_file, held = self._split(position, size)
        return self._file.read_at(position, in_file) + held if in_file else held

    def read_cached(self, position: int, size: int) -> bytes | None:
        in_file, held = self._split(position, size)
        content = self._file.read_cached(position, in_file) if in_file else b""
        return None if content is None else content + held

    def _split(self, position: int, size: int) -> tuple[int, bytes]:
        """Return how many of these bytes to read from the file, and those that follow."""
        tail, end = self._tail, position + size
        if tail is None or end <= tail.positions[0]:
            return size, b""
        positions = tail.positions
        start = max(position, positions[0])
        first = bisect_right(positions, start) - 1
        held = b"".join(tail.batches[first : bisect_left(positions, end)])
        return start - position, held[start - positions[first] : end - positions[first]]

    def drop_cached(self, end: int) -> None:
        self._file.drop_cached(end)

    def sync(self) -> None:
        """Sync what is in the file; the rest of the tail is not."""
        self._file.sync()

    def truncate(self, size: int) -> None:
        self.settle()
        self._file.truncate(size)

    def close(self) -> None:
        self._tail = None
        self._file.close()
