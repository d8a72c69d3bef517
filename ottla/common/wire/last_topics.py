"""Ottla's record in ``__consumer_offsets`` of the topics that a group's last members read.

:mod:`ottla.coordinator.group_topics` explains it. Kafka's tools skip its type.
"""

from dataclasses import dataclass, field
from typing import ClassVar, Final
from uuid import UUID

from ottla.common.wire.codec import read_message
from ottla.common.wire.group_records import RecordKey, RecordValue
from ottla.common.wire.schema import Field


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class LastTopicsKey(RecordKey):
    """A group."""

    RECORD_TYPE: ClassVar[int] = 1004
    FIELDS: ClassVar[tuple[Field, ...]] = (Field("group", "string", "0+"),)
    group: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class LastTopicsValue(RecordValue):
    """The topics in which the group had committed nothing when its last member left."""

    FIELDS: ClassVar[tuple[Field, ...]] = (Field("topic_ids", "uuid", "0+", array=True),)
    topic_ids: list[UUID] = field(default_factory=list)


LAST_TOPICS_KEY_PREFIX: Final = LastTopicsKey.RECORD_TYPE.to_bytes(2, "big")


def read_last_topics_key(content: bytes) -> LastTopicsKey:
    """Read a key with :data:`LAST_TOPICS_KEY_PREFIX`. Raises ``MalformedError``."""
    return read_message(LastTopicsKey, 0, memoryview(content)[len(LAST_TOPICS_KEY_PREFIX) :])
