"""The producer of ``Application.get_producer``, which raises for records that have failed."""

from typing import Any

from confluent_kafka import KafkaError, KafkaException, Message
from quixstreams.kafka import ConnectionConfig, Producer

from ottla.client.errors import RecordsFailedError


class CheckedProducer(Producer):
    """Reports the failures of the records that have no ``on_delivery`` of their own."""

    def __init__(self, broker_address: ConnectionConfig, extra_config: dict[str, Any]) -> None:
        """Take the connection and the settings of an application."""
        config = {"on_delivery": self._delivered, **extra_config}
        config.pop("transactional.id", None)
        super().__init__(broker_address, extra_config=config)
        self._failed_count = 0
        self._first_failure: tuple[str | None, KafkaError] | None = None

    def flush(self, timeout: float | None = None) -> int:
        """Wait for the records, and raise :exc:`RecordsFailedError` if any have failed."""
        pending_count: int = super().flush(timeout)
        first, self._first_failure = self._first_failure, None
        count, self._failed_count = self._failed_count, 0
        if first is not None:
            topic, error = first
            text = f"{count:,} of the records failed, the first for topic {topic}: {error.str()}"
            raise RecordsFailedError(text, count=count) from KafkaException(error)
        return pending_count

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self._failed_count += 1
            self._first_failure = self._first_failure or (message.topic(), error)
