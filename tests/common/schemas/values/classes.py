"""Generates classes with their options, and values of them.

Ordinary classes and values are those that every format can carry. Awkward ones may be rejected.
"""

import dataclasses
import math
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum, StrEnum
from typing import Annotated, Any, Literal, NamedTuple, NewType, Union
from uuid import UUID

import msgspec
import pydantic
from pydantic.alias_generators import to_camel
from typing_extensions import TypedDict

Colour = Enum("Colour", {"RED": "red", "BLUE": "blue"})
Size = StrEnum("Size", {"S": "x-small", "L": "large"})
Level = IntEnum("Level", {"LOW": 0, "HIGH": 7})
CustomerId = NewType("CustomerId", str)


class Point(NamedTuple):
    x: int
    y: float


class Totals(TypedDict):
    count: int


class Kind(NamedTuple):
    annotation: object
    make: Callable[[], object]


TEXTS = ["", "a", "größe", "NaN", "null", "17", "GATE2026", '"q"', "2026-01-31", "\0\n", "😀"]
MOMENT = datetime(2026, 1, 31, 12, 0, 0, 7, UTC)
ORDINARY = {
    bool: [True, False],
    int: [0, 1, -1, 64, 2**31, 2**53 + 1, 2**63 - 1, -(2**63)],
    float: [0.0, 1.0, 0.1, -2.5e300, 5e-324],
    str: TEXTS,
    bytes: [b"", b"abcd", b"GATE2026"],
    datetime: [
        MOMENT,
        MOMENT.replace(year=1969),
        MOMENT.astimezone(timezone(timedelta(hours=-5))),
        datetime.max.replace(tzinfo=UTC),
    ],
    date: [date.min, date(1969, 12, 31), date(2026, 1, 31)],
    time: [time.min, time(9, 30), time.max],
    UUID: [UUID(int=0), UUID(int=2**127 + 5)],
    Decimal: [Decimal(0), Decimal("-12.50"), Decimal("1e20"), Decimal(f"{'9' * 29}.000000001")],
    Colour: list(Colour),
    Size: list(Size),
    Level: list(Level),
    CustomerId: TEXTS,
    Literal["on", "off"]: ["on", "off"],
}
AWKWARD = {
    int: [2**63, -(2**200)],
    float: [math.nan, math.inf, -math.inf],
    str: ["\ud800"],
    bytes: [b"\xff\0"],
    datetime: [MOMENT.replace(tzinfo=None), MOMENT.replace(tzinfo=timezone(timedelta(seconds=61)))],
    time: [time(1, tzinfo=UTC)],
    Decimal: [Decimal("1e-12"), Decimal("1e40")],
    timedelta: [timedelta(0), timedelta(days=-1, microseconds=1)],
    Any: [None, 1, "a", [1.5], {"a": {}}, (1,), {1}, {1: 2}, MOMENT, b"a", math.nan, Colour.RED],
    dict[str, Any]: [{"a": [1]}, {"a": Decimal(1)}],
    Annotated[int, msgspec.Meta(ge=0)]: [0, 5],
    Point: [Point(1, 2.0)],
    Totals: [{"count": 1}],
}
NAMES = ["id", "user_name", "dry_run", "cents", "note", "placed_at", "x"]


