"""Ottla's clients and confluent-kafka's serializers read each other's records, and so do streams.

This environment has the libraries that those serializers need.
"""

import json
from dataclasses import asdict, dataclass
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

pytestmark = [pytest.mark.streams, pytest.mark.integration]
pytest.importorskip("quixstreams")

from ottla.streams import Application  # noqa: E402 -- first, for it silences a warning

# isort: split
from confluent_kafka import schema_registry as confluent  # noqa: E402
from confluent_kafka.schema_registry import avro, json_schema, protobuf  # noqa: E402
from confluent_kafka.serialization import SerializationContext  # noqa: E402
from quixstreams.models import SerializationError  # noqa: E402
from quixstreams.models.serializers.avro import AvroSerializer  # noqa: E402

from ottla.client import NewTopic, RecordsFailedError, blocking, crc32_partitioner  # noqa: E402
from ottla.testing.broker_process import BrokerProcess  # noqa: E402
from ottla.v1.topics_pb2 import DescribeTopicsResponse  # noqa: E402


@dataclass
class Order:
    id: int
    at: datetime
    price: Decimal
    note: str | None = None


@dataclass
class User:
    name: str
    age: int


ORDER = Order(7, datetime(2026, 1, 31, 12, tzinfo=UTC), Decimal("12.50"))
ORDER_SCHEMA = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "id", "type": "int"},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {
            "name": "price",
            "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
        },
        {"name": "note", "type": ["null", "string"], "default": None},
    ],
}
USER = User("ann", 30)
USER_SCHEMA = {"title": "User", "type": "object", "properties": {"age": {"type": "integer"}}}
Nested = DescribeTopicsResponse.Topic
"""A nested message, in a file with imports."""
MESSAGE = Nested(name="web")


@pytest.fixture(scope="module")
def broker():
    with BrokerProcess() as started:
        yield started


@pytest.fixture
def registry(broker):
    with confluent.SchemaRegistryClient({"url": broker.schema_registry_url}) as client:
        yield client


@pytest.fixture
def topic(request):
    return "".join(filter(str.isalnum, request.node.name))


def send(broker, topic, value, headers=(), **options):
    with blocking.Producer(broker.grpc_address, **options) as producer:
        producer.send_and_wait(topic, value, headers=headers)


def first(broker, topic, **options):
    with blocking.Consumer(
        topic, bootstrap_servers=broker.grpc_address, auto_offset_reset="earliest", **options
    ) as consumer:
        return consumer.getone().value


@pytest.mark.parametrize("schema", ["avro", "json", "protobuf"])
def test_confluent_reads_what_ottla_writes(broker, registry, topic, schema):
    value, expected, deserialize = {
        "avro": (ORDER, asdict(ORDER), avro.AvroDeserializer(registry)),
        "json": (USER, asdict(USER), json_schema.JSONDeserializer(None, None, registry)),
        "protobuf": (MESSAGE, MESSAGE, protobuf.ProtobufDeserializer(Nested, {}, registry)),
    }[schema]

    send(broker, topic, value, value_schema=schema)

    assert deserialize(first(broker, topic), SerializationContext(topic, "value")) == expected


@pytest.mark.parametrize("place", ["prefix", "header"])
@pytest.mark.parametrize("schema", ["avro", "json", "protobuf"])
def test_ottla_reads_what_confluent_writes(broker, registry, topic, schema, place):
    conf = {"schema.id.serializer": getattr(confluent, f"{place}_schema_id_serializer")}
    value, serialize = {
        "avro": (ORDER, avro.AvroSerializer(registry, json.dumps(ORDER_SCHEMA), conf=conf)),
        "json": (USER, json_schema.JSONSerializer(json.dumps(USER_SCHEMA), registry, conf=conf)),
        "protobuf": (MESSAGE, protobuf.ProtobufSerializer(Nested, registry, conf)),
    }[schema]
    context = SerializationContext(topic, "value", [])

    content = serialize(value if value is MESSAGE else asdict(value), context)
    send(broker, topic, content, context.headers)

    assert first(broker, topic, value_type=type(value)) == value
    assert first(broker, topic, value_type=dict)


