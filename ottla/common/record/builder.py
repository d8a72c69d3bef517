"""The one writer of the record format, which ``reader.py`` describes.

A batch is filled record by record, because a producer's accumulator must know after each record
whether the next one fits. The size is exact, not an estimate: the batch never exceeds
``size_bytes_max`` unless a single record does.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from librt.strings import BytesWriter
from mypy_extensions import i64

from ottla.common.record.batch import (
    BASE_BYTES,
    CHECKED,
    HEADER,
    HEADER_BYTES,
    MAGIC,
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    TRANSACTIONAL_BIT,
)
from ottla.common.record.checksum import crc32c
from ottla.common.record.compression import Codec, compress
from ottla.common.record.varint import (
    VARINT_BYTES_MAX,
    VARLONG_BYTES_MAX,
    signed_bytes,
    write_signed,
)
from ottla.model.errors import InvalidTimestampError, MessageTooLargeError
from ottla.model.ids import NO_PRODUCER_ID, NO_TIMESTAMP_MS
from ottla.model.limits import BATCH_BYTES_MAX, RECORDS_PER_BATCH_MAX

Headers = Sequence[tuple[str, bytes | None]]

EncodedRecord = tuple[bytes, int]
"""A record whose batch is not known yet: the result of :func:`encode_fields`, and its timestamp."""

_NO_LEADER_EPOCH: Final = -1
_NULL: Final = -1
_TIMESTAMP_END_MS: Final[int] = 2**63
_NO_TIMESTAMP_MS: Final[int] = NO_TIMESTAMP_MS
_BATCH_BYTES_MAX: Final[int] = BATCH_BYTES_MAX
_RECORDS_MAX: Final[int] = RECORDS_PER_BATCH_MAX
PREFIX_BYTES_MAX: Final = (
    VARINT_BYTES_MAX  # length of the record
    + 1  # attributes
    + VARLONG_BYTES_MAX  # timestamp delta
    + VARINT_BYTES_MAX  # offset delta
)
"""What precedes a record's fields in a batch."""
_RECORD_OVERHEAD_BYTES_MAX: Final = PREFIX_BYTES_MAX + 3 * VARINT_BYTES_MAX
"""With the lengths of key and value, and the number of headers."""


class BatchBuilder:
    """Fills one batch.

    Args:
        codec: how to compress the records. A batch that does not become smaller is sent plain, so
            that compression never makes it pass ``size_bytes_max``.
        producer_id: of an idempotent producer, with its ``producer_epoch`` and the sequence
            number of the first record (KIP-98).
        producer_epoch: see ``producer_id``.
        base_sequence: see ``producer_id``.
        is_transactional: whether the batch belongs to a transaction.
        size_bytes_max: what the batch may grow to before compression, header included. A single
            record may be larger, up to ``BATCH_BYTES_MAX``.
    """

    def __init__(
        self,
        codec: Codec = Codec.NONE,
        *,
        producer_id: int = NO_PRODUCER_ID,
        producer_epoch: int = NO_PRODUCER_EPOCH,
        base_sequence: int = NO_SEQUENCE,
        is_transactional: bool = False,
        size_bytes_max: int = BATCH_BYTES_MAX,
    ) -> None:
        assert not is_transactional or producer_id >= 0, "a transaction has a producer"
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.base_sequence = base_sequence
        self.size_bytes_max = min(size_bytes_max, _BATCH_BYTES_MAX)
        self.record_count = 0
        self.size_bytes: int = HEADER_BYTES
        self._codec = codec
        self._transactional_bit: int = TRANSACTIONAL_BIT if is_transactional else 0
        self._records = BytesWriter()
        self._base_timestamp_ms = _NO_TIMESTAMP_MS
        self._max_timestamp_ms = _NO_TIMESTAMP_MS

    def try_append(
        self, *, key: bytes | None, value: bytes | None, headers: Headers = (), timestamp_ms: int
    ) -> int | None:
        """Append a record if it fits; return its offset relative to the batch, else ``None``.

        The first record always fits, up to ``BATCH_BYTES_MAX``.

        Raises:
            InvalidTimestampError: the timestamp is below -1 (which means "none") or so far from
                the first one that 64 bits do not hold the difference.
            MessageTooLargeError: the record is the first and larger than ``BATCH_BYTES_MAX``.
        """
        if not self._begin_record(_fields_bytes(key, value, headers), timestamp_ms):
            return None
        _write_fields(self._records, key, value, headers)
        return self.record_count - 1

    def append(
        self, *, key: bytes | None, value: bytes | None, headers: Headers = (), timestamp_ms: int
    ) -> int:
        """Append a record that must fit; return its offset relative to the batch.

        Raises:
            InvalidTimestampError: as :meth:`try_append`.
            MessageTooLargeError: the batch would grow past ``size_bytes_max``.
        """
        offset_delta = self.try_append(
            key=key, value=value, headers=headers, timestamp_ms=timestamp_ms
        )
        if offset_delta is None:
            raise self._no_space(size_upper_bound(key, value, headers) - HEADER_BYTES)
        return offset_delta

    def extend(self, records: Iterable[EncodedRecord]) -> None:
        """Append encoded records that must fit; raises as :meth:`append`."""
        for fields, timestamp_ms in records:
            if not self._begin_record(len(fields), timestamp_ms):
                raise self._no_space(PREFIX_BYTES_MAX + len(fields))
            self._records.write(fields)

    def build(self) -> bytes:
        """Assemble the batch, with base offset 0 and no leader epoch: the leader fills those in.

        May be called again; the builder is left as it was. At least one record must be there.
        """
        assert self.record_count > 0, "an empty batch cannot be sent"
        codec = self._codec
        records = self._records.getvalue()
        if codec is not Codec.NONE:
            compressed = compress(codec, records)
            if len(compressed) < len(records):
                records = compressed
            else:
                codec = Codec.NONE
        checked = (
            codec | self._transactional_bit,
            self.record_count - 1,
            self._base_timestamp_ms,
            self._max_timestamp_ms,
            self.producer_id,
            self.producer_epoch,
            self.base_sequence,
            self.record_count,
        )
        crc = crc32c(records, crc32c(CHECKED.pack(*checked)))
        length = HEADER_BYTES - BASE_BYTES + len(records)
        header: bytes = HEADER.pack(0, length, _NO_LEADER_EPOCH, MAGIC, crc, *checked)
        return header + records

    def _begin_record(self, fields_bytes: i64, timestamp_ms: int) -> bool:
        """If a record fits, count it and write what precedes its fields; else change nothing."""
        count = self.record_count
        base_timestamp_ms = self._base_timestamp_ms if count else timestamp_ms
        delta_ms = timestamp_ms - base_timestamp_ms
        if timestamp_ms < _NO_TIMESTAMP_MS or max(timestamp_ms, delta_ms) >= _TIMESTAMP_END_MS:
            raise InvalidTimestampError(
                f"timestamp {timestamp_ms} is invalid in a batch with base timestamp "
                f"{base_timestamp_ms}: specify milliseconds since 1970, or -1 for none"
            )
        length = _length(delta_ms, count, fields_bytes)
        record_bytes: int = signed_bytes(length) + length
        size_bytes = self.size_bytes + record_bytes
        if count and (size_bytes > self.size_bytes_max or count >= _RECORDS_MAX):
            return False
        if size_bytes > _BATCH_BYTES_MAX:
            raise MessageTooLargeError(
                f"the record needs a batch of {size_bytes} bytes; the limit is {_BATCH_BYTES_MAX}"
            )
        write_prefix(self._records, delta_ms, count, fields_bytes)
        self._base_timestamp_ms = base_timestamp_ms
        self._max_timestamp_ms = max(self._max_timestamp_ms, timestamp_ms)
        self.size_bytes, self.record_count = size_bytes, count + 1
        return True

    def _no_space(self, record_bytes: int) -> MessageTooLargeError:
        return MessageTooLargeError(
            f"a batch of {self.record_count} records and {self.size_bytes} bytes has no space "
            f"for a record of {record_bytes} bytes: the limits are {RECORDS_PER_BATCH_MAX} "
            f"records and {self.size_bytes_max} bytes"
        )


