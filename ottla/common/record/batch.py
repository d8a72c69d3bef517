"""A record batch as the broker sees it: a header of 61 bytes, and opaque records.

The batch is the unit of everything: what a producer sends, what a segment holds, what followers
and consumers fetch. The layout is Kafka's record batch, version 2, big-endian:

    position  bytes  field                     position  bytes  field
           0      8  base offset                     27      8  base timestamp
           8      4  length of what follows          35      8  max timestamp
          12      4  partition leader epoch          43      8  producer id
          16      1  magic = 2                       51      2  producer epoch
          17      4  CRC-32C of bytes 21 onwards     53      4  base sequence
          21      2  attributes                      57      4  record count
          23      4  last offset delta               61      -  records, perhaps compressed

The checksum begins at the attributes. So the leader can write base offset and leader epoch, which
only it knows, into a batch that passes through, and the producer's checksum still guards the
records all the way to the consumer. :func:`restamped` does that; code that changes anything else
must make a new checksum, as :func:`with_log_append_time` does.

Nothing here reads past the header; :mod:`ottla.common.record.reader` does.
"""

from collections.abc import Iterator
from enum import IntEnum
from struct import Struct
from struct import error as StructError  # noqa: N812 -- it is an exception
from typing import Final

import msgspec
from msgspec.structs import astuple

from ottla.common.record.checksum import crc32c
from ottla.common.record.compression import Buffer, Codec
from ottla.model.errors import CorruptMessageError, InvalidRequestError, UnsupportedCompressionError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.limits import BATCHES_PER_REQUEST_MAX, SEQUENCE_MAX
from ottla.model.replacing import replace

HEADER_BYTES: Final = 61
MAGIC: Final = 2
MAGIC_POSITION: Final = 16

BASE_BYTES: Final = 12
"""Base offset and length: what the length field does not count."""
STAMPED_BYTES: Final = 16
"""Up to and including the leader epoch: what re-stamping replaces."""
CHECKED_FROM: Final = 21
"""Where the bytes begin that the checksum covers."""

CODEC_MASK: Final = 0x07
LOG_APPEND_TIME_BIT: Final = 0x08
TRANSACTIONAL_BIT: Final = 0x10
CONTROL_BIT: Final = 0x20
DELETE_HORIZON_BIT: Final = 0x40

NO_PRODUCER_EPOCH: Final = -1
NO_SEQUENCE: Final = -1

HEADER: Final = Struct(">qiibIhiqqqhii")
STAMPED: Final = Struct(">qii")
CHECKED: Final = Struct(">hiqqqhii")
"""The header from the attributes on."""
_OUTLINE: Final = Struct(">qiibI2xi")
"""Base offset, length, leader epoch, magic, checksum and last offset delta."""
_CODECS: Final = tuple(sorted(Codec))


class TimestampType(IntEnum):
    """Who stamps a record: its producer, or the broker when it appends it."""

    CREATE_TIME = 0
    LOG_APPEND_TIME = 1


class BatchHeader(msgspec.Struct, frozen=True, gc=False):
    """The fields of a header, as they stand in the batch."""

    base_offset: int
    batch_length: int
    partition_leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    record_count: int

    @property
    def size_bytes(self) -> int:
        """The whole batch, header included."""
        return BASE_BYTES + self.batch_length

    @property
    def last_offset(self) -> int:
        """The offset of the last record, even if compaction has since removed it."""
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        """Where the next batch begins: the exclusive end of this one."""
        return self.base_offset + self.last_offset_delta + 1

    @property
    def codec(self) -> Codec:
        """How the records are compressed; :exc:`UnsupportedCompressionError` if it is unknown."""
        number = self.attributes & CODEC_MASK
        if number > Codec.ZSTD:
            raise UnsupportedCompressionError(
                f"the batch at offset {self.base_offset} has the unknown codec {number}; valid are "
                f"0 to {Codec.ZSTD:d} (none, gzip, snappy, lz4, zstd)"
            )
        return _CODECS[number]

    @property
    def timestamp_type(self) -> TimestampType:
        """Whether the records carry their own timestamps or all have ``max_timestamp``."""
        if self.attributes & LOG_APPEND_TIME_BIT:
            return TimestampType.LOG_APPEND_TIME
        return TimestampType.CREATE_TIME

    @property
    def is_transactional(self) -> bool:
        """Whether the batch is part of a transaction, or ends one."""
        return bool(self.attributes & TRANSACTIONAL_BIT)

    @property
    def is_control(self) -> bool:
        """Whether its one record is a transaction marker, which consumers do not see."""
        return bool(self.attributes & CONTROL_BIT)

    @property
    def has_delete_horizon(self) -> bool:
        """Whether ``base_timestamp`` says when compaction may drop the tombstones (KIP-534)."""
        return bool(self.attributes & DELETE_HORIZON_BIT)

    @property
    def newest_record_ms(self) -> int:
        """The largest timestamp of its records; -1 if it has none, as compaction may leave it."""
        return self.max_timestamp if self.record_count else NO_TIMESTAMP_MS

    @property
    def has_producer(self) -> bool:
        """Whether an idempotent producer numbered the batch."""
        return self.producer_id >= 0

    @property
    def last_sequence(self) -> int:
        """The sequence number of the last record, which wraps from 2147483647 to 0; -1 if none."""
        if self.base_sequence < 0:
            return NO_SEQUENCE
        return (self.base_sequence + self.last_offset_delta) & SEQUENCE_MAX


