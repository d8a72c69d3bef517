"""The cells of a CSV file get the types of a schema's fields, or are rejected with the remedy."""

import csv
import io
import json
from datetime import UTC, timedelta, timezone

import pytest
from avro.io import BinaryDecoder, DatumReader
from avro.schema import parse
from hypothesis import given
from hypothesis import strategies as st

from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.cells import CellFormat
from ottla.cli.records.column_types import column_types
from ottla.cli.records.csv_layout import CsvOptions
from ottla.cli.records.inputs import InputFormat
from ottla.cli.records.line_records import BadLineError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType

NOON_MS = 1_769_860_800_000
DATE = {"type": "int", "logicalType": "date"}
TIMESTAMP = {"type": "long", "logicalType": "timestamp-millis"}
MICROS = {"type": "long", "logicalType": "timestamp-micros"}
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
COMMA = CellFormat(decimal_separator=",")
PLAIN = CellFormat()


def avro(**types):
    fields = [{"name": name, "type": each} for name, each in types.items()]
    text = json.dumps({"type": "record", "name": "Row", "fields": fields})
    return ResolvedSchema(Schema(SchemaType.AVRO, text))


def records_of(text, schema=None, message=None, **options):
    parser = InputFormat(**options).parser("a.csv", schema and column_types(schema, message))
    return parser.records(text.encode().splitlines()) + parser.end()


def cell_as(kind, cell, spelling):
    (record,) = records_of(f"id;cell\n1;{cell}\n", avro(cell=kind), cells=spelling)
    return record.value.decode().removeprefix('{"id": "1", "cell": ').removesuffix("}")


def times(*formats, zone=None):
    return CellFormat(times=TimeFormat(formats=formats, zone=zone))


@pytest.mark.parametrize(
    ("kind", "cell", "spelling", "value"),
    [
        ("long", " 007 ", PLAIN, "7"),
        ("long", "1001.0", PLAIN, "1001"),
        ("long", "1.234", COMMA, "1234"),
        ("double", "-1.234,50", COMMA, "-1234.50"),
        ("double", "1,234.5", CellFormat(decimal_separator="."), "1234.5"),
        ("double", "nan", PLAIN, '"NaN"'),
        ("boolean", "FALSE", PLAIN, "false"),
        (["long", "string"], "007", PLAIN, '"007"'),
        (["null", "long"], "", PLAIN, "null"),
        (["null", "string"], "", PLAIN, '""'),
        (["null", "string"], r"\N", CellFormat(nulls=(r"\N",)), "null"),
        ({"type": "array", "items": "int"}, "[1, 2]", PLAIN, "[1, 2]"),
        (DATE, "2026-01-31 00:00:00", PLAIN, '"2026-01-31"'),
        (DATE, "01/02/2026", times("%d/%m/%Y"), '"2026-02-01"'),
        (TIMESTAMP, "2026-01-31 12:00", times(zone=UTC), '"2026-01-31T12:00:00+00:00"'),
        (MICROS, f"{NOON_MS}001", PLAIN, '"2026-01-31T12:00:00.000001+00:00"'),
    ],
)
def test_cell_is_converted(kind, cell, spelling, value):
    assert cell_as(kind, cell, spelling) == value


@pytest.mark.parametrize(
    ("kind", "cell", "spelling", "remedy"),
    [
        ("long", "", PLAIN, "requires a value"),
        ("long", "1.000", PLAIN, "--decimal-separator"),
        ("long", "1.5", PLAIN, "whole number"),
        ("long", "1.23457E+11", PLAIN, "dropped digits"),
        ("long", "NULL", PLAIN, "--null"),
        ("double", "1,5", PLAIN, "--decimal-separator"),
        ("double", "1.234", PLAIN, "--decimal-separator"),
        ("double", "1.5", COMMA, "not a number"),
        ("double", "1,5", CellFormat(decimal_separator="."), "not a number"),
        ("double", "1e999", PLAIN, "too large"),
        ("boolean", "2", PLAIN, "true or false"),
        (DATE, "01/02/2026", PLAIN, "--time-format"),
        (DATE, "01/02/2026", times("%d/%m/%Y", "%m/%d/%Y"), "different meanings"),
        (DATE, "2026-01-31 12:00", PLAIN, "time of day"),
        (TIMESTAMP, "2026-01-31 12:00", PLAIN, "--time-zone"),
        (TIMESTAMP, "1769860800", PLAIN, "--time-format s"),
        (TIMESTAMP, "46053.5", PLAIN, "--time-format"),
        (TIMESTAMP, str(NOON_MS), times("s"), "between the years"),
    ],
)
def test_cell_without_one_exact_reading_is_rejected(kind, cell, spelling, remedy):
    with pytest.raises(BadLineError, match=f"column 'cell'.*{remedy}"):
        cell_as(kind, cell, spelling)


