"""Validates a client's batch before the broker appends it.

:func:`check_client_batch` looks at the header, the checksum and the first bytes of the records, so
its cost is that of one pass over the bytes at memory speed. :func:`checked_records` decodes every
record, at about a microsecond each, so it is for those that need it:

* all batches of compacted topics, because every record must have a key, and of topics that require
  schema ids;
* batches for which :func:`need_records` says that the header cannot show whether the timestamps are
  allowed. That is the case if the header contradicts itself (some clients send -1 as the largest
  timestamp); if the first or largest timestamp is out of range, because Kafka reports the offending
  records; and if ``message.timestamp.before.max.ms`` is set and the batch has several records,
  because one of them may be older.

Afterwards the header's largest timestamp matches the records; lookup by time and retention rely on
it.

The checks are Kafka's, in Kafka's order: offset and size, then the checksum, then the header's
claims about the records. Ottla rejects four things that Kafka accepts, because each damages the log
beyond repair: more records than the bytes can hold (which would waste offsets); a producer id
without an epoch, and a transaction without a producer id (whose state could not be tracked); and
the delete horizon bit, which only compaction sets. ``partition_leader_epoch`` is ignored: clients
send arbitrary values, and the leader overwrites it.

These rules are for clients. What a follower fetches was checked by its leader.
"""

from collections.abc import Callable, Generator, Iterable, Sequence
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import (
    CHECKED_FROM,
    CODEC_MASK,
    HEADER_BYTES,
    BatchHeader,
    RecordBatch,
    TimestampType,
)
from ottla.common.record.builder import Headers
from ottla.common.record.checksum import crc32c
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.common.record.rewriting import with_max_timestamp
from ottla.common.record.varint import VARINT_BITS, VARINT_BYTES_MAX, read_signed
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    InvalidTimestampError,
    MessageTooLargeError,
    OttlaError,
    RecordListTooLargeError,
)
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.limits import RECORDS_PER_BATCH_MAX

RECORDS_BLAMED_MAX: Final = 10_000
"""Invalid records that the error for a rejected batch lists individually."""

_RECORD_BYTES_MIN: Final = 7
"""Length, attributes, two deltas, two lengths of null and a header count of zero."""
_LOG_APPEND_TIME: Final = TimestampType.LOG_APPEND_TIME
_FIELDS_PER_STEP: Final = 32
"""Records and headers: enough to make the reading of a clock after each step negligible."""

_FIRST_BYTES: Final = {
    Codec.GZIP: b"\x1f\x8b",
    Codec.LZ4: b"\x04\x22\x4d\x18",
    Codec.ZSTD: b"\x28\xb5\x2f\xfd",
}
"""What the output of a codec begins with; snappy's may begin with anything."""

RecordCheck = Callable[[bytes | None, bytes | None, Headers], InvalidRecordError | None]
"""Returns why a record with this key, value and headers is rejected."""


class AppendRules(Struct, frozen=True, kw_only=True):
    """The settings of a topic that decide which batches it takes."""

    max_message_bytes: int
    """``max.message.bytes``: the largest batch, compressed as it is, header included."""
    segment_bytes: int
    """``segment.bytes``: a batch never spans two segments."""
    timestamp_type: TimestampType
    """``message.timestamp.type``: with log append time, clients' timestamps do not matter."""
    timestamp_before_max_ms: int
    """``message.timestamp.before.max.ms``: how far in the past a timestamp may lie."""
    timestamp_after_max_ms: int
    """``message.timestamp.after.max.ms``: how far in the future a timestamp may lie."""


