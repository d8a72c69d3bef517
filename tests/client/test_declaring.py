"""A producer names the types that a value's JSON hides, and changes none of its bytes."""

import json
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

import pydantic
import pytest

from ottla.client.producer.declaring import serialized
from ottla.client.serialization import to_bytes
from ottla.client.settings import ProducerSettings


class Parcel(pydantic.BaseModel):
    price: Decimal = pydantic.Field(alias="Price")
    label: bytes  # pydantic writes it as text, not as base64


@dataclass
class Install:
    version: str | None
    note: Any = "7"
    labels: dict[str, str] = field(default_factory=dict)
    earlier: list[Install] = field(default_factory=list)
    on: date | None = None


@pytest.mark.parametrize(
    ("value", "declared"),
    [
        ({"a": {"at": datetime(2026, 1, 1, tzinfo=UTC)}}, {"a": {"at": "timestamptz"}}),
        ({"days": [None, date.min], "mixed": [date.min, "a"]}, {"days": ["date"]}),
        ({"items": [{"x": None}, {"x": Decimal(1)}]}, {"items": [{"x": "decimal"}]}),
        (Parcel(Price=Decimal(1), label=b"a"), {"Price": "decimal"}),
        (Install("3.10"), {"version": "text"}),
        ({"n": "1", "all": [Install("3.10")]}, {"all": [{"version": "text"}]}),
        (
            Install(None, labels={"zip": "10115"}, earlier=[Install("3.9", on=date.min)]),
            {"labels": {"zip": "text"}, "earlier": [{"version": "text", "on": "date"}]},
        ),
    ],
)
def test_header_has_the_hidden_types(value, declared):
    text, (kept, (name, header)) = serialized(
        ProducerSettings(), value, {"a": b"b", "ottla.types": b"old"}
    )

    assert (text, kept) == (to_bytes("value", value, None), ("a", b"b"))
    assert (name, json.loads(header)) == ("ottla.types", [declared])


@pytest.mark.parametrize(
    "value", [None, "{}", b"{}", [Decimal(1)], {"zip": "10115", "a": [{"n": 1}]}]
)
def test_value_without_a_hidden_type_in_a_field_gets_no_header(value):
    assert serialized(ProducerSettings(), value, ())[1] == ()
