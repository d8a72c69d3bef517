"""Old records stay readable, and keep their meaning, if a later version narrows a scalar."""

import json
from datetime import UTC, date, datetime, time
from decimal import Decimal
from itertools import product
from uuid import UUID

import pytest

from ottla.schemas.checks import added_logical_types
from ottla.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.schemas.codec.small_schemas import array, logical, model, of, protobuf, record, rejects
from tests.values.avro_schemas import LOGICAL, SCALARS
from tests.values.test_reading_types import DAY, ID, E, read
from tests.values.topic import Topic, assert_same, is_compatible

MILLIS = logical("long", "timestamp-millis")
MICROS = logical("long", "timestamp-micros")
CENTS = logical("bytes", "decimal", precision=6, scale=2)
TEXT_ID = logical("string", "uuid")
SECOND = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)


@pytest.mark.parametrize(
    ("old", "value", "new", "annotation", "expected"),
    [
        ("string", "1.50", CENTS, Decimal, Decimal("1.50")),
        ("string", "free", CENTS, Decimal, "free"),
        ("bytes", b"\x01\x00", CENTS, Decimal, Decimal("2.56")),
        ("bytes", b"12.50", CENTS, Decimal, b"12.50"),
        ("bytes", b"", CENTS, Decimal, b""),
        ("string", str(ID), TEXT_ID, UUID, ID),
        ("string", "order-7", TEXT_ID, UUID, "order-7"),
        (["null", "string"], "order-7", ["null", TEXT_ID], UUID | None, "order-7"),
        (array("string"), [str(ID), "7"], array(TEXT_ID), list[UUID], [ID, "7"]),
        ("string", "1970-01-02", [CENTS, DAY], Decimal | date, date(1970, 1, 2)),
        ("int", 20260131, DAY, date, 20260131),
        ("int", -1, logical("int", "time-millis"), time, -1),
        ("bytes", b"\xff", "string", str, b"\xff"),
        (MILLIS, SECOND, MICROS, datetime, SECOND),
        (CENTS, "1.50", CENTS | {"scale": 4}, Decimal, Decimal("1.50")),
        (DAY, 1, MILLIS, datetime, date(1970, 1, 2)),
        (MILLIS, 1_000, DAY, date, SECOND),
        (DAY, 1, "double", float, 1.0),
    ],
    ids=repr,
)
async def test_old_value_has_the_new_type_if_it_fits_and_otherwise_its_own(
    old, value, new, annotation, expected
):
    topic = Topic()
    topic.register(record(x=old))
    content = await topic.send({"x": value}, "latest")
    topic.register(record(x=new))

    assert_same((await topic.read(content, of(annotation))).x, expected)


@pytest.mark.parametrize("new", [*LOGICAL, "string"], ids=repr)
def test_every_value_of_a_compatible_earlier_type_is_readable(new):
    annotation = SCALARS[new if new == "string" else new["logicalType"]][0]
    for old in ("int", "long", "string", "bytes"):
        if is_compatible(SchemaType.AVRO, json.dumps(old), json.dumps(new)):
            for value, kind in product(SCALARS[old][1], (annotation, annotation | None)):
                found = read(record(x=old), {"x": value}, of(kind), record(x=new)).x
                assert type(found) is annotation or found == value


def test_value_that_is_read_as_it_was_written_is_logged_once(caplog):
    read(array("string"), ["a", "b"], list[UUID], array(TEXT_ID))

    (message,) = caplog.messages
    assert "not a valid UUID" in message
    assert "add str to the field's annotation" in message


@pytest.mark.parametrize("later", [[], ["string"], [CENTS]])
def test_value_is_rejected_unless_a_version_has_the_readers_type(later):
    with rejects("Invalid UUID"):
        read("string", "order-7", UUID, *later)


def test_pydantic_model_needs_both_types():
    old, new = record(x="string"), record(x=TEXT_ID)

    assert read(old, {"x": "order-7"}, model(UUID | str), new).x == "order-7"
    with rejects("valid UUID"):
        read(old, {"x": "order-7"}, model(UUID), new)


def test_protobuf_number_without_a_symbol_in_a_later_enum_stays_a_number():
    codec = protobuf("int32 x")

    assert codec.reader(of(E), [protobuf("E x")])(codec.encode({"x": 99})).x == 99


@pytest.mark.parametrize(
    ("old", "new", "paths"),
    [
        ("string", CENTS, ["R.x"]),
        (array(["null", "int"]), array(["null", MILLIS]), ["R.x[]"]),
        (CENTS, CENTS | {"precision": 9}, []),
        (DAY, "int", []),
        (["null"], ["null", DAY], []),
    ],
    ids=repr,
)
def test_only_a_logical_type_for_existing_values_is_warned_of(old, new, paths):
    schemas = (Schema(SchemaType.AVRO, json.dumps(record(x=each))) for each in (new, old))

    warnings = added_logical_types(*map(ResolvedSchema, schemas))

    assert [each.partition(":")[0] for each in warnings] == paths