def check_client_batch(batch: RecordBatch, rules: AppendRules) -> None:
    """Return if the broker may append ``batch`` as far as that shows; raise and say why otherwise.

    Raises:
        InvalidRecordError: base offset, counts, producer fields or attributes are not possible for
            a client's batch.
        MessageTooLargeError: the batch is larger than ``max.message.bytes``.
        RecordListTooLargeError: the batch is larger than a segment may be.
        CorruptMessageError: the checksum is not that of the bytes.
        UnsupportedCompressionError: the codec does not exist.
        InvalidTimestampError: the client claims that the broker stamped the records.
    """
    # One pass without helper calls: this runs for every batch of every producer.
    header, view = batch.header, batch.view
    attributes, count = header.attributes, header.record_count
    if header.base_offset != 0:
        raise InvalidRecordError(
            f"the batch has base offset {header.base_offset}; send 0, the broker assigns offsets"
        )
    size_bytes = view.nbytes
    if size_bytes > rules.max_message_bytes or size_bytes > rules.segment_bytes:
        raise _too_large(size_bytes, rules)
    crc = crc32c(view[CHECKED_FROM:])
    if crc != header.crc:
        raise CorruptMessageError(
            f"the batch has checksum {crc:#010x}, but its header says {header.crc:#010x}: it was "
            "corrupted in transit; send it again"
        )
    if not 0 < count <= RECORDS_PER_BATCH_MAX or header.last_offset_delta != count - 1:
        raise _wrong_count(header)
    codec = header.codec if attributes & CODEC_MASK else None
    records_bytes = size_bytes - HEADER_BYTES
    if codec is None and count * _RECORD_BYTES_MIN > records_bytes:
        raise InvalidRecordError(
            f"the batch claims {count} records in {records_bytes} bytes; each takes at least "
            f"{_RECORD_BYTES_MIN}"
        )
    if attributes & ~CODEC_MASK:
        _check_attributes(header)
    if header.producer_id >= 0 and (header.base_sequence < 0 or header.producer_epoch < 0):
        raise InvalidRecordError(
            f"the batch has producer id {header.producer_id} but epoch {header.producer_epoch} and "
            f"base sequence {header.base_sequence}; neither may be negative"
        )
    # No consumer could get past records that do not begin as the header says.
    if codec is not None:
        _check_compressed_start(view, codec)
        return
    first_bytes = view[HEADER_BYTES : HEADER_BYTES + VARINT_BYTES_MAX].tobytes()
    length, start = read_signed(first_bytes, 0, VARINT_BITS)
    rest_bytes = records_bytes - start
    if (count == 1 and length != rest_bytes) or not 0 < length <= rest_bytes:
        raise InvalidRecordError(
            f"the first of {count} records claims {length} bytes, but only {rest_bytes} remain in "
            "the batch"
        )


def need_records(header: BatchHeader, rules: AppendRules, *, now_ms: int) -> bool:
    """Whether a batch must go through :func:`checked_records`; see the module."""
    if rules.timestamp_type is _LOG_APPEND_TIME:
        return False
    first_ms, largest_ms = header.base_timestamp, header.max_timestamp
    if header.record_count == 1:
        if largest_ms != first_ms:
            return True
    elif largest_ms < first_ms or (
        rules.timestamp_before_max_ms < now_ms and header.record_count > 1
    ):
        return True
    earliest_ms, latest_ms = _allowed_range(rules, now_ms)
    if earliest_ms <= first_ms and largest_ms <= latest_ms:
        return False
    return not (_is_in_range(first_ms, rules, now_ms) and _is_in_range(largest_ms, rules, now_ms))


def _is_in_range(timestamp_ms: int, rules: AppendRules, now_ms: int) -> bool:
    earliest_ms, latest_ms = _allowed_range(rules, now_ms)
    return earliest_ms <= timestamp_ms <= latest_ms or timestamp_ms == NO_TIMESTAMP_MS


def _allowed_range(rules: AppendRules, now_ms: int) -> tuple[int, int]:
    return now_ms - rules.timestamp_before_max_ms, now_ms + rules.timestamp_after_max_ms


def checked_records(
    batch: RecordBatch,
    rules: AppendRules,
    *,
    key_required: bool,
    times_ms: Sequence[int],
    check: RecordCheck | None = None,
) -> RecordBatch:
    """Check every record of a batch; return it with the largest of their timestamps in its header.

    Args:
        batch: what the client sent; its checksum is right.
        rules: the settings of the topic.
        key_required: whether the topic is compacted, so that a record without key has no meaning.
        times_ms: the times that it may be now, the most likely first. A timestamp is valid if one
            of them allows it, or if there are none.
        check: a further check of each record. The batch's error has the class of its first one.

    Raises:
        CorruptMessageError: the records do not decompress.
        InvalidRecordError: a record is malformed, their number is not what the header claims, or
            some have no key where they need one; the error has their indexes in the batch.
        InvalidTimestampError: some timestamps are too far from ``times_ms``; the error has their
            indexes, and those of records without key.
    """
    records = iterate_records(batch)
    return run_to_end(
        checking_records(
            batch, rules, records, key_required=key_required, times_ms=times_ms, check=check
        )
    )


