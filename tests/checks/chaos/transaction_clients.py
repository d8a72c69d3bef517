"""``ottla.client`` and librdkafka behind one blocking interface for transactions and their readers.

They differ where it matters to brokers: ``ottla.client`` gets a new epoch with each transaction,
whereas librdkafka keeps its epoch, so only the coordinator's epoch fences a late marker.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

import confluent_kafka as kafka

from ottla.client.blocking import Consumer, Producer
from ottla.client.errors import RecordsFailedError
from ottla.model.errors import OttlaError, RequestTimedOutError, TransactionAbortableError
from ottla.model.ids import TopicPartition
from tests.checks.chaos.transaction_history import Seen, Write

TOPIC: Final = "chaos-compacted"
PARTITIONS: Final = 4
HEADER: Final = "transaction"

CALL_TIMEOUT_S: Final = 5
TRANSACTION_TIMEOUT_MS: Final = 15_000
POLL_S: Final = 0.2

CLIENT_ERRORS: Final = (OttlaError, kafka.KafkaException)

_LIBRDKAFKA: Final = {"log_level": 0, "reconnect.backoff.max.ms": 500, "socket.timeout.ms": 5_000}


def must_abort(error: Exception) -> bool:
    """Whether a commit that raised ``error`` was definitely rejected."""
    if isinstance(error, kafka.KafkaException):
        return error.args[0].txn_requires_abort()
    return isinstance(error, TransactionAbortableError)


def may_retry(error: Exception) -> bool:
    """Whether the commit or abort that raised ``error`` may be requested again."""
    if isinstance(error, kafka.KafkaException):
        return error.args[0].retriable()
    return isinstance(error, RequestTimedOutError)


def error_name(error: Exception) -> str:
    """Return the code of librdkafka's error, or the class of Ottla's."""
    return error.args[0].name() if isinstance(error, kafka.KafkaException) else type(error).__name__


def seen(
    partition: int,
    offset: int,
    key: bytes,
    value: bytes | None,
    headers: Iterable[tuple[str, bytes | None]],
) -> Seen:
    """Return a received record as the history has it."""
    write = Write(partition, key.decode(), None if value is None else value.decode())
    return Seen((dict(headers).get(HEADER) or b"").decode(), offset, write)


def _fields(name: str, write: Write) -> dict[str, object]:
    return {
        "partition": write.partition,
        "key": write.key.encode(),
        "value": None if write.value is None else write.value.encode(),
        "headers": [(HEADER, name.encode())],
    }


class OttlaProducer:
    """A transactional producer of ``ottla.client``."""

    def __init__(self, bootstrap: str, transactional_id: str) -> None:
        self._producer = Producer(
            bootstrap,
            transactional_id=transactional_id,
            transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
            delivery_timeout_ms=TRANSACTION_TIMEOUT_MS,
            request_timeout_ms=CALL_TIMEOUT_S * 1000,
            max_block_ms=CALL_TIMEOUT_S * 1000,
        )

    def start(self) -> None:
        self._producer.start()

    def write(self, name: str, writes: Iterable[Write]) -> None:
        """Begin a transaction, and wait until its records are acknowledged or have failed."""
        self._producer.begin_transaction()
        for write in writes:
            self._producer.send(TOPIC, **_fields(name, write))
        with suppress(TransactionAbortableError):  # the commit raises it again
            self._producer.flush()

    def commit(self) -> None:
        self._producer.commit_transaction()

    def abort(self) -> None:
        self._producer.abort_transaction()

    def close(self) -> None:
        with suppress(RecordsFailedError):  # a transaction may be left open
            self._producer.stop()


class KafkaProducer:
    """A transactional producer of librdkafka."""

    def __init__(self, bootstrap: str, transactional_id: str) -> None:
        self._producer = kafka.Producer(
            {
                **_LIBRDKAFKA,
                "bootstrap.servers": bootstrap,
                "transactional.id": transactional_id,
                "transaction.timeout.ms": TRANSACTION_TIMEOUT_MS,
            }
        )

    def start(self) -> None:
        self._producer.init_transactions(CALL_TIMEOUT_S)

    def write(self, name: str, writes: Iterable[Write]) -> None:
        """Begin a transaction, and wait for its records, at most for its timeout."""
        self._producer.begin_transaction()
        for write in writes:
            self._producer.produce(TOPIC, **_fields(name, write))
        self._producer.flush(TRANSACTION_TIMEOUT_MS / 1000)

    def commit(self) -> None:
        self._producer.commit_transaction(CALL_TIMEOUT_S)

    def abort(self) -> None:
        self._producer.abort_transaction(CALL_TIMEOUT_S)

    def close(self) -> None:
        self._producer.purge(blocking=False)
        del self._producer  # unlike close(), this does not wait for deliveries


class OttlaReader:
    """A ``read_committed`` consumer of ``ottla.client`` for all partitions."""

    def __init__(self, bootstrap: str) -> None:
        self._consumer = Consumer(
            bootstrap_servers=bootstrap,
            isolation_level="read_committed",
            auto_offset_reset="earliest",
        )
        self._consumer.assign(TopicPartition(TOPIC, number) for number in range(PARTITIONS))

    def poll(self) -> list[Seen]:
        return [
            seen(each.partition, each.offset, each.key, each.value, each.headers)
            for records in self._consumer.getmany(timeout_ms=POLL_S * 1000).values()
            for each in records
        ]

    def close(self) -> None:
        self._consumer.stop()


class KafkaReader:
    """A ``read_committed`` consumer of librdkafka for all partitions."""

    def __init__(self, bootstrap: str) -> None:
        self._consumer = kafka.Consumer(
            {
                **_LIBRDKAFKA,
                "bootstrap.servers": bootstrap,
                "group.id": TOPIC,  # required, but never joined
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
                "auto.offset.reset": "earliest",
            }
        )
        self._consumer.assign([kafka.TopicPartition(TOPIC, n, 0) for n in range(PARTITIONS)])

    def poll(self) -> list[Seen]:
        """Return the next records; an error from which it does not recover leaves it stuck."""
        return [
            seen(each.partition(), each.offset(), each.key(), each.value(), each.headers() or ())
            for each in self._consumer.consume(500, POLL_S)
            if each.error() is None
        ]

    def close(self) -> None:
        self._consumer.close()
