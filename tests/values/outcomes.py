"""Sends generated values with whichever Ottla is imported, and prints what became of each.

Usage: outcomes.py default|strict. Every version generates the same cases, so this file and those
that it imports may use only what 0.3.0 had.
"""

import asyncio
import dataclasses
import io
import json
import logging
import math
import random
import re
import sys
import warnings
from collections import Counter, OrderedDict, defaultdict
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from itertools import product
from typing import Any
from uuid import UUID

import fastavro
import msgspec
import pydantic

from tests.values.classes import MOMENT, Classes, Colour, Level, Point, Size
from tests.values.topic import EXAMPLES, FIRST_SEED, Topic, exactly

SCALARS = [
    *(None, True, 7, 2**24 + 1, 2**53 + 1, 3.0, 0.1, 1e-60, math.nan, -math.inf),
    *("7", "red", MOMENT.isoformat(), "2026-01-31T12:00:00.123456789Z", "09:30:00.000007"),
    *(MOMENT, MOMENT.replace(tzinfo=None), MOMENT.replace(year=1969), MOMENT.date(), time.max),
    *(timedelta(seconds=90), UUID(int=5), Decimal("12.50"), Decimal(1) / 3),
    *(Colour.RED, Size.L, Level.HIGH),
]
CONTAINERS = [
    *((1, 2), {3}, [0.5, math.nan], Point(1, 2.0), {1: 2}, {"at": MOMENT}, {"size": (8, 6)}),
    *({"a": math.nan}, {"a": 2**53 + 1}, OrderedDict(a=1), defaultdict(int, a=1)),
]
"""Dictionaries have one key, because Protobuf writes a map in random order."""

ANNOTATIONS = [
    *(Any, dict, list, str, int, float, Decimal, datetime, date, UUID, Colour, float | None),
    *(str | datetime, dict[str, Any], list[float], set[int], dict[str, int]),
    *(OrderedDict[str, int], defaultdict[str, int]),
]
AVRO_TYPES = [
    *("string", "long", "float", "double", ["null", "double"], ["null", "string", "float"]),
    *({"type": "array", "items": "float"}, {"type": "map", "values": "double"}),
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "long", "logicalType": "local-timestamp-millis"},
    ["null", {"type": "long", "logicalType": "timestamp-millis"}],
    {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
]
PROTOBUF_TYPES = [
    *("string", "int64", "bool", "float", "double", "optional string", "repeated double"),
    "map<string, double>",
    *(f"google.protobuf.{name}" for name in ("Timestamp", "Struct", "Value", "FloatValue")),
]
IMPORTS = "".join(
    f'import "google/protobuf/{name}.proto";' for name in ("timestamp", "struct", "wrappers")
)


@dataclasses.dataclass
class Payment:
    cents: int


@dataclasses.dataclass
class Refund:
    cents: int


class Tip(Payment):
    pass


@dataclasses.dataclass
class Doubled:
    cents: int

    def __post_init__(self):
        self.cents *= 2


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


DIFFERENT = [
    (Login, Login(password="sesame")),
    (dict, {"logins": [Login(password="sesame")]}),
    (Payment, Tip(1)),
    (Payment, Refund(1)),
    (Payment | Refund, Refund(1)),
    (Doubled, Doubled(1)),
    (dict, {1: "a", "1": "b"}),
]


def builders(**fields):
    """Return the constructors of a dataclass, a Struct and a model; none of them validates."""
    model = pydantic.create_model("R", **{name: (kind, ...) for name, kind in fields.items()})
    pairs = list(fields.items())
    return [
        dataclasses.make_dataclass("R", pairs),
        msgspec.defstruct("R", pairs),
        model.model_construct,
    ]


def registered(field):
    for kind in AVRO_TYPES:
        yield {"type": "record", "name": "R", "fields": [{"name": field, "type": kind}]}, "AVRO"
    for kind in PROTOBUF_TYPES:
        yield f'syntax = "proto3"; {IMPORTS} message R {{ {kind} {field} = 1; }}', "PROTOBUF"
    yield {"type": "object"}, "JSON"


def groups():
    """Yield a family, a label, ``value_schema``, the subject's schema, and values."""
    everyday = SCALARS + CONTAINERS
    yield "everyday", "dict", None, None, [{"x": each} for each in everyday]
    for kind, chosen in product(ANNOTATIONS, (None, "json", "avro")):
        for index, build in enumerate(builders(x=kind)):
            yield "everyday", f"{kind} {index}", chosen, None, [build(x=each) for each in everyday]
    kinds = [type(each) | None if each is not None else str | None for each in everyday]
    typed = [
        dataclasses.make_dataclass("R", [("x", kind)])(each)
        for kind, each in zip(kinds, everyday, strict=True)
    ]
    for schema in registered("x"):
        yield "everyday", schema[0], "latest", schema, [{"x": each} for each in everyday] + typed
    for (kind, value), other in product(DIFFERENT, (Any, float, str)):
        values = [
            build(x=each, y=value) for build in builders(x=other, y=kind) for each in everyday
        ]
        yield "different", f"{other} {kind}", None, None, values
    for seed, chosen in product(range(EXAMPLES // 30), (None, "json", "avro")):
        kind = Classes(random.Random(FIRST_SEED + seed), is_awkward=True).record()
        yield "random", f"seed {FIRST_SEED + seed}", chosen, None, [kind.make() for _ in range(10)]


def classes_in(value):
    """Count the instances of each random class."""
    return Counter(re.findall(r"\bC\d+\(", repr(value)))


def avro_fields(topic, content):
    """Decode a value with fastavro, which omits the names of the records in unions."""
    schema = json.loads(topic.schemas[int.from_bytes(content[1:5]) - 1]["schema"])
    return repr(fastavro.schemaless_reader(io.BytesIO(content[5:]), schema))


async def outcome(topic, value, chosen):
    found = {"bytes": None, "returns": False}
    try:
        found["bytes"] = (content := await topic.send(value, chosen)).hex()
        read = await topic.read(content, type(value))
        found["returns"] = exactly(read) == exactly(value)
        found["keeps classes"] = not classes_in(read) - classes_in(value)
        if chosen == "avro" and classes_in(value):
            found["fields"] = avro_fields(topic, content)
    except Exception as error:  # noqa: BLE001 -- each version has its own
        found["error"] = repr(error)[:300]
    return found


async def main(mode):
    warnings.simplefilter("ignore")
    logging.getLogger("ottla").addHandler(logging.NullHandler())
    for family, label, chosen, schema, values in groups():
        topic = Topic(is_strict=mode == "strict")
        if schema is not None:
            topic.register(*schema)
        for value in values:
            case = {"family": family, "case": f"{label}, {chosen}: {value!r}"}
            print(json.dumps(case | await outcome(topic, value, chosen)))  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
