"""The group coordinator's requests and responses.

They are plain values for both servers, which translate Kafka's protocol and gRPC to and from them.
Each request names its group, and its type determines the response's. A request that is rejected as
a whole results in an :exc:`~ottla.model.errors.OttlaError`; one with many partitions or members has
a result for each.

Three kinds of group share the values here:

* *classic* groups (``JoinGroup``, ``SyncGroup``, ``Heartbeat``, ``LeaveGroup``): members elect a
  leader among them, which assigns; the coordinator carries its assignments and never looks inside;
* *consumer* groups (``ConsumerHeartbeat``, KIP-848): the coordinator assigns, and sends each member
  its assignment in heartbeat responses. They may have classic members too;
* groups without members, which only have offsets.

Share groups have their own requests, in :mod:`ottla.coordinator.share.requests`.

Times are milliseconds, end offsets are exclusive. ``None`` for a group instance id: the member is
dynamic (KIP-345 has the static ones).
"""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from typing import Final, NamedTuple, Protocol

from msgspec import Struct, field

from ottla.model.errors import OttlaError
from ottla.model.ids import NO_OFFSET, LeaderEpoch, Offset, TopicId, TopicPartition
from ottla.model.missed_records import Loss
from ottla.model.transactions import ProducerIdentity

NO_GENERATION: Final = -1
"""The generation of a client that commits without being a member."""

NO_LEADER_EPOCH: Final = LeaderEpoch(-1)


class GroupRequest[Answer_co](Struct, frozen=True, kw_only=True):
    """A request to one group, by what it is answered with."""

    group_id: str


class GroupType(Enum):
    """The values are Kafka's."""

    CLASSIC = "classic"
    CONSUMER = "consumer"
    SHARE = "share"


# --- Classic groups -------------------------------------------------------------------


class MemberProtocol(Struct, frozen=True, kw_only=True):
    """A way of assigning that a member knows; its subscription is inside ``metadata``."""

    name: str
    metadata: bytes


class JoinGroup(GroupRequest["Joined"], frozen=True, kw_only=True):
    """Join, or join again. Answered once all members have joined or were waited for in vain.

    Errors: ``INVALID_GROUP_ID``, ``INVALID_SESSION_TIMEOUT``, ``INCONSISTENT_GROUP_PROTOCOL``,
    ``UNKNOWN_MEMBER_ID``, ``FENCED_INSTANCE_ID``, ``GROUP_MAX_SIZE_REACHED``, and
    ``MEMBER_ID_REQUIRED``, whose error carries the id to join with.
    """

    member_id: str
    """The member's id; if it is empty, the coordinator makes one."""
    group_instance_id: str | None = None
    client_id: str
    client_host: str
    protocol_type: str
    protocols: Sequence[MemberProtocol]
    """The member's protocols, the preferred one first."""
    session_timeout_ms: int
    rebalance_timeout_ms: int
    requires_known_member_id: bool = False
    """The client joins in two steps (KIP-394)."""
    supports_skipping_assignment: bool = False
    """The client understands ``Joined.skip_assignment`` (KIP-814)."""
    reason: str | None = None


class JoinedMember(Struct, frozen=True, kw_only=True):
    """A member, as the leader of the group sees it."""

    member_id: str
    group_instance_id: str | None
    metadata: bytes


class Joined(Struct, frozen=True, kw_only=True):
    """A generation has begun."""

    generation_id: int
    protocol_type: str
    protocol_name: str
    leader: str
    member_id: str
    members: Sequence[JoinedMember]
    """The group's members if the response is for the leader, and otherwise empty."""
    skip_assignment: bool = False
    """The leader need not assign: a static leader has come back and nothing changed."""


class SyncGroup(GroupRequest["Synced"], frozen=True, kw_only=True):
    """Give assignments (the leader), and receive one's own once the leader has given them.

    Errors: ``INVALID_GROUP_ID``, ``UNKNOWN_MEMBER_ID``, ``FENCED_INSTANCE_ID``,
    ``ILLEGAL_GENERATION``, ``REBALANCE_IN_PROGRESS``, ``INCONSISTENT_GROUP_PROTOCOL``, and
    ``GROUP_MAX_SIZE_REACHED`` for assignments that do not fit in a record.
    """

    generation_id: int
    member_id: str
    group_instance_id: str | None = None
    protocol_type: str | None = None
    """The protocol type. Like ``protocol_name``, it is ``None`` if the client did not set it."""
    protocol_name: str | None = None
    assignments: Mapping[str, bytes]
    """The assignment for each member id. Only the leader sends any."""


