"""If a later version narrows a scalar, an old value has a declared type or is rejected."""

import json
from datetime import UTC, date, datetime, time
from decimal import Decimal
from uuid import UUID

import pytest

from ottla.common.schemas.checks import added_logical_types
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.codec.small_schemas import (
    array,
    logical,
    model,
    of,
    protobuf,
    record,
    rejects,
)
from tests.common.schemas.values.test_reading_types import DAY, ID, E, read
from tests.common.schemas.values.topic import Topic, assert_same

MILLIS = logical("long", "timestamp-millis")
MICROS = logical("long", "timestamp-micros")
CENTS = logical("bytes", "decimal", precision=6, scale=2)
TEXT_ID = logical("string", "uuid")
SECOND = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)


@pytest.mark.parametrize(
    ("old", "value", "new", "annotation", "expected"),
    [
        ("string", "1.50", CENTS, Decimal, Decimal("1.50")),
        ("bytes", b"\x01\x00", CENTS, Decimal, Decimal("2.56")),
        ("string", str(ID), TEXT_ID, UUID, ID),
        ("string", "order-7", TEXT_ID, UUID | str, "order-7"),
        ("string", "1970-01-02", [CENTS, DAY], Decimal | date, date(1970, 1, 2)),
        (MILLIS, SECOND, MICROS, datetime, SECOND),
        (CENTS, "1.50", CENTS | {"scale": 4}, Decimal, Decimal("1.50")),
        (DAY, 1, "double", float, 1.0),
    ],
    ids=repr,
)
async def test_old_value_that_fits_has_the_declared_type(old, value, new, annotation, expected):
    assert_same(await read_later(old, value, new, annotation), expected)


@pytest.mark.parametrize(
    ("old", "value", "new", "annotation"),
    [
        ("string", "free", CENTS, Decimal),
        ("bytes", b"12.50", CENTS, Decimal),
        ("bytes", b"", CENTS, Decimal),
        ("string", "order-7", TEXT_ID, UUID),
        (["null", "string"], "order-7", ["null", TEXT_ID], UUID | None),
        (array("string"), [str(ID), "7"], array(TEXT_ID), list[UUID]),
        ("int", 20260131, DAY, date),
        ("int", -1, logical("int", "time-millis"), time),
        ("bytes", b"\xff", "string", str),
        (DAY, 1, MILLIS, datetime),
        (MILLIS, 1_000, DAY, date),
    ],
    ids=repr,
)
async def test_old_value_that_does_not_fit_is_rejected(old, value, new, annotation):
    with rejects("field x"):
        await read_later(old, value, new, annotation)


async def read_later(old, value, new, annotation):
    topic = Topic()
    topic.register(record(x=old))
    content = await topic.send({"x": value}, "latest")
    topic.register(record(x=new))
    return (await topic.read(content, of(annotation))).x


@pytest.mark.parametrize("later", [[], ["string"], [CENTS]])
def test_value_is_rejected_unless_a_version_has_the_readers_type(later):
    with rejects("Invalid UUID"):
        read("string", "order-7", UUID, *later)


def test_pydantic_model_needs_both_types():
    old, new = record(x="string"), record(x=TEXT_ID)

    assert read(old, {"x": "order-7"}, model(UUID | str), new).x == "order-7"
    with rejects("valid UUID"):
        read(old, {"x": "order-7"}, model(UUID), new)


def test_protobuf_number_without_a_symbol_in_a_later_enum_needs_both_types():
    codec, later = protobuf("int32 x"), [protobuf("E x")]
    content = codec.encode({"x": 99})

    assert codec.reader(of(E | int), later)(content).x == 99
    with rejects("field x"):
        codec.reader(of(E), later)(content)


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
