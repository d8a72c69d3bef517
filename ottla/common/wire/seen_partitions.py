"""Ottla's record in ``__consumer_offsets`` of the partitions that a coordinator has seen.

:mod:`ottla.coordinator.new_partitions` explains it. Kafka's tools skip its type.
"""

from dataclasses import dataclass, field
from typing import ClassVar

from ottla.common.wire.group_records import RecordKey, RecordValue
from ottla.common.wire.schema import Field, Message


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class SeenPartitionsKey(RecordKey):
    """One per partition of ``__consumer_offsets``. It is never deleted."""

    RECORD_TYPE: ClassVar[int] = 1002


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Sighting(Message):
    """Topics with at least this creation number were first seen at this time or later."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("creation_number", "int64", "0+"),
        Field("time_ms", "int64", "0+"),
    )
    creation_number: int = 0
    time_ms: int = 0


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class SeenPartitionsValue(RecordValue):
    """The highest creation number, and the recent sightings, oldest first."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("creation_number", "int64", "0+"),
        Field("sightings", Sighting, "0+", array=True),
    )
    creation_number: int = 0
    sightings: list[Sighting] = field(default_factory=list)
