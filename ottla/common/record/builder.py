"""Make a record batch out of keys, values and headers.

A batch is filled record by record, because a producer's accumulator must know after each record
whether the next one fits. The size is exact, not an estimate: the batch never exceeds
``size_bytes_max`` unless a single record does.

The design is for speed. The fields around a record's key and value are nearly always numbers below
8192, which are precomputed in :data:`~ottla.common.record.varint.SMALL_ENCODED`. The pieces are
collected in a list by reference, and joined once at the end. Unusual records (headers, a null
value, a timestamp before the first or long after it, large numbers) take the general path.
"""

from collections.abc import Iterable, Sequence
from typing import Final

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
from ottla.common.record.varint import SMALL_ENCODED, VARINT_BYTES_MAX, VARLONG_BYTES_MAX, encode
from ottla.model.errors import InvalidTimestampError, MessageTooLargeError
from ottla.model.ids import NO_PRODUCER_ID, NO_TIMESTAMP_MS
from ottla.model.limits import BATCH_BYTES_MAX, RECORDS_PER_BATCH_MAX

Headers = Sequence[tuple[str, bytes | None]]

EncodedRecord = tuple[bytes, int]
"""A record whose batch is not known yet: the result of :func:`encode_fields`, and its timestamp."""

_NO_LEADER_EPOCH: Final = -1
_ATTRIBUTES: Final = b"\x00"
_NULL: Final = encode(-1)
_NO_HEADERS: Final = encode(0)
_NULL_BYTES: Final = len(_NULL)
_NO_HEADERS_BYTES: Final = len(_NO_HEADERS)
_SMALL: Final = len(SMALL_ENCODED)
_SMALL_CONTENT: Final = _SMALL - 32
"""Key and value of fewer bytes together, and the length of the whole record is in the table: what
is around them (attributes, two deltas, two lengths, header count) takes 18 bytes at most."""
_TIMESTAMP_END_MS: Final = 2**63
PREFIX_BYTES_MAX: Final = (
    VARINT_BYTES_MAX  # length of the record
    + len(_ATTRIBUTES)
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

    __slots__ = (
        "_base_timestamp_ms",
        "_codec",
        "_max_timestamp_ms",
        "_parts",
        "_stamp",
        "_timestamp_ms",
        "_transactional_bit",
        "base_sequence",
        "producer_epoch",
        "producer_id",
        "record_count",
        "size_bytes",
        "size_bytes_max",
    )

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
        self.size_bytes_max = min(size_bytes_max, BATCH_BYTES_MAX)
        self.record_count = 0
        self.size_bytes = HEADER_BYTES
        self._codec = codec
        self._transactional_bit = TRANSACTIONAL_BIT if is_transactional else 0
        self._parts: list[bytes] = []
        self._base_timestamp_ms = NO_TIMESTAMP_MS
        self._max_timestamp_ms = NO_TIMESTAMP_MS
        self._timestamp_ms: int | None = None
        self._stamp = b""

    def try_append(
        self, *, key: bytes | None, value: bytes | None, headers: Headers = (), timestamp_ms: int
    ) -> int | None:
        """Append a record if it fits; return its offset relative to the batch, else ``None``.

        The first record always fits, up to ``BATCH_BYTES_MAX``. Nothing is copied until
        :meth:`build`.

        Raises:
            InvalidTimestampError: the timestamp is below -1 (which means "none") or so far from
                the first one that 64 bits do not hold the difference.
            MessageTooLargeError: the record is the first and larger than ``BATCH_BYTES_MAX``.
        """
        count = self.record_count
        if headers or value is None or count >= _SMALL:
            return self._try_append_any(key, value, headers, timestamp_ms)
        value_bytes = len(value)
        content_bytes = value_bytes if key is None else len(key) + value_bytes
        if content_bytes >= _SMALL_CONTENT:
            return self._try_append_any(key, value, headers, timestamp_ms)
        is_new_timestamp = timestamp_ms != self._timestamp_ms
        if is_new_timestamp:
            delta_ms = timestamp_ms - self._base_timestamp_ms if count else 0
            if not (0 <= delta_ms < _SMALL and 0 <= timestamp_ms < _TIMESTAMP_END_MS):
                return self._try_append_any(key, value, headers, timestamp_ms)
            stamp = _ATTRIBUTES + SMALL_ENCODED[delta_ms]
        else:
            stamp = self._stamp
        offset_delta = SMALL_ENCODED[count]
        value_length = SMALL_ENCODED[value_bytes]
        body_bytes = content_bytes + len(stamp) + len(offset_delta) + len(value_length)
        parts: tuple[bytes, ...]
        if key is None:
            body_bytes += _NULL_BYTES + _NO_HEADERS_BYTES
            length = SMALL_ENCODED[body_bytes]
            parts = (length, stamp, offset_delta, _NULL, value_length, value, _NO_HEADERS)
        else:
            key_length = SMALL_ENCODED[len(key)]
            body_bytes += len(key_length) + _NO_HEADERS_BYTES
            length = SMALL_ENCODED[body_bytes]
            parts = (length, stamp, offset_delta, key_length, key, value_length, value, _NO_HEADERS)
        size_bytes = self.size_bytes + len(length) + body_bytes
        if size_bytes > self.size_bytes_max and count:
            return None
        if is_new_timestamp:
            self._note_timestamp(timestamp_ms, stamp)
        self._parts += parts
        self.size_bytes = size_bytes
        self.record_count = count + 1
        return count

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
        append = self._try_append_fields
        for fields, timestamp_ms in records:
            if append((fields,), len(fields), timestamp_ms) is None:
                raise self._no_space(PREFIX_BYTES_MAX + len(fields))

    def build(self) -> bytes:
        """Assemble the batch, with base offset 0 and no leader epoch: the leader fills those in.

        May be called again; the builder is left as it was. At least one record must be there.
        """
        assert self.record_count > 0, "an empty batch cannot be sent"
        codec = self._codec
        records = b"".join(self._parts)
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
        return HEADER.pack(0, length, _NO_LEADER_EPOCH, MAGIC, crc, *checked) + records

    def _note_timestamp(self, timestamp_ms: int, stamp: bytes) -> None:
        """Remember the timestamp of the record that is being appended, and its encoding."""
        self._stamp = stamp
        self._timestamp_ms = timestamp_ms
        if not self.record_count:
            self._base_timestamp_ms = timestamp_ms
        self._max_timestamp_ms = max(self._max_timestamp_ms, timestamp_ms)

    def _try_append_any(
        self, key: bytes | None, value: bytes | None, headers: Headers, timestamp_ms: int
    ) -> int | None:
        fields = _fields(key, value, headers)
        return self._try_append_fields(fields, sum(map(len, fields)), timestamp_ms)

    def _try_append_fields(
        self, fields: Sequence[bytes], fields_bytes: int, timestamp_ms: int
    ) -> int | None:
        """Append any record: nothing of the builder changes until it is known to fit."""
        count = self.record_count
        is_new_timestamp = timestamp_ms != self._timestamp_ms
        stamp = self._new_stamp(timestamp_ms) if is_new_timestamp else self._stamp
        offset_delta = encode(count)
        body_bytes = len(stamp) + len(offset_delta) + fields_bytes
        length = encode(body_bytes)
        size_bytes = self.size_bytes + len(length) + body_bytes
        if count and (size_bytes > self.size_bytes_max or count >= RECORDS_PER_BATCH_MAX):
            return None
        if size_bytes > BATCH_BYTES_MAX:
            raise MessageTooLargeError(
                f"the record needs a batch of {size_bytes} bytes; the limit is {BATCH_BYTES_MAX}"
            )
        if is_new_timestamp:
            self._note_timestamp(timestamp_ms, stamp)
        self._parts += (length, stamp, offset_delta)
        self._parts += fields
        self.size_bytes = size_bytes
        self.record_count = count + 1
        return count

    def _new_stamp(self, timestamp_ms: int) -> bytes:
        """Return the attributes and the timestamp delta of the next record."""
        base_timestamp_ms = self._base_timestamp_ms if self.record_count else timestamp_ms
        delta_ms = timestamp_ms - base_timestamp_ms
        if timestamp_ms < NO_TIMESTAMP_MS or max(timestamp_ms, delta_ms) >= _TIMESTAMP_END_MS:
            raise InvalidTimestampError(
                f"timestamp {timestamp_ms} is invalid in a batch with base timestamp "
                f"{base_timestamp_ms}: specify milliseconds since 1970, or -1 for none"
            )
        return _ATTRIBUTES + encode(delta_ms)

    def _no_space(self, record_bytes: int) -> MessageTooLargeError:
        return MessageTooLargeError(
            f"a batch of {self.record_count} records and {self.size_bytes} bytes has no space "
            f"for a record of {record_bytes} bytes: the limits are {RECORDS_PER_BATCH_MAX} "
            f"records and {self.size_bytes_max} bytes"
        )


def encode_fields(key: bytes | None, value: bytes | None, headers: Headers = ()) -> bytes:
    """Return the part of a record that is the same at any place in any batch."""
    return b"".join(_fields(key, value, headers))


def size_upper_bound(key: bytes | None, value: bytes | None, headers: Headers = ()) -> int:
    """Return what an uncompressed batch with only this record takes, at most, header included."""
    size_bytes = HEADER_BYTES + _RECORD_OVERHEAD_BYTES_MAX + len(key or b"") + len(value or b"")
    for name, content in headers:
        size_bytes += 2 * VARINT_BYTES_MAX + len(name.encode()) + len(content or b"")
    return size_bytes


def _fields(key: bytes | None, value: bytes | None, headers: Headers) -> list[bytes]:
    fields = [
        _NULL if key is None else encode(len(key)),
        key or b"",
        _NULL if value is None else encode(len(value)),
        value or b"",
        encode(len(headers)),
    ]
    for name, content in headers:
        encoded = name.encode()
        length = _NULL if content is None else encode(len(content))
        fields += (encode(len(encoded)), encoded, length, content or b"")
    return fields