class RecordBatch(msgspec.Struct, frozen=True, eq=False):
    """One whole batch: its header, read once, and a view of exactly its bytes."""

    header: BatchHeader
    view: memoryview

    @classmethod
    def of(cls, header: BatchHeader, view: memoryview) -> RecordBatch:
        """Pair a header with its bytes, which were not taken apart by this module."""
        assert BASE_BYTES + header.batch_length == view.nbytes, (header, view.nbytes)
        return cls(header, view)

    @classmethod
    def at(cls, buffer: Buffer, position: int = 0) -> RecordBatch:
        """Take the batch that begins at ``position``, without copying.

        Raises:
            CorruptMessageError: no whole batch of version 2 is there.
        """
        view = memoryview(buffer)
        size_bytes = view.nbytes
        if position + HEADER_BYTES <= size_bytes:
            header = BatchHeader(*HEADER.unpack_from(view, position))
            end = position + BASE_BYTES + header.batch_length
            if header.magic == MAGIC and position + HEADER_BYTES <= end <= size_bytes:
                return cls(header, view[position:end] if position or end < size_bytes else view)
        raise _not_whole(view, position)

    @property
    def records(self) -> memoryview:
        """What follows the header: the records, perhaps compressed."""
        return self.view[HEADER_BYTES:]

    def __repr__(self) -> str:
        header = self.header
        return (
            f"<RecordBatch [{header.base_offset},{header.last_offset}] epoch "
            f"{header.partition_leader_epoch} attributes {header.attributes:#x} "
            f"{header.record_count} records {header.size_bytes} bytes>"
        )


# --- Reading ----------------------------------------------------------------------


def read_header(buffer: Buffer, position: int = 0) -> BatchHeader:
    """Read the header of the batch that begins at ``position``; the rest need not be there.

    Raises:
        CorruptMessageError: fewer than 61 bytes are there, the magic is not 2, or the length is
            too small for a header.
    """
    assert position >= 0, position
    try:
        header = BatchHeader(*HEADER.unpack_from(buffer, position))
    except StructError:
        raise CorruptMessageError(
            f"{max(0, len(buffer) - position)} bytes at byte {position} is too short for a batch "
            f"header of {HEADER_BYTES}"
        ) from None
    if header.magic != MAGIC:
        raise CorruptMessageError(
            f"the batch at byte {position} has magic {header.magic}; only {MAGIC} is supported"
        )
    if header.batch_length < HEADER_BYTES - BASE_BYTES:
        raise CorruptMessageError(
            f"the batch at byte {position} claims a length of {header.batch_length}; "
            f"a header alone takes {HEADER_BYTES - BASE_BYTES}"
        )
    return header


def split_batches(
    buffer: Buffer, *, check: bool = False, count_max: int | None = None
) -> list[RecordBatch]:
    """Take ``buffer`` apart into the batches that it holds, without copying.

    Raises:
        CorruptMessageError: something in it is not a whole batch; the message says at which byte.
            With ``check``, also if a batch does not match its checksum.
        InvalidRequestError: it has more than the ``count_max`` batches that a request has left.
    """
    view = memoryview(buffer)
    position, size_bytes = 0, view.nbytes
    batches: list[RecordBatch] = []
    while position < size_bytes:
        if count_max is not None and len(batches) >= count_max:
            raise InvalidRequestError(
                f"the request has more than {BATCHES_PER_REQUEST_MAX} batches; send fewer at a time"
            )
        end = size_bytes + 1
        if position + HEADER_BYTES <= size_bytes:
            header = BatchHeader(*HEADER.unpack_from(view, position))
            end = position + BASE_BYTES + header.batch_length
        if not position + HEADER_BYTES <= end <= size_bytes or header.magic != MAGIC:
            raise _not_whole(view, position)
        if check and crc32c(view[position + CHECKED_FROM : end]) != header.crc:
            raise CorruptMessageError(
                f"the batch at offset {header.base_offset} does not match the checksum in its "
                "header"
            )
        batches.append(RecordBatch(header, view[position:end]))
        position = end
    return batches


