"""A broker appends what a client may send, and says exactly why it refuses anything else."""

import pytest

from ottla.common.record.batch import RecordBatch, TimestampType, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.validation import (
    AppendRules,
    check_client_batch,
    checked_records,
    need_records,
)
from ottla.common.record.varint import encode
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    InvalidTimestampError,
    MessageTooLargeError,
    RecordListTooLargeError,
    UnsupportedCompressionError,
)
from ottla.model.limits import RECORDS_PER_BATCH_MAX
from ottla.model.replacing import replace
from tests.support.batches import batch as raw_batch
from tests.support.outcomes import error_of

NOW_MS = 1_700_000_000_000
HOUR_MS = 3_600_000


def rules(
    *,
    max_message_bytes: int = 1_048_588,
    segment_bytes: int = 2**30,
    timestamp_type: TimestampType = TimestampType.CREATE_TIME,
    timestamp_before_max_ms: int = 2**63 - 1,
) -> AppendRules:
    return AppendRules(
        max_message_bytes=max_message_bytes,
        segment_bytes=segment_bytes,
        timestamp_type=timestamp_type,
        timestamp_before_max_ms=timestamp_before_max_ms,
        timestamp_after_max_ms=HOUR_MS,
    )


def batch(*, codec: Codec = Codec.NONE, **fields: int) -> RecordBatch:
    """Three records stamped now, then whatever of the header the test wants to be different."""
    values = b"a" * 50, b"b" * 50, b"c" * 50
    built = RecordBatch.at(raw_batch(*values, key=b"key", timestamp_ms=NOW_MS, codec=codec))
    return with_header(replace(built.header, **fields), built.records)


def stamped(*timestamps_ms: int) -> RecordBatch:
    builder = BatchBuilder()
    for timestamp_ms in timestamps_ms:
        builder.append(key=None, value=b"value", timestamp_ms=timestamp_ms)
    return RecordBatch.at(builder.build())


def check(sent: RecordBatch, topic: AppendRules | None = None) -> RecordBatch:
    """Take the batch as the broker does: its records are read only where that is needed."""
    topic = topic or rules()
    check_client_batch(sent, topic)
    if not need_records(sent.header, topic, now_ms=NOW_MS):
        return sent
    return checked_records(sent, topic, key_required=False, times_ms=[NOW_MS])


def claiming(sent: RecordBatch, **fields: int) -> RecordBatch:
    return with_header(replace(sent.header, **fields), sent.records)


# --- Taken --------------------------------------------------------------------------


@pytest.mark.parametrize("codec", Codec)
def test_a_plain_batch_is_taken(codec: Codec) -> None:
    assert error_of(check, batch(codec=codec)) is None


def test_an_idempotent_batch_is_taken() -> None:
    assert error_of(check, batch(producer_id=0, producer_epoch=0, base_sequence=0)) is None


def test_a_transactional_batch_is_taken() -> None:
    assert (
        error_of(check, batch(producer_id=0, producer_epoch=0, base_sequence=0, attributes=0x10))
        is None
    )


@pytest.mark.parametrize("epoch", [-1, 0, 7])
def test_the_leader_epoch_that_a_client_sends_does_not_matter(epoch: int) -> None:
    assert error_of(check, batch(partition_leader_epoch=epoch)) is None


# --- Refused ------------------------------------------------------------------------


@pytest.mark.parametrize("base_offset", [1, -1])
def test_a_base_offset_is_refused(base_offset: int) -> None:
    with pytest.raises(InvalidRecordError, match=f"base offset {base_offset}"):
        check(batch(base_offset=base_offset))


def test_a_batch_of_max_message_bytes_is_taken_and_one_byte_more_refused() -> None:
    sent = batch()
    size = len(sent.view)

    check(sent, rules(max_message_bytes=size))
    with pytest.raises(
        MessageTooLargeError, match=rf"{size} bytes.*max.message.bytes of {size - 1}"
    ):
        check(sent, rules(max_message_bytes=size - 1))


def test_a_batch_of_segment_bytes_is_taken_and_one_byte_more_refused() -> None:
    sent = batch()
    size = len(sent.view)

    check(sent, rules(segment_bytes=size))
    with pytest.raises(
        RecordListTooLargeError, match=rf"{size} bytes.*segment.bytes of {size - 1}"
    ):
        check(sent, rules(segment_bytes=size - 1))


