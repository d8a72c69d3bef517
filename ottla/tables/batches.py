"""Turns record batches into *raw* tables: offsets, timestamps, and the bytes of each record.

Python finds only where each record starts. numpy then decodes one field of all records at once, and
Arrow copies the keys and values. The result equals
:func:`~ottla.common.record.records.iterate_records`.
"""

import struct
from collections.abc import Iterator
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record import batch
from ottla.common.record.checksum import crc32c
from ottla.common.record.records import record_bytes
from ottla.common.record.tabular import HEADERS, KEY, OFFSET, RAW_VALUE, TIMESTAMP
from ottla.common.record.varint import encode, read_varint
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.limits import MIB, RECORDS_PER_BATCH_MAX

RAW_BYTES_MAX: Final = 8 * MIB
"""After this much decompressed data, the rest of a response goes into another table."""

EPOCH: Final = "epoch"
"""The column with the leader epoch of each record's batch."""

TIME: Final = pa.timestamp("ms", "UTC")

_OUTLINE: Final = struct.Struct(">8xi5xIh34xi")
"""Length, checksum, attributes and record count."""
_HEADER: Final = np.dtype(
    {
        "names": ["offset", "epoch", "attributes", "last", "first_ms", "max_ms", "count"],
        "formats": [">i8", ">i4", ">i2", ">i4", ">i8", ">i8", ">i4"],
        "offsets": [0, 12, 21, 23, 27, 35, 57],
    }
)
_MORE: Final = 0x80


def raw_tables(content: bytes) -> Iterator[pa.Table]:
    """Yield the records of whole batches, without transaction markers.

    Raises :exc:`CorruptMessageError` or :exc:`InvalidRecordError` if a batch is damaged.
    """
    position = 0
    while position < len(content):
        try:
            data, batches, starts, position = _walk(content, position)
            table = _columns(data, batches, starts) if starts else None
        except IndexError, OverflowError, struct.error:
            raise InvalidRecordError("a record is incomplete") from None
        if table is not None:
            yield table


def header_values(headers: pa.Array, name: str) -> pa.Array:
    """Return the value of a header from the undecoded headers of each record, or null."""
    label = encode(len(name)) + name.encode()
    # The pattern ends with the value's length, which is thus complete.
    pattern = "".join(f"\\x{byte:02x}" for byte in label) + r"[\x80-\xff]{0,3}[\x00-\x7f]"
    found = pc.find_substring_regex(headers, pattern).fill_null(-1).to_numpy()
    if not len(rows := np.flatnonzero(found >= 0)):
        return pa.nulls(len(headers), headers.type)
    _, offsets, buffer = headers.buffers()
    edges = np.frombuffer(offsets, np.int64, len(headers) + 1, 8 * headers.offset)
    lengths, at = np.full(len(headers), -1), edges[:-1].copy()
    starts = at[rows] + found[rows] + len(label)
    lengths[rows], at[rows] = _varints(np.frombuffer(buffer, np.uint8), starts)
    return _slices(buffer, at, np.where(at + lengths <= edges[1:], lengths, -1))


def _walk(content: bytes, position: int) -> tuple[bytes, list[int], list[int], int]:
    """Return the bytes, extended by decompressed records, and where batches and records start."""
    batches: list[int] = []
    starts: list[int] = []
    parts, view, add = [content], memoryview(content), starts.append
    size_bytes = total_bytes = len(content)
    while position < size_bytes and total_bytes - size_bytes < RAW_BYTES_MAX:
        length, crc, attributes, count = _OUTLINE.unpack_from(content, position)
        data, at, shift = content, position + batch.HEADER_BYTES, 0
        stop = end = position + batch.BASE_BYTES + length
        if end < at or crc32c(view[position + batch.CHECKED_FROM : end]) != crc:
            raise CorruptMessageError("a batch does not match its checksum")
        if not attributes & batch.CONTROL_BIT:
            if not 0 <= count <= RECORDS_PER_BATCH_MAX:
                raise InvalidRecordError(f"a batch claims {count} records")
            batches.append(position)
            if attributes & batch.CODEC_MASK:
                parts.append(data := record_bytes(batch.RecordBatch.at(content, position)))
                at, stop, shift = 0, len(data), total_bytes
                total_bytes += stop
            for _ in range(count):
                add(at + shift)
                if (first := data[at]) < _MORE:
                    at += 1 + (first >> 1)
                elif (second := data[at + 1]) < _MORE:
                    at += (second << 6) + (first >> 1) - 62
                else:
                    length, at = read_varint(data, at)
                    at += abs(length)
            if at != stop:
                raise InvalidRecordError("the records do not fill their batch")
        position = end
    return b"".join(parts), batches, starts, position


