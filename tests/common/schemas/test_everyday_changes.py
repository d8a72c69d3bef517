"""The usual changes to an application's classes are backward compatible in every format."""

import dataclasses
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Literal
from uuid import UUID, uuid4

import msgspec
import pydantic
import pytest

from ottla.client.schemas import deriving
from ottla.common.schemas.model import ResolvedSchema
from tests.common.schemas.formats import json_schema, problems, proto3

pytestmark = pytest.mark.slow


class Made:
    """A default that a function makes."""

    def __init__(self, factory):
        self.factory = factory


def dataclass_of(name, **fields):
    def field(kind, *default):
        if default and isinstance(default[0], Made):
            return kind, dataclasses.field(default_factory=default[0].factory)
        return kind, *default

    listed = [(key, *field(*one)) for key, one in fields.items()]
    return dataclasses.make_dataclass(name, listed, kw_only=True, frozen=True)


def model_of(name, config=None, **fields):
    def field(kind, default=...):
        is_made = isinstance(default, Made)
        return kind, pydantic.Field(default_factory=default.factory) if is_made else default

    listed = {key: field(*one) for key, one in fields.items()}
    return pydantic.create_model(name, __config__=config, **listed)


def struct_of(name, **fields):
    def field(kind, *default):
        if default and isinstance(default[0], Made):
            return kind, msgspec.field(default_factory=default[0].factory)
        return kind, *default

    listed = [(key, *field(*one)) for key, one in fields.items()]
    return msgspec.defstruct(name, listed, kw_only=True, frozen=True)


def color(*names):
    return Enum("Color", {name: name for name in names})


def changes(make):
    """Return each change as the old and the new field; ``None`` is no field."""
    address = make("Address", city=(str, "Ulm"))
    longer = make("Address", city=(str, "Ulm"), street=(str | None, None))
    two, three = color("red", "green"), color("red", "blue", "green")
    return {
        "optional string": (None, (str | None, None)),
        "optional class": (None, (address | None, None)),
        "optional list": (None, (list[int] | None, None)),
        "number": (None, (int, 0)),
        "float with an integer default": (None, (float, 0)),
        "boolean": (None, (bool, False)),
        "decimal": (None, (Decimal, Decimal("1.5"))),
        "date": (None, (date, date(2026, 1, 1))),
        "time": (None, (datetime, datetime(2026, 1, 1, tzinfo=UTC))),
        "optional UUID": (None, (UUID | None, None)),
        "enum": (None, (two, two.red)),
        "literal": (None, (Literal["a", "b"], "a")),
        "empty list": (None, (list[address], Made(list))),
        "empty set": (None, (set[str], Made(set))),
        "empty dictionary": (None, (dict[str, int], Made(dict))),
        "tuple": (None, (tuple[str, ...], ("a",))),
        "frozen set": (None, (frozenset[str], frozenset({"a"}))),
        "class as its own factory": (None, (address, Made(address))),
        "instance": (None, (address, address(city="Rom"))),
        "enum value": ((two,), (three,)),
        "enum value with a default": ((two, two.red), (three, three.blue)),
        "optional enum value": ((two | None, None), (three | None, None)),
        "integer enum value": ((IntEnum("N", "a b"),), (IntEnum("N", "a b c"),)),
        "literal value": ((Literal["a"],), (Literal["a", "b"],)),
        "literal to string": ((Literal["a", "b"],), (str,)),
        "integer to float": ((int,), (float,)),
        "optional integer to float": ((int | None,), (float | None,)),
        "items to float": ((list[int],), (list[float],)),
        "values to optional": ((dict[str, int],), (dict[str, int | None],)),
        "to optional": ((str,), (str | None, None)),
        "time to optional": ((datetime,), (datetime | None, None)),
        "decimal to optional": ((Decimal,), (Decimal | None, None)),
        "class to optional": ((address,), (address | None, None)),
        "to union": ((int,), (int | str,)),
        "UUID to string": ((UUID,), (str,)),
        "set to list": ((set[str],), (list[str],)),
        "new default": ((int,), (int, 1)),
        "other default": ((int, 1), (int, 2)),
        "factory": ((UUID,), (UUID, Made(uuid4))),
        "field of a class": ((address,), (longer,)),
        "field of an optional class": ((address | None, None), (longer | None, None)),
        "field of items": ((list[address],), (list[longer],)),
        "field of values": ((dict[str, address],), (dict[str, longer],)),
    }


def closed_model_of(name, **fields):
    return model_of(name, {"extra": "forbid"}, **fields)


def by_pydantic(kind):
    return json_schema(kind.model_json_schema())


def as_avro(kind):
    return ResolvedSchema(deriving.avro_schema(kind))


