"""``declare_types`` names the types that a value's JSON hides, and changes none of its bytes."""

import json
from datetime import UTC, date, datetime
from decimal import Decimal

import pydantic
import pytest

from ottla.client.producer.declaring import with_declared_types
from ottla.client.serialization import to_bytes


class Parcel(pydantic.BaseModel):
    price: Decimal = pydantic.Field(alias="Price")
    label: bytes  # pydantic writes it as text, not as base64


@pytest.mark.parametrize(
    ("value", "declared"),
    [
        ({"zip": "10115", "n": 1, "none": None}, {}),
        ({"a": {"at": datetime(2026, 1, 1, tzinfo=UTC)}}, {"a": {"at": "timestamptz"}}),
        ({"days": [None, date.min], "mixed": [date.min, "a"]}, {"days": ["date"]}),
        ({"items": [{"x": None}, {"x": Decimal(1)}]}, {"items": [{"x": "decimal"}]}),
        (Parcel(Price=Decimal(1), label=b"a"), {"Price": "decimal"}),
    ],
)
def test_header_has_the_hidden_types(value, declared):
    text, (kept, (name, header)) = with_declared_types(value, {"a": b"b", "ottla.types": b"old"})

    assert (text, kept) == (to_bytes("value", value, None), ("a", b"b"))
    assert (name, json.loads(header)) == ("ottla.types", declared)


@pytest.mark.parametrize("value", [None, "{}", b"{}", [Decimal(1)]])
def test_value_that_is_not_an_object_gets_no_header(value):
    assert with_declared_types(value, ())[1] == ()