def iterate_batches(buffer: Buffer) -> Iterator[RecordBatch]:
    """Yield the batches of :func:`split_batches` one at a time, for work that is done in slices."""
    view, position = memoryview(buffer), 0
    while position < len(view):
        batch = RecordBatch.at(view, position)
        position += len(batch.view)
        yield batch


def _not_whole(view: memoryview, position: int) -> CorruptMessageError:
    """Return why no whole batch begins at ``position``."""
    try:
        size_bytes = read_header(view, position).size_bytes
    except CorruptMessageError as error:
        return error
    return CorruptMessageError(
        f"the batch at byte {position} is {size_bytes} bytes long, but only "
        f"{view.nbytes - position} remain"
    )


def crc_matches(batch: RecordBatch) -> bool:
    """Whether the checksum in the header is that of the bytes."""
    return crc32c(batch.view[CHECKED_FROM:]) == batch.header.crc


class SoundBatches(msgspec.Struct, frozen=True, gc=False):
    """Whole batches that have the right checksums, and whose offsets follow each other."""

    size_bytes: int
    next_offset: int
    count: int = 0
    has_empty_batches: bool = False
    """False if all of them have records."""
    leader_epoch: int | None = None
    """``None`` if their epochs differ."""

    def followed_by(self, later: SoundBatches) -> SoundBatches:
        """Return these together with the batches that come directly after them."""
        if not self.count:
            return later
        return SoundBatches(
            self.size_bytes + later.size_bytes,
            later.next_offset,
            self.count + later.count,
            self.has_empty_batches or later.has_empty_batches,
            self.leader_epoch if self.leader_epoch == later.leader_epoch else None,
        )


def sound_prefix(
    buffer: Buffer, *, base_offset: int, end_offset: int, batches_max: int
) -> SoundBatches:
    """Return the sound batches that ``buffer`` begins with, from ``base_offset`` on.

    They are at most ``batches_max``, and end at or before ``end_offset``.
    """
    view = memoryview(buffer)
    size = len(view)
    position, next_offset, count, has_empty, common_epoch = 0, base_offset, 0, False, None
    while count < batches_max and (records_at := position + HEADER_BYTES) <= size:
        base, length, epoch, magic, crc, last_delta = _OUTLINE.unpack_from(view, position)
        end = position + BASE_BYTES + length
        if not records_at < end <= size:
            if records_at != end:
                break
            has_empty = True
        if (
            base != next_offset
            or magic != MAGIC
            or base + last_delta >= end_offset
            or crc32c(view[position + CHECKED_FROM : end]) != crc
        ):
            break
        if epoch != common_epoch:
            common_epoch = None if position else epoch
        position, next_offset, count = end, base + last_delta + 1, count + 1
    return SoundBatches(position, next_offset, count, has_empty, common_epoch)


def without_inner_empty_batches(buffer: Buffer) -> Buffer:
    """Return sound batches without those that have no records, except for the last one.

    That one tells a reader where to go on. Some clients fail on two empty batches in a row.
    """
    view = memoryview(buffer)
    size = len(view)
    runs: list[memoryview] = []
    start = position = 0
    while position < size:
        end = position + BASE_BYTES + _OUTLINE.unpack_from(view, position)[1]
        if end == position + HEADER_BYTES and end < size:
            runs.append(view[start:position])
            start = end
        position = end
    return b"".join([*runs, view[start:]]) if runs else buffer


# --- Writing into the header --------------------------------------------------------


def restamped(
    batch: RecordBatch, *, base_offset: int, leader_epoch: int
) -> tuple[bytes, memoryview]:
    """Give the batch its place in the log: sixteen new bytes, and a view of all the others.

    Made for a gathering write, so that the records are never copied. The checksum stays valid.
    """
    stamp = STAMPED.pack(base_offset, batch.header.batch_length, leader_epoch)
    return stamp, batch.view[STAMPED_BYTES:]


def with_log_append_time(batch: RecordBatch, *, now_ms: int) -> RecordBatch:
    """Copy the batch as one that the broker stamped at ``now_ms``.

    Every record then has that timestamp, which stands in the header as the maximum; what the
    records say themselves is left as it was and no longer counts (KIP-32).
    """
    header = batch.header
    return with_header(
        replace(header, attributes=header.attributes | LOG_APPEND_TIME_BIT, max_timestamp=now_ms),
        batch.records,
    )


def with_header(header: BatchHeader, records: Buffer) -> RecordBatch:
    """Assemble a batch from header fields and record bytes, with the right length and checksum."""
    checked = CHECKED.pack(*astuple(header)[5:])
    crc = crc32c(records, crc32c(checked))
    header = replace(
        header, batch_length=HEADER_BYTES - BASE_BYTES + len(records), magic=MAGIC, crc=crc
    )
    return RecordBatch.of(header, memoryview(b"".join((HEADER.pack(*astuple(header)), records))))
