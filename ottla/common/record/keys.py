"""Scans the keys of a batch without decoding its records, for compaction, indexes and erasures.

A *tombstone* is a record without a value, which deletes its key.

Keys are only compared, never displayed. So a key longer than ``KEY_BYTES_MAX`` is replaced by a
digest that is one byte longer than any unhashed key. Equal digests mean equal keys, and the memory
of a table of keys is bounded by their number.

All functions raise :exc:`InvalidRecordError` if the bytes are not the records of the header.
"""

from collections.abc import Container, Sequence
from hashlib import blake2b
from typing import Final, NamedTuple
from zlib import crc32

from ottla.common.record.batch import BatchHeader
from ottla.common.record.reader import RecordReader
from ottla.common.record.records import Record

KEY_BYTES_MAX: Final = 32
"""Of keys that are compared as they are."""

_EMPTY_HASHER: Final = blake2b(digest_size=KEY_BYTES_MAX + 1)
_HINT_MASK: Final = 0xFFFF


class KeyScan(NamedTuple):
    """What compaction needs of the records of a batch, each in their order."""

    keys: list[bytes | None]
    """What stands for the key of each; ``None`` if it has none."""
    offset_deltas: Sequence[int]
    ends: list[int]
    """Where each ends in the bytes of the records."""
    tombstones: list[int]
    """Which of them have no value, by number."""


def scan_keys(header: BatchHeader, records: bytes) -> KeyScan:
    """Read the keys of a batch's decompressed records."""
    reader = RecordReader(header, records)
    keys: list[bytes | None] = []
    sparse_deltas: list[int] = []
    ends: list[int] = []
    tombstones: list[int] = []
    is_dense = reader.is_dense()
    while reader.advance():
        key = reader.key()
        keys.append(None if key is None else stand_in(key))
        if not is_dense:
            sparse_deltas.append(reader.offset_delta)
        if reader.value_bytes < 0:
            tombstones.append(reader.number)
        ends.append(reader.end)
    return KeyScan(keys, range(len(keys)) if is_dense else sparse_deltas, ends, tombstones)


def record_ends(header: BatchHeader, records: bytes) -> list[int]:
    """Find where each record ends, and nothing else."""
    reader = RecordReader(header, records)
    ends: list[int] = []
    while reader.advance():
        ends.append(reader.end)
    return ends


def read_pairs(header: BatchHeader, records: bytes) -> list[tuple[bytes | None, bytes | None]]:
    """Read the key and the value of each record, and nothing else."""
    reader = RecordReader(header, records)
    pairs: list[tuple[bytes | None, bytes | None]] = []
    while reader.advance():
        pairs.append((reader.key(), reader.value()))
    return pairs


def records_with_hints(
    header: BatchHeader, records: bytes, hints: Container[int]
) -> list[tuple[int, Record]]:
    """Decode the records whose key has one of these hints; return them with their numbers."""
    reader = RecordReader(header, records)
    found: list[tuple[int, Record]] = []
    while reader.advance():
        if hint_of(reader.key() or b"") in hints:
            found.append((reader.number, reader.record()))
    return found


def stand_in(key: bytes) -> bytes:
    """Return what stands for ``key`` in a :class:`KeyScan`."""
    if len(key) <= KEY_BYTES_MAX:
        return key
    hasher = _EMPTY_HASHER.copy()  # A new one would take longer.
    hasher.update(key)
    return hasher.digest()


def hint_of(key: bytes) -> int:
    """Return a checksum of two bytes, by which an erasure rules out nearly all other keys."""
    return crc32(stand_in(key)) & _HINT_MASK
