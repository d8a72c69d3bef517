"""The one reader of the record format.

A record is a length and then, within exactly that length:

    attributes (1 byte, unused)   timestamp delta (varlong)   offset delta (varint)
    key length (varint, -1 null)  key                         value length, value: likewise
    header count (varint)         headers: name length, name in UTF-8, value length, value

Everything from the key's length on is the record's *fields*, which are the same in any batch.

None of it is trusted. There may be no more records than the header states, and at most
``RECORDS_PER_BATCH_MAX``; each must end where its length says; offsets must increase and stay
within the batch; decompression is bounded; and no bytes may be left over. Any violation ends the
iteration with one of two errors, so a damaged batch cannot crash or stall its reader.
"""

from collections.abc import Generator, Iterator, Sequence
from typing import Final

from mypy_extensions import i64

from ottla.common.record.batch import LOG_APPEND_TIME_BIT, BatchHeader, RecordBatch
from ottla.common.record.records import HEADERS_PER_RECORD_MAX, Record, record_bytes
from ottla.common.record.varint import VARINT_BITS, VARLONG_BITS, read_signed
from ottla.model.errors import InvalidRecordError
from ottla.model.limits import DECOMPRESSED_BYTES_MAX, RECORDS_PER_BATCH_MAX

_SKIPPED_PER_STEP: Final = 512
_PICKED_PER_STEP: Final = 64
_INT64_MIN: Final[int] = -(2**63)
_INT64_MAX: Final[int] = 2**63 - 1

new_tuple: Final = tuple.__new__
"""Creates a named tuple from a plain one, in half the time of calling its class."""


class RecordParser:
    """Finds the parts of one record at a time, anywhere in ``content``. It copies nothing.

    Its methods raise :exc:`InvalidRecordError`. A size of -1 stands for null.
    """

    def __init__(self, content: bytes) -> None:
        self.content = content
        self.start: i64 = 0
        self.attributes_at: i64 = 0
        self.delta_ms: i64 = 0
        self.offset_delta: i64 = -1
        self.fields_at: i64 = 0
        self.key_at: i64 = 0
        self.key_bytes: i64 = -1
        self.value_at: i64 = 0
        self.value_bytes: i64 = -1
        self.headers_at: i64 = 0
        self.end: i64 = 0

    def parse(self, start: i64) -> None:
        """Move to the record that begins at ``start``. Its headers are not checked yet."""
        content = self.content
        self.start = start
        try:
            length, self.attributes_at = read_signed(content, start, VARINT_BITS)
            self.delta_ms, position = read_signed(content, self.attributes_at + 1, VARLONG_BITS)
            self.offset_delta, self.fields_at = read_signed(content, position, VARINT_BITS)
            self.key_bytes, self.key_at, position = _field_at(content, self.fields_at)
            self.value_bytes, self.value_at, self.headers_at = _field_at(content, position)
        except (IndexError, InvalidRecordError) as error:
            raise self.malformed(_reason_of(error)) from error
        self.end = self.attributes_at + length
        if self.end <= self.headers_at:
            raise self._overrun(self.headers_at + 1)
        if self.end > len(content):
            raise self.malformed("it is incomplete")

    def key(self) -> bytes | None:
        """Return a copy of the key."""
        return _copy(self.content, self.key_at, self.key_bytes)

    def value(self) -> bytes | None:
        """Return a copy of the value."""
        return _copy(self.content, self.value_at, self.value_bytes)

    def has_headers(self) -> bool:
        """Return whether anything but a count of zero follows the value."""
        return self.end > self.headers_at + 1 or self.content[self.headers_at] != 0

    def headers(self) -> tuple[tuple[str, bytes | None], ...]:
        """Check and decode the headers."""
        if not self.has_headers():
            return ()
        try:
            headers, end = read_headers(self.content, self.headers_at)
        except (IndexError, InvalidRecordError) as error:
            raise self.malformed(_reason_of(error)) from error
        if end != self.end:
            raise self._overrun(end)
        return headers

    def malformed(self, reason: str) -> InvalidRecordError:
        """Return the error for the current record."""
        return InvalidRecordError(f"the record at byte {self.start} is malformed: {reason}")

    def _overrun(self, end: i64) -> InvalidRecordError:
        return self.malformed(f"its fields end {end - self.end} bytes after its declared length")