class Synced(Struct, frozen=True, kw_only=True):
    """What a member is to do."""

    protocol_type: str
    protocol_name: str
    assignment: bytes


class Heartbeat(GroupRequest[None], frozen=True, kw_only=True):
    """Say that a member is alive. Errors as of :class:`SyncGroup`."""

    generation_id: int
    member_id: str
    group_instance_id: str | None = None


class LeavingMember(Struct, frozen=True, kw_only=True):
    """Who leaves: a member by its id, or a static one by its instance id alone."""

    member_id: str
    group_instance_id: str | None = None
    reason: str | None = None


class LeaveGroup(GroupRequest["Sequence[OttlaError | None]"], frozen=True, kw_only=True):
    """Take members out, of a classic or of a consumer group. Answer: an outcome for each.

    Errors of a member: ``UNKNOWN_MEMBER_ID``, ``FENCED_INSTANCE_ID``.
    """

    members: Sequence[LeavingMember]


# --- Consumer groups (KIP-848) ----------------------------------------------------------


class ConsumerJoin:
    """Values of :attr:`ConsumerHeartbeat.member_epoch` that are no epoch."""

    JOIN: Final = 0
    LEAVE: Final = -1
    LEAVE_FOR_A_WHILE: Final = -2
    """A static member stops and will be back: what it has stays its own for the session."""


class TopicAccess(Protocol):
    """A caller's rights on topics at one moment. Equal objects make the same decisions."""

    def may_describe(self, topic: str) -> bool:
        """Return whether the caller may describe a topic."""


class ConsumerHeartbeat(GroupRequest["ConsumerHeartbeatResult"], frozen=True, kw_only=True):
    """Join, report what is owned, stay alive, leave. ``None``: as in the last heartbeat.

    Errors: ``INVALID_REQUEST``, ``UNKNOWN_MEMBER_ID``, ``FENCED_MEMBER_EPOCH``,
    ``UNRELEASED_INSTANCE_ID``, ``UNSUPPORTED_ASSIGNOR``, ``GROUP_MAX_SIZE_REACHED``,
    ``INVALID_REGULAR_EXPRESSION``, and ``GROUP_ID_NOT_FOUND`` for a group of another kind.
    """

    member_id: str
    member_epoch: int
    group_instance_id: str | None = None
    rack_id: str | None = None
    rebalance_timeout_ms: int | None = None
    subscribed_topic_names: Sequence[str] | None = None
    subscribed_topic_regex: str | None = None
    server_assignor: str | None = None
    owned: Mapping[TopicId, Sequence[int]] | None = None
    client_id: str
    client_host: str
    requires_member_id: bool = True
    """The client must have made its own member id (KIP-1082)."""
    may_miss_responses: bool = False
    """The client may not send a full heartbeat after a lost response, as librdkafka after a
    timeout. Its assignment is then repeated until it reports that it owns just that."""
    access: TopicAccess | None = None
    """Limits the topics that the member's expression matches; ``None``: no limit."""


class ConsumerHeartbeatResult(Struct, frozen=True, kw_only=True):
    """Where the member stands."""

    member_id: str
    member_epoch: int
    heartbeat_interval_ms: int
    assignment: Mapping[TopicId, Sequence[int]] | None
    """The member's assignment, or ``None`` if it is unchanged."""


class ConnectionOpened(GroupRequest[None], frozen=True, kw_only=True):
    """A member has begun a call that lasts as long as its connection.

    Errors: ``UNKNOWN_MEMBER_ID``, ``INVALID_REQUEST`` (static), ``THROTTLING_QUOTA_EXCEEDED``.
    """

    member_id: str
    call_id: int
    """Unique in this broker's process."""


class ConnectionClosed(GroupRequest[None], frozen=True, kw_only=True):
    """The call that :class:`ConnectionOpened` announced has ended.

    :mod:`ottla.coordinator.consumer.connections` explains what follows from that.
    """

    member_id: str
    call_id: int
    by_broker: bool
    """The broker has responded, so the end says nothing about the member."""


# --- Offsets ------------------------------------------------------------------------------


