"""Validation at its exact limits, and with a further check of each record."""

import pytest

from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.validation import (
    check_batch_size,
    check_client_batch,
    checked_records,
    need_records,
)
from ottla.common.schemas.required_ids import UnknownSchemaIdError
from ottla.model.errors import (
    InvalidRecordError,
    InvalidTimestampError,
    MessageTooLargeError,
    RecordListTooLargeError,
)
from ottla.model.limits import RECORDS_PER_BATCH_MAX
from ottla.model.replacing import replace
from tests.common.record.test_validation import HOUR_MS, NOW_MS, batch, rules, stamped


@pytest.mark.parametrize(
    ("limit", "error", "remedy"),
    [
        ("max_message_bytes", MessageTooLargeError, "max.message.bytes"),
        ("segment_bytes", RecordListTooLargeError, "segment.bytes"),
    ],
)
def test_batch_one_byte_beyond_a_limit_is_rejected_with_that_limit(limit, error, remedy):
    size = len(batch().view)
    exact = replace(rules(), max_message_bytes=size, segment_bytes=size)

    for check, checked in ((check_client_batch, batch()), (check_batch_size, size)):
        check(checked, exact)
        with pytest.raises(error, match=remedy):
            check(checked, replace(exact, **{limit: size - 1}))


def test_smallest_records_of_the_first_producer_are_accepted():
    builder = BatchBuilder(producer_id=0, producer_epoch=0, base_sequence=0)
    for _ in range(2):
        builder.append(key=None, value=None, timestamp_ms=NOW_MS)

    assert check_client_batch(RecordBatch.at(builder.build()), rules()) is None
    with pytest.raises(InvalidRecordError, match="neither may be negative"):
        check_client_batch(batch(producer_id=0), rules())


@pytest.mark.parametrize(
    ("times_ms", "before_ms", "is_needed"),
    [
        ((NOW_MS, NOW_MS), NOW_MS, False),
        ((NOW_MS, NOW_MS), NOW_MS - 1, True),
        ((NOW_MS - 5,), 5, False),
        ((NOW_MS + HOUR_MS,), 5, False),
    ],
)
def test_records_are_decoded_only_if_one_could_be_out_of_range(times_ms, before_ms, is_needed):
    header, limits = stamped(*times_ms).header, rules(timestamp_before_max_ms=before_ms)

    assert need_records(header, limits, now_ms=NOW_MS) is is_needed


@pytest.mark.parametrize(
    ("rejected", "summary"), [(b"b", "record 1 of"), (b"bc", "record 1 and 1 more of")]
)
def test_further_check_names_its_records_with_the_class_of_its_first_error(rejected, summary):
    errors = iter([UnknownSchemaIdError("first"), InvalidRecordError("second")])

    def check(_key, value, _headers):
        return next(errors) if value[0] in rejected else None

    with pytest.raises(UnknownSchemaIdError, match=f"{summary} the batch: first") as raised:
        checked_records(batch(), rules(), key_required=False, times_ms=[NOW_MS], check=check)

    assert raised.value.records == dict([(1, "first"), (2, "second")][: len(rejected)])


def test_decoded_records_may_have_the_earliest_and_latest_time_or_none():
    limits, times_ms = rules(timestamp_before_max_ms=5), (NOW_MS - 5, NOW_MS + HOUR_MS, -1)

    checked = checked_records(stamped(*times_ms), limits, key_required=False, times_ms=[NOW_MS])

    assert checked.header.max_timestamp == NOW_MS + HOUR_MS


@pytest.mark.parametrize(("before_ms", "earliest_ms"), [(5, NOW_MS - 5), (2 * NOW_MS, 0)])
def test_rejection_of_a_time_states_the_allowed_ones(before_ms, earliest_ms):
    late, limits = stamped(NOW_MS + HOUR_MS + 1), rules(timestamp_before_max_ms=before_ms)

    with pytest.raises(InvalidTimestampError, match=f"allow {earliest_ms} to {NOW_MS + HOUR_MS}$"):
        checked_records(late, limits, key_required=False, times_ms=[NOW_MS])


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"record_count": 0}, "claims 0 records; send 1 to"),
        ({"record_count": 1}, "delta of 2 instead of 0"),
        ({"record_count": RECORDS_PER_BATCH_MAX}, "but a last offset delta"),
        (
            {"record_count": RECORDS_PER_BATCH_MAX, "last_offset_delta": RECORDS_PER_BATCH_MAX - 1},
            "each takes at least",
        ),
    ],
)
def test_wrong_count_is_told_from_a_wrong_delta(fields, message):
    with pytest.raises(InvalidRecordError, match=message):
        check_client_batch(batch(**fields), rules())


@pytest.mark.parametrize("first", [b"\0", b"\x7e"])
def test_first_record_must_have_bytes_and_fit_into_its_batch(first):
    with pytest.raises(InvalidRecordError, match="but only 30 remain"):
        check_client_batch(with_header(batch().header, first + bytes(30)), rules())
