"""Finds where the parts of records are, so that Arrow can copy each part of all of them at once."""

from typing import Final

from librt.vecs import append, vec
from mypy_extensions import i64

from ottla.common.record.reader import RecordReader, read_headers

POSITION_COLUMNS: Final = 9


class Positions:
    """A row of numbers for each record.

    It has the offset, the timestamp and the leader epoch, and then the start and the size of the
    key, the value and the undecoded headers. A size of -1 stands for null, or for no headers.
    """

    def __init__(self) -> None:
        self.rows = vec[i64]()

    def add(self, reader: RecordReader, *, leader_epoch: i64, content_at: i64) -> None:
        """Add the records of a batch, whose bytes will begin at ``content_at``."""
        rows = self.rows
        while reader.read():
            rows = append(rows, reader.offset())
            rows = append(rows, reader.timestamp_ms())
            rows = append(rows, leader_epoch)
            rows = append(rows, content_at + reader.key_at)
            rows = append(rows, reader.key_bytes)
            rows = append(rows, content_at + reader.value_at)
            rows = append(rows, reader.value_bytes)
            rows = append(rows, content_at + reader.headers_at)
            rows = append(rows, reader.end - reader.headers_at if reader.has_headers() else -1)
        self.rows = rows


def values_of_header(encoded_headers: list[bytes | None], name: str) -> list[bytes | None]:
    """Return the value of the first header with this name, for each record's undecoded headers."""
    return [None if each is None else _value_in(each, name) for each in encoded_headers]


def _value_in(encoded: bytes, name: str) -> bytes | None:
    for found, value in read_headers(encoded, 0)[0]:
        if found == name:
            return value
    return None