class OffsetToCommit(Struct, frozen=True, kw_only=True):
    """How far a group has come in one partition."""

    topic_partition: TopicPartition
    topic_id: TopicId | None = None
    offset: Offset
    leader_epoch: LeaderEpoch = NO_LEADER_EPOCH
    metadata: str = ""
    log_epoch: LeaderEpoch = NO_LEADER_EPOCH
    """A leader epoch in which the offset was valid; by default, the current one."""


class CommittingTransaction(Struct, frozen=True):
    """The transaction in which offsets are committed."""

    transactional_id: str
    producer: ProducerIdentity
    adds_group: bool = False
    """Whether the group takes part from now on (KIP-890's second version); else the producer has
    asked the transaction's coordinator before."""


class CommitOffsets(GroupRequest["Sequence[OttlaError | None]"], frozen=True, kw_only=True):
    """Commit offsets; they are replicated when the answer comes. An outcome for each.

    Refused as a whole: ``INVALID_GROUP_ID``, ``UNKNOWN_MEMBER_ID``, ``FENCED_INSTANCE_ID``,
    ``ILLEGAL_GENERATION``, ``REBALANCE_IN_PROGRESS``, ``GROUP_ID_NOT_FOUND`` (a generation of a
    group that there is not), ``GROUP_MAX_SIZE_REACHED``; of consumer groups ``STALE_MEMBER_EPOCH``.
    Of one partition: ``OFFSET_METADATA_TOO_LARGE``, ``INVALID_COMMIT_OFFSET_SIZE``.
    """

    member_id: str = ""
    generation_or_member_epoch: int = NO_GENERATION
    group_instance_id: str | None = None
    offsets: Sequence[OffsetToCommit]
    retention_ms: int | None = None
    """How long to keep them, read or not; ``None``: by the broker's settings."""
    understands_stale_epochs: bool = True
    """Else a member whose epoch is old gets ``UNSUPPORTED_VERSION``, and one whose group is gone
    ``ILLEGAL_GENERATION`` (OffsetCommit before 9)."""
    transaction: CommittingTransaction | None = None
    """The offsets count once it is committed. Who writes in a transaction need not be a member."""
    is_forced: bool = False
    """Commit despite members. If they read one of these topics, they are all removed first."""
    is_reset: bool = False
    """An operator chooses the position, so the group has missed nothing in these partitions."""
    is_mirrored: bool = False
    """A mirror commits for the group; see :mod:`ottla.coordinator.mirrored_commits`."""

    @property
    def is_of_no_member(self) -> bool:
        """Whether a transaction commits without saying which member it does so for."""
        return (
            self.transaction is not None
            and self.generation_or_member_epoch < 0
            and not self.member_id
            and self.group_instance_id is None
        )


class PendingOffset(NamedTuple):
    """An offset that an open transaction has committed."""

    producer_id: int
    commit_timestamp_ms: int


class CommittedOffset(Struct, frozen=True, kw_only=True):
    """What was committed for a partition; ``NO_OFFSET`` if nothing was."""

    topic_partition: TopicPartition
    offset: Offset = NO_OFFSET
    leader_epoch: LeaderEpoch = NO_LEADER_EPOCH
    metadata: str = ""
    commit_timestamp_ms: int = -1
    error: OttlaError | None = None
    log_epoch: LeaderEpoch = NO_LEADER_EPOCH
    """The partition's leader epoch at the time of a commit that has none; see
    :mod:`ottla.cluster.coordination.coordinator.diverged_offsets`."""
    resume_offset: Offset | None = None
    """The log's start, at which a consumer resumes if the committed offset was deleted."""
    is_out_of_range: bool = False
    """Whether the offset was deleted and the consumer's policy decides where to resume. Without
    ``resume.at.log.start``, this is set instead of ``resume_offset``."""
    loss: Loss = Loss()
    """The loss that the coordinator remembers. It is set in a list of all offsets."""
    moved_at: int | None = None
    """The mirror's last offset when the group itself committed in a copy, as in ``StoredOffset``.
    It is set in a list of all offsets."""
    pending: PendingOffset | None = None
    """The oldest one, with ``include_pending``."""


