"""Attaches the raw record to the exception of a deserializer."""

from types import TracebackType
from typing import Self

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.errors import DeserializationError
from ottla.common.record.batch import TimestampType
from ottla.common.record.records import Record
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition


class DeserializationPlace:
    """A context that turns a deserializer's exception into a :exc:`DeserializationError`.

    Set ``record`` as the records go by. Errors of our own pass through, except a mismatch.
    """

    def __init__(self, topic_partition: TopicPartition, timestamp_type: TimestampType) -> None:
        self.record: Record | None = None
        self._topic_partition = topic_partition
        self._timestamp_type = timestamp_type

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        is_ours = isinstance(error, OttlaError) and not isinstance(error, SchemaMismatchError)
        if self.record and isinstance(error, Exception) and not is_ours:
            offset, timestamp_ms, key, value, headers = self.record
            raise DeserializationError(
                f"a deserializer failed on the record of {self._topic_partition} at offset "
                f"{offset}: {error!r}; seek to {offset + 1} to skip it, or set the consumer's "
                "on_deserialization_error or dead_letter_topic",
                topic_partition=self._topic_partition,
                offset=offset,
                record=ConsumerRecord(
                    *self._topic_partition,
                    offset,
                    timestamp_ms,
                    self._timestamp_type,
                    key,
                    value,
                    headers,
                ),
            ) from error
