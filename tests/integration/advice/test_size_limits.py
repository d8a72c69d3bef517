"""Every entrance reports a full topic and stays usable, and the doctor's advice makes space."""

import json
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener
from uuid import uuid4

import confluent_kafka
import pytest

from ottla.client import NewTopic, TopicFullError
from ottla.client.blocking import Admin, Consumer, Keys, Producer, Worker
from tests.integration.advice.user import eventually
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

LIMIT = {"max.topic.bytes": "10000"}


@pytest.fixture
def broker(user, ottla_broker):
    user.connect_to(ottla_broker.grpc)
    return ottla_broker


@pytest.fixture
def producer(broker):
    with Producer(broker.grpc) as producer:
        yield producer


@pytest.fixture
def name(user):
    """A name for a topic, which must not stay full on the shared broker."""
    name = f"limited-{uuid4().hex[:8]}"
    yield name
    user.run("topic", "delete", name, "--yes", status=None)


@pytest.fixture
def full(user, producer, name):
    user.run("topic", "create", name, "--partitions", 1, "--max-size", "10kB")
    producer.send_and_wait(name, bytes(10_000))
    return name


def values_of(broker, topic, count):
    options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
    with Consumer(topic, bootstrap_servers=broker.grpc, **options) as consumer:
        return [consumer.getone().value for _ in range(count)]


def test_advice_for_a_full_topic_ends_the_finding_and_deletes_nothing(user, broker, producer, full):
    with pytest.raises(TopicFullError, match=rf"{full}.*10\.1 kB.*max\.topic\.bytes=10000"):
        producer.send_and_wait(full, b"rejected")

    with user.resolving(
        "tools/health/size_limit_checks.py:_finding",
        "topic alter --max-size",
        "is full, and rejects producers",
    ) as advice:
        advice.follow()

    producer.send_and_wait(full, b"accepted")
    assert values_of(broker, full, 2) == [bytes(10_000), b"accepted"]


def test_commands_and_console_show_how_close_a_queue_is(user, broker, producer, name):
    user.run("queue", "create", name, "--partitions", 1, "--max-size", "1GB")
    user.run("queue", "alter", name, "--max-size", "10kB")
    producer.send_and_wait(name, bytes(8_500))
    usage = "8.6 kB of 10.0 kB (85%)"

    eventually(lambda: usage in user.run("queue", "describe", name))
    assert usage in user.run("topic", "describe", name)
    assert usage in Browser(broker.http).get(f"/queues/{name}").raw
    assert usage in Browser(broker.http).get(f"/topics/{name}/partitions").raw
    assert user.finding(f"{name} is nearly full")


def test_full_queue_accepts_jobs_again_once_workers_have_finished_some(broker, producer, name):
    with Admin(broker.grpc) as admin:
        admin.create_queue(name, partitions=1, configs=LIMIT)
    producer.send_and_wait(name, bytes(10_000))
    with pytest.raises(TopicFullError, match="let workers finish jobs"):
        producer.send_and_wait(name, b"rejected")
    done = []

    def is_accepted():
        try:
            return producer.send_and_wait(name, b"accepted")
        except TopicFullError:
            return None

    with Worker(name, done.append, bootstrap_servers=broker.grpc):
        eventually(is_accepted)
        eventually(lambda: len(done) == 2)


def test_scheduled_record_waits_for_space(user, broker, producer, full):
    producer.send_and_wait(full, b"later", delay=0.1)
    eventually(lambda: "scheduled.delivery_failed" in broker.log())

    user.run("topic", "alter", full, "--max-size", "none")

    assert values_of(broker, full, 2)[1] == b"later"


def test_http_reports_a_full_topic_with_507(broker, full):
    request = Request(
        f"{broker.http}/v1/topics/{full}/records", b"{}", {"Content-Type": "application/json"}
    )

    with pytest.raises(HTTPError) as raised:
        build_opener(ProxyHandler({})).open(request, timeout=20)

    with raised.value as response:
        assert (response.code, json.load(response)["error"]["code"]) == (507, "TOPIC_FULL")


def test_key_of_a_full_table_can_be_deleted_but_not_written(broker, name):
    configs = LIMIT | {"key.index": "true", "cleanup.policy": "compact"}
    with Admin(broker.grpc) as admin:
        admin.create_topics([NewTopic(name, 1, configs=configs)])
    with Keys(name, bootstrap_servers=broker.grpc) as keys:
        keys.put("large", bytes(10_000))
        with pytest.raises(TopicFullError):
            keys.put("small", b"x")

        keys.delete("large")

        assert keys.get("large") is None


def errors_of(producer, topic, values):
    errors = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(30) == 0
    return errors


def test_idempotent_librdkafka_reports_a_policy_violation_and_continues(user, broker, full):
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.kafka, **settings})

    errors = errors_of(producer, full, [b"rejected"] * 8)
    assert [error.name() for error in errors] == ["POLICY_VIOLATION"] * 8
    user.run("topic", "alter", full, "--max-size", "1MB")

    assert errors_of(producer, full, [b"accepted"]) == [None]
    assert values_of(broker, full, 2)[1] == b"accepted"


def test_transaction_of_librdkafka_can_be_aborted_and_repeated(user, broker, full):
    settings = {"transactional.id": full, "log_level": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.kafka, **settings})
    producer.init_transactions(30)
    producer.begin_transaction()
    assert errors_of(producer, full, [b"rejected"])[0].name() == "POLICY_VIOLATION"

    producer.abort_transaction(30)
    user.run("topic", "alter", full, "--max-size", "1MB")
    for _ in range(2):  # After any rejection, librdkafka skips a sequence number once.
        producer.begin_transaction()
        producer.produce(full, b"accepted")
        try:
            producer.commit_transaction(30)
            break
        except confluent_kafka.KafkaException:
            producer.abort_transaction(30)

    assert values_of(broker, full, 2)[1] == b"accepted"