def test_a_wrong_checksum_is_refused_with_both_checksums() -> None:
    sent = batch()
    damaged = bytearray(sent.view)
    damaged[-1] ^= 1

    with pytest.raises(CorruptMessageError, match=rf"has checksum.*{sent.header.crc:#010x}"):
        check(RecordBatch.at(damaged))


@pytest.mark.parametrize("count", [0, -1, RECORDS_PER_BATCH_MAX + 1])
def test_an_impossible_record_count_is_refused(count: int) -> None:
    with pytest.raises(InvalidRecordError, match=f"claims {count} records"):
        check(batch(record_count=count, last_offset_delta=count - 1))


@pytest.mark.parametrize("delta", [1, 3, -1])
def test_a_last_offset_delta_that_contradicts_the_count_is_refused(delta: int) -> None:
    with pytest.raises(InvalidRecordError, match=f"3 records but a last offset delta of {delta}"):
        check(batch(last_offset_delta=delta))


def test_more_records_than_the_bytes_can_hold_are_refused() -> None:
    smallest = BatchBuilder()
    for _ in range(10):
        smallest.append(key=None, value=None, timestamp_ms=NOW_MS)
    sent = RecordBatch.at(smallest.build())
    claiming = replace(sent.header, record_count=11, last_offset_delta=10)

    check(sent)
    with pytest.raises(InvalidRecordError, match="11 records in 70 bytes"):
        check(with_header(claiming, sent.records))


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.LZ4, Codec.ZSTD])
def test_records_that_are_not_compressed_as_the_header_says_are_refused(codec: Codec) -> None:
    with pytest.raises(InvalidRecordError, match=f"compressed with {codec.name.lower()}"):
        check(batch(attributes=codec))


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.LZ4, Codec.SNAPPY, Codec.ZSTD])
def test_compressed_records_that_the_header_calls_plain_are_refused(codec: Codec) -> None:
    with pytest.raises(InvalidRecordError):
        check(claiming(batch(codec=codec), attributes=0, record_count=1, last_offset_delta=0))


def test_one_record_claimed_where_there_are_two_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match="the first of 1 records"):
        check(claiming(stamped(NOW_MS, NOW_MS), record_count=1, last_offset_delta=0))


@pytest.mark.parametrize("codec", [5, 6, 7])
def test_a_codec_that_does_not_exist_is_refused(codec: int) -> None:
    with pytest.raises(UnsupportedCompressionError, match=f"codec {codec}"):
        check(batch(attributes=codec))


def test_a_control_batch_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match="control"):
        check(batch(attributes=0x20))


def test_a_delete_horizon_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match="delete horizon"):
        check(batch(attributes=0x40))


def test_a_producer_without_a_sequence_number_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match=r"producer id 7.*base sequence -1"):
        check(batch(producer_id=7, producer_epoch=0))


def test_a_producer_without_an_epoch_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match="producer id 7 but epoch -1"):
        check(batch(producer_id=7, base_sequence=0))


def test_a_transaction_without_a_producer_is_refused() -> None:
    with pytest.raises(InvalidRecordError, match=r"transactional.*producer id is -1"):
        check(batch(attributes=0x10))


# --- Timestamps ---------------------------------------------------------------------


@pytest.mark.parametrize("timestamp_type", TimestampType)
def test_a_client_cannot_claim_that_the_broker_stamped_its_records(
    timestamp_type: TimestampType,
) -> None:
    with pytest.raises(InvalidTimestampError, match="LogAppendTime"):
        check(batch(attributes=0x08), rules(timestamp_type=timestamp_type))


def test_the_future_ends_at_the_allowed_difference() -> None:
    check(stamped(NOW_MS, NOW_MS + HOUR_MS))
    with pytest.raises(InvalidTimestampError, match=f"record 1 .*{NOW_MS + HOUR_MS + 1}"):
        check(stamped(NOW_MS, NOW_MS + HOUR_MS + 1))


def test_the_past_ends_at_the_allowed_difference() -> None:
    short = rules(timestamp_before_max_ms=1000)

    check(stamped(NOW_MS - 1000), short)
    with pytest.raises(InvalidTimestampError, match=f"record 0 .*{NOW_MS - 1001}"):
        check(stamped(NOW_MS - 1001), short)


def test_any_past_is_allowed_by_default() -> None:
    assert error_of(check, stamped(0)) is None