class FetchOffsets(GroupRequest["Sequence[CommittedOffset]"], frozen=True, kw_only=True):
    """Return what was committed; an unknown group has committed nothing.

    Of a consumer group a member may be named, with its epoch: ``UNKNOWN_MEMBER_ID`` and
    ``STALE_MEMBER_EPOCH`` then refuse the whole.
    """

    partitions: Sequence[TopicPartition] | None = None
    """The partitions to look up, or ``None`` for all that the group has committed."""
    member_id: str | None = None
    member_epoch: int = NO_GENERATION
    require_stable: bool = False
    """Refuse partitions that an open transaction has offsets for: ``UNSTABLE_OFFSET_COMMIT``."""
    verifies_epochs: bool = False
    """The client detects a truncation itself, for offsets that have a leader epoch (KIP-320)."""
    resumes: bool = False
    """A consumer is about to read there, so ask the leaders whether the offsets still exist."""
    include_pending: bool = False
    """Set ``pending``. A list of all offsets then has the partitions with only a pending one."""


class DeleteOffsets(GroupRequest["Sequence[OttlaError | None]"], frozen=True, kw_only=True):
    """Forget committed offsets. An outcome for each partition: ``GROUP_SUBSCRIBED_TO_TOPIC``.

    Refused as a whole: ``GROUP_ID_NOT_FOUND``, ``NON_EMPTY_GROUP`` for a group with members that
    are no consumers, ``INVALID_GROUP_ID``.
    """

    partitions: Sequence[TopicPartition]


# --- Administration -----------------------------------------------------------------------


class DeleteGroup(GroupRequest[None], frozen=True, kw_only=True):
    """Forget a group and its offsets.

    Errors: ``INVALID_GROUP_ID``, ``GROUP_ID_NOT_FOUND``, ``NON_EMPTY_GROUP``.
    """


class GroupListing(Struct, frozen=True, kw_only=True):
    """A group in a list."""

    group_id: str
    group_type: GroupType
    protocol_type: str
    state: str
    """The state as Kafka spells it, such as ``Empty``, ``PreparingRebalance``, ``Stable`` or
    ``Assigning``."""


class ClassicMemberDescription(Struct, frozen=True, kw_only=True):
    """One member of a classic group."""

    member_id: str
    group_instance_id: str | None
    client_id: str
    client_host: str
    metadata: bytes
    assignment: bytes


class ClassicGroupDescription(Struct, frozen=True, kw_only=True):
    """One group as ``DescribeGroups`` returns it."""

    group_id: str
    state: str
    protocol_type: str
    protocol_name: str
    members: Sequence[ClassicMemberDescription]
    topics: Sequence[str] = ()
    """The topics that the group reads (:mod:`ottla.coordinator.group_topics`)."""
    has_hidden_topics: bool = False
    """Whether some were left out, because the caller may not describe them."""


class DescribeClassicGroup(GroupRequest[ClassicGroupDescription], frozen=True, kw_only=True):
    """Describe a group. Errors: ``GROUP_ID_NOT_FOUND``, also if it has no classic members."""


class ConsumerMemberDescription(Struct, frozen=True, kw_only=True):
    """One member of a consumer group."""

    member_id: str
    group_instance_id: str | None
    rack_id: str | None
    member_epoch: int
    client_id: str
    client_host: str
    subscribed_topic_names: Sequence[str]
    subscribed_topic_regex: str | None
    assignment: Mapping[TopicId, Sequence[int]]
    target_assignment: Mapping[TopicId, Sequence[int]]
    is_classic: bool = False
    """Whether the member uses the classic protocol."""


class ConsumerGroupDescription(Struct, frozen=True, kw_only=True):
    """One consumer group."""

    group_id: str
    state: str
    group_epoch: int
    assignment_epoch: int
    assignor: str
    members: Sequence[ConsumerMemberDescription]
    topics: Sequence[str] = ()
    """The topics that the group reads (:mod:`ottla.coordinator.group_topics`)."""
    has_hidden_topics: bool = False
    """Whether some were left out, because the caller may not describe them."""


class DescribeConsumerGroup(GroupRequest[ConsumerGroupDescription], frozen=True, kw_only=True):
    """Describe a consumer group. Errors: ``GROUP_ID_NOT_FOUND``, for classic groups too."""


class ListGroups(Struct, frozen=True, kw_only=True):
    """Which groups to list; no states or types named: all."""

    states: Collection[str] = field(default_factory=tuple)
    types: Collection[str] = field(default_factory=tuple)
    reports_gaps: bool = False
    """Fail if the lists of all brokers together may lack groups; the caller cannot check that."""


class GroupSummary(NamedTuple):
    """What metrics show of a group."""

    group_id: str
    state: str
    members: int
    topics: Collection[str]
    """The topics that the group reads (:mod:`ottla.coordinator.group_topics`)."""