def run_to_end(steps: Generator[None, None, RecordBatch]) -> RecordBatch:
    """Return the result of :func:`checking_records`, without pausing between its steps."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            checked: RecordBatch = end.value
            return checked


def checking_records(
    batch: RecordBatch,
    rules: AppendRules,
    records: Iterable[Record],
    *,
    key_required: bool,
    times_ms: Sequence[int],
    check: RecordCheck | None,
) -> Generator[None, None, RecordBatch]:
    """Do the work of :func:`checked_records` on the batch's ``records``, in short steps."""
    stamped_by_client = rules.timestamp_type is TimestampType.CREATE_TIME
    checks_times = stamped_by_client and bool(times_ms)
    earliest_ms, latest_ms = _allowed_range(rules, times_ms[0] if times_ms else 0)
    largest_ms = NO_TIMESTAMP_MS
    blamed: dict[int, str] = {}
    badly_stamped = False
    rejection: InvalidRecordError | None = None
    fields = 0
    for index, record in enumerate(records):
        fields += 1 + len(record.headers)
        if fields >= _FIELDS_PER_STEP:
            fields = 0
            yield
        timestamp_ms = record.timestamp_ms
        largest_ms = max(largest_ms, timestamp_ms)
        if key_required and record.key is None:
            reason = "it has no key, but the topic is compacted; give every record a key"
        elif (
            checks_times
            and not earliest_ms <= timestamp_ms <= latest_ms  # The usual case needs no call.
            and not any(_is_in_range(timestamp_ms, rules, each) for each in times_ms)
        ):
            badly_stamped, reason = True, f"its timestamp {timestamp_ms} is out of range"
        elif check is not None and (error := check(record.key, record.value, record.headers)):
            rejection, reason = rejection or error, str(error)
        else:
            continue
        if len(blamed) < RECORDS_BLAMED_MAX:
            blamed[index] = reason
    if badly_stamped:
        raise InvalidTimestampError(
            f"{_summary(blamed)}; the broker's clock and the topic's "
            "message.timestamp.before.max.ms and message.timestamp.after.max.ms allow "
            f"{max(0, earliest_ms)} to {latest_ms}",
            records=blamed,
        )
    if blamed:
        kind = InvalidRecordError if rejection is None else type(rejection)
        raise kind(_summary(blamed), records=blamed)
    return with_max_timestamp(batch, largest_ms) if stamped_by_client else batch


def _summary(blamed: dict[int, str]) -> str:
    index, reason = next(iter(blamed.items()))
    others = f" and {len(blamed) - 1} more" if len(blamed) > 1 else ""
    return f"record {index}{others} of the batch: {reason}"


def check_batch_size(size_bytes: int, rules: AppendRules) -> None:
    """Raise as :func:`check_client_batch` does for the size of a batch, before it is built."""
    if size_bytes > min(rules.max_message_bytes, rules.segment_bytes):
        raise _too_large(size_bytes, rules)


def _too_large(size_bytes: int, rules: AppendRules) -> OttlaError:
    if size_bytes > rules.max_message_bytes:
        return MessageTooLargeError(
            f"a batch of {size_bytes} bytes is larger than the topic's max.message.bytes of "
            f"{rules.max_message_bytes}; send smaller batches, or raise that setting"
        )
    return RecordListTooLargeError(
        f"a batch of {size_bytes} bytes is larger than the topic's segment.bytes of "
        f"{rules.segment_bytes}; send smaller batches, or raise that setting"
    )


def _wrong_count(header: BatchHeader) -> InvalidRecordError:
    count = header.record_count
    if not 0 < count <= RECORDS_PER_BATCH_MAX:
        return InvalidRecordError(
            f"the batch claims {count} records; send 1 to {RECORDS_PER_BATCH_MAX}"
        )
    return InvalidRecordError(
        f"the batch claims {count} records but a last offset delta of "
        f"{header.last_offset_delta} instead of {count - 1}"
    )


def _check_attributes(header: BatchHeader) -> None:
    if header.is_control:
        raise InvalidRecordError(
            "the batch is marked as a control batch; only brokers write transaction markers"
        )
    if header.has_delete_horizon:
        raise InvalidRecordError(
            "the batch is marked with a delete horizon; only compaction sets one"
        )
    if header.timestamp_type is TimestampType.LOG_APPEND_TIME:
        raise InvalidTimestampError(
            "the batch has the timestamp type LogAppendTime, which only brokers set; clients must "
            "send CreateTime"
        )
    if header.is_transactional and not header.has_producer:
        raise InvalidRecordError(
            f"the batch is transactional but its producer id is {header.producer_id}; request a "
            "producer id first"
        )


def _check_compressed_start(view: memoryview, codec: Codec) -> None:
    expected = _FIRST_BYTES.get(codec, b"")
    if view[HEADER_BYTES : HEADER_BYTES + len(expected)] != expected:
        raise InvalidRecordError(
            f"the batch is marked as compressed with {codec.name.lower()}, but its records are not "
            "in that format"
        )
