"""Converts between ``Record`` messages and batches.

The services see only batches. Conversion costs work for every record, so it pauses for other
calls (:mod:`ottla.common.runtime.decoding`).

A batch may expand to far more than one message can hold. So a response ends when it is large
enough, in the middle of a batch if necessary; a client that continues at ``next_offset`` gets the
rest of that batch.
"""

from collections.abc import Iterator
from typing import Final

from ottla.cluster.api.services import PartitionFetched
from ottla.common.record.batch import iterate_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.runtime.decoding import STEP_BYTES, Pause
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    MessageTooLargeError,
    OttlaError,
)
from ottla.model.limits import DECODED_RECORD_BYTES_MAX, KIB, MIB
from ottla.v1 import log_pb2, types_pb2

ANSWER_BYTES_MAX: Final = 4 * MIB - (64 << 10)
"""The size of a response, unless its only record is larger. gRPC libraries accept 4 MiB by default.
"""


_INLINE_DECOMPRESSED_BYTES_MAX: Final = 256 * KIB
"""A batch that expands further is decompressed on a thread."""

_RECORD_OVERHEAD_BYTES: Final = 36
"""Tags, lengths, offset and timestamp of one record."""

_CODECS: Final = {
    types_pb2.COMPRESSION_NONE: Codec.NONE,
    types_pb2.COMPRESSION_GZIP: Codec.GZIP,
    types_pb2.COMPRESSION_SNAPPY: Codec.SNAPPY,
    types_pb2.COMPRESSION_LZ4: Codec.LZ4,
    types_pb2.COMPRESSION_ZSTD: Codec.ZSTD,
}


# --- In -------------------------------------------------------------------------------


def build(records: log_pb2.PartitionRecords, *, wall_ms: int) -> bytes:
    """Build one batch from the records of one partition.

    Raises:
        InvalidRecordError: there is no such compression.
        InvalidTimestampError: a record has a timestamp that none can have.
        MessageTooLargeError: they do not fit into one batch.
    """
    codec = _CODECS.get(records.compression)
    if codec is None:
        raise InvalidRecordError(f"unknown compression {records.compression}; use 0 to 4")
    builder = BatchBuilder(codec)
    for record in records.records:
        relative_offset = builder.try_append(
            key=record.key if record.HasField("key") else None,
            value=record.value if record.HasField("value") else None,
            headers=[
                (header.key, header.value if header.HasField("value") else None)
                for header in record.headers
            ],
            timestamp_ms=record.timestamp_ms if record.HasField("timestamp_ms") else wall_ms,
        )
        if relative_offset is None:
            raise MessageTooLargeError(
                f"{len(records.records)} records make a batch of more than "
                f"{builder.size_bytes_max} bytes; send fewer at a time"
            )
    return builder.build()


# --- Out ------------------------------------------------------------------------------


class StructuredPart:
    """Some of the records that were read of one partition, and where to read on."""

    __slots__ = ("error", "message", "next_offset", "records", "size_bytes")

    def __init__(self, next_offset: int) -> None:
        self.message = log_pb2.PartitionFetched()
        """Has only the records, so that one call copies them into a response."""
        self.records = self.message.records
        self.next_offset = next_offset
        self.size_bytes = 0
        self.error: OttlaError | None = None
        """Why the record at ``next_offset`` cannot be sent; the records are those before it."""

    def add(self, record: Record, size_bytes: int) -> None:
        """Take one record more."""
        added = self.records.add(
            key=record.key,
            value=record.value,
            timestamp_ms=record.timestamp_ms,
            offset=record.offset,
        )
        for key, value in record.headers:
            added.headers.add(key=key, value=value)
        self.next_offset = record.offset + 1
        self.size_bytes += size_bytes


def parts_of(
    read: PartitionFetched, *, max_bytes: int = ANSWER_BYTES_MAX
) -> Iterator[StructuredPart | Pause]:
    """Take apart what was read; the last part has the error if it could not be read to the end.

    A part has at most ``max_bytes``, unless its only record is larger. There is at least one part.
    """
    part = StructuredPart(read.offset)
    try:
        for step in _records(read):
            if isinstance(step, Pause):
                yield step
                continue
            record, size_bytes = step
            if size_bytes > DECODED_RECORD_BYTES_MAX:
                raise MessageTooLargeError(
                    f"the record at offset {record.offset} of {read.topic_partition} has "
                    f"{size_bytes} bytes, but decoded records are limited to "
                    f"{DECODED_RECORD_BYTES_MAX}; fetch it as a batch"
                )
            if part.records and part.size_bytes + size_bytes > max_bytes:
                yield part
                part = StructuredPart(part.next_offset)
            part.add(record, size_bytes)
    except OttlaError as error:
        part.error = error
    else:
        # Past what has no records of an application: markers, and what compaction removed.
        part.next_offset = read.next_offset
    yield part


def _records(read: PartitionFetched) -> Iterator[tuple[Record, int] | Pause]:
    """Yield the wanted records with their sizes."""
    step_bytes = 0
    for batch in iterate_batches(read.records):
        if batch.header.is_control:
            continue  # markers of transactions are not records of an application
        try:
            records = iterate_records(batch, decompressed_bytes_max=_INLINE_DECOMPRESSED_BYTES_MAX)
        except CorruptMessageError:
            yield Pause.BEFORE_DECOMPRESSION
            records = iterate_records(batch)
        for record in records:
            size_bytes = message_bytes(record)
            if record.offset >= read.offset:
                yield record, size_bytes
            step_bytes += size_bytes
            if step_bytes >= STEP_BYTES:
                step_bytes = 0
                yield Pause.STEP


def message_bytes(record: Record) -> int:
    """Return an upper bound for the size of a record as a message."""
    size_bytes = _RECORD_OVERHEAD_BYTES + len(record.key or b"") + len(record.value or b"")
    for key, value in record.headers:
        size_bytes += _RECORD_OVERHEAD_BYTES + len(key.encode()) + len(value or b"")
    return size_bytes