COLUMNS = {
    "id": ("long", st.integers(-(2**63), 2**63 - 1)),
    "weight": (["null", "double"], st.none() | st.floats(allow_nan=False)),
    "paid": ("boolean", st.booleans()),
    "price": (MONEY, st.decimals(-(10**20), 10**20, places=2)),
    "day": (DATE, st.dates()),
    "at": (MICROS, st.datetimes(timezones=st.just(UTC))),
    "note": ("string", st.text('a1é ,"\n', max_size=5)),
}
ROW = avro(**{name: kind for name, (kind, _) in COLUMNS.items()})


@pytest.mark.extended
@given(st.fixed_dictionaries({name: values for name, (_, values) in COLUMNS.items()}))
def test_row_that_python_writes_is_what_the_avro_library_reads(row):
    writer = csv.DictWriter(file := io.StringIO(), list(COLUMNS))
    writer.writeheader()
    writer.writerow(row)

    (record,) = records_of(file.getvalue(), ROW, csv=CsvOptions(delimiter=",", header_line=1))

    body = io.BytesIO(codec_for(ROW).from_json(record.value))
    assert DatumReader(parse(ROW.schema.text)).read(BinaryDecoder(body)) == row


def test_column_fits_a_field_whose_name_is_spelled_differently():
    (record,) = records_of("Order ID,x,X\n7,a,b\n", avro(order_id="long", x="string"))

    assert json.loads(record.value) == {"order_id": 7, "x": "a", "X": "b"}


def test_skipped_column_still_gives_the_key():
    options = CsvOptions(skipped_columns=("id", "column 1"))

    (record,) = records_of(",id,name\n0,7,ann\n", csv=options, key_field="id")

    assert (record.key, record.value) == (b"7", b'{"name": "ann"}')


def test_protobuf_fields_give_types():
    text = """syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto";
        message Other { string id = 1; }
        message Order { int64 id = 1; bool is_paid = 2; optional double weight = 3;
            repeated string tags = 4; google.protobuf.Timestamp at = 5; }"""
    schema = ResolvedSchema(Schema(SchemaType.PROTOBUF, text))
    table = f'id,isPaid,weight,tags,at\n7,yes,,"[""a""]",{NOON_MS}\n'

    (record,) = records_of(table, schema, "Order")

    codec = codec_for(schema, "Order")
    read = json.loads(codec.to_json(codec.from_json(record.value)))
    assert read == {"id": 7, "is_paid": True, "tags": ["a"], "at": "2026-01-31T12:00:00Z"}


def test_json_schema_gives_types_through_references_and_alternatives():
    document = {
        "allOf": [{"$ref": "#/$defs/row"}],
        "$defs": {
            "id": {"type": "integer"},
            "row": {
                "properties": {
                    "id": {"$ref": "#/$defs/id"},
                    "price": {"anyOf": [{"type": "number"}, {"type": "null"}]},
                    "size": {"enum": ["small", 2]},
                    "count": {"type": "integer"},
                    "any": {},
                }
            },
        },
    }
    schema = ResolvedSchema(Schema(SchemaType.JSON, json.dumps(document)))

    (record,) = records_of("id,price,size,count,any\n7,,2,,007\n", schema)

    assert json.loads(record.value) == {"id": 7, "price": None, "size": 2, "any": "007"}


@pytest.mark.parametrize(
    ("cell", "spelling"),
    [
        ("2026-01-31T13:00:00+01:00", PLAIN),
        (str(NOON_MS), PLAIN),
        ("1769860800.0", times("s")),
        ("202601311200", times("%Y%m%d%H%M", zone=UTC)),
        ("1/31/26 7:00 AM", times("%m/%d/%y %I:%M %p", zone=timezone(timedelta(hours=-5)))),
    ],
)
def test_column_or_json_field_gives_the_timestamp(cell, spelling):
    options = {"timestamp_field": "at", "cells": spelling}
    (row,) = records_of(f"id,at\n1,{cell}\n", **options)
    (line,) = InputFormat(**options).parser("a.jsonl").records([b'{"at": "%b"}' % cell.encode()])

    assert row.timestamp_ms == line.timestamp_ms == NOON_MS


@pytest.mark.parametrize("cell", ["", "1969-01-01T00:00:00Z", "20260131"])
def test_unusable_timestamp_is_rejected(cell):
    with pytest.raises(BadLineError, match="invalid timestamp in the field 'at'"):
        records_of(f"id,at\n1,{cell}\n", timestamp_field="at")


LOCAL_TIME = {"type": "long", "logicalType": "local-timestamp-millis"}


def test_local_time_is_not_shifted_by_the_time_zone():
    spelling = times("%d.%m.%Y %H:%M", zone=timezone(timedelta(hours=2)))

    assert cell_as(LOCAL_TIME, "31.01.2026 12:00", spelling) == '"2026-01-31T12:00:00"'


@pytest.mark.parametrize(
    ("cell", "reason"), [("2026-01-31T12:00:00Z", "has a time zone"), ("noon", "--time-format")]
)
def test_cell_that_is_not_a_local_time_is_rejected(cell, reason):
    with pytest.raises(BadLineError, match=reason):
        cell_as(LOCAL_TIME, cell, PLAIN)
