"""Transactions of Kafka's own C client are seen as a whole or not at all."""

import time
from collections import Counter

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from ottla.client import NewTopic, TransactionAbortableError
from ottla.client.blocking import Admin as BlockingAdmin
from ottla.client.blocking import Producer as BlockingProducer
from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

WAIT_S = 30.0


def create(broker: BrokerProcess, *names: str, partitions: int = 1) -> None:
    with BlockingAdmin(broker.grpc_address) as admin:
        admin.create_topics([NewTopic(name, partitions=partitions) for name in names])


def producer(bootstrap: str, transactional_id: str, *, timeout_ms: int = 60_000) -> Producer:
    made = Producer(
        {
            "bootstrap.servers": bootstrap,
            "transactional.id": transactional_id,
            "transaction.timeout.ms": timeout_ms,
        }
    )
    made.init_transactions(WAIT_S)
    return made


def consumer(bootstrap: str, group_id: str, **settings: object) -> Consumer:
    return Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group_id,
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "earliest",
            **settings,
        }
    )


def read_to_end(bootstrap: str, topic: str, partitions: int = 1) -> list[bytes]:
    """Read what is committed up to the end of every partition."""
    values: list[bytes] = []
    reader = consumer(bootstrap, "reader")
    reader.assign([TopicPartition(topic, number, 0) for number in range(partitions)])
    ended = 0
    while ended < partitions:
        message = reader.poll(WAIT_S)
        assert message is not None, f"{topic} has no end"
        error = message.error()
        if error is None:
            values.append(message.value())
        else:
            assert error.code() == KafkaError._PARTITION_EOF, error
            ended += 1
    reader.close()
    return values


def test_committed_transaction_is_read_and_an_aborted_one_is_not(
    shared_broker: BrokerProcess,
) -> None:
    create(shared_broker, "both", partitions=3)
    writer = producer(shared_broker.kafka_address, "both")
    for number in range(6):
        writer.begin_transaction()
        for partition in range(3):
            writer.produce("both", b"%d" % number, partition=partition)
        writer.flush()
        if number % 2:
            writer.abort_transaction(WAIT_S)
        else:
            writer.commit_transaction(WAIT_S)

    values = read_to_end(shared_broker.kafka_address, "both", partitions=3)

    assert Counter(values) == {b"0": 3, b"2": 3, b"4": 3}


def test_producer_that_begins_again_ends_what_its_predecessor_left_open(
    shared_broker: BrokerProcess,
) -> None:
    create(shared_broker, "left-open")
    first = producer(shared_broker.kafka_address, "left-open")
    first.begin_transaction()
    first.produce("left-open", b"never")
    first.flush()

    second = producer(shared_broker.kafka_address, "left-open")
    second.begin_transaction()
    second.produce("left-open", b"seen")
    second.commit_transaction(WAIT_S)

    assert read_to_end(shared_broker.kafka_address, "left-open") == [b"seen"]
    with pytest.raises(KafkaException) as caught:
        first.commit_transaction(WAIT_S)
    assert caught.value.args[0].fatal()


def test_offsets_and_results_are_committed_together(shared_broker: BrokerProcess) -> None:
    create(shared_broker, "questions", "answers")
    address = shared_broker.kafka_address
    plain = Producer({"bootstrap.servers": address})
    for number in range(20):
        plain.produce("questions", b"%d" % number)
    plain.flush()
    writer = producer(address, "worker")
    answered = 0
    for attempt in range(3):
        reader = consumer(address, "workers", **{"enable.partition.eof": False})
        reader.subscribe(["questions"])
        while answered < 20:
            messages = reader.consume(7, WAIT_S if answered < 14 else 2.0)
            writer.begin_transaction()
            for message in messages:
                writer.produce("answers", b"re: " + message.value())
            writer.send_offsets_to_transaction(
                reader.position(reader.assignment()), reader.consumer_group_metadata(), WAIT_S
            )
            if attempt < 2:
                writer.abort_transaction(WAIT_S)
                break  # as if the process had died: the next one begins where this one did
            writer.commit_transaction(WAIT_S)
            answered += len(messages)
        reader.close()

    assert read_to_end(address, "answers") == [b"re: %d" % number for number in range(20)]


def test_open_transaction_is_not_read_before_its_end(shared_broker: BrokerProcess) -> None:
    create(shared_broker, "open")
    bootstrap = shared_broker.kafka_address
    writer = producer(bootstrap, "open")
    writer.begin_transaction()
    writer.produce("open", b"later")
    writer.flush(WAIT_S)

    assert read_to_end(bootstrap, "open") == []
    writer.commit_transaction(WAIT_S)
    assert read_to_end(bootstrap, "open") == [b"later"]


def test_transaction_that_is_open_for_too_long_delays_no_reader(
    shared_broker: BrokerProcess,
) -> None:
    create(shared_broker, "late")
    bootstrap = shared_broker.kafka_address
    writer = producer(bootstrap, "late", timeout_ms=1_000)
    writer.begin_transaction()
    writer.produce("late", b"forgotten")
    writer.flush(WAIT_S)
    plain = Producer({"bootstrap.servers": bootstrap})
    plain.produce("late", b"behind")
    plain.flush(WAIT_S)

    deadline = time.monotonic() + WAIT_S
    while read_to_end(bootstrap, "late") != [b"behind"]:
        assert time.monotonic() < deadline


@pytest.mark.parametrize("writes_on", [False, True], ids=["commits", "writes and commits"])
def test_own_producer_continues_after_its_transaction_timed_out(shared_broker, writes_on):
    name = f"continued-{writes_on}"
    create(shared_broker, name)
    bootstrap = shared_broker.kafka_address
    with BlockingProducer(
        shared_broker.grpc_address, transactional_id=name, transaction_timeout_ms=1_500
    ) as writer:
        writer.begin_transaction()
        writer.send(name, b"late")
        writer.flush()
        with BlockingProducer(shared_broker.grpc_address) as plain:
            plain.send(name, b"plain")
        deadline = time.monotonic() + WAIT_S
        while read_to_end(bootstrap, name) != [b"plain"]:
            assert time.monotonic() < deadline
        if writes_on:
            writer.send(name, b"later")
        with pytest.raises(TransactionAbortableError):
            writer.commit_transaction()
        writer.abort_transaction()

        with writer.transaction():
            writer.send(name, b"next")

    assert read_to_end(bootstrap, name) == [b"plain", b"next"]
