"""How many typed values per CPU second do ``ottla.client`` and confluent-kafka encode and decode?

Both turn the same objects into framed bytes and back, with a broker's schema registry.
confluent-kafka takes dictionaries or messages, so it is given functions that were written for these
classes. No records are sent: that costs the same for all types.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient, avro, json_schema, protobuf
from confluent_kafka.serialization import SerializationContext
from google.protobuf.message_factory import GetMessageClass

from benchmarks.report import Figure
from ottla.client import SchemaRegistry
from ottla.client.schemas.reading import SchemaLookups, SchemaPendingError, TypedReader
from ottla.client.schemas.writing import SchemaWriter
from ottla.client.serialization import deserializer_for
from ottla.client.settings import ConsumerSettings, ProducerSettings
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from ottla.common.schemas.parsing import parse_protobuf
from ottla.testing.broker_process import BrokerProcess

ROUNDS = 25
ROUND_S = 0.03
"""Short turns, so that a change in the machine's speed affects both libraries alike."""
OPTIONS = {"subject.name.strategy.type": "TOPIC"}
PROTO = Schema(
    SchemaType.PROTOBUF,
    """syntax = "proto3"; import "google/protobuf/timestamp.proto";
    message Order {
      int64 id = 1; string customer = 2; bool paid = 3; google.protobuf.Timestamp placed = 4;
      optional string note = 5; repeated Item items = 6;
    }
    message Item { string name = 1; int64 count = 2; double price = 3; }""",
)


@dataclass
class Item:
    """A line of an order."""

    name: str
    count: int
    price: float


@dataclass
class Order:
    """Twelve scalars in three objects."""

    id: int
    customer: str
    paid: bool
    placed: datetime
    note: str | None
    items: list[Item]


ITEMS = [Item("green tea", 2, 4.5), Item("teapot", 1, 19.9)]
ORDER = Order(1001, "anna", True, datetime(2026, 1, 31, 12, tzinfo=UTC), "ring twice", ITEMS)  # noqa: FBT003

Pair = tuple[Callable[[Any], bytes], Callable[[bytes], Any]]


def measure(directory: Path) -> list[Figure]:
    """Each library in turn, in every round."""
    with BrokerProcess(data_directory=directory / "typed") as broker:
        return asyncio.run(_figures(broker.schema_registry_url))


async def _figures(url: str) -> list[Figure]:
    registry, figures = SchemaRegistry(url), []
    await registry.register("protobuf-value", PROTO)
    cls = GetMessageClass(parse_protobuf(ResolvedSchema(PROTO)).message_types_by_name["Order"])
    cases = [
        ("Avro, dataclass", "avro", "avro", ORDER),
        ("JSON Schema, dataclass", "json", "json", ORDER),
        ("Protobuf, dataclass", "protobuf", "latest", ORDER),
        ("Protobuf, generated class", "message", "protobuf", _to_message(cls, ORDER)),
    ]
    with SchemaRegistryClient({"url": url}) as client:
        for name, topic, schema, value in cases:
            ours = await _ottla(registry, topic, schema, value)
            text = (await registry.version(f"{topic}-value")).schema.text
            theirs = _confluent(client, topic, text, cls)
            assert ours[1](theirs[0](value)) == theirs[1](ours[0](value)) == value
            figures += _compared(name, value, ours, theirs)
    return figures


def _compared(name: str, value: object, ours: Pair, theirs: Pair) -> Iterator[Figure]:
    for index, (action, given) in enumerate([("sending", value), ("reading", ours[0](value))]):
        rates = [[_rate(each[index], given) for each in (theirs, ours)] for _ in range(ROUNDS)]
        title, unit = f"{name}, {action}", "records/CPU s"
        yield (
            other := Figure(
                name=f"{title}: confluent-kafka", unit=unit, rounds=[r[0] for r in rates]
            )
        )
        yield Figure(
            name="... Ottla", unit=unit, rounds=[r[1] for r in rates], goal=round(other.median)
        )


def _rate(convert: Callable[[Any], object], given: object) -> float:
    count, start_s = 0, time.thread_time()
    while (elapsed_s := time.thread_time() - start_s) < ROUND_S:
        for _ in range(100):
            convert(given)
        count += 100
    return count / elapsed_s


async def _ottla(registry: SchemaRegistry, topic: str, schema: Any, value: object) -> Pair:  # noqa: ANN401
    """Return what a producer and a consumer call for each record."""
    writer = SchemaWriter(ProducerSettings(schema_registry=registry, value_schema=schema))
    lookups = SchemaLookups(ConsumerSettings(schema_registry=registry))
    read = TypedReader(type(value), "value", deserializer_for(type(value)), lookups)
    _, content = await writer.encode(topic, None, value)
    try:
        read(content, (), topic)
    except SchemaPendingError as pending:
        await lookups.load(pending.schema_id)
    return lambda each: writer.try_encode(topic, None, each)[1], lambda each: read(each, (), topic)


def _confluent(client: SchemaRegistryClient, topic: str, text: str, cls: Any) -> Pair:  # noqa: ANN401
    context = SerializationContext(topic, "value")
    if topic == "avro":
        write = avro.AvroSerializer(client, text, _to_dict, OPTIONS)
        read = avro.AvroDeserializer(client, None, _from_dict, conf=OPTIONS)
    elif topic == "json":
        write = json_schema.JSONSerializer(text, client, _to_json, OPTIONS)
        read = json_schema.JSONDeserializer(text, _from_json, conf=OPTIONS)
    else:
        write = protobuf.ProtobufSerializer(cls, client, OPTIONS)
        read = protobuf.ProtobufDeserializer(cls, OPTIONS)
    if topic == "protobuf":
        return (
            lambda order: write(_to_message(cls, order), context),
            lambda content: _from_message(read(content, context)),
        )
    return lambda each: write(each, context), lambda content: read(content, context)


def _to_dict(order: Order, _: object) -> dict[str, Any]:
    return {**vars(order), "items": [vars(item) for item in order.items]}


def _from_dict(fields: dict[str, Any], _: object) -> Order:
    fields["items"] = [Item(**item) for item in fields["items"]]
    return Order(**fields)


def _to_json(order: Order, _: object) -> dict[str, Any]:
    return _to_dict(order, None) | {"placed": order.placed.isoformat()}


def _from_json(fields: dict[str, Any], _: object) -> Order:
    fields["placed"] = datetime.fromisoformat(fields["placed"])
    return _from_dict(fields, None)


def _to_message(cls: Any, order: Order) -> Any:  # noqa: ANN401
    return cls(**_to_dict(order, None))


def _from_message(message: Any) -> Order:  # noqa: ANN401
    return Order(
        message.id,
        message.customer,
        message.paid,
        message.placed.ToDatetime(UTC),
        message.note if message.HasField("note") else None,
        [Item(item.name, item.count, item.price) for item in message.items],
    )
