"""The records in ``PubSub``'s messages: reads those of requests, and writes those of responses.

A response is written as bytes, because setting the fields of a message takes several times as long.
Concatenated protobuf messages are read as one, so the caller adds the response's other fields. The
field numbers here are those of ``pubsub.proto``, and a test compares the two.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from librt.strings import BytesWriter
from mypy_extensions import i64

from ottla.cluster.api.publish import PUBLISH_HEADERS_MAX, RecordToPublish
from ottla.common.record.packed import PackedRecords
from ottla.common.record.reader import RecordParser
from ottla.common.record.varint import unsigned_bytes, write_unsigned
from ottla.v1 import types_pb2

# A tag is a field's number times eight, plus two if a length follows.
_RECORDS: Final = 1 << 3 | 2
_KEY: Final = 1 << 3 | 2
_VALUE: Final = 2 << 3 | 2
_HEADER: Final = 3 << 3 | 2
_TIMESTAMP: Final = 4 << 3
_OFFSET: Final = 5 << 3
_PARTITION: Final = 6 << 3
_ACK_ID: Final = 7 << 3 | 2
_DELIVERY_COUNT: Final = 8 << 3
_PUBLISHED_PARTITION: Final = 1 << 3
_PUBLISHED_OFFSET: Final = 2 << 3

_HEADERS_MAX: Final[int] = PUBLISH_HEADERS_MAX


def records_in(records: Iterable[types_pb2.Record]) -> Iterator[RecordToPublish]:
    """Convert the records of a request, one at a time."""
    for record in records:
        key: bytes = record.key
        value: bytes = record.value
        yield RecordToPublish(
            key if len(key) or record.HasField("key") else None,
            value if len(value) or record.HasField("value") else None,
            _headers_in(record),
            record.timestamp_ms if record.HasField("timestamp_ms") else None,
        )


def _headers_in(record: types_pb2.Record) -> list[tuple[str, bytes | None]]:
    given = record.headers
    headers: list[tuple[str, bytes | None]] = []
    # One more than the limit is enough for the service to reject the record.
    for index in range(min(len(given), _HEADERS_MAX + 1)):
        header = given[index]
        value: bytes = header.value
        headers.append((header.key, value if len(value) or header.HasField("value") else None))
    return headers


def published_records(positions: list[tuple[int, int]]) -> bytes:
    """Return a ``PublishResponse`` with only these partitions and offsets."""
    output = BytesWriter()
    for partition, offset in positions:
        _write_number(output, _RECORDS, _number_bytes(partition) + _number_bytes(offset))
        _write_number(output, _PUBLISHED_PARTITION, partition)
        _write_number(output, _PUBLISHED_OFFSET, offset)
    return output.getvalue()


def received_records(
    records: PackedRecords, partition: i64, delivery_count: i64, ack_ids: Iterator[str] | None
) -> bytes:
    """Return a ``SubscribeResponse`` with only these records; ``ack_ids`` are for a group."""
    output, parser = BytesWriter(), RecordParser(records.content)
    for index in range(len(records)):
        parser.parse(parser.end)
        key, value, headers = parser.key(), parser.value(), _encoded_headers(parser)
        offset, timestamp_ms = records.offsets[index], records.timestamps_ms[index]
        ack_id = None if ack_ids is None else next(ack_ids).encode()
        size_bytes = _content_bytes(key) + _content_bytes(value) + len(headers)
        size_bytes += _number_bytes(timestamp_ms) + _number_bytes(offset) + _number_bytes(partition)
        size_bytes += _content_bytes(ack_id) + (
            _number_bytes(delivery_count) if delivery_count else 0
        )
        _write_number(output, _RECORDS, size_bytes)
        _write_content(output, _KEY, key)
        _write_content(output, _VALUE, value)
        output.write(headers)
        _write_number(output, _TIMESTAMP, timestamp_ms)
        _write_number(output, _OFFSET, offset)
        _write_number(output, _PARTITION, partition)
        _write_content(output, _ACK_ID, ack_id)
        if delivery_count:
            _write_number(output, _DELIVERY_COUNT, delivery_count)
    return output.getvalue()


def _encoded_headers(parser: RecordParser) -> bytes:
    if not parser.has_headers():
        return b""
    output = BytesWriter()
    for name, value in parser.headers():
        encoded_name = name.encode()
        _write_number(output, _HEADER, _content_bytes(encoded_name) + _content_bytes(value))
        _write_content(output, _KEY, encoded_name)
        _write_content(output, _VALUE, value)
    return output.getvalue()


def _number_bytes(number: i64) -> i64:
    return 1 + unsigned_bytes(number)


def _write_number(output: BytesWriter, tag: int, number: i64) -> None:
    output.append(tag)
    write_unsigned(output, number)


def _content_bytes(content: bytes | None) -> i64:
    return 0 if content is None else _number_bytes(len(content)) + len(content)


def _write_content(output: BytesWriter, tag: int, content: bytes | None) -> None:
    if content is not None:
        _write_number(output, tag, len(content))
        output.write(content)
