"""A value is rounded as declared, a different value is rejected, and numpy's values are sent."""

import dataclasses
import math
import subprocess
import sys
from dataclasses import make_dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache
from itertools import count
from typing import Any

import msgspec
import numpy as np
import pandas as pd
import pydantic
import pytest

from ottla.client import SchemaMismatchError
from ottla.client.producer.declaring import serialized
from ottla.client.schemas.json_encoding import json_encoder
from ottla.client.schemas.topic_schemas import version_of
from ottla.client.serialization import to_bytes
from ottla.client.settings import ProducerSettings
from ottla.common.schemas import checks
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.values.classes import MOMENT, Size
from tests.common.schemas.values.different_values import (
    DIFFERENT,
    IMPORTS,
    Doubled,
    Login,
    Payment,
    Tip,
    builders,
)
from tests.common.schemas.values.topic import Topic

MILLIS = {"type": "long", "logicalType": "timestamp-millis"}
MICROS = {"type": "long", "logicalType": "timestamp-micros"}
FINE = pd.Timestamp(MOMENT) + pd.Timedelta(1)


@pytest.fixture
def field():
    return "reading"


def record(name="R", **fields):
    members = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": members}


@cache
def descriptor(text):
    """Compile a schema as the registry does, which spares each producer a compiler process."""
    return checks.serialize(ResolvedSchema(Schema(SchemaType.PROTOBUF, text)))


async def send(value, field, form=None, kind=None):
    topic = Topic()
    schemas = {
        "AVRO": record(**{field: kind}),
        "PROTOBUF": f'syntax = "proto3"; {IMPORTS} message R {{ {kind} {field} = 1; }}',
        "JSON": {"type": "object"},
    }
    if form is not None:
        topic.register(descriptor(schemas[form]) if form == "PROTOBUF" else schemas[form], form)
    return await topic.send(value, form and "latest")


@pytest.mark.parametrize("is_class", [False, True])
@pytest.mark.parametrize(
    ("form", "kind", "annotation", "given", "nearest"),
    [
        (None, None, float | None, math.nan, None),
        ("JSON", None, list[Any], [1.5, math.nan], [1.5, None]),
        ("AVRO", ["null", MILLIS], datetime, MOMENT, MOMENT.replace(microsecond=0)),
        ("AVRO", "double", float, 2**53 + 1, 2**53),
        ("AVRO", ["null", "string"], str | None, math.nan, None),
        ("PROTOBUF", "double", Decimal, Decimal(1) / 3, 1 / 3),
        ("PROTOBUF", "google.protobuf.Struct", dict, {"a": math.nan}, {"a": None}),
    ],
)
async def test_declared_precision_rounds_and_nan_is_null_where_that_is_allowed(
    *, form, kind, annotation, given, nearest, is_class, field
):
    build = make_dataclass("R", [(field, annotation)]) if is_class else dict

    sent = await send(build(**{field: given}), field, form, kind)
    assert sent == await send({field: nearest}, field, form, kind)


@pytest.mark.parametrize("is_class", [False, True])
@pytest.mark.parametrize(
    ("form", "kind", "annotation", "given"),
    [
        (None, None, float | None, math.inf),
        ("JSON", None, list[float], [-math.inf]),
        (None, None, datetime, FINE),
        ("AVRO", MICROS, datetime, FINE),
        ("AVRO", MILLIS, float, 1_700_000_000.0),
        ("AVRO", ["null", "string"], str | None, math.inf),
        ("PROTOBUF", "string", str | None, None),
        ("PROTOBUF", "google.protobuf.Timestamp", datetime, FINE),
        ("PROTOBUF", "google.protobuf.Struct", dict, {"a": math.inf}),
    ],
)
async def test_any_other_loss_is_rejected(*, form, kind, annotation, given, is_class, field):
    build = make_dataclass("R", [(field, annotation)]) if is_class else dict

    with pytest.raises((TypeError, SchemaMismatchError), match=field):
        await send(build(**{field: given}), field, form, kind)


@pytest.mark.parametrize(
    ("annotation", "given"),
    [(float, math.nan), (str, None), (int, "seven"), (int, 1.5), (list[str], [None]), (Size, 99)],
)
@pytest.mark.parametrize("schema", [None, "json"])
@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
async def test_value_that_its_class_cannot_read_is_rejected(annotation, given, schema, field):
    for build in builders(**{field: annotation}):
        with pytest.raises((TypeError, SchemaMismatchError), match=field):
            await Topic().send(build(**{field: given}), schema)


@pytest.mark.parametrize("annotation", [Any, dict, dict[str, Any]])
def test_free_form_field_is_sent_like_the_dictionary_alone(annotation, field, caplog):
    payload = {"at": MOMENT, "size": (8, 6), "kind": Size.L, "by": {7: Payment(1)}, "ids": {1}}
    expected = to_bytes("value", {field: payload}, None)

    for build in builders(**{field: annotation}):
        assert to_bytes("value", build(**{field: payload}), None) == expected
    assert not caplog.messages


def test_field_that_the_model_excludes_is_rejected_unless_it_has_its_default(field):
    model = pydantic.create_model("R", **{field: (str, pydantic.Field("", exclude=True))})

    assert to_bytes("value", model(), None) == b"{}"
    with pytest.raises(TypeError, match=f"field {field}: the model excludes it") as raised:
        to_bytes("value", model(**{field: "sesame"}), None)
    assert "sesame" not in str(raised.value)


