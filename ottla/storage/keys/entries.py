"""The entries of a key index: one for each record that has a key.

    16 bytes digest of the key | uint64 position: twice the offset, plus one for a tombstone

As bytes, entries sort by key and then by offset. Equal digests are taken for equal keys.
"""

from collections.abc import Iterator
from hashlib import blake2s
from typing import Final, NamedTuple

from ottla.common.record.batch import BatchHeader
from ottla.common.record.keys import stand_in
from ottla.common.record.reader import RecordReader
from ottla.model.ids import Offset

DIGEST_BYTES: Final = 16
POSITION_BYTES: Final = 8
ENTRY_BYTES: Final = DIGEST_BYTES + POSITION_BYTES

ALL_OFFSETS: Final = range(2**63 - 1)

STEP_RECORDS: Final = 256
"""Scanning this many takes about one slice of the scheduler."""

_EMPTY_HASHER: Final = blake2s()


class Entry(NamedTuple):
    """One record of a key."""

    offset: Offset
    is_deleted: bool

    @classmethod
    def at(cls, position: int) -> Entry:
        """Decode a position."""
        return cls(Offset(position >> 1), bool(position & 1))

    @classmethod
    def unpack(cls, packed: bytes) -> Entry:
        """Decode the bytes of an entry."""
        return cls.at(int.from_bytes(packed[DIGEST_BYTES:]))


def digest(key: bytes) -> bytes:
    """Return what stands for a key in the index."""
    hasher = _EMPTY_HASHER.copy()  # A new one would take longer.
    hasher.update(stand_in(key))
    return hasher.digest()[:DIGEST_BYTES]


def pack(key_digest: bytes, position: int) -> bytes:
    """Return the bytes of an entry."""
    return key_digest + position.to_bytes(POSITION_BYTES)


def bounds(key_digest: bytes, offsets: range) -> tuple[bytes, bytes]:
    """Return the start and the exclusive end of a key's entries at ``offsets``."""
    start, end = [min(max(each, 0), ALL_OFFSETS.stop) for each in (offsets.start, offsets.stop)]
    return pack(key_digest, start << 1), pack(key_digest, end << 1)


def scan_batch(header: BatchHeader, records: bytes) -> Iterator[list[tuple[bytes, int]]]:
    """Yield the digests and positions of a batch's decompressed records, a few at a time.

    Raises:
        InvalidRecordError: the bytes are not the records that the header announces.
    """
    reader = RecordReader(header, records)
    is_dense = reader.is_dense()
    found: list[tuple[bytes, int]] = []
    while reader.advance():
        if (key := reader.key()) is not None:
            delta: int = reader.number if is_dense else reader.offset_delta
            position = (reader.base_offset + delta) << 1 | (reader.value_bytes < 0)
            found.append((digest(key), position))
        if (reader.number + 1) % STEP_RECORDS == 0:
            yield found
            found = []
    if reader.count % STEP_RECORDS:
        yield found
