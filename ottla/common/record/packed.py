"""Records of one partition that are checked, but stay in their encoding, without an object each.

Subscriptions cache these, and a response is written straight from them.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from typing import Final

from librt.strings import BytesWriter
from librt.vecs import append, vec
from mypy_extensions import i64

from ottla.common.record.builder import encode_fields, write_prefix
from ottla.common.record.reader import RecordParser, RecordReader, new_tuple
from ottla.common.record.records import Record
from ottla.model.errors import MessageTooLargeError
from ottla.model.limits import DECODED_RECORD_BYTES_MAX

RECORD_OVERHEAD_BYTES: Final = 200
_HEADER_OVERHEAD_BYTES: Final = 128
"""Both cover the memory of a decoded record, and exceed its size in any response."""

_RECORD_BYTES_MAX: Final[int] = DECODED_RECORD_BYTES_MAX


class PackedRecords:
    """An immutable sequence of records, in the order of their offsets."""

    def __init__(
        self,
        content: bytes,
        starts: vec[i64],
        offsets: vec[i64],
        timestamps_ms: vec[i64],
        sizes: vec[i64],
        *,
        source: object,
    ) -> None:
        """``starts`` and ``sizes`` are running totals, with one entry more than the others."""
        self.content = content
        """The records one after another. Their offset deltas and timestamp deltas mean nothing."""
        self._starts = starts
        self.offsets = offsets
        self.timestamps_ms = timestamps_ms
        self._sizes = sizes
        self.source = source
        """The same object for a sequence and its parts, and for no other."""

    def __len__(self) -> int:
        return len(self.offsets)

    def __iter__(self) -> Iterator[Record]:
        parser = RecordParser(self.content)
        for index in range(len(self.offsets)):
            parser.parse(parser.end)
            offset, timestamp_ms = self.offsets[index], self.timestamps_ms[index]
            parts = offset, timestamp_ms, parser.key(), parser.value(), parser.headers()
            yield new_tuple(Record, parts)

    def part(self, first: i64, end: i64) -> PackedRecords:
        """Return a copy of the records between two indexes, which does not keep the others."""
        if end - first == len(self.offsets):
            return self
        starts, base = self._starts, self._starts[0]
        return PackedRecords(
            self.content[starts[first] - base : starts[end] - base],
            starts[first : end + 1],
            self.offsets[first:end],
            self.timestamps_ms[first:end],
            self._sizes[first : end + 1],
            source=self.source,
        )

    def offset_at(self, index: i64) -> int:
        """Return the offset of one record."""
        return self.offsets[index]

    def list_offsets(self) -> list[int]:
        """Return the offsets of all records."""
        return list(self.offsets)

    def index_of(self, offset: int) -> int:
        """Return the index of the first record at or after an offset."""
        return bisect_left(memoryview(self.offsets), offset)

    def size_bytes(self) -> int:
        """Return the size of all records, by :func:`size_of`."""
        return self.bytes_between(0, len(self.offsets))

    def bytes_between(self, first: i64, end: i64) -> int:
        """Return the size of the records between two indexes."""
        return self._sizes[end] - self._sizes[first]

    def end_within(self, first: int, *, max_records: int, max_bytes: int) -> int:
        """Return the end index of the records from ``first`` on that fit both limits."""
        before: int = self._sizes[first]
        fitting = bisect_right(memoryview(self._sizes), before + max_bytes) - 1
        return max(first, min(fitting, first + max_records))


class Packer:
    """Collects the records between two offsets, until they have ``bytes_max``."""

    def __init__(self, offset: int, end_offset: int, bytes_max: int) -> None:
        self._offset = offset
        self._end_offset = end_offset
        self._bytes_max = bytes_max
        self._content = BytesWriter()
        self._starts = vec[i64]([0])
        self._offsets = vec[i64]()
        self._timestamps_ms = vec[i64]()
        self._sizes = vec[i64]([0])
        self._step_bytes: i64 = 0

    def is_full(self) -> bool:
        """Return whether it takes no more records."""
        return self._sizes[-1] >= self._bytes_max

    def add_step(self, reader: RecordReader, step_bytes: i64) -> bool:
        """Add the wanted records of a batch; return ``True`` if it has paused after ``step_bytes``.

        Raises :exc:`InvalidRecordError` or :exc:`MessageTooLargeError`, and keeps earlier records.
        """
        while not self.is_full() and reader.read():
            offset = reader.offset()
            if offset >= self._end_offset:
                break
            size_bytes = _size(
                max(reader.key_bytes, 0) + max(reader.value_bytes, 0), reader.headers()
            )
            if offset >= self._offset:
                if size_bytes > _RECORD_BYTES_MAX:
                    raise MessageTooLargeError(
                        f"the record at offset {offset} has {size_bytes} bytes, and the limit is "
                        f"{_RECORD_BYTES_MAX}"
                    )
                self._content.write(reader.content[reader.start : reader.end])
                self._note(offset, reader.timestamp_ms(), size_bytes)
            self._step_bytes += size_bytes
            if self._step_bytes >= step_bytes:
                self._step_bytes = 0
                return True
        return False

    def add(self, record: Record) -> None:
        """Add a decoded record, whatever its offset and size."""
        fields = encode_fields(record.key, record.value, record.headers)
        write_prefix(self._content, 0, 0, len(fields))
        self._content.write(fields)
        self._note(record.offset, record.timestamp_ms, size_of(record))

    def packed(self) -> PackedRecords:
        """Return the records. Nothing may be added afterwards."""
        content = self._content.getvalue()
        return PackedRecords(
            content, self._starts, self._offsets, self._timestamps_ms, self._sizes, source=object()
        )

    def _note(self, offset: i64, timestamp_ms: i64, size_bytes: i64) -> None:
        self._starts = append(self._starts, len(self._content))
        self._offsets = append(self._offsets, offset)
        self._timestamps_ms = append(self._timestamps_ms, timestamp_ms)
        self._sizes = append(self._sizes, self._sizes[-1] + size_bytes)


def pack(records: Iterable[Record]) -> PackedRecords:
    """Pack records that are decoded."""
    packer = Packer(0, 0, 0)
    for record in records:
        packer.add(record)
    return packer.packed()


def size_of(record: Record) -> int:
    """Return how much a record counts towards the limits of memory and of a response."""
    return _size(len(record.key or b"") + len(record.value or b""), record.headers)


def _size(content_bytes: i64, headers: tuple[tuple[str, bytes | None], ...]) -> i64:
    size_bytes = RECORD_OVERHEAD_BYTES + content_bytes
    for name, value in headers:
        size_bytes += _HEADER_OVERHEAD_BYTES + len(name.encode()) + len(value or b"")
    return size_bytes
