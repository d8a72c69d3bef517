"""Sorted runs of entries, in blocks that prove what they do *not* contain.

SQLite has no checksums: after a flipped bit or a lost write, a query may simply miss a row. So a
missing row never means anything here. A *run* has the entries of a range of offsets, and never
changes. Its blocks cover all possible entries without a gap, and each states its share::

    uint32 CRC-32C of the rest | 8 bytes id of the run | start | exclusive end | entries

A key is absent from a run only if an intact block of that run covers it and lacks it. Ids are
random, so no block of an older or another file can pass for it. The :class:`Manifest` lists the
runs; an older manifest only has an earlier checkpoint.

Runs also keep writes sequential. One table of random digests would rewrite a page for each key.
"""

import struct
from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from ottla.common.record.checksum import crc32c
from ottla.model.errors import StorageError
from ottla.storage.keys.entries import ENTRY_BYTES

RUN_ID_BYTES: Final = 8
FIRST: Final = bytes(ENTRY_BYTES)
END: Final = b"\xff" * ENTRY_BYTES
"""The bounds of all entries."""

_CRC_BYTES: Final = 4
_ENTRY_FORMAT: Final = f"{ENTRY_BYTES}s"


class DamagedIndexError(StorageError):
    """An index is damaged or does not match its log, and must be rebuilt."""


class Run(Struct, frozen=True, kw_only=True):
    """The entries of the offsets from ``start_offset`` to ``end_offset``."""

    run_id: bytes
    start_offset: int
    end_offset: int
    entry_count: int


class Checkpoint(Struct, frozen=True, kw_only=True):
    """The part of a log that is indexed."""

    start_offset: int = 0
    """Entries below this may be missing, because their records had expired."""
    end_offset: int = 0
    leader_epoch: int | None = None
    """Of the last offset. Two logs with the same epoch at an offset are equal up to there."""


class Manifest(Struct, frozen=True, kw_only=True):
    """What a file contains."""

    owner: str
    """The format, cluster, topic id and partition."""
    checkpoint: Checkpoint = Checkpoint()
    runs: tuple[Run, ...] = ()
    """The oldest first."""


class Block(Struct, frozen=True):
    """All entries of a run from ``start`` to ``end``."""

    run_id: bytes
    start: bytes
    """Its first entry, except in the first block."""
    end: bytes
    packed: bytes

    def encode(self) -> bytes:
        """Return the stored form."""
        return with_checksum(self.run_id + self.start + self.end + self.packed)

    @classmethod
    def decode(cls, stored: bytes | None, run: Run, covering: bytes) -> Block:
        """Return the block of ``run`` that covers an entry, or raise :exc:`DamagedIndexError`."""
        content = verified(stored)
        middle, last = RUN_ID_BYTES + ENTRY_BYTES, RUN_ID_BYTES + 2 * ENTRY_BYTES
        start, end = content[RUN_ID_BYTES:middle], content[middle:last]
        if not (content.startswith(run.run_id) and start <= covering < end):
            raise DamagedIndexError("a block is missing")
        return cls(run.run_id, start, end, content[last:])

    def entries(self) -> list[bytes]:
        """Return its entries, in order."""
        return list(struct.unpack(_ENTRY_FORMAT * (len(self.packed) // ENTRY_BYTES), self.packed))

    def last_between(self, start: bytes, end: bytes) -> bytes | None:
        """Return its last entry from ``start`` to ``end``."""
        count = bisect_left(range(len(self.packed) // ENTRY_BYTES), end, key=self._entry)
        return entry if count and (entry := self._entry(count - 1)) >= start else None

    def _entry(self, number: int) -> bytes:
        return self.packed[number * ENTRY_BYTES : (number + 1) * ENTRY_BYTES]


class RunBuilder:
    """Divides sorted entries into the blocks of a new run."""

    def __init__(self, run_id: bytes, *, block_entries: int) -> None:
        self.blocks: list[Block] = []
        """The finished blocks; the caller may remove them."""
        self._run_id = run_id
        self._block_entries = block_entries
        self._start = FIRST
        self._waiting: list[bytes] = []
        self._count = 0

    def add(self, entries: Sequence[bytes]) -> None:
        """Add entries that follow all earlier ones."""
        self._waiting += entries
        self._count += len(entries)
        while len(self._waiting) > self._block_entries:
            self._end_block(self._waiting[self._block_entries])

    def finish(self, *, start_offset: int, end_offset: int) -> Run:
        """Add the last block, and describe the run."""
        self._end_block(END)
        return Run(
            run_id=self._run_id,
            start_offset=start_offset,
            end_offset=end_offset,
            entry_count=self._count,
        )

    def _end_block(self, end: bytes) -> None:
        packed = b"".join(self._waiting[: self._block_entries])
        del self._waiting[: self._block_entries]
        self.blocks.append(Block(self._run_id, self._start, end, packed))
        self._start = end


def with_checksum(content: bytes) -> bytes:
    """Return ``content`` after its checksum."""
    return crc32c(content).to_bytes(_CRC_BYTES) + content


def verified(stored: bytes | None) -> bytes:
    """Return what :func:`with_checksum` was given, or raise :exc:`DamagedIndexError`."""
    if stored is None:
        raise DamagedIndexError("a block is missing")
    content = stored[_CRC_BYTES:]
    if not content or crc32c(content) != int.from_bytes(stored[:_CRC_BYTES]):
        raise DamagedIndexError("a block does not match its checksum")
    return content
