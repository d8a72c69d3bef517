"""Generates Avro schemas, later versions of them, their data, and classes that mirror them.

Data is what fastavro takes and gives: a named branch of a union is a pair of its name and value.
"""

import copy
import dataclasses
import math
from datetime import UTC, date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Union
from uuid import UUID

import msgspec
import pydantic

from tests.common.schemas.values.classes import TEXTS

MOMENT = datetime(1969, 12, 31, 12, 0, 0, 5000, UTC)
SCALARS = {
    "null": (None, [None]),
    "boolean": (bool, [True, False]),
    "int": (int, [0, -1, 64, 2**31 - 1, -(2**31)]),
    "long": (int, [0, 2**31, 2**53 + 1, -(2**63)]),
    "float": (float, [0.0, 0.5, -(2.0**100), math.inf, math.nan]),
    "double": (float, [1.0, 0.1, 1e300, -math.inf, math.nan]),
    "string": (str, TEXTS),
    "bytes": (bytes, [b"", b"abcd", "größe".encode()]),
    "date": (date, [date.min, date(2026, 1, 31)]),
    "time-millis": (time, [time.min, time(23, 59, 59, 999000)]),
    "time-micros": (time, [time.max]),
    "timestamp-millis": (datetime, [MOMENT, MOMENT.replace(year=2026)]),
    "timestamp-micros": (datetime, [MOMENT.replace(microsecond=7)]),
    "local-timestamp-micros": (datetime, [MOMENT.replace(tzinfo=None)]),
    "decimal": (Decimal, [Decimal("0.00"), Decimal("-1.28"), Decimal("9999.99")]),
    "uuid": (UUID, [UUID(int=2**127 + 5)]),
}
LOGICAL = [
    {"type": "int", "logicalType": "date"},
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "time-micros"},
    {"type": "long", "logicalType": "timestamp-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "long", "logicalType": "local-timestamp-micros"},
    {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2},
    {"type": "string", "logicalType": "uuid"},
]
PROMOTIONS = {
    "int": ["long", "float", "double"],
    "long": ["double"],
    "float": ["double"],
    "string": ["bytes"],
    "bytes": ["string"],
}
DEFAULTS = [("long", 7), ("string", "new"), (["null", "string"], None), ("double", 0.5)]
NAMED = ("record", "enum", "fixed")


def type_of(schema):
    return "union" if type(schema) is list else schema if type(schema) is str else schema["type"]


def name_of(schema):
    return schema["name"] if type_of(schema) in NAMED else type_of(schema)


def _scalar(schema):
    return SCALARS[schema if type(schema) is str else schema["logicalType"]]