def test_a_record_without_timestamp_is_taken() -> None:
    assert error_of(check, stamped(-1), rules(timestamp_before_max_ms=1000)) is None


def test_timestamps_do_not_matter_where_the_broker_stamps() -> None:
    assert (
        error_of(check, stamped(2**62), rules(timestamp_type=TimestampType.LOG_APPEND_TIME)) is None
    )


# --- Record by record ---------------------------------------------------------------


@pytest.mark.parametrize("codec", Codec)
def test_records_that_are_what_the_header_says_are_taken(codec: Codec) -> None:
    assert (
        error_of(checked_records, batch(codec=codec), rules(), key_required=True, times_ms=[NOW_MS])
        is None
    )


@pytest.mark.parametrize("codec", Codec)
@pytest.mark.parametrize("count", [2, 4])
def test_a_count_other_than_that_of_the_records_is_refused(codec: Codec, count: int) -> None:
    sent = batch(codec=codec, record_count=count, last_offset_delta=count - 1)

    with pytest.raises(InvalidRecordError, match=f"{count} records"):
        checked_records(sent, rules(), key_required=False, times_ms=[NOW_MS])


def test_a_record_without_key_is_refused_where_the_topic_is_compacted() -> None:
    builder = BatchBuilder()
    builder.append(key=b"key", value=b"value", timestamp_ms=NOW_MS)
    builder.append(key=None, value=b"value", timestamp_ms=NOW_MS)
    sent = RecordBatch.at(builder.build())

    checked_records(sent, rules(), key_required=False, times_ms=[NOW_MS])
    with pytest.raises(InvalidRecordError, match=r"record 1 .*no key"):
        checked_records(sent, rules(), key_required=True, times_ms=[NOW_MS])


def test_an_empty_key_is_a_key() -> None:
    builder = BatchBuilder()
    builder.append(key=b"", value=b"value", timestamp_ms=NOW_MS)

    assert (
        error_of(
            checked_records,
            RecordBatch.at(builder.build()),
            rules(),
            key_required=True,
            times_ms=[NOW_MS],
        )
        is None
    )


def test_each_record_that_is_too_old_or_too_new_is_named() -> None:
    day_ms = 24 * HOUR_MS
    sent = stamped(NOW_MS, NOW_MS - 2 * day_ms, NOW_MS, NOW_MS + 2 * HOUR_MS, NOW_MS)

    with pytest.raises(InvalidTimestampError, match="record 1 and 1 more") as raised:
        check(sent, rules(timestamp_before_max_ms=day_ms))

    assert list(raised.value.records) == [1, 3]


@pytest.mark.parametrize("codec", Codec)
@pytest.mark.parametrize("claimed", [-1, 0, NOW_MS + 2 * HOUR_MS, 2**63 - 1])
def test_a_largest_timestamp_that_cannot_be_true_is_put_right(codec: Codec, claimed: int) -> None:
    right = batch(codec=codec)

    taken = check(claiming(right, max_timestamp=claimed))

    assert taken.view == right.view


def test_one_record_has_the_largest_timestamp() -> None:
    right = stamped(NOW_MS)

    assert check(claiming(right, max_timestamp=NOW_MS + 5)).view == right.view


def test_a_first_timestamp_that_is_only_what_the_others_are_counted_from_is_taken() -> None:
    record = b"\x00" + encode(NOW_MS) + encode(0) + 2 * encode(-1) + encode(0)
    header = replace(stamped(0).header, max_timestamp=NOW_MS)
    sent = with_header(header, encode(len(record)) + record)

    assert check(sent, rules(timestamp_before_max_ms=1000)) is sent


@pytest.mark.parametrize(
    "sent",
    [stamped(NOW_MS), stamped(NOW_MS - HOUR_MS, NOW_MS, NOW_MS - HOUR_MS), stamped(-1, -1)],
)
def test_the_records_of_ordinary_batches_are_not_read(sent: RecordBatch) -> None:
    assert not need_records(sent.header, rules(), now_ms=NOW_MS)


def test_timestamps_in_the_middle_do_not_matter_where_the_broker_stamps() -> None:
    topic = rules(timestamp_type=TimestampType.LOG_APPEND_TIME)

    assert (
        error_of(
            checked_records, stamped(NOW_MS, 2**62), topic, key_required=False, times_ms=[NOW_MS]
        )
        is None
    )
