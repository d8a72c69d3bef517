"""Attaches the raw record to the exception of a deserializer."""

from types import TracebackType
from typing import Self

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.errors import DeserializationError
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.model.errors import OttlaError


class DeserializationPlace:
    """A context that turns a deserializer's exception into a :exc:`DeserializationError`.

    Set ``record`` as the records go by. Errors of our own pass through, except a mismatch.
    """

    def __init__(self) -> None:
        self.record: ConsumerRecord | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        is_ours = isinstance(error, OttlaError) and not isinstance(error, SchemaMismatchError)
        if (record := self.record) and isinstance(error, Exception) and not is_ours:
            raise DeserializationError(
                f"a deserializer failed on the record of {record.topic_partition} at offset "
                f"{record.offset}: {error!r}; seek to {record.offset + 1} to skip it, or set the "
                "consumer's on_deserialization_error or dead_letter_topic",
                topic_partition=record.topic_partition,
                offset=record.offset,
                record=record,
            ) from error
