"""Quix Streams with its serializers for a schema registry.

Run it with ``python -m compat.clients.quixstreams.registry BOOTSTRAP WRITING_URL READING_URL``.
"""

import logging
import sys
import tempfile

from google.protobuf import descriptor_pb2, message_factory
from quixstreams import Application
from quixstreams.models import Deserializer, SchemaRegistryClientConfig, Serializer
from quixstreams.models.serializers import JSONDeserializer, JSONSerializer, avro, protobuf

from compat.clients.steps import PATIENCE_S, Steps, new_name

ORDERS = [{"id": number, "item": "tea"} for number in range(1, 4)]
AVRO = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "id", "type": "int"}, {"name": "item", "type": "string"}],
}
JSON = {"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}}


def order_class() -> type:
    """Return a Protobuf class, as the compiler would generate it."""
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    fields = file.message_type.add(name="Order").field
    fields.add(name="id", number=1, type="TYPE_INT32", label="LABEL_OPTIONAL")
    fields.add(name="item", number=2, type="TYPE_STRING", label="LABEL_OPTIONAL")
    return message_factory.GetMessages([file])["Order"]


def round_trip(bootstrap: str, serializer: Serializer, deserializer: Deserializer) -> list[object]:
    """Produce the orders to a new topic, and return what a pipeline reads from it."""
    values: list[object] = []
    with tempfile.TemporaryDirectory() as state:
        app = Application(
            broker_address=bootstrap,
            consumer_group=new_name("quix"),
            auto_offset_reset="earliest",
            state_dir=state,
            loglevel=logging.WARNING,
        )
        topic = app.topic(
            new_name("quix-orders"), value_serializer=serializer, value_deserializer=deserializer
        )
        with app.get_producer() as producer:
            for order in ORDERS:
                producer.produce(topic.name, topic.serialize(value=order).value, key="shop")
        app.dataframe(topic).update(values.append)
        app.run(count=len(ORDERS), timeout=PATIENCE_S)
    return values


def main(bootstrap: str, writing_url: str, reading_url: str) -> int:
    writing, reading = (
        {"schema_registry_client_config": SchemaRegistryClientConfig(url=url)}
        for url in (writing_url, reading_url)
    )
    order, steps = order_class(), Steps()
    for name, serializer, deserializer in (
        ("Avro", avro.AvroSerializer(AVRO, **writing), avro.AvroDeserializer(**reading)),
        (
            "JSON Schema",
            JSONSerializer(schema=JSON, **writing),
            JSONDeserializer(schema=JSON, **reading),
        ),
        (
            "Protobuf",
            protobuf.ProtobufSerializer(order, **writing),
            protobuf.ProtobufDeserializer(order, **reading),
        ),
    ):
        with steps(f"{name} through a pipeline"):
            assert round_trip(bootstrap, serializer, deserializer) == ORDERS
    return steps.status()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:4]))
