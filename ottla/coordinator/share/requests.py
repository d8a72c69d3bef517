"""The requests and responses of share groups; see :mod:`ottla.coordinator.requests`."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.coordinator.requests import NO_LEADER_EPOCH, ConsumerHeartbeatResult, GroupRequest
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import NO_OFFSET, LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.share_state import ShareState, ShareStateRead, ShareStateWrite

SHARE_PROTOCOL_TYPE: Final = "share"

SHARE_ASSIGNOR: Final = "simple"
"""The name of Kafka's only assignor for share groups."""

UNKNOWN_LAG: Final = -1


class ShareHeartbeat(GroupRequest[ConsumerHeartbeatResult], frozen=True, kw_only=True):
    """Join (epoch 0), stay alive, or leave (epoch -1). ``None``: as in the last heartbeat.

    Errors: ``INVALID_REQUEST``, ``UNKNOWN_MEMBER_ID``, ``FENCED_MEMBER_EPOCH``,
    ``GROUP_MAX_SIZE_REACHED``, and ``GROUP_ID_NOT_FOUND`` for a group of another type.
    """

    member_id: str
    member_epoch: int
    rack_id: str | None = None
    subscribed_topic_names: Sequence[str] | None = None
    client_id: str = ""
    client_host: str = ""


class ShareMemberDescription(Struct, frozen=True, kw_only=True):
    """One member of a share group."""

    member_id: str
    rack_id: str | None
    member_epoch: int
    client_id: str
    client_host: str
    subscribed_topic_names: Sequence[str]
    assignment: Mapping[TopicId, Sequence[int]]


class ShareGroupDescription(Struct, frozen=True, kw_only=True):
    """One share group."""

    group_id: str
    state: str
    group_epoch: int
    members: Sequence[ShareMemberDescription]


class DescribeShareGroup(GroupRequest[ShareGroupDescription], frozen=True, kw_only=True):
    """Describe a share group. Errors: ``GROUP_ID_NOT_FOUND``, also for a group of another type."""


class ShareOffset(Struct, frozen=True, kw_only=True):
    """The progress of a share group in one partition."""

    topic_partition: TopicPartition
    error: OttlaError | None = None
    start_offset: Offset = NO_OFFSET
    """``NO_OFFSET``: the group has not started here."""
    leader_epoch: LeaderEpoch = NO_LEADER_EPOCH
    finished_end_offset: Offset = NO_OFFSET
    """No record at or after it is finished."""
    unfinished_offsets: int = 0
    """Between the start offset and :attr:`finished_end_offset`."""
    lag: int = UNKNOWN_LAG
    """Unfinished records. The service adds it, because only the leader knows the log's end."""


class DescribeShareOffsets(GroupRequest[Sequence[ShareOffset]], frozen=True, kw_only=True):
    """Return the stored progress; an unknown group has none."""

    partitions: Sequence[TopicPartition] | None = None
    """``None``: all in which the group has started."""


class AlterShareOffsets(GroupRequest[Sequence[OttlaError | None]], frozen=True, kw_only=True):
    """Set start offsets and discard the delivery state. Creates the group if necessary.

    Errors: ``NON_EMPTY_GROUP``, and ``GROUP_ID_NOT_FOUND`` for a group of another type. Of one
    partition: ``UNKNOWN_TOPIC_OR_PARTITION``, ``INVALID_REQUEST``.
    """

    offsets: Sequence[tuple[TopicPartition, Offset]]


class DeleteShareOffsets(GroupRequest[Sequence[OttlaError | None]], frozen=True, kw_only=True):
    """Discard the state of whole topics.

    Errors: ``NON_EMPTY_GROUP``, ``GROUP_ID_NOT_FOUND``. Of one topic:
    ``UNKNOWN_TOPIC_OR_PARTITION``, also if the group has no state for it.
    """

    topics: Sequence[str]


class ReadShareState(GroupRequest[list[Result[ShareState]]], frozen=True, kw_only=True):
    """From brokers only; see :class:`~ottla.cluster.api.share_state.ShareStateStore`."""

    partitions: Sequence[ShareStateRead]
    reader_id: bytes
    """The incarnation of the broker that reads."""
    read_number: int
    """Rises with each read of that incarnation, and stays the same in a retry. So a request that
    arrives late cannot fence the state that a later one returned."""


class WriteShareState(GroupRequest[list[Result[None]]], frozen=True, kw_only=True):
    """From brokers only; see :class:`~ottla.cluster.api.share_state.ShareStateStore`."""

    partitions: Sequence[ShareStateWrite]


ShareRequest = (
    WriteShareState
    | ReadShareState
    | ShareHeartbeat
    | DescribeShareGroup
    | DescribeShareOffsets
    | AlterShareOffsets
    | DeleteShareOffsets
)
