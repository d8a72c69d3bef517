"""Scans the keys of a batch for compaction, as fast as Python can.

:func:`~ottla.common.record.records.iterate_records` creates an object per record, but compaction
leaves most records unchanged. So :func:`scan_keys` finds only each record's end, its key, and
whether it is a *tombstone* (a record without a value, which deletes its key), and skips the rest.
If compaction already knows which offsets it keeps, :func:`record_ends` is enough, and takes a
quarter of the time.

Keys are only compared, never displayed. So a key longer than ``KEY_BYTES_MAX`` is replaced by a
digest that is one byte longer than any unhashed key. Equal digests mean equal keys, and the memory
of a table of keys is bounded by their number.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from hashlib import blake2b
from typing import Final, NamedTuple

from ottla.common.record.varint import encode, read_varint, read_varlong
from ottla.model.errors import InvalidRecordError

KEY_BYTES_MAX: Final = 32
"""Of keys that are compared as they are."""

_DIGEST_BYTES: Final = KEY_BYTES_MAX + 1
_ONE_BYTE: Final = 0x7F
"""The largest first byte of a number that has no second one."""
_NULL: Final = 0x01
"""A length of -1."""
_SHORT: Final = 2 * KEY_BYTES_MAX
"""How the length of the longest such key is written."""
_INT64_MIN: Final = -(2**63)
_NUMBER: Final = rb"[\x80-\xff]*+."
_START: Final = _NUMBER + rb"\x00" + _NUMBER + _NUMBER
"""Of a record: length, attributes, timestamp delta, offset delta."""
_FIRST: Final = re.compile(_START + rb"([\x00-\x7f])", re.DOTALL)
"""The same, and the length of the key if it is short."""
_ALIKE_MIN: Final = 4
"""Records for which it is worth a look whether they are alike."""


class KeyScan(NamedTuple):
    """What there is to know of the records of a batch, each in their order."""

    keys: list[bytes | None]
    """What stands for the key of each; ``None`` if it has none."""
    offset_deltas: Sequence[int]
    ends: list[int]
    """Where each ends in the bytes of the records."""
    tombstones: list[int]
    """Which of them have no value, by number."""


def scan_keys(records: bytes, count: int, *, last_offset_delta: int) -> KeyScan:
    """Read the keys of the ``count`` records of a batch, which are not compressed.

    Raises:
        InvalidRecordError: the bytes are not so many records.
    """
    return _scan(records, 0, range(count), count, last_offset_delta)


def scan_keys_in_steps(
    records: bytes, count: int, *, last_offset_delta: int, step: int
) -> Iterator[KeyScan]:
    """Yield what :func:`scan_keys` returns, for ``step`` records at a time."""
    position = 0
    for first in range(0, count, step):
        numbers = range(first, min(first + step, count))
        scan = _scan(records, position, numbers, count, last_offset_delta)
        position = scan.ends[-1]
        yield scan


def _scan(  # noqa: C901, PLR0912 -- compaction's inner loop: calls cost more than lines
    records: bytes, position: int, numbers: range, count: int, last_offset_delta: int
) -> KeyScan:
    """Scan the records with these ``numbers``, of which the first is at ``position``."""
    keys: list[bytes | None] = []
    sparse_deltas: list[int] = []
    ends: list[int] = []
    tombstones: list[int] = []
    # A batch that has all of its offsets need not say which they are.
    is_dense = last_offset_delta == count - 1
    try:
        for number in range(len(numbers)):
            byte = records[position]
            if byte <= _ONE_BYTE:
                position += 1
                end = position + (byte >> 1)
            elif records[position + 1] <= _ONE_BYTE and not byte & 1:
                end = position + (records[position + 1] << 6) + (byte >> 1) - 62
                position += 2
            else:
                length, position = read_varint(records, position)
                end = position + length
            position += 1  # attributes
            while records[position] > _ONE_BYTE:  # timestamp delta
                position += 1
            position += 1
            if is_dense:
                while records[position] > _ONE_BYTE:
                    position += 1
                position += 1
            else:
                delta, position = read_varint(records, position)
                sparse_deltas.append(delta)
            byte = records[position]
            if byte == _NULL:
                keys.append(None)
                position += 1
            elif byte <= _SHORT:
                start = position + 1
                position = start + (byte >> 1)
                keys.append(records[start:position])
            else:
                length, start = read_varint(records, position)
                position = start + length
                keys.append(stand_in(records[start:position]))
            if records[position] == _NULL:
                tombstones.append(number)
            ends.append(end)
            position = end
    except IndexError:
        position = -1
    if position < 0 or (numbers.stop == count and position != len(records)):
        raise InvalidRecordError(f"{len(records)} bytes do not contain {count} records")
    return KeyScan(keys, numbers if is_dense else sparse_deltas, ends, tombstones)


def record_ends(records: bytes, count: int) -> list[int]:
    """Find where each of the ``count`` records of a batch ends, and nothing else.

    Raises:
        InvalidRecordError: the bytes are not so many records.
    """
    ends: list[int] = []
    position, size = 0, len(records)
    try:
        while position < size:
            byte = records[position]
            if byte <= _ONE_BYTE:
                position += 1 + (byte >> 1)
            elif records[position + 1] <= _ONE_BYTE and not byte & 1:
                position += (records[position + 1] << 6) + (byte >> 1) - 62
            else:
                length, start = read_varint(records, position)
                position = start + max(0, length)
            ends.append(position)
    except IndexError:
        position = -1
    if position != size or len(ends) != count:
        raise InvalidRecordError(f"{size} bytes do not contain {count} records")
    return ends


def read_pairs(records: bytes, count: int) -> Iterable[tuple[bytes | None, bytes | None]]:
    """Read key and value of the ``count`` records of a batch, and nothing else.

    Raises:
        InvalidRecordError: the bytes are not so many records.
    """
    alike = _read_alike(records, count) if count >= _ALIKE_MIN else None
    return _read_each(records, count) if alike is None else alike


def _read_alike(records: bytes, count: int) -> Iterable[tuple[bytes, bytes]] | None:
    """Read pairs without a loop if all have keys and values of the same lengths, else ``None``.

    So have the offsets that a group commits. Matches with nothing between them each begin where a
    record does.
    """
    first = _FIRST.match(records)
    if first is None or first[1][0] & 1:
        return None
    key_bytes = first[1][0] >> 1
    at = first.end() + key_bytes
    if at >= len(records) or records[at] > _ONE_BYTE or records[at] & 1:
        return None
    value_bytes = records[at] >> 1
    parts = _alike(key_bytes, value_bytes).split(records)
    between, keys, values = parts[::3], parts[1::3], parts[2::3]
    return None if len(keys) != count or any(between) else zip(keys, values, strict=True)


@lru_cache(maxsize=64)
def _alike(key_bytes: int, value_bytes: int) -> re.Pattern[bytes]:
    """Match a record without headers, with a key and a value of these lengths."""
    key_length, value_length = (re.escape(bytes([2 * size])) for size in (key_bytes, value_bytes))
    return re.compile(
        b"%b%b(.{%d}+)%b(.{%d}+)\\x00" % (_START, key_length, key_bytes, value_length, value_bytes),
        re.DOTALL,
    )


def _read_each(records: bytes, count: int) -> list[tuple[bytes | None, bytes | None]]:
    pairs: list[tuple[bytes | None, bytes | None]] = []
    position, size = 0, len(records)
    try:
        while position < size:
            length, position = read_varint(records, position)
            end = position + length
            position += 1  # attributes
            while records[position] > _ONE_BYTE:  # timestamp delta
                position += 1
            position += 1
            while records[position] > _ONE_BYTE:  # offset delta
                position += 1
            position += 1
            byte = records[position]
            if byte > _ONE_BYTE or byte & 1:
                key, position = _read_bytes(records, position)
            else:
                start = position + 1
                position = start + (byte >> 1)
                key = records[start:position]
            byte = records[position]
            if byte > _ONE_BYTE or byte & 1:
                value, position = _read_bytes(records, position)
            else:
                start = position + 1
                position = start + (byte >> 1)
                value = records[start:position]
            if position >= end:  # The number of headers comes last.
                break
            pairs.append((key, value))
            position = end
    except IndexError:
        position = -1
    if position != size or len(pairs) != count:
        raise InvalidRecordError(f"{size} bytes do not contain {count} records")
    return pairs


def _read_bytes(records: bytes, position: int) -> tuple[bytes | None, int]:
    length, position = read_varint(records, position)
    if length < 0:
        return None, position
    return records[position : position + length], position + length


def stand_in(key: bytes) -> bytes:
    """Return what stands for ``key`` in a :class:`KeyScan`."""
    if len(key) <= KEY_BYTES_MAX:
        return key
    return blake2b(key, digest_size=_DIGEST_BYTES).digest()


def latest_timestamp_delta(records: bytes, starts: Iterable[int]) -> int:
    """Return how much later than its batch the latest of the records at ``starts`` is."""
    return max(timestamp_deltas(records, starts), default=_INT64_MIN)


def timestamp_deltas(records: bytes, starts: Iterable[int]) -> Iterator[int]:
    """Yield how much later than its batch each of the records at ``starts`` is."""
    for start in starts:
        position = start
        while records[position] > _ONE_BYTE:  # length
            position += 1
        position += 2  # attributes
        byte = records[position]
        if byte <= _ONE_BYTE and not byte & 1:
            delta = byte >> 1
        elif records[position + 1] <= _ONE_BYTE and not byte & 1:
            delta = (records[position + 1] << 6) + (byte >> 1) - 64
        else:
            delta, _ = read_varlong(records, position)
        yield delta


def with_timestamp_delta(records: bytes, start: int, end: int, *, later_by: int) -> bytes:
    """Copy the record between ``start`` and ``end`` with a timestamp delta that is so much larger.

    So its timestamp stays the same in a batch whose base timestamp is that much smaller, unless it
    is so extreme that the delta would not fit into 64 bits.
    """
    _, position = read_varint(records, start)
    delta, rest = read_varlong(records, position + 1)
    delta = max(-(2**63), min(delta + later_by, 2**63 - 1))
    stamp = records[position : position + 1] + encode(delta)
    return encode(len(stamp) + end - rest) + stamp + records[rest:end]
