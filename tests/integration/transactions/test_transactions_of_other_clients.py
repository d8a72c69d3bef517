"""Clients in Python that speak older versions of the requests write in transactions, too."""

import warnings

import aiokafka
import pytest

with warnings.catch_warnings():
    # kafka-python reads its own files in a way that Python would rather have it not.
    warnings.simplefilter("ignore", DeprecationWarning)
    import kafka

from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

WAIT_MS = 30_000


def read(bootstrap: str, topic: str, count: int) -> list[bytes]:
    consumer = kafka.KafkaConsumer(
        topic,
        bootstrap_servers=bootstrap,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        consumer_timeout_ms=WAIT_MS,
    )
    values = [next(consumer).value for _ in range(count)]
    consumer.close()
    return values


def committed(bootstrap: str, group: str, topic: str) -> int | None:
    consumer = kafka.KafkaConsumer(bootstrap_servers=bootstrap, group_id=group)
    offset = consumer.committed(kafka.TopicPartition(topic, 0))
    consumer.close()
    return offset


@pytest.mark.extended
def test_kafka_python_commits_records_and_offsets_together(shared_broker: BrokerProcess) -> None:
    bootstrap = shared_broker.kafka_address
    producer = kafka.KafkaProducer(bootstrap_servers=bootstrap, transactional_id="kafka-python")
    producer.init_transactions()
    place = kafka.TopicPartition("kafka-python", 0)
    for number, is_kept in enumerate([True, False, True]):
        producer.begin_transaction()
        producer.send("kafka-python", f"{number}".encode())
        offset = kafka.OffsetAndMetadata(number, "", -1)
        producer.send_offsets_to_transaction({place: offset}, "kafka-python")
        if is_kept:
            producer.commit_transaction()
        else:
            producer.flush()
            producer.abort_transaction()
    producer.close()

    assert read(bootstrap, "kafka-python", 2) == [b"0", b"2"]
    assert committed(bootstrap, "kafka-python", "kafka-python") == 2


@pytest.mark.extended
async def test_aiokafka_commits_records_and_offsets_together(shared_broker: BrokerProcess) -> None:
    bootstrap = shared_broker.kafka_address
    producer = aiokafka.AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id="aiokafka")
    await producer.start()
    place = aiokafka.TopicPartition("aiokafka", 0)
    for number, is_kept in enumerate([True, False, True]):
        await producer.begin_transaction()
        await producer.send_and_wait("aiokafka", f"{number}".encode())
        await producer.send_offsets_to_transaction({place: number}, "aiokafka")
        await (producer.commit_transaction() if is_kept else producer.abort_transaction())
    await producer.stop()

    assert read(bootstrap, "aiokafka", 2) == [b"0", b"2"]
    assert committed(bootstrap, "aiokafka", "aiokafka") == 2
