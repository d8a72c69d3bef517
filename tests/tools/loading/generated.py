"""Generates the values that each format can send, and says whether a stored value equals one.

Records are encoded by the formats' own libraries, and psycopg decodes PostgreSQL's answers.
"""

import base64
import io
import json
import math
import struct
from contextlib import suppress
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import fastavro
import msgspec
from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, message_factory
from google.protobuf import timestamp_pb2 as timestamps

from ottla.client.producer.declaring import serialized
from ottla.client.settings import ProducerSettings
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType

TEXTS = (
    *("", "ann", "01234", "123", "-0", "1e3", "1.50", " 7", "n", "yes", "true", "null", "NaN"),
    *("[1]", "{}", '{"a":1}', "{1,2}", '"q"', "now", "epoch", "2026-01-31", "2026-01-31T12:00:00Z"),
    *("12:00:00", "P1D", "\\x00", "AAE=", "a ", "é😀", "'; --", "\\", "\n", str(UUID(int=7))),
)
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class Single(float):
    """A float of 32 bits."""


class Nanoseconds(int):
    """A time since 1970 that has more digits than PostgreSQL's."""


def _moment(chance):
    return _EPOCH + timedelta(microseconds=chance.randrange(-(10**16), 10**17))


def _decimal(chance):
    return Decimal(f"{chance.randrange(-(10**28), 10**28)}e-{chance.choice((1, 2, 9, 25))}")


KINDS = {
    "bool": lambda it: it.random() < 0.5,
    "int": lambda it: it.choice((0, 1, 7, -(2**31), 2**31 - 1)),
    "long": lambda it: it.choice((0, 2**24 + 1, 2**53 + 1, -(2**63), 2**63 - 1)),
    "huge": lambda it: it.choice((2**64 - 1, 2**63, 1)),
    "float": lambda it: Single(*struct.unpack("f", struct.pack("f", it.uniform(-1e9, 1e9)))),
    "double": lambda it: it.choice((0.1, 1.0, 5e-324, 1.7e308, 0.1 + 0.2, it.random())),
    "special": lambda it: it.choice((math.nan, math.inf, -math.inf)),
    "decimal": _decimal,
    "cents": lambda it: Decimal(it.randrange(-(10**8), 10**8)).scaleb(-2),
    "text": lambda it: it.choice(TEXTS),
    "nul": lambda _: "a\0b",
    "bytes": lambda it: it.randbytes(it.randrange(5)),
    "uuid": lambda it: UUID(int=it.getrandbits(128)),
    "date": lambda it: _moment(it).date(),
    "time": lambda it: _moment(it).time(),
    "local": lambda it: _moment(it).replace(tzinfo=None),
    "zoned": lambda it: _moment(it).astimezone(timezone(timedelta(minutes=it.choice((0, 330))))),
    "nanos": lambda it: Nanoseconds(it.randrange(10**15) * 1000 + 1),
    "duration": lambda it: timedelta(microseconds=it.randrange(-(10**17), 10**17)),
    "longs": lambda it: [KINDS["long"](it) for _ in range(it.randrange(3))],
    "texts": lambda it: [it.choice(TEXTS) for _ in range(it.randrange(3))],
    "map": lambda it: {it.choice(TEXTS): KINDS["long"](it)},
    "nested": lambda it: {"a": [_decimal(it), it.choice(TEXTS), None, [[]]], "b": {"c": True}},
}
UNSTORABLE = {"nul", "nanos"}

_AVRO = {
    **{name: name for name in ("int", "long", "float", "double", "bytes")},
    "bool": "boolean",
    "special": "double",
    "text": "string",
    "nul": "string",
    "cents": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2},
    "uuid": {"type": "string", "logicalType": "uuid"},
    "date": {"type": "int", "logicalType": "date"},
    "time": {"type": "long", "logicalType": "time-micros"},
    "local": {"type": "long", "logicalType": "local-timestamp-micros"},
    "zoned": {"type": "long", "logicalType": "timestamp-micros"},
    "longs": {"type": "array", "items": "long"},
    "texts": {"type": "array", "items": "string"},
    "map": {"type": "map", "values": "long"},
}
_PROTOBUF = {
    **{name: name for name in ("bool", "float", "double", "bytes")},
    "int": "int32",
    "long": "int64",
    "huge": "uint64",
    "special": "double",
    "text": "string",
    "nul": "string",
    "longs": "repeated int64",
    "texts": "repeated string",
    "zoned": "Timestamp",
    "nanos": "Timestamp",
    "duration": "Duration",
}
_JSON = {"bool", "int", "long", "huge", "double", "decimal", "text", "nul", "longs", "nested"}
_OF_PRODUCERS = KINDS.keys() - {"float", "special", "nanos", "nested"}


