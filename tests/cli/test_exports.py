"""An export that is sent again gets a message about each part of its records that is lost."""

import json

import pytest

from ottla.cli.records.exports import export_warning, left_out_of_parquet
from ottla.cli.records.line_records import LineRecords, parse_value

ROW = {"id": 1, "_partition": 0, "_offset": 7, "_timestamp": 0, "_key": "a", "_deleted": False}


def warning(value, *, has_keys=False, has_timestamps=False):
    text = json.dumps(value).encode()
    return export_warning(text, has_keys=has_keys, has_timestamps=has_timestamps)


@pytest.mark.parametrize(
    ("given", "lost"),
    [
        (
            {},
            "keys, timestamps, tombstones; specify --key-field _key --timestamp-field _timestamp,",
        ),
        ({"has_keys": True}, "timestamps, tombstones; specify --timestamp-field _timestamp,"),
        ({"has_keys": True, "has_timestamps": True}, "tombstones; to copy"),
    ],
)
def test_warning_names_the_parts_that_no_option_restores(given, lost):
    assert f"the records' {lost}" in warning(ROW, **given)


@pytest.mark.parametrize("column", ["_headers", "_key_base64"])
def test_warning_names_the_columns_of_the_console(column):
    assert column in warning({column: None})


def test_whole_record_that_is_sent_as_a_value_needs_the_option_json():
    record = dict.fromkeys(["topic", "partition", "offset", "timestamp_ms", "value", "headers"])

    assert "specify --json" in warning(record)


@pytest.mark.parametrize("value", [{"id": 1, "_offset": 7, "topic": "a"}, ["_key"], "_key"])
def test_other_values_get_no_warning(value):
    assert warning(value) is None


def test_parquet_names_the_record_columns_that_are_not_used():
    assert ": _partition, _offset;" in left_out_of_parquet(ROW, ["_key", "_timestamp"])
    assert left_out_of_parquet(["id", "_key", "_deleted"], ["_key"]) is None


@pytest.mark.parametrize("parse", [None, parse_value])
def test_only_the_first_value_is_inspected(parse):
    parser, seen = LineRecords(parse), []
    parser.on_first_value = seen.append
    take = parser.values if parser.are_values else parser.records

    for lines in ([], [b"a", b"b"], [b"c"]):
        take(lines)

    assert seen == [b"a"]
