"""A time, duration or size has one reading, or is rejected with the spelling that helps."""

import time
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.cli.arguments import parse_settings
from ottla.common.config.points_in_time import plausible_field_ms, timestamp_of
from ottla.common.config.quantities import (
    duration_ms_of,
    quota_of,
    setting_text_of,
    size_bytes_of,
    whole_number_of,
)

NOON_MS = 1_769_860_800_000


@pytest.fixture
def in_central_europe():
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("in_central_europe")
@pytest.mark.parametrize(
    "text",
    [
        "1769860800000",
        "2026-01-31T12:00:00Z",
        "2026-01-31 12:00 UTC",
        "2026-01-31 07:00:00 -0500",
        "20260131T120000Z",
        "2026-01-31 13:00",
        "2026-1-31 13:00",
        "2026-01-31 7:00 -05:00",
        "2026-2-1T0:00:00+12",
        " 2026-01-31t12:00:00,000z ",
    ],
)
def test_spellings_of_a_time_agree(text):
    assert timestamp_of(text, now_ms=0) == NOON_MS


@pytest.mark.usefixtures("in_central_europe")
@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("20260131", "the date 2026-01-31"),
        ("2026013112", "the date 2026-01-31"),
        ("202601311200", "the date 2026-01-31"),
        ("20260131120000", "the date 2026-01-31"),
        ("2026", "1970-01-01T00:00:02.026Z"),
        ("1769860800", "write 1769860800000"),
        ("946684800", "write 946684800000"),
        ("1769860800000000", "microseconds, write 1769860800000"),
        ("1769860800000000000", "nanoseconds, write 1769860800000"),
        ("17698608000000", "between 1970 and 2286"),
        ("2026-01-31+01:00", "not a valid time"),
        ("2026-01-31T12.30", "not a valid time"),
        ("01/02/2026", "not a valid time"),
        ("1969-12-31T23:59:59Z", "not a valid time"),
        ("0001-01-01", "not a valid time"),
        ("2026-10-25 02:30", "twice or never"),
        ("2026-03-29 02:30", "twice or never"),
    ],
)
def test_implausible_or_ambiguous_time_is_rejected(text, remedy):
    with pytest.raises(ValueError, match=remedy):
        timestamp_of(text, now_ms=0)


def test_now_is_a_time():
    assert timestamp_of("Now", now_ms=NOON_MS) == NOON_MS


@given(st.integers(10**12, 4 * 10**12))
def test_time_of_this_century_is_exact_as_number_and_as_text(timestamp_ms):
    moment = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=timestamp_ms)

    assert timestamp_of(str(timestamp_ms), now_ms=0) == timestamp_ms
    assert timestamp_of(moment.isoformat(), now_ms=0) == timestamp_ms


def test_field_that_names_its_unit_takes_a_counter_but_not_a_date():
    assert plausible_field_ms(7) == 7
    with pytest.raises(ValueError, match="the date"):
        plausible_field_ms(20260131)


@pytest.mark.parametrize(
    ("parse", "text", "number"),
    [
        (duration_ms_of, "0", 0),
        (duration_ms_of, "1 h 15 min", 4_500_000),
        (duration_ms_of, "1m1ms", 60_001),
        (size_bytes_of, "1.5GB", 1_500_000_000),
        (size_bytes_of, "64 MiB", 64 << 20),
        (size_bytes_of, "1e6", 1_000_000),
        (whole_number_of, "1,500,000", 1_500_000),
        (whole_number_of, "1_500", 1_500),
    ],
)
def test_quantity_is_read(parse, text, number):
    assert parse(text) == number


@pytest.mark.parametrize(
    ("parse", "text"),
    [
        *((duration_ms_of, text) for text in ("90", "1h30", "1M", "1m30m", "")),
        *((size_bytes_of, text) for text in ("64M", "1Mb", "1,5GB", "1.500GB", "nan")),
        *((whole_number_of, text) for text in ("1,5", "1.000", "1.5", "")),
    ],
)
def test_ambiguous_quantity_is_rejected(parse, text):
    with pytest.raises(ValueError, match=r"'.*' (is|has)"):
        parse(text)


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("retention.ms", "7d", "604800000"),
        ("retention.ms", "-1", "-1"),
        ("segment.bytes", "1GiB", "1073741824"),
        ("broker.rack", "7d", "7d"),
    ],
)
def test_setting_takes_the_unit_of_its_kind(key, text, value):
    assert setting_text_of(key, text) == value


def test_only_a_byte_rate_takes_a_size():
    assert quota_of("producer_byte_rate", "1MB") == 1_000_000
    with pytest.raises(ValueError, match="not a number"):
        quota_of("max_connections", "1MB")


def test_retention_in_seconds_is_pointed_out(capsys):
    parse_settings(["retention.ms=604800"])

    assert "is 10 min 4 s" in capsys.readouterr().err
