"""The copy of another cluster's topic has its settings and its large records, or says why not."""

import random
from contextlib import closing

import pytest

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.timeout(300),
]

from confluent_kafka import Consumer, Producer, TopicPartition  # noqa: E402
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic  # noqa: E402

from ottla.testing.broker_process import BrokerProcess  # noqa: E402

PATIENCE_S = 60
OWN = {
    "cleanup.policy": "compact",
    "segment.jitter.ms": "60000",
    "preallocate": "true",
    "max.message.bytes": "5000000",
}
LARGE = random.Random(1).randbytes(2_000_000)


@pytest.fixture(scope="module")
def source():
    with BrokerProcess(arguments=["--set", "log.retention.ms=-1"]) as broker:
        admin = AdminClient({"bootstrap.servers": broker.kafka_address})
        config = {**OWN, "confluent.value.schema.validation": "true"}
        topics = [NewTopic(name, 1, config=config) for name in ("rows", "wide")]
        for created in admin.create_topics(topics).values():
            created.result()
        producer = Producer(
            {"bootstrap.servers": broker.kafka_address, "message.max.bytes": 5_000_000}
        )
        producer.produce("rows", LARGE, b"key")
        assert producer.flush(PATIENCE_S) == 0
        yield f"kafka://{broker.kafka_address}"


def test_a_copy_has_own_and_inherited_settings_and_large_records(connect, source):
    said = connect("add", "rows", "--from", source, "--topic", "rows")

    target = {"bootstrap.servers": connect.broker.kafka_address}
    admin = AdminClient(target)
    (described,) = admin.describe_configs([ConfigResource("topic", "rows")]).values()
    expected = {**OWN, "retention.ms": "-1"}
    assert {key: described.result()[key].value for key in expected} == expected
    with closing(Consumer({**target, "group.id": "test"})) as consumer:
        consumer.assign([TopicPartition("rows", 0, 0)])
        assert consumer.poll(PATIENCE_S).value() == LARGE
    difference = (
        "topic rows differs: "
        "confluent.value.schema.validation is true in the source and not set here\n"
    )
    assert said.endswith(difference)
    assert connect("list").endswith(difference)
    connect("remove", "rows", "--yes")


def test_a_copy_that_cannot_be_created_is_not_created_by_its_first_record(connect, source):
    add = ("add", "wide", "--from", source, "--topic", "wide")

    said = connect(*add, "--set", "replication.factor=3", status=1)

    assert "cannot create topic wide" in said
    admin = AdminClient({"bootstrap.servers": connect.broker.kafka_address})
    assert "wide" not in admin.list_topics(timeout=PATIENCE_S).topics
    assert "wide is running" in connect(*add, "--replace")
    connect("remove", "wide", "--yes")


def test_history_is_appended_to_a_topic_with_records_only_on_request(connect, source):
    for address in (source.removeprefix("kafka://"), connect.broker.kafka_address):
        producer = Producer({"bootstrap.servers": address})
        producer.produce("orders", b"first")
        assert producer.flush(PATIENCE_S) == 0
    add = ("add", "orders", "--from", source, "--topic", "orders")

    assert "already has records in orders" in connect(*add, status=1)
    assert "orders is running" in connect(*add, "--append")
    assert "orders is running" in connect(*add, "--replace")
    connect("remove", "orders", "--yes")