def _json(_kinds, values, _register):
    return msgspec.json.Encoder(decimal_format="number").encode(values), {}


def _producer(_kinds, values, _register):
    event = make_dataclass("Event", [(name, type(each)) for name, each in values.items()])
    content, headers = serialized(ProducerSettings(), event(**values), ())
    return content, dict(headers)


def _avro(kinds, values, register):
    fields = [{"name": name, "type": _AVRO[kind]} for name, kind in kinds.items()]
    schema, content = {"type": "record", "name": "Event", "fields": fields}, io.BytesIO()
    local = {n: x - _EPOCH.replace(tzinfo=None) for n, x in values.items() if kinds[n] == "local"}
    values = values | {name: each // timedelta(microseconds=1) for name, each in local.items()}
    fastavro.schemaless_writer(content, schema, values)
    return prefix_of(register(Schema(SchemaType.AVRO, json.dumps(schema)))) + content.getvalue(), {}


def _protobuf(kinds, values, register):
    pool, wanted = descriptor_pool.DescriptorPool(), descriptor_pb2.FileDescriptorProto(name="e")
    wanted.syntax, described, text = "proto3", wanted.message_type.add(name="Event"), ""
    for module in (timestamps, duration_pb2):
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
        wanted.dependency.append(module.DESCRIPTOR.name)
    for number, (name, kind) in enumerate(kinds.items(), 1):
        label, _, declared = _PROTOBUF[kind].rpartition(" ")
        field = described.field.add(name=name, number=number, label=3 if label else 1)
        if declared.istitle():
            field.type_name = declared = f".google.protobuf.{declared}"
        else:
            field.type = getattr(field, f"TYPE_{declared.upper()}")
        text += f"{label} {declared} {name} = {number};"
    pool.Add(wanted)
    times = {n: x for n, x in values.items() if isinstance(x, Nanoseconds)}
    values = values | {n: {"seconds": x // 10**9, "nanos": x % 10**9} for n, x in times.items()}
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("Event"))(**values)
    imports = "".join(f'import "{each}";' for each in wanted.dependency)
    schema = Schema(SchemaType.PROTOBUF, f'syntax = "proto3"; {imports} message Event {{{text}}}')
    return prefix_of(register(schema)) + b"\0" + message.SerializeToString(), {}


FORMATS = {
    "json": (_json, sorted(_JSON)),
    "producer": (_producer, sorted(_OF_PRODUCERS)),
    "avro": (_avro, sorted(_AVRO)),
    "protobuf": (_protobuf, sorted(_PROTOBUF)),
}
"""For each, the function that returns a record's value and headers, and its kinds of values."""


def equals(stored, sent):
    """Return whether an answer is the value. Text may be JSON's form of a type that JSON lacks."""
    if isinstance(sent, list):
        return (
            isinstance(stored, list)
            and len(stored) == len(sent)
            and all(map(equals, stored, sent, strict=True))
        )
    if isinstance(sent, dict):
        is_object = isinstance(stored, dict) and stored.keys() == sent.keys()
        return is_object and all(equals(stored[name], each) for name, each in sent.items())
    if isinstance(stored, str) and not isinstance(sent, str):
        return _is_text_of(stored, sent)
    if isinstance(sent, str) and isinstance(stored, UUID | date | time | timedelta):
        return _is_text_of(sent, stored)
    if type(sent) in {int, float, Single, Decimal}:
        return type(stored) in {int, float, Decimal} and _is_same_number(stored, sent)
    return type(stored) is type(sent) and stored == sent


def _is_text_of(text, sent):
    if isinstance(sent, Nanoseconds):
        (stamp := timestamps.Timestamp()).FromJsonString(text)
        return stamp.ToNanoseconds() == sent
    if isinstance(sent, timedelta) and text.endswith("s"):  # Protobuf's form
        return Decimal(text[:-1]).scaleb(6) == sent // timedelta(microseconds=1)
    if isinstance(sent, float):
        return not math.isfinite(sent) and text == json.dumps(sent)
    if isinstance(sent, bytes):
        return base64.b64decode(text) == sent
    if isinstance(sent, UUID | date | time | timedelta | Decimal):
        with suppress(msgspec.ValidationError):
            return msgspec.convert(text, type(sent)) == sent
    return False


def _is_same_number(stored, sent):
    if isinstance(sent, Single):
        return struct.pack("f", float(stored)) == struct.pack("f", sent)
    if isinstance(sent, float):
        return float(stored) == sent or (math.isnan(sent) and math.isnan(stored))
    return sent in {stored, Decimal(str(stored))}
