"""Turns record batches into *raw* tables: offsets, timestamps, and the bytes of each record.

The reader finds where the parts of each record are, and Arrow copies them. The result equals
:func:`~ottla.common.record.reader.iterate_records`.
"""

from collections.abc import Iterator
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ottla.common.record.batch import crc_matches, iterate_batches
from ottla.common.record.positions import POSITION_COLUMNS, Positions, values_of_header
from ottla.common.record.reader import reader_of
from ottla.common.record.tabular import HEADERS, KEY, OFFSET, RAW_VALUE, TIMESTAMP
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.limits import MIB

RAW_BYTES_MAX: Final = 8 * MIB
"""After this much decompressed data, the rest of a response goes into another table."""

EPOCH: Final = "epoch"
"""The column with the leader epoch of each record's batch."""

TIME: Final = pa.timestamp("ms", "UTC")


def raw_tables(content: bytes) -> Iterator[pa.Table]:
    """Yield the records of whole batches, without transaction markers.

    Raises :exc:`CorruptMessageError` or :exc:`InvalidRecordError` if a batch is damaged.
    """
    positions, parts, size_bytes = Positions(), list[bytes](), 0
    for batch in iterate_batches(content):
        if not crc_matches(batch):
            raise CorruptMessageError("a batch does not match its checksum")
        if batch.header.is_control:
            continue
        reader, epoch = reader_of(batch), batch.header.partition_leader_epoch
        positions.add(reader, leader_epoch=epoch, content_at=size_bytes)
        parts.append(reader.content)
        size_bytes += len(reader.content)
        if size_bytes >= len(content) + RAW_BYTES_MAX:
            yield _table(b"".join(parts), positions)
            positions, parts, size_bytes = Positions(), [], 0
    if size_bytes:
        yield _table(b"".join(parts), positions)


def header_values(headers: pa.Array, name: str) -> pa.Array:
    """Return the value of a header from the undecoded headers of each record, or null."""
    if not pc.any(pc.match_substring(headers, name)).as_py():
        return pa.nulls(len(headers), headers.type)
    encoded = headers.dictionary_encode()
    try:
        values = values_of_header(encoded.dictionary.to_numpy(zero_copy_only=False).tolist(), name)
    except IndexError:
        raise InvalidRecordError("a record's headers are incomplete") from None
    return pa.array(values, headers.type).take(encoded.indices)


def _table(content: bytes, positions: Positions) -> pa.Table:
    buffer = pa.py_buffer(content)
    columns = np.frombuffer(positions.rows, np.int64).reshape(-1, POSITION_COLUMNS).T.copy()
    offsets, times, epochs, key_at, key_bytes, value_at, value_bytes, *headers = columns
    if (is_out_of_order := offsets[1:] <= offsets[:-1]).any():
        raise InvalidRecordError(
            f"the record at offset {offsets[1:][is_out_of_order][0]} is out of order"
        )
    return pa.table(
        {
            OFFSET: offsets,
            TIMESTAMP: pa.array(times, TIME),
            KEY: _slices(buffer, key_at, key_bytes),
            RAW_VALUE: _slices(buffer, value_at, value_bytes),
            HEADERS: _slices(buffer, *headers),
            EPOCH: epochs,
        }
    )


def _slices(buffer: pa.Buffer, at: Any, lengths: Any) -> pa.Array:
    """Copy ranges into a column, with null for a length of -1.

    The buffer is viewed as an array in which every second value is a range.
    """
    ranges = np.stack([at, at + np.maximum(lengths, 0)], axis=1)
    edges = np.concatenate([[0], ranges.ravel(), [buffer.size]])
    assert edges.min() >= 0
    assert edges.max() <= buffer.size
    buffers = [None, pa.py_buffer(edges), buffer]
    pieces = pa.Array.from_buffers(pa.large_binary(), len(edges) - 1, buffers)
    return pieces.take(pa.array(np.arange(1, len(edges) - 1, 2), mask=lengths < 0))
