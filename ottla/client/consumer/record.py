"""The values that a consumer returns."""

from typing import NamedTuple

from ottla.client.record_types import Generic, Key, Value
from ottla.common.record.batch import TimestampType
from ottla.model.ids import TopicPartition


class ConsumerRecord(NamedTuple, Generic[Key, Value]):
    """One record and its position in the log."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int
    """Milliseconds since 1970; -1 if the producer gave none."""

    timestamp_type: TimestampType
    """Whether the timestamp was set by the producer, or by the broker when it appended the record.
    """

    key: Key
    """``bytes`` or ``None``, or as ``key_type`` or ``key_deserializer`` specifies."""

    value: Value
    """``bytes`` or ``None``, or as ``value_type`` or ``value_deserializer`` specifies."""

    headers: tuple[tuple[str, bytes | None], ...]
    """The record's headers in the producer's order; names may repeat."""

    @property
    def topic_partition(self) -> TopicPartition:
        """Topic and partition as one value."""
        return TopicPartition(self.topic, self.partition)

    @property
    def timestamp(self) -> int:
        """``timestamp_ms`` under the name that other Python clients give it."""
        return self.timestamp_ms


class OffsetAndTimestamp(NamedTuple):
    """The result of looking up an offset by time."""

    offset: int
    timestamp_ms: int
    """The timestamp of the record at ``offset``."""