@pytest.mark.parametrize("address", ["profile", "kafka"])
def test_application_finds_the_registry(broker, topic, address, tmp_path):
    send(broker, topic, ORDER, value_schema="avro")
    send(broker, f"{topic}.a", ORDER, value_schema="avro")
    profile = tmp_path / "profile.toml"
    profile.write_text(
        f'bootstrap_servers = "{broker.grpc_address}"\n'
        f'kafka_bootstrap_servers = "{broker.kafka_address}"\n'
    )
    given = {
        "profile": {"profile": str(profile)},
        "kafka": {"broker_address": broker.kafka_address},
    }
    app = Application(consumer_group=topic, state_dir=tmp_path, **given[address])
    of_quix = AvroSerializer(
        {"type": "record", "name": "Id", "fields": [{"name": "id", "type": "long"}]},
        schema_registry_client_config=app.schema_registry,
    )
    orders = app.dataframe(app.topic(topic))
    orders = orders.apply(lambda order: {**order, "id": order["id"] + 1})
    orders.to_topic(app.topic(f"{topic}.a", value_serializer="schema"))
    orders[["id"]].to_topic(app.topic(f"{topic}.b", value_serializer=of_quix))

    with of_quix._schema_registry_serializer._registry:  # or its connection stays open
        app.run(count=1, timeout=30)

    assert first(broker, f"{topic}.b", value_type=dict) == {"id": 8}
    with blocking.Consumer(
        f"{topic}.a",
        bootstrap_servers=broker.grpc_address,
        auto_offset_reset="earliest",
        value_type=Order,
    ) as consumer:
        assert {consumer.getone().value.id for _ in range(2)} == {7, 8}


def test_json_sends_nan_as_null(broker, topic, tmp_path):
    app = Application(broker.kafka_address, consumer_group=topic, state_dir=tmp_path)
    send(broker, topic, {})
    defined = app.topic(topic)

    assert defined.serialize(value={"celsius": float("nan")}).value == b'{"celsius":null}'
    assert defined.serialize(value=[date(2026, 1, 31)]).value == b'["2026-01-31"]'


def test_json_keeps_large_integers_and_rejects_infinity(broker, topic, tmp_path):
    app = Application(broker.kafka_address, consumer_group=topic, state_dir=tmp_path)
    send(broker, topic, {})
    defined = app.topic(topic)
    context = SerializationContext(topic, "value")

    assert defined._value_deserializer(b"[%d]" % (2**64 + 1), context) == [2**64 + 1]
    assert defined.serialize(value={"celsius": None}).value == b'{"celsius":null}'
    with pytest.raises(SerializationError, match="field celsius: JSON has no inf"):
        defined.serialize(value={"celsius": float("inf")})


def test_producer_of_an_application_raises_for_a_rejected_record(broker, topic, tmp_path):
    app = Application(broker.kafka_address, consumer_group=topic, state_dir=tmp_path)
    with blocking.Admin(broker.grpc_address) as admin:
        admin.create_topics([NewTopic(f"{topic}-keyed", configs={"cleanup.policy": "compact"})])

    with pytest.raises(RecordsFailedError, match="1 of the records"), app.get_producer() as sender:
        sender.produce(f"{topic}-keyed", b"without a key")


def test_results_follow_the_schemas_and_the_hash_of_their_topic(broker, topic, tmp_path):
    output, users = f"{topic}.out", [User(f"user {number}", 30) for number in range(8)]
    options = {"key_schema": "avro", "value_schema": "avro", "partitioner": crc32_partitioner}
    with blocking.Admin(broker.grpc_address) as admin:
        admin.create_topics([NewTopic(output, 6)])
    with blocking.Producer(broker.grpc_address, **options) as producer:
        for user in users:
            producer.send(output, user, key=user)
    with confluent.SchemaRegistryClient({"url": broker.schema_registry_url}) as client:
        schema = json.loads(client.get_latest_version(f"{output}-key").schema.schema_str)
        newer = confluent.Schema(json.dumps(schema | {"doc": "a new version"}), "AVRO")
        client.register_schema(f"{output}-key", newer)
    for user in users:
        send(broker, topic, user)
    app = Application(broker.kafka_address, consumer_group=topic, state_dir=tmp_path)
    app.dataframe(app.topic(topic)).to_topic(app.topic(output), key=lambda user: user)

    app.run(count=len(users), timeout=30)

    with blocking.Consumer(
        output, bootstrap_servers=broker.grpc_address, auto_offset_reset="earliest"
    ) as consumer:
        records = [consumer.getone() for _ in range(2 * len(users))]
    assert len({(each.partition, each.key, each.value) for each in records}) == len(users)