def as_json(kind):
    return ResolvedSchema(deriving.json_schema(kind))


@pytest.mark.parametrize(
    ("make", "derive"),
    [
        *(
            (make, derive)
            for make in (dataclass_of, model_of, struct_of)
            for derive in (as_avro, as_json)
        ),
        (closed_model_of, by_pydantic),
    ],
)
def test_change_of_a_class_is_accepted(make, derive):
    def order(field):
        return derive(make("Order", id=(int,), **({"note": field} if field else {})))

    found = {name: problems(order(old), order(new)) for name, (old, new) in changes(make).items()}

    assert {name: reasons for name, reasons in found.items() if reasons} == {}


@pytest.mark.parametrize("derive", [as_avro, as_json])
@pytest.mark.parametrize("has_default_tag", [False, True])
@pytest.mark.parametrize("change", ["variant", "field"])
def test_discriminated_union_can_grow(derive, has_default_tag, change):
    def variant(tag, **fields):
        kind = (Literal[tag], tag) if has_default_tag else (Literal[tag],)
        return model_of(tag, kind=kind, amount=(int,), **fields)

    def event(union):
        return derive(
            model_of("Event", what=(Annotated[union, pydantic.Field(discriminator="kind")],))
        )

    paid, sent = variant("Paid"), variant("Sent")
    grown = sent | variant("Lost") if change == "variant" else variant("Sent", by=(str, ""))

    assert problems(event(paid | sent), event(paid | grown)) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (pydantic.conint(ge=1, le=9), pydantic.conint(ge=0)),
        (pydantic.PositiveInt, pydantic.NonNegativeFloat),
        (pydantic.constr(max_length=5), pydantic.constr(max_length=9) | None),
        (pydantic.constr(pattern=r"^\p{L}+$"), pydantic.constr(pattern=r"^\p{L}+$") | None),
        (pydantic.conlist(int, min_length=1), list[int]),
        (str, Annotated[str, pydantic.Field(description="a", examples=["b"], deprecated=True)]),
        (color("red", "green"), str),
        (tuple[int, int], tuple[float, float]),
        (dict[str, int], dict),
    ],
)
def test_wider_constraint_of_pydantic_is_accepted(old, new):
    before, after = (by_pydantic(model_of("Order", note=(each,))) for each in (old, new))
    assert problems(before, after) == []


def nullable(schema):
    """As the generators for Java write it."""
    return {"oneOf": [{"type": "null", "title": "Not included"}, schema]}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"type": "string"}, nullable({"type": "string"})),
        ({"type": "string"}, {"type": ["string", "null"]}),
        (nullable({"type": "integer"}), nullable({"type": "number"})),
        (nullable({"enum": ["a"]}), nullable({"enum": ["a", "b"]})),
        ({"type": ["string", "null"]}, nullable({"type": "string"})),
        (nullable({"type": "string"}), {"anyOf": [{"type": "string"}, {"type": "null"}]}),
    ],
)
def test_change_by_another_generator_of_json_schema_is_accepted(old, new):
    def order(note, **more):
        address = {"type": "object", "properties": {"note": note, **more}}
        address["additionalProperties"] = False
        return json_schema(nullable({"$ref": "#/definitions/A"}) | {"definitions": {"A": address}})

    assert problems(order(old), order(new, added=nullable({"type": "string"}))) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("", "optional string note = 2;"),
        ("", "map<string, int32> counts = 2; repeated string tags = 3;"),
        ("", "google.protobuf.Timestamp at = 2;"),
        ("", "message Item { string name = 1; } repeated Item items = 2;"),
        ("string note = 2;", "optional string note = 2;"),
        ("optional string note = 2;", "string note = 2;"),
        ("optional string note = 2;", "reserved 2;"),
        ("string note = 2;", "string comment = 2 [deprecated = true];"),
        ("string note = 2;", "repeated string note = 2;"),
        ("string note = 2;", "oneof detail { string note = 2; int32 code = 3; }"),
        ("oneof by { string card = 2; }", "oneof by { string card = 2; string bank = 3; }"),
        ("map<string, int32> counts = 2;", "map<string, int64> totals = 2;"),
        ("map<string, int32> counts = 2;", ""),
        ("int32 count = 2;", "int64 count = 2;"),
        ("enum S { NEW = 0; } S s = 2;", "enum S { NEW = 0; PAID = 1; } S s = 2;"),
    ],
)
def test_change_of_a_protobuf_message_is_accepted(old, new):
    def order(fields):
        imports = 'import "google/protobuf/timestamp.proto";' * ("Timestamp" in fields)
        return proto3(f"{imports} message Order {{ int32 id = 1; {fields} }}")

    assert problems(order(old), order(new)) == []