class Classes:
    def __init__(self, chance, *, is_awkward):
        self._chance = chance
        self._is_awkward = is_awkward
        self._count = 0
        self._family = chance.choice([self._dataclass, self._struct, self._model])

    def record(self, depth=0, fields=None):
        outer = self._family
        if outer != self._model and self._often(0.3):
            self._family = self._chance.choice([self._dataclass, self._struct, self._model])
        elif outer == self._model and depth and self._often(0.2):
            fields = fields or {"x": self._scalar()}
            self._family = self._dataclass
        if fields is None:
            names = self._chance.sample(NAMES, self._chance.randint(1, 4))
            fields = {name: self._kind(depth + 1) for name in names}
        self._count += 1
        defaults = {
            field: default
            for field, kind in fields.items()
            if self._often(0.3) and isinstance(default := kind.make(), int | str | Decimal | None)
        }
        cls = self._family(f"C{self._count}", fields, defaults)
        self._family = outer
        return Kind(cls, lambda: _as(cls, {field: kind.make() for field, kind in fields.items()}))

    def _often(self, probability):
        return self._chance.random() < probability

    def _awkwardly(self, probability=0.1):
        return self._is_awkward and self._often(probability)

    def _scalar(self, among=ORDINARY):
        annotation = self._chance.choice(list(among))
        values = ORDINARY.get(annotation) or AWKWARD[annotation]
        return Kind(
            annotation,
            lambda: self._chance.choice(
                AWKWARD.get(annotation, values) if self._awkwardly() else values
            ),
        )

    def _several(self, make):
        return [make() for _ in range(self._chance.randint(0, 3))]

    def _kind(self, depth):  # noqa: PLR0911
        choice = self._chance.randrange(14 if depth < 3 else 1)
        if choice < 6:
            return self._scalar(AWKWARD if self._awkwardly() else ORDINARY)
        if choice == 6:
            container, item = self._chance.choice([set, frozenset]), self._scalar()
            return Kind(container[item.annotation], lambda: container(self._several(item.make)))
        if choice == 7:
            return self._union(depth)
        if choice == 8:
            return self.record(depth)
        inner = self._kind(depth + 1)
        if choice == 9:
            return self._either([inner, Kind(None, lambda: None)])
        if choice == 10:
            return Kind(list[inner.annotation], lambda: self._several(inner.make))
        if choice == 11:
            return Kind(tuple[inner.annotation, ...], lambda: tuple(self._several(inner.make)))
        if choice == 12:
            first = self._scalar() if self._is_awkward else inner
            return Kind(
                tuple[first.annotation, inner.annotation], lambda: (first.make(), inner.make())
            )
        key = self._scalar([str, int, UUID, date, Colour, Level])
        if self._awkwardly(0.3):
            key = self._either([self._scalar(), self._scalar()])
        return Kind(
            dict[key.annotation, inner.annotation],
            lambda: dict(self._several(lambda: (key.make(), inner.make()))),
        )

    def _union(self, depth):
        if not self._is_awkward:
            return self._either([self._scalar([int, bool]), self._scalar([str, Colour])])
        fields = {"cents": self._scalar()}
        choice = self._chance.randrange(4)
        if choice == 0:
            return self._either([self.record(depth, fields), self.record(depth, fields)])
        if choice == 1:
            return self._either([self.record(depth), self.record(depth)])
        if choice == 2:
            base = self.record(depth, fields)
            child = type(base.annotation)("Child", (base.annotation,), {"__module__": __name__})
            return Kind(base.annotation, lambda: _as(child, base.make()))
        first, second = self._kind(depth + 1), self._kind(depth + 1)
        is_any = Any in (first.annotation, second.annotation)  # which has no use in a union
        return first if is_any else self._either([first, second])

    def _either(self, kinds):
        annotation = Union[tuple(each.annotation for each in kinds)]  # noqa: UP007
        return Kind(annotation, lambda: self._chance.choice(kinds).make())

    def _options(self, *names):
        return {name: self._often(0.3) for name in names}

    def _dataclass(self, name, fields, defaults):
        members = [
            (field, kind.annotation, dataclasses.field(**self._options("compare"), **default))
            for field, kind in fields.items()
            for default in [{"default": defaults[field]} if field in defaults else {}]
        ]
        doubles = "cents" in fields and fields["cents"].annotation is int and self._awkwardly(0.5)
        return dataclasses.make_dataclass(
            name,
            members,
            kw_only=True,
            namespace={"__post_init__": _double_cents} if doubles else {},
            **self._options("frozen", "slots", "eq"),
        )

    def _struct(self, name, fields, defaults):
        return msgspec.defstruct(
            name,
            [
                (field, kind.annotation, defaults.get(field, msgspec.NODEFAULT))
                for field, kind in fields.items()
            ],
            kw_only=True,
            rename=self._chance.choice([None, "camel", "upper"]),
            tag=self._chance.choice([None, True, self._count]),
            array_like=self._awkwardly(),
            **self._options("omit_defaults", "frozen", "forbid_unknown_fields"),
        )

    def _model(self, name, fields, defaults):
        members = {}
        for field, kind in fields.items():
            alias = self._chance.choice(
                [None, None, "alias", "serialization_alias", "validation_alias"]
            )
            options = {alias: f"{field}Alias"} if alias else {}
            if self._awkwardly():
                options["exclude"] = True
            members[field] = kind.annotation, pydantic.Field(defaults.get(field, ...), **options)
        config = pydantic.ConfigDict(
            extra=self._chance.choice(["ignore", "forbid", "allow"]),
            alias_generator=self._chance.choice([None, to_camel]),
            use_enum_values=self._awkwardly(),
            str_to_upper=self._awkwardly(),
            arbitrary_types_allowed=True,
            **self._options("strict", "frozen", "populate_by_name"),
        )
        return pydantic.create_model(name, __config__=config, **members)


def _double_cents(instance):
    object.__setattr__(instance, "cents", instance.cents * 2)


def _as(cls, values):
    """Return an instance with these fields, or with those of another instance."""
    if not isinstance(values, dict):
        names = getattr(cls, "model_fields", None) or getattr(cls, "__struct_fields__", None)
        values = {name: getattr(values, name) for name in names or cls.__dataclass_fields__}
    if not issubclass(cls, pydantic.BaseModel):
        return cls(**values)
    return cls.model_construct(**values)
