"""Ottla's record in ``__consumer_offsets`` of what a group has missed in a partition.

:mod:`ottla.coordinator.losses` explains it. Kafka's tools skip its type.
"""

from dataclasses import dataclass
from typing import ClassVar, Final
from uuid import UUID

from ottla.common.wire.codec import read_message
from ottla.common.wire.group_records import RecordKey, RecordValue
from ottla.common.wire.schema import NO_UUID, Field


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class MissedRecordsKey(RecordKey):
    """A group and a partition."""

    RECORD_TYPE: ClassVar[int] = 1003
    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("group", "string", "0+"),
        Field("topic", "string", "0+"),
        Field("partition", "int32", "0+"),
    )
    group: str = ""
    topic: str = ""
    partition: int = 0


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class MissedRecordsValue(RecordValue):
    """A :class:`~ottla.model.missed_records.Loss`, with the time when it last grew."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("topic_id", "uuid", "0+"),
        Field("records", "int64", "0+"),
        Field("accounted_start_offset", "int64", "0+"),
        Field("accounted_end_offset", "int64", "0+"),
        Field("is_accounted_empty", "bool", "0+"),
        Field("timestamp_ms", "int64", "0+"),
    )
    topic_id: UUID = NO_UUID
    records: int = 0
    accounted_start_offset: int = 0
    accounted_end_offset: int = 0
    is_accounted_empty: bool = False
    timestamp_ms: int = 0


MISSED_KEY_PREFIX: Final = MissedRecordsKey.RECORD_TYPE.to_bytes(2, "big")


def read_missed_key(content: bytes) -> MissedRecordsKey:
    """Read a key with :data:`MISSED_KEY_PREFIX`. Raises ``MalformedError``."""
    return read_message(MissedRecordsKey, 0, memoryview(content)[len(MISSED_KEY_PREFIX) :])