def _columns(content: bytes, batches: list[int], starts: list[int]) -> pa.Table:
    data, buffer = np.frombuffer(content, np.uint8), pa.py_buffer(content)
    windows = np.lib.stride_tricks.sliding_window_view(data, batch.HEADER_BYTES)
    headers = windows[np.array(batches)].view(_HEADER)[:, 0]

    def each(name: str) -> Any:
        return np.repeat(headers[name].astype(np.int64), headers["count"])

    length, at = _varints(data, np.array(starts))
    end = at + length
    delta_ms, at = _varints(data, at + 1)
    delta, at = _varints(data, at)
    key_bytes, key_at = _varints(data, at)
    value_bytes, value_at = _varints(data, key_at + np.maximum(key_bytes, 0))
    headers_at = value_at + np.maximum(value_bytes, 0)
    offsets = each("offset") + delta
    has_headers = data[headers_at] != 0
    is_valid = (key_bytes >= -1) & (value_bytes >= -1) & (delta >= 0) & (delta <= each("last"))
    is_valid &= (key_bytes < length) & (value_bytes < length)
    is_valid &= np.where(has_headers, headers_at + 1 < end, headers_at + 1 == end)
    is_valid[1:] &= offsets[1:] > offsets[:-1]
    if not is_valid.all():
        raise InvalidRecordError(f"the batch at offset {each('offset')[is_valid.argmin()]} is bad")
    is_appended = each("attributes") & batch.LOG_APPEND_TIME_BIT
    times = np.where(is_appended, each("max_ms"), each("first_ms") + delta_ms)
    return pa.table(
        {
            OFFSET: offsets,
            TIMESTAMP: pa.array(times, TIME),
            KEY: _slices(buffer, key_at, key_bytes),
            RAW_VALUE: _slices(buffer, value_at, value_bytes),
            HEADERS: _slices(buffer, headers_at, np.where(has_headers, end - headers_at, -1)),
            EPOCH: each("epoch"),
        }
    )


def _varints(data: Any, at: Any) -> tuple[Any, Any]:
    """Read one zigzag varint at each position; return the values and the next positions."""
    byte = data[at]
    value, at, more = (byte & 0x7F).astype(np.uint64), at + 1, byte >= _MORE
    for shift in range(7, 77, 7):
        if not more.any():
            return (value >> 1).view(np.int64) ^ -(value & 1).view(np.int64), at
        byte = data.take(at, mode="clip") * more
        value |= (byte & 0x7F).astype(np.uint64) << shift
        at += more
        more = byte >= _MORE
    raise InvalidRecordError("a variable-length number does not end")


def _slices(buffer: pa.Buffer, at: Any, lengths: Any) -> pa.Array:
    """Copy ranges into a column, with null for a length of -1.

    The buffer is viewed as an array in which every second value is a range. Decompressed records
    are not in order, so the values between them may be invalid, but they are never read.
    """
    ranges = np.stack([at, at + np.maximum(lengths, 0)], axis=1)
    edges = np.concatenate([[0], ranges.ravel(), [buffer.size]])
    assert edges.min() >= 0
    assert edges.max() <= buffer.size
    buffers = [None, pa.py_buffer(edges), buffer]
    pieces = pa.Array.from_buffers(pa.large_binary(), len(edges) - 1, buffers)
    return pieces.take(pa.array(np.arange(1, len(edges) - 1, 2), mask=lengths < 0))
