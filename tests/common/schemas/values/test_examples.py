"""Particular classes and values arrive unchanged, or are rejected with the name of their field."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum, IntFlag, StrEnum
from typing import Annotated, Generic, Literal, NewType, TypeVar
from zoneinfo import ZoneInfo

import msgspec
import pydantic
import pytest
from pydantic import BaseModel, Field

from ottla.client import SchemaMismatchError
from ottla.client.schemas.deriving import json_schema
from ottla.client.schemas.errors import IncompatibleSchemaError
from ottla.client.serialization import deserializer_for, to_bytes
from ottla.common.schemas.errors import InvalidSchemaError
from tests.common.schemas.values.topic import REJECTIONS, Topic, assert_same

T = TypeVar("T")
FORMATS = pytest.mark.parametrize("schema", [None, "json", "avro"])
AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
CustomerId = NewType("CustomerId", str)
Report = StrEnum("Report", ["DAILY"])
State = Enum("State", {"NEW": "new"})
Rights = IntFlag("Rights", ["READ", "WRITE"])


class Name(str):
    __slots__ = ()


@dataclass
class Charge:
    cents: int


@dataclass
class Refund:
    cents: int


@dataclass
class Note:
    text: str


@dataclass
class PartialRefund(Refund):
    pass


class ChargeModel(BaseModel):
    cents: int


class RefundModel(BaseModel):
    cents: int


@dataclass
class Envelope(Generic[T]):
    content: T


@dataclass
class Parcel(Envelope[Charge]):
    pass


@dataclass
class Node:
    next: "Node | None" = None


@dataclass
class Login:
    user: str
    password: InitVar[str]
    length: int = field(init=False)

    def __post_init__(self, password):
        self.length = len(password)


class Patch(msgspec.Struct):
    cents: int | msgspec.UnsetType = msgspec.UNSET


class Cleanup(BaseModel):
    dry_run: bool = Field(default=False, serialization_alias="dryRun")

    @pydantic.computed_field
    def label(self) -> str:
        return "cleanup"


class Tags(BaseModel):
    names: list[str]

    @pydantic.field_validator("names")
    @classmethod
    def lower(cls, names):
        return [name.lower() for name in names]

    @pydantic.field_serializer("names")
    def upper(self, names) -> list[str]:
        return [name.upper() for name in names]


class Nested(BaseModel):
    city: str = Field(validation_alias=pydantic.AliasPath("address", "city"))


class Price(BaseModel):
    cents: Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)]


class Account(BaseModel):
    cents: int = Field(default=0, exclude=True)


def holding(annotation, value):
    return make_dataclass("Holder", [("cents", annotation)])(value)


def model_holding(annotation, value):
    return pydantic.create_model("Holder", cents=(annotation, ...))(cents=value)


@FORMATS
@pytest.mark.parametrize(
    "value",
    [
        Cleanup(dry_run=True),
        holding(list[Cleanup], [Cleanup(dry_run=True)]),
        Tags(names=["a"]),
        Nested(address={"city": "Prague"}),
        Parcel(Charge(1)),
        Patch(1),
        model_holding(pydantic.Base64Bytes, b"YQ=="),
        Node(Node()),
        holding(Envelope[Note], Envelope(Note("a"))),
        holding(Rights, Rights.READ | Rights.WRITE),
        holding(Sequence[int], [1]),
        holding(Mapping[int, Decimal], {1: Decimal("0.5")}),
        holding(Annotated[datetime, msgspec.Meta(tz=False)], AT.replace(tzinfo=None)),
        model_holding(pydantic.NaiveDatetime, AT.replace(tzinfo=None)),
        model_holding(pydantic.RootModel[list[int]], [1]),
        pydantic.dataclasses.dataclass(make_dataclass("Checked", [("cents", int)]))(1),
    ],
    ids=repr,
)
async def test_value_arrives(value, schema):
    assert_same(await Topic().round_trip(value, schema), value)


@pytest.mark.parametrize("schema", [None, "avro"])
@pytest.mark.parametrize(
    "value",
    [
        Login("ann", "secret"),
        holding(Charge | Note | None, Note("a")),
        holding(Literal[Report.DAILY], Report.DAILY),
    ],
)
async def test_class_that_msgspec_cannot_read_arrives(value, schema):
    assert_same(await Topic().round_trip(value, schema), value)


async def test_time_in_a_union_with_text_needs_avro():
    value = holding(str | datetime, AT)

    assert_same(await Topic().round_trip(value, "avro"), value)
    with pytest.raises(TypeError, match=r"field cents: .* would arrive as '2026"):
        await Topic().send(value)


@FORMATS
@pytest.mark.parametrize(
    ("value", "arrives"),
    [
        (holding(float, 5), 5.0),
        (holding(list[int], (1,)), [1]),
        (holding(str, Report.DAILY), "daily"),
        (
            holding(datetime, datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=ZoneInfo("CET"))),
            datetime(2026, 10, 25, 1, 30, tzinfo=UTC),
        ),
    ],
)
async def test_equal_value_of_another_class_arrives_as_the_declared_one(value, arrives, schema):
    assert_same((await Topic().round_trip(value, schema)).cents, arrives)


@FORMATS
@pytest.mark.parametrize(
    "value",
    [
        holding(Refund, PartialRefund(1)),
        holding(Refund, Charge(1)),
        holding(int, "5"),
        holding(str, None),
        holding(dict[int | str, int], {1: 1, "1": 2}),
        holding(Annotated[int, msgspec.Meta(ge=0)], -1),
        model_holding(pydantic.SecretStr, "secret"),
        Price(cents=5),
        Account(cents=5),
    ],
    ids=repr,
)
async def test_value_that_would_change_is_rejected_with_its_field(value, schema):
    with pytest.raises(REJECTIONS, match="cents"):
        await Topic().send(value, schema)


@pytest.mark.parametrize(
    "value",
    [
        holding(Charge | Refund, Refund(1)),
        model_holding(ChargeModel | RefundModel, RefundModel(cents=1)),
    ],
)
async def test_classes_with_the_same_fields_need_avro_or_a_tag(value):
    assert_same(await Topic().round_trip(value, "avro"), value)
    with pytest.raises(
        TypeError, match=r"field cents: (Charge.* the same fields|.* as ChargeModel)"
    ):
        await Topic().send(value)


@pytest.mark.parametrize("schema", ["avro", "json"])
@pytest.mark.parametrize("value", [Refund(1), RefundModel(cents=1)])
async def test_schema_selects_the_class_of_a_readers_union(value, schema):
    kind = Charge | Refund if isinstance(value, Refund) else ChargeModel | RefundModel

    assert_same(await Topic().round_trip(value, schema, kind), value)


@pytest.mark.parametrize("kind", [Charge | Refund, ChargeModel | RefundModel])
async def test_json_that_fits_two_classes_of_a_readers_union_is_not_guessed(kind):
    with pytest.raises(SchemaMismatchError, match="fits both"):
        await Topic().round_trip([Refund(1)], None, list[kind])


class ImportedCharge(pydantic.BaseModel):
    cents: int = pydantic.Field(validation_alias="amount")


async def test_model_is_sent_beside_a_twin_that_pydantic_cannot_read():
    value = model_holding(ImportedCharge | ChargeModel, ChargeModel(cents=1))

    assert_same(await Topic().round_trip(value, "json"), value)


async def test_twin_that_pydantic_cannot_read_is_rejected():
    value = model_holding(ImportedCharge | ChargeModel, ImportedCharge(amount=1))

    with pytest.raises(SchemaMismatchError, match="would arrive as ChargeModel"):
        await Topic().send(value, "json")


async def test_readers_union_does_not_guess_between_such_twins():
    with pytest.raises(SchemaMismatchError, match="fits both"):
        await Topic().round_trip(
            [ImportedCharge(amount=1)], None, list[ImportedCharge | ChargeModel]
        )


@pytest.mark.parametrize(
    "value",
    [
        {"cents": [math.inf]},
        {"cents": {1: "a", "1": "b"}},
        [holding(float, math.nan)],
        model_holding(float | None, math.inf),
        Envelope({"cents": math.inf}),
        make_dataclass("Unresolved", [("cents", "Missing")])(math.inf),
    ],
    ids=repr,
)
def test_json_rejects_what_no_reader_could_restore(value):
    with pytest.raises(TypeError, match="cents"):
        to_bytes("value", value, None)


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        (CustomerId("17"), CustomerId),
        (Name('"ann"'), Name),
        (Report.DAILY, Report | None),
        (State.NEW, State),
        (Patch(), Patch),
        ("null", Literal["null", "on"]),
        ("on", Annotated[str, msgspec.Meta(min_length=1)]),
        ("on", Annotated[str, pydantic.StringConstraints(min_length=1)]),
        ("ann", Note | str),
        (Note("a"), Note | str),
        (Note("a"), Charge | Note),
        (bytearray(b"\xff"), bytearray),
        ({1: {AT}}, dict[int, set[datetime]]),
        ((2**100, Decimal("1.10"), timedelta(1)), tuple[int, Decimal, timedelta]),
        (Envelope(Note("a")), Envelope[Note]),
    ],
    ids=repr,
)
async def test_value_without_a_schema_arrives_as_the_readers_type(value, kind):
    assert_same(await Topic().round_trip(value, None, kind), value)


def test_new_type_of_bytes_stays_bytes():
    assert deserializer_for(NewType("Digest", bytes)) is None


async def test_model_keeps_the_json_schema_that_release_0_3_0_registered():
    class Strict(Topic):
        def respond(self, method, path, body):
            if (method, path) == ("POST", "/subjects/t-value/versions"):
                raise IncompatibleSchemaError("a property was renamed", 409)
            return super().respond(method, path, body)

    topic = Strict()
    topic.register(json_schema(Cleanup, by_read_names=True).text, "JSON")

    assert (await topic.round_trip(Cleanup(dry_run=True), "json")).dry_run


async def test_quoted_symbol_of_another_producer_is_read():
    assert await Topic().read(b'"daily"', Report) is Report.DAILY


async def test_avro_names_the_union_whose_members_share_a_type():
    with pytest.raises(InvalidSchemaError, match=r"Holder\.cents .* two members"):
        await Topic().send(holding(int | datetime, 1), "avro")


async def test_value_that_readers_would_find_too_deep_is_not_sent():
    value = None
    for _ in range(120):
        value = Node(value)

    with pytest.raises(SchemaMismatchError, match="nested more than 100"):
        await Topic().send(value, "avro")
