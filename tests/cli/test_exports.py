"""An export that is sent again fails, naming each part of its records that would be lost."""

import json

import pytest

from ottla.cli.records.exports import export_problem, left_out_of_parquet
from ottla.cli.records.line_records import LineRecords, parse_value

ROW = {"id": 1, "_partition": 0, "_offset": 7, "_timestamp": 0, "_key": "a", "_deleted": False}


def problem(value, *, has_keys=False):
    text = json.dumps(value).encode()
    return export_problem(text, has_keys=has_keys)


@pytest.mark.parametrize(
    ("given", "lost"),
    [
        ({}, "keys, tombstones; specify --key-field _key,"),
        ({"has_keys": True}, "tombstones; to copy"),
    ],
)
def test_error_names_the_parts_that_no_option_restores(given, lost):
    assert f"the records' {lost}" in problem(ROW, **given)


@pytest.mark.parametrize("column", ["_headers", "_key_base64"])
def test_error_names_the_columns_of_the_console(column):
    assert column in problem({column: None})


def test_whole_record_that_is_sent_as_a_value_needs_the_option_json():
    record = dict.fromkeys(["topic", "partition", "offset", "timestamp_ms", "value", "headers"])

    assert "specify --json" in problem(record)


@pytest.mark.parametrize("value", [{"id": 1, "_offset": 7, "topic": "a"}, ["_key"], "_key"])
def test_other_values_are_accepted(value):
    assert problem(value) is None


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
