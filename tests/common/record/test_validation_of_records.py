"""Which batches need no decoding, and how many invalid records an error lists."""

from functools import cache

import pytest

from ottla.common.record.batch import RecordBatch, TimestampType
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.validation import (
    RECORDS_BLAMED_MAX,
    check_client_batch,
    checked_records,
    need_records,
)
from ottla.model.errors import InvalidRecordError, InvalidTimestampError
from ottla.model.ids import NO_TIMESTAMP_MS
from tests.common.record.test_validation import HOUR_MS, NOW_MS, batch, rules, stamped


@cache
def too_many_to_list():
    return stamped(*[NOW_MS] * (RECORDS_BLAMED_MAX + 1))


def test_compressed_records_may_take_less_space_than_the_smallest_record():
    builder = BatchBuilder(Codec.GZIP)
    for _ in range(100):
        builder.append(key=None, value=None, timestamp_ms=NOW_MS)
    sent = RecordBatch.at(builder.build())

    assert len(sent.records) < 7 * 100
    assert check_client_batch(sent, rules()) is None


def test_timestamps_of_clients_are_ignored_with_log_append_time():
    sent = batch(max_timestamp=NOW_MS + 2 * HOUR_MS)
    limits = rules(timestamp_type=TimestampType.LOG_APPEND_TIME)

    assert need_records(sent.header, limits, now_ms=NOW_MS) is False
    assert checked_records(sent, limits, key_required=True, times_ms=[NOW_MS]).header == sent.header


def test_record_without_a_timestamp_is_not_decoded_as_too_old():
    header = stamped(NO_TIMESTAMP_MS).header

    assert not need_records(header, rules(timestamp_before_max_ms=5), now_ms=NOW_MS)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"key_required": True}, InvalidRecordError),
        ({"times_ms": [NOW_MS - 2 * HOUR_MS]}, InvalidTimestampError),
        ({"check": lambda *_: InvalidRecordError("no")}, InvalidRecordError),
    ],
)
def test_error_lists_a_bounded_number_of_records(options, error):
    options = {"key_required": False, "times_ms": [NOW_MS]} | options

    with pytest.raises(error) as raised:
        checked_records(too_many_to_list(), rules(), **options)

    assert list(raised.value.records) == list(range(RECORDS_BLAMED_MAX))
