"""The records of share groups in ``__consumer_offsets``.

Groups and members have Kafka's record types 10, 11 and 14. Kafka keeps the delivery state in a
topic of its own; here it has the types from 1000 on, which Kafka's tools skip.
:mod:`ottla.common.wire.group_records` describes how keys and values are framed.
"""

from dataclasses import dataclass, field
from typing import ClassVar, Final
from uuid import UUID

from ottla.common.wire.codec import read_message
from ottla.common.wire.group_records import RecordKey, RecordValue, TargetTopicPartitions
from ottla.common.wire.schema import NO_UUID, Buffer, Field, Message

_TYPE_BYTES: Final = 2


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupMetadataKey(RecordKey):
    """A share group."""

    RECORD_TYPE: ClassVar[int] = 11
    FIELDS: ClassVar[tuple[Field, ...]] = (Field("group_id", "string", "0+"),)
    group_id: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupMetadataValue(RecordValue):
    """The group's epoch. Ottla does not use the hash."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("epoch", "int32", "0+"),
        Field("metadata_hash", "int64", "0+"),
    )
    epoch: int = 0
    metadata_hash: int = 0


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupMemberMetadataKey(RecordKey):
    """A member of a share group."""

    RECORD_TYPE: ClassVar[int] = 10
    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("group_id", "string", "0+"),
        Field("member_id", "string", "0+"),
    )
    group_id: str = ""
    member_id: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupMemberMetadataValue(RecordValue):
    """The member's client and subscription."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("rack_id", "string", "0+", nullable="0+"),
        Field("client_id", "string", "0+"),
        Field("client_host", "string", "0+"),
        Field("subscribed_topic_names", "string", "0+", array=True),
    )
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    subscribed_topic_names: list[str] = field(default_factory=list)


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupCurrentMemberAssignmentKey(RecordKey):
    """The epochs of a member of a share group."""

    RECORD_TYPE: ClassVar[int] = 14
    FIELDS: ClassVar[tuple[Field, ...]] = ShareGroupMemberMetadataKey.FIELDS
    group_id: str = ""
    member_id: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareGroupCurrentMemberAssignmentValue(RecordValue):
    """The member's epochs. Ottla stores no partitions: they follow from the subscription."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("member_epoch", "int32", "0+"),
        Field("previous_member_epoch", "int32", "0+"),
        Field("state", "int8", "0+"),
        Field("assigned_partitions", TargetTopicPartitions, "0+", array=True),
    )
    member_epoch: int = 0
    previous_member_epoch: int = 0
    state: int = 0
    assigned_partitions: list[TargetTopicPartitions] = field(default_factory=list)


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareStateKey(RecordKey):
    """The delivery state of a group in a partition: slot 0 is the snapshot, others are updates."""

    RECORD_TYPE: ClassVar[int] = 1000
    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("group_id", "string", "0+"),
        Field("topic_id", "uuid", "0+"),
        Field("partition", "int32", "0+"),
        Field("slot", "int16", "0+"),
    )
    group_id: str = ""
    topic_id: UUID = NO_UUID
    partition: int = 0
    slot: int = 0


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareStateRange(Message):
    """Inside :class:`ShareStateValue`; see :class:`~ottla.model.share_state.StoredRange`."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("first_offset", "int64", "0+"),
        Field("end_offset", "int64", "0+"),
        Field("state", "int8", "0+"),
        Field("delivery_count", "int16", "0+"),
        Field("not_before_ms", "int64", "0+"),
        Field("cause", "string", "0+"),
    )
    first_offset: int = 0
    end_offset: int = 0
    state: int = 0
    delivery_count: int = 0
    not_before_ms: int = 0
    cause: str = ""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareStateValue(RecordValue):
    """All ranges in a snapshot, or the changed ones in an update."""

    FIELDS: ClassVar[tuple[Field, ...]] = (
        Field("state_epoch", "int64", "0+"),
        Field("sequence", "int64", "0+"),
        Field("leader_epoch", "int32", "0+"),
        Field("reader_id", "bytes", "0+"),
        Field("read_number", "int64", "0+"),
        Field("start_offset", "int64", "0+"),
        Field("dead_records", "int64", "0+"),
        Field("ranges", ShareStateRange, "0+", array=True),
        Field("history", "bytes", "0+", tag=0, tagged="0+"),
        Field("erasures_applied", "int32", "0+", tag=1, tagged="0+"),
    )
    state_epoch: int = 0
    sequence: int = 0
    leader_epoch: int = 0
    reader_id: bytes = b""
    read_number: int = 0
    start_offset: int = 0
    dead_records: int = 0
    ranges: list[ShareStateRange] = field(default_factory=list)
    history: bytes = b""
    """In a snapshot: pairs of leader epoch (int32) and first offset (int64). It needs no metadata
    level, because 0.3.0 skips it, and leaves it out whenever it would become wrong."""
    erasures_applied: int = 0
    """See :class:`~ottla.model.share_state.ShareState`. A version that skips it also omits it."""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareStateEpochKey(RecordKey):
    """The last state epoch of this partition of ``__consumer_offsets``. It is never deleted."""

    RECORD_TYPE: ClassVar[int] = 1001


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class ShareStateEpochValue(RecordValue):
    """The epoch."""

    FIELDS: ClassVar[tuple[Field, ...]] = (Field("state_epoch", "int64", "0+"),)
    state_epoch: int = 0


ShareKey = (
    ShareGroupMetadataKey
    | ShareGroupMemberMetadataKey
    | ShareGroupCurrentMemberAssignmentKey
    | ShareStateKey
    | ShareStateEpochKey
)

_KINDS: Final[tuple[type[ShareKey], ...]] = (
    ShareGroupMetadataKey,
    ShareGroupMemberMetadataKey,
    ShareGroupCurrentMemberAssignmentKey,
    ShareStateKey,
    ShareStateEpochKey,
)
_KEY_CLASSES: Final = {kind.RECORD_TYPE: kind for kind in _KINDS}


def read_share_key(content: Buffer) -> ShareKey | None:
    """Return the key of a share group's record; ``None`` for any other record.

    Raises :exc:`~ottla.common.wire.malformed.MalformedError`.
    """
    kind = _KEY_CLASSES.get(int.from_bytes(content[:_TYPE_BYTES]))
    return None if kind is None else read_message(kind, 0, memoryview(content)[_TYPE_BYTES:])
