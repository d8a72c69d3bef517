"""The headers of a scheduled record are parsed exactly, and malformed ones say what is wrong."""

import pytest

from ottla.common.record.schedule_headers import Cancellation, parse_request
from ottla.model.errors import InvalidRecordError

NOW_MS = 1_800_000_000_000  # 2027-01-15T08:00:00Z


def parse(*headers, key=b"id", value=b"v"):
    pairs = [header.split("=", 1) for header in headers]
    encoded = [(f"schedule.{name}", text.encode()) for name, text in pairs]
    return parse_request(key, value, [("trace", b"t"), *encoded], wall_ms=NOW_MS)


@pytest.mark.parametrize(
    ("header", "delay_ms"),
    [
        ("not.before=1800000005000", 5_000),
        ("not.before=2027-01-15T08:00:05Z", 5_000),
        ("not.before=2027-01-15T09:00:05+01:00", 5_000),
        ("not.before=2027-01-15T08:00:00.000001Z", 1),
        ("not.before=0001-01-01T00:00:00+23:00", -NOW_MS),
        ("delay.ms=5000", 5_001),
    ],
)
def test_the_due_time_is_never_rounded_down(header, delay_ms):
    assert parse("topic=jobs", header).due_ms == NOW_MS + delay_ms


def test_only_other_headers_are_delivered():
    request = parse("topic=jobs", "delay.ms=1", "key=k", "partition=2", "id=earlier")
    assert (request.key, request.partition, request.headers) == (b"k", 2, [("trace", b"t")])


def test_a_null_value_cancels_unless_it_is_marked_for_delivery():
    assert parse("topic=jobs", "delay.ms=1", value=None) == Cancellation("jobs", b"id")
    assert parse("topic=jobs", "delay.ms=1", "tombstone=true", value=None).value is None


@pytest.mark.parametrize(
    ("headers", "message"),
    [
        (["delay.ms=1"], "schedule.topic is missing"),
        (["topic=a/b", "delay.ms=1"], "invalid character"),
        (["topic=__consumer_offsets", "delay.ms=1"], "internal topic"),
        (["topic=__scheduled_records", "delay.ms=1"], "internal topic"),
        (["topic=mine", "topic=yours", "delay.ms=1"], "repeated"),
        (["topic=jobs"], "exactly one"),
        (["topic=jobs", "delay.ms=1", "not.before=1"], "exactly one"),
        (["topic=jobs", "delay=1"], "is unknown"),
        (["topic=jobs", "delay.ms=-1"], "whole number"),
        (["topic=jobs", "delay.ms=" + "9" * 5_000], "whole number"),
        (["topic=jobs", "delay.ms=1", "partition=-1"], "whole number"),
        (["topic=jobs", "delay.ms=1", "tombstone=true"], "null value"),
        (["topic=jobs", "not.before=tomorrow"], "milliseconds since 1970"),
        (["topic=jobs", "not.before=2027-01-15T08:00:05"], "with its zone"),
        (["topic=jobs", "not.before=1800000005"], "write 1800000005000"),
        (["topic=jobs", "not.before=1800000005000000"], "microseconds, write 1800000005000"),
        (["topic=jobs", "not.before=1900000005000"], "at most 366 days"),
        (["topic=jobs", "not.before=20270115"], "looks like the date 2027-01-15"),
        (["topic=jobs", "not.before=3600"], "is 1970-01-01T00:00:03.600Z"),
        (["topic=jobs", "not.before=9999-12-31T23:59:59-23:00"], "at most 366 days"),
    ],
)
def test_malformed_headers_are_rejected(headers, message):
    with pytest.raises(InvalidRecordError, match=message):
        parse(*headers)


@pytest.mark.parametrize(("key", "message"), [(None, "its id"), (bytes(1_001), "at most 1000")])
def test_a_cancellation_needs_a_valid_id(key, message):
    with pytest.raises(InvalidRecordError, match=message):
        parse("topic=jobs", key=key, value=None)
