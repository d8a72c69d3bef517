"""Copies some records of a batch, or changes one, without decoding them.

``records`` are the decompressed bytes of a batch. A *part* is the start and the end of one record.
"""

from collections.abc import Sequence
from typing import Final

from librt.strings import BytesWriter
from mypy_extensions import i64

from ottla.common.record.builder import encode_fields, write_prefix
from ottla.common.record.reader import RecordParser

_INT64_MIN: Final[int] = -(2**63)
_INT64_MAX: Final[int] = 2**63 - 1


def timestamp_deltas(records: bytes, parts: Sequence[tuple[int, int]]) -> list[int]:
    """Return how much later than its batch each of these records is."""
    parser = RecordParser(records)
    deltas: list[int] = []
    for start, _ in parts:
        parser.parse(start)
        deltas.append(parser.delta_ms)
    return deltas


def copy_records(records: bytes, parts: Sequence[tuple[int, int]], *, later_by_ms: int) -> bytes:
    """Join these records, with timestamp deltas that are so much larger.

    So their timestamps stay the same in a batch whose base timestamp is that much smaller, unless
    one is so extreme that its delta would not fit into 64 bits.
    """
    if not later_by_ms:
        return b"".join([records[start:end] for start, end in parts])
    parser, output = RecordParser(records), BytesWriter()
    for start, end in parts:
        parser.parse(start)
        delta_ms: int = parser.delta_ms
        shifted_ms = max(_INT64_MIN, min(delta_ms + later_by_ms, _INT64_MAX))
        _write(output, parser, shifted_ms, records[parser.fields_at : end])
    return output.getvalue()


def with_value(records: bytes, start: int, value: bytes | None) -> bytes:
    """Return the record at ``start`` with another value, and without headers."""
    parser, output = RecordParser(records), BytesWriter()
    parser.parse(start)
    _write(output, parser, parser.delta_ms, encode_fields(parser.key(), value))
    return output.getvalue()


def _write(output: BytesWriter, original: RecordParser, delta_ms: i64, fields: bytes) -> None:
    write_prefix(output, delta_ms, original.offset_delta, len(fields))
    output.write(fields)
