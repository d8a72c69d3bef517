"""Typed values reach a consumer as the producer sent them, and invalid ones are rejected."""

import subprocess
import sys
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import msgspec
import pytest

from ottla.client import Consumer, Producer
from ottla.client.headers import checked_headers
from ottla.client.serialization import deserializer_for, key_bytes, to_bytes
from ottla.model.errors import InvalidConfigError


@dataclass
class Order:
    number: int
    placed: datetime | None = None


class Item(msgspec.Struct):
    name: str


class Plain:
    pass


def round_trip(value, kind):
    return deserializer_for(kind)(to_bytes("value", value, None))


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        ("größe", str),
        ("text", str | None),
        (7, int),
        ({"a": [1, None]}, dict),
        ({"a": [1, None]}, object),
        ([1.5], Any),
        (Order(1, datetime(2026, 1, 1, tzinfo=UTC)), Order),
        ([Item("x")], list[Item]),
    ],
)
def test_value_survives_a_round_trip(value, kind):
    assert round_trip(value, kind) == value


def test_pydantic_models_survive_alone_and_nested():
    pydantic = pytest.importorskip("pydantic")

    class User(pydantic.BaseModel):
        user_name: str = pydantic.Field(alias="userName", min_length=1)

    team = msgspec.defstruct("Team", [("lead", User)])
    user = User(userName="ann")

    assert round_trip(user, User) == user
    assert round_trip({"x": user}, dict[str, User]) == {"x": user}
    assert round_trip(team(user), team) == team(user)
    with pytest.raises(ValueError, match="userName"):
        round_trip({"userName": ""}, User)


def test_value_of_another_shape_is_rejected():
    with pytest.raises(msgspec.ValidationError, match="number"):
        round_trip({"number": "one"}, Order)


def test_equal_keys_have_equal_bytes():
    assert to_bytes("key", {"a": 1, "b": 2}, None) == to_bytes("key", {"b": 2, "a": 1}, None)


def test_text_in_headers_is_utf_8():
    assert checked_headers({"a": "ä", "b": b"x"}) == [("a", b"\xc3\xa4"), ("b", b"x")]


@pytest.mark.parametrize("kind", [Plain, list[Plain], "Order", 5, bytes.decode])
def test_type_that_no_record_can_have_is_rejected_at_once(kind):
    with pytest.raises(InvalidConfigError, match="value_type"):
        Consumer("web", value_type=kind)


def test_type_and_deserializer_exclude_each_other():
    with pytest.raises(InvalidConfigError, match="mutually exclusive"):
        Consumer("web", key_type=str, key_deserializer=bytes.decode)


async def test_consumer_returns_what_the_producer_sent(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await producer.send_and_wait("web", Order(1), key="ann", headers={"via": "shop"})
    options = {"auto_offset_reset": "earliest", "key_type": str, "value_type": Order}
    async with Consumer("web", bootstrap_servers=cluster.bootstrap, **options) as consumer:
        record = await consumer.getone()

    assert (record.key, record.value, record.headers) == ("ann", Order(1), (("via", b"shop"),))


@pytest.mark.slow
def test_pydantic_is_not_imported_for_other_types():
    program = (
        "import sys; from ottla.client import Consumer; Consumer(value_type=dict); "
        "sys.exit('pydantic' in sys.modules)"
    )

    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0


class Colour(Enum):
    RED = "red"


QUOTED_KEYS = [
    (UUID(int=7), b"00000000-0000-0000-0000-000000000007"),
    (date(2026, 1, 31), b"2026-01-31"),
    (datetime(2026, 1, 31, 9, 30, tzinfo=UTC), b"2026-01-31T09:30:00Z"),
    (Decimal("1.50"), b"1.50"),
    (Colour.RED, b"red"),
]


@pytest.mark.parametrize(("key", "text"), QUOTED_KEYS)
def test_older_topic_takes_such_a_key_only_with_the_serializer_that_quotes(key, text):
    with pytest.raises(TypeError, match=f"{type(key).__name__}.*key_serializer=msgspec.json.enc"):
        key_bytes(key, None, "t", has_plain_keys=False)
    assert key_bytes(key, msgspec.json.encode, "t", has_plain_keys=False) == b'"%b"' % text


@pytest.mark.parametrize(("key", "text"), QUOTED_KEYS)
def test_plain_key_is_its_text_and_both_forms_are_read(key, text):
    read = deserializer_for(type(key), "key_type")

    assert key_bytes(key, None, "t", has_plain_keys=True) == text
    assert repr(read(text)) == repr(read(b'"%b"' % text)) == repr(key)


@pytest.mark.parametrize("is_plain", [False, True])
@pytest.mark.parametrize("key", ['"a"', b'"a"', bytearray(b'"a"'), 7, {"id": UUID(int=7)}, None])
def test_other_keys_keep_their_bytes_in_any_topic(key, is_plain):
    assert key_bytes(key, None, "t", has_plain_keys=is_plain) == to_bytes("key", key, None)


def test_key_that_is_not_json_is_still_rejected_as_any_object():
    with pytest.raises(ValueError, match="JSON"):
        deserializer_for(object, "key_type")(b"text")