class AvroSchemas:
    def __init__(self, chance):
        self._chance = chance
        self.is_disputed = False
        """Whether libraries differ in how they read a later version."""
        self._count = 0
        self._classes = {}
        self._family = chance.choice(["dataclass", "struct", "model"])

    def _name(self, prefix):
        self._count += 1
        return f"{prefix}{self._count}"

    def record(self, depth=0):
        fields = [
            {"name": self._name("f"), "type": self._schema(depth + 1)}
            for _ in range(self._chance.randint(1, 4))
        ]
        if depth == 0:  # confluent-kafka rejects empty data
            fields.append({"name": self._name("f"), "type": "boolean"})
        return {"type": "record", "name": self._name("R"), "fields": fields}

    def _schema(self, depth):  # noqa: PLR0911
        match self._chance.randrange(12 if depth < 3 else 6):
            case 0 | 1 | 2:
                return self._chance.choice(list(SCALARS)[:8])
            case 3:
                return self._chance.choice(LOGICAL)
            case 4:
                return {"type": "enum", "name": self._name("E"), "symbols": ["A", "B", "NaN"]}
            case 5:
                return {"type": "fixed", "name": self._name("F"), "size": 3}
            case 6:
                return {"type": "array", "items": self._schema(depth + 1)}
            case 7:
                return {"type": "map", "values": self._schema(depth + 1)}
            case 8:
                return self.record(depth)
            case 9:
                first = {**self.record(3), "fields": [{"name": "cents", "type": "long"}]}
                return [first, {**copy.deepcopy(first), "name": self._name("R")}]
        drawn = ["null", *(self._schema(depth + 1) for _ in range(3))]
        branches = {name_of(each): each for each in drawn if type_of(each) != "union"}
        return self._chance.sample(list(branches.values()), max(1, len(branches) - 1))

    def later(self, schema):
        """Return a changed schema, which may be incompatible."""
        changes, kind = self._chance.random() < 0.3, type_of(schema)
        if kind == "union":
            promoted = [self._later(each) for each in schema]
            branches = {name_of(each): each for each in promoted}
            # A promoted branch may merge with one that has a logical type. fastavro then follows
            # the writer's logical type, and returns a value that the reader's schema does not have.
            self.is_disputed |= any(branches[name_of(each)] != each for each in promoted)
            if changes:
                branches.setdefault("boolean", "boolean")
            types = set(map(type_of, branches.values()))
            for group in ({"int", "long", "float", "double"}, {"string", "bytes", "fixed"}):
                # fastavro promotes to the first such branch, and Java prefers the same type.
                self.is_disputed |= len(group & types) > 1
            return self._chance.sample(list(branches.values()), len(branches))
        changed = self._later(schema)
        return ["null", changed] if changes and kind != "null" else changed

    def _later(self, schema):
        changes = self._chance.random() < 0.3
        if type(schema) is str:
            return self._chance.choice(PROMOTIONS.get(schema, [schema])) if changes else schema
        schema = dict(schema)
        for key in {"items", "values"} & schema.keys():
            schema[key] = self.later(schema[key])
        if schema["type"] == "enum" and self._chance.random() < 0.5:
            schema |= {"symbols": ["C", "NaN", "A"], "default": "C"}
        if schema["type"] == "record":
            schema["fields"] = self._later_fields(schema["fields"])
        if changes and "name" in schema:
            schema |= {"name": self._name("N"), "aliases": [schema["name"]]}
        return schema

    def later_record(self, schema):
        return self._later(schema)

    def _later_fields(self, earlier):
        fields = []
        for field in earlier:
            change = self._chance.randrange(6)
            if change == 0:
                kind, default = self._chance.choice(DEFAULTS)
                fields.append({"name": self._name("f"), "type": kind, "default": default})
            if change > 0 or self._chance.random() < 0.5:
                renamed = {"name": self._name("f"), "aliases": [field["name"]]}
                kind = {"type": self.later(field["type"])}
                fields.append(field | kind | (renamed if change == 1 else {}))
        return self._chance.sample(fields, len(fields))

    def datum(self, schema):
        """Return data in which every branch of a union is named."""
        choose, count = self._chance.choice, self._chance.randint(0, 2)
        match type_of(schema):
            case "union":
                branch = choose(schema)
                return name_of(branch), self.datum(branch)
            case "record":
                return {field["name"]: self.datum(field["type"]) for field in schema["fields"]}
            case "array":
                return [self.datum(schema["items"]) for _ in range(count)]
            case "map":
                return {choose(TEXTS): self.datum(schema["values"]) for _ in range(count)}
            case "enum" | "fixed":
                return choose(schema.get("symbols", [b"\xff\0a"]))
        return choose(_scalar(schema)[1])

    def annotation(self, schema):
        match type_of(schema):
            case "union":
                return Union[tuple(map(self.annotation, schema))]  # noqa: UP007
            case "array":
                return list[self.annotation(schema["items"])]
            case "map":
                return dict[str, self.annotation(schema["values"])]
            case "fixed":
                return bytes
            case "record" | "enum":
                if id(schema) not in self._classes:
                    self._classes[id(schema)] = self._class(schema)
                return self._classes[id(schema)]
        return _scalar(schema)[0]

    def _class(self, schema):
        name = schema["name"]
        if schema["type"] == "enum":
            return Enum(name, {symbol: symbol for symbol in schema["symbols"]})
        fields = [(field["name"], self.annotation(field["type"])) for field in schema["fields"]]
        if self._family == "model":
            return pydantic.create_model(name, **{field: (kind, ...) for field, kind in fields})
        define = msgspec.defstruct if self._family == "struct" else dataclasses.make_dataclass
        return define(name, fields)

    def instance(self, schema, datum):
        """Return data as a value of the schema's class."""
        match type_of(schema):
            case "union":
                name, datum = datum
                return self.instance(next(each for each in schema if name_of(each) == name), datum)
            case "array":
                return [self.instance(schema["items"], each) for each in datum]
            case "map":
                return {key: self.instance(schema["values"], each) for key, each in datum.items()}
            case "enum":
                return self.annotation(schema)(datum)
            case "record":
                cls = self.annotation(schema)
                return getattr(cls, "model_construct", cls)(
                    **{
                        field["name"]: self.instance(field["type"], datum[field["name"]])
                        for field in schema["fields"]
                    }
                )
        return datum


def plain(value):
    """Return an instance or data as dictionaries, with a UUID as text like ``value_type=dict``."""
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, tuple):
        return plain(value[1])
    if isinstance(value, list):
        return list(map(plain, value))
    if isinstance(value, msgspec.Struct):
        value = msgspec.structs.asdict(value)
    elif dataclasses.is_dataclass(value) or isinstance(value, pydantic.BaseModel):
        value = vars(value)
    if isinstance(value, dict):
        return {key: plain(each) for key, each in value.items()}
    return str(value) if isinstance(value, UUID) else value