class RecordReader(RecordParser):
    """Moves through the decompressed records of one batch."""

    def __init__(self, header: BatchHeader, content: bytes) -> None:
        super().__init__(content)
        if not 0 <= header.record_count <= RECORDS_PER_BATCH_MAX:
            raise InvalidRecordError(
                f"the batch at offset {header.base_offset} claims {header.record_count} records; "
                f"the valid range is 0 to {RECORDS_PER_BATCH_MAX}"
            )
        if header.base_offset + header.last_offset_delta > _INT64_MAX:
            raise InvalidRecordError(
                f"the offsets of the batch at offset {header.base_offset} do not fit in 64 bits"
            )
        self.count: i64 = header.record_count
        self.number: i64 = -1
        """Of the current record, from 0."""
        self.base_offset: int = header.base_offset
        self._last_offset_delta: i64 = header.last_offset_delta
        self._base_timestamp_ms: int = header.base_timestamp
        self._max_timestamp_ms: int = header.max_timestamp
        self._has_append_time = bool(header.attributes & LOG_APPEND_TIME_BIT)

    def advance(self) -> bool:
        """Move to the next record, and return whether there is one. Only lengths are checked."""
        if self.number + 1 < self.count:
            self.number += 1
            self.parse(self.end)
            return True
        if self.end != len(self.content):
            raise InvalidRecordError(
                f"the batch at offset {self.base_offset} has {len(self.content) - self.end} bytes "
                f"left after the {self.count} records that its header claims"
            )
        return False

    def read(self) -> bool:
        """Like :meth:`advance`, but check the record's offset and timestamp too."""
        previous_delta = self.offset_delta
        if not self.advance():
            return False
        if not previous_delta < self.offset_delta <= self._last_offset_delta:
            raise self.malformed(
                f"offset delta {self.offset_delta} follows {previous_delta}, and the header says "
                f"that the last is {self._last_offset_delta}"
            )
        if not _INT64_MIN <= self.timestamp_ms() <= _INT64_MAX:
            raise self.malformed(f"its timestamp, {self.timestamp_ms()}, does not fit in 64 bits")
        return True

    def is_dense(self) -> bool:
        """Return whether the batch has all its offsets, so that they need not be read."""
        return self._last_offset_delta == self.count - 1

    def offset(self) -> int:
        """Return the offset of the current record."""
        delta: int = self.offset_delta  # Python's integers do not overflow.
        return self.base_offset + delta

    def timestamp_ms(self) -> int:
        """Return the timestamp of the current record."""
        delta_ms: int = self.delta_ms
        return (
            self._max_timestamp_ms if self._has_append_time else self._base_timestamp_ms + delta_ms
        )

    def record(self) -> Record:
        """Decode the current record."""
        parts = self.offset(), self.timestamp_ms(), self.key(), self.value(), self.headers()
        return new_tuple(Record, parts)

    def malformed(self, reason: str) -> InvalidRecordError:
        return InvalidRecordError(
            f"the batch at offset {self.base_offset} claims {self.count} records; one is "
            f"malformed, near byte {self.start} of {len(self.content)}: {reason}"
        )


def reader_of(
    batch: RecordBatch, *, decompressed_bytes_max: int = DECOMPRESSED_BYTES_MAX
) -> RecordReader:
    """Return a reader before the first record of ``batch``.

    The checksum is not looked at: ask :func:`~ottla.common.record.batch.crc_matches` first if the
    bytes come from elsewhere.

    Raises:
        CorruptMessageError: the records do not decompress to ``decompressed_bytes_max`` or less.
        InvalidRecordError: their number or codec is impossible.
    """
    content = record_bytes(batch, decompressed_bytes_max=decompressed_bytes_max)
    return RecordReader(batch.header, content)


def iterate_records(
    batch: RecordBatch, *, decompressed_bytes_max: int = DECOMPRESSED_BYTES_MAX
) -> Iterator[Record]:
    """Return the records of ``batch`` in order of offset, decoded one at a time as they are taken.

    Raises at once as :func:`reader_of` does. A malformed record raises :exc:`InvalidRecordError`
    after the records before it.
    """
    return _iterate(reader_of(batch, decompressed_bytes_max=decompressed_bytes_max))


def _iterate(reader: RecordReader) -> Iterator[Record]:
    while reader.read():
        yield reader.record()


def picking_records(
    header: BatchHeader, offsets: Sequence[int], content: bytes
) -> Generator[None, None, dict[int, Record]]:
    """Find those of the rising ``offsets`` that a batch's ``content`` has, in short steps.

    Other records are not decoded. Raises :exc:`InvalidRecordError` for malformed ones.
    """
    picked: dict[int, Record] = {}
    reader, wanted = RecordReader(header, content), frozenset(offsets)
    last_offset = offsets[-1] if offsets else -1
    while reader.offset() < last_offset and reader.read():
        if reader.offset() in wanted:
            picked[reader.offset()] = reader.record()
            if len(picked) % _PICKED_PER_STEP == 0:
                yield
        if (reader.number + 1) % _SKIPPED_PER_STEP == 0:
            yield
    return picked


def read_headers(content: bytes, position: i64) -> tuple[tuple[tuple[str, bytes | None], ...], i64]:
    """Read a record's headers, from their count on; return them with the position after them.

    Raises :exc:`InvalidRecordError`, or :exc:`IndexError` if ``content`` ends first.
    """
    count, position = read_signed(content, position, VARINT_BITS)
    if not 0 <= count <= HEADERS_PER_RECORD_MAX:
        raise InvalidRecordError(
            f"it claims {count} headers; the valid range is 0 to {HEADERS_PER_RECORD_MAX}"
        )
    headers: list[tuple[str, bytes | None]] = []
    for _ in range(count):
        name_bytes, name_at, position = _field_at(content, position)
        if name_bytes < 0:
            raise InvalidRecordError("a header has no name")
        value_bytes, value_at, position = _field_at(content, position)
        try:
            name = content[name_at : name_at + name_bytes].decode()
        except UnicodeDecodeError as error:
            raise InvalidRecordError(f"a header's name is not UTF-8: {error}") from error
        headers.append((name, _copy(content, value_at, value_bytes)))
    return tuple(headers), position


def _field_at(content: bytes, position: i64) -> tuple[i64, i64, i64]:
    """Return the size, the start and the end of the key, value or name whose length is there."""
    size_bytes, start = read_signed(content, position, VARINT_BITS)
    if size_bytes == -1:
        return size_bytes, start, start
    if size_bytes < 0:
        raise InvalidRecordError(f"a length of {size_bytes}; only -1 (null) may be negative")
    if start + size_bytes > len(content):
        raise IndexError(start + size_bytes)
    return size_bytes, start, start + size_bytes


def _copy(content: bytes, start: i64, size_bytes: i64) -> bytes | None:
    return None if size_bytes < 0 else content[start : start + size_bytes]


def _reason_of(error: Exception) -> str:
    return "it is incomplete" if isinstance(error, IndexError) else str(error)