def encode_fields(key: bytes | None, value: bytes | None, headers: Headers = ()) -> bytes:
    """Return the part of a record that is the same at any place in any batch."""
    output = BytesWriter()
    _write_fields(output, key, value, headers)
    return output.getvalue()


def size_upper_bound(key: bytes | None, value: bytes | None, headers: Headers = ()) -> int:
    """Return what an uncompressed batch with only this record takes, at most, header included."""
    size_bytes: int = (
        HEADER_BYTES + _RECORD_OVERHEAD_BYTES_MAX + len(key or b"") + len(value or b"")
    )
    for name, content in headers:
        size_bytes += 2 * VARINT_BYTES_MAX + len(name.encode()) + len(content or b"")
    return size_bytes


def write_prefix(output: BytesWriter, delta_ms: i64, offset_delta: i64, fields_bytes: i64) -> None:
    """Write the part of a record that precedes its fields."""
    write_signed(output, _length(delta_ms, offset_delta, fields_bytes))
    output.append(0)  # attributes
    write_signed(output, delta_ms)
    write_signed(output, offset_delta)


def _length(delta_ms: i64, offset_delta: i64, fields_bytes: i64) -> i64:
    return 1 + signed_bytes(delta_ms) + signed_bytes(offset_delta) + fields_bytes


def _fields_bytes(key: bytes | None, value: bytes | None, headers: Headers) -> i64:
    size_bytes = _field_bytes(key) + _field_bytes(value) + signed_bytes(len(headers))
    if headers:
        for name, content in headers:
            size_bytes += _field_bytes(name.encode()) + _field_bytes(content)
    return size_bytes


def _write_fields(
    output: BytesWriter, key: bytes | None, value: bytes | None, headers: Headers
) -> None:
    _write_field(output, key)
    _write_field(output, value)
    write_signed(output, len(headers))
    if headers:
        for name, content in headers:
            _write_field(output, name.encode())
            _write_field(output, content)


def _field_bytes(content: bytes | None) -> i64:
    return 1 if content is None else signed_bytes(len(content)) + len(content)


def _write_field(output: BytesWriter, content: bytes | None) -> None:
    if content is None:
        write_signed(output, _NULL)
    else:
        write_signed(output, len(content))
        output.write(content)