@pytest.mark.parametrize("default", [None, 0])
async def test_field_that_the_schema_lacks_is_rejected_unless_it_has_its_default(default, field):
    cls = msgspec.defstruct("R", [("x", int), (field, Any, default)], omit_defaults=True)

    assert await send(cls(1), "x", "AVRO", "int")
    with pytest.raises(SchemaMismatchError, match=f"field {field}: the schema lacks it"):
        await send(cls(1, 2), "x", "AVRO", "int")


def test_field_that_a_reader_would_stamp_again_is_rejected(field):
    stamps = count()
    hook = {"__post_init__": lambda self: setattr(self, field, next(stamps))}
    cls = make_dataclass("R", [(field, int, dataclasses.field(init=False))], namespace=hook)

    with pytest.raises(TypeError, match=f"field {field}: a reader would compute another value"):
        to_bytes("value", cls(), None)


@pytest.mark.parametrize(("annotation", "value"), DIFFERENT)
@pytest.mark.parametrize("note", [1.5, math.nan])
def test_different_value_is_rejected_also_beside_a_tolerated_one(annotation, value, note):
    with pytest.raises(TypeError, match="field y"):
        to_bytes("value", make_dataclass("R", [("x", Any), ("y", annotation)])(note, value), None)


@pytest.mark.parametrize(
    ("annotation", "value", "kind"),
    [
        (Login, Login(password="sesame"), record("Login", password="string")),
        (Any, Login(password="sesame"), record("Login", password="string")),
        (Any, pydantic.SecretStr("sesame"), "string"),
        (Doubled, Doubled(1), record("Doubled", cents="long")),
        (Payment, Tip(1), record("Payment", cents="long")),
    ],
)
async def test_different_value_is_rejected_beside_a_rounded_one(annotation, value, kind):
    topic = Topic()
    topic.register(record(x=MILLIS, y=kind))
    cls = make_dataclass("R", [("x", datetime), ("y", annotation)])

    with pytest.raises(SchemaMismatchError, match="would arrive as"):
        await topic.send(cls(MOMENT, value), "latest")


@pytest.mark.parametrize("form", ["AVRO", "PROTOBUF"])
async def test_secret_in_a_dictionary_is_rejected(form):
    with pytest.raises(SchemaMismatchError, match="as its mask"):
        await send({"x": pydantic.SecretStr("sesame")}, "x", form, "string")


async def test_value_that_violates_its_own_json_schema_is_rejected():
    with pytest.raises(SchemaMismatchError, match="cents"):
        await Topic().send(Payment(None), "json")


async def test_json_input_is_rounded_to_its_declared_precision(field):
    topic, text = Topic(), b'{"%s": "1970-01-01T00:00:00.0019Z"}' % field.encode()
    topic.register(record(**{field: MILLIS}))

    schema = await version_of(topic.registry, "t-value")
    assert (await json_encoder(schema, "value")).encode(text)[5:] == b"\2"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("given", "plain", "annotation", "avro", "protobuf"),
    [
        (np.int64(7), 7, int, ["bytes", "long"], "int64"),
        (np.float64(0.1), 0.1, float, "double", "double"),
        (np.float32(0.5), 0.5, float, "float", "float"),
        (np.True_, True, bool, "boolean", "bool"),
        (np.str_("a"), "a", str, "string", "string"),
        (np.arange(2), [0, 1], list[int], {"type": "array", "items": "int"}, "repeated int32"),
        (np.arange(1), [0], list[int], {"type": "array", "items": "int"}, "repeated int32"),
        (
            np.datetime64("2026-01-31"),
            date(2026, 1, 31),
            date,
            {"type": "int", "logicalType": "date"},
            "string",
        ),
        (pd.Timestamp(MOMENT), MOMENT, datetime, MICROS, "google.protobuf.Timestamp"),
        (pd.NaT, None, datetime | None, ["null", MICROS], "google.protobuf.Timestamp"),
        (pd.NaT, None, str | None, ["null", "string"], "optional string"),
        (pd.NA, None, int | None, ["null", "long"], "optional int64"),
        (
            pd.Series({"a": 1}),
            {"a": 1},
            dict[str, int],
            {"type": "map", "values": "int"},
            "map<string, int32>",
        ),
    ],
)
@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
async def test_numpy_and_pandas_values_are_sent_like_pythons(
    *, given, plain, annotation, avro, protobuf, field, caplog
):
    for build in (dict, *builders(**{field: annotation})):
        for where in [(), ("JSON",), ("AVRO", avro), ("PROTOBUF", protobuf)]:
            sent = await send(build(**{field: given}), field, *where)
            assert sent == await send({field: plain}, field, *where)
    assert not caplog.messages


@pytest.mark.parametrize("schema", [None, "json", "avro"])
async def test_whole_numpy_value_has_the_schema_of_pythons(schema):
    topic = Topic()

    assert await topic.send(np.int64(7), schema) == await topic.send(7, schema)


def test_pandas_values_declare_their_types_and_are_not_modified():
    settings, spans = ProducerSettings(), np.array([10**9], "m8[ns]")
    given = {"at": pd.Timestamp(MOMENT), np.int8(1): 2, "spans": spans}
    plain = {"at": MOMENT, 1: 2, "spans": [timedelta(seconds=1)]}

    assert serialized(settings, given, ()) == serialized(settings, plain, ())
    assert given["spans"] is spans


def test_unsupported_value_is_reported_with_its_field():
    with pytest.raises(TypeError, match=r"field rows\[0\]: DataFrame is not supported"):
        to_bytes("value", {"count": np.int64(1), "rows": [pd.DataFrame()]}, None)


@pytest.mark.extended
def test_sending_imports_neither_numpy_nor_pandas():
    program = (
        "import sys; from ottla.client.serialization import to_bytes;"
        "to_bytes('value', [float('nan')], None); assert not {'numpy', 'pandas'} & {*sys.modules}"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
