"""The controller's requests and responses.

A request with several topics has one result per topic, in the same order. An error there means that
nothing was done for that topic, and does not affect the others. A request about one thing is
rejected as a whole, with an exception.

These are plain values. The gRPC and Kafka servers translate to and from them, and limit their
input; the errors documented here are raised by the controller.
"""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec import Struct, field

from ottla.model.acls import Acl, AclFilter
from ottla.model.administration import ConfigChange, PlannedMove
from ottla.model.archive import Archive
from ottla.model.data_protection import DataProtection
from ottla.model.demotion import Demotion
from ottla.model.erasures import Erasure
from ottla.model.errors import OttlaError
from ottla.model.external_copies import ExternalCopy
from ottla.model.ids import (
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    Offset,
    PartitionEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerListener, GrpcEndpoint, QuotaEntity, RegistryUrl
from ottla.model.log_condition import LogCondition
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.moves import MoveGoal, MovesDescription
from ottla.model.registry import SchemaContent
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential, ScramMechanism


class TypedRequest[Answer_co](Struct, frozen=True):
    """A request, by what it is answered with: ``TypedRequest[int]`` returns an ``int``."""


# --- Topics -----------------------------------------------------------------------


class Assignment(NamedTuple):
    """The replicas that a user chose for a new partition; the first is the preferred leader."""

    partition: int
    replicas: tuple[BrokerId, ...]


class NewTopic(Struct, frozen=True):
    """A topic to create."""

    name: str
    partitions: int | None = None
    """The number of partitions, or ``None`` for the broker's ``num.partitions``."""
    replication_factor: int | None = None
    """The number of replicas, or ``None`` for the broker's ``default.replication.factor``."""
    configs: Mapping[str, str] = field(default_factory=dict)
    assignments: tuple[Assignment, ...] = ()
    """The replicas of every partition, given instead of ``partitions`` and ``replication_factor``.
    If this is empty, the controller chooses."""


class CreateTopics(TypedRequest["tuple[CreatedTopic, ...]"], frozen=True, kw_only=True):
    """Create topics. Answer: a :class:`CreatedTopic` for each.

    Errors of a topic: ``INVALID_TOPIC_EXCEPTION``, ``TOPIC_ALREADY_EXISTS``,
    ``INVALID_PARTITIONS``, ``INVALID_REPLICATION_FACTOR``, ``INVALID_CONFIG``,
    ``INVALID_REPLICA_ASSIGNMENT``, and ``INVALID_REQUEST`` for a name that the request has twice.
    """

    topics: tuple[NewTopic, ...]
    validate_only: bool = False
    """Check and answer, but create nothing."""


class CreatedTopic(Struct, frozen=True, kw_only=True):
    """What became of one :class:`NewTopic`. With an error, the other fields mean nothing."""

    name: str
    error: OttlaError | None = None
    topic_id: TopicId | None = None
    """The topic's id, or ``None`` if the topic was only validated."""
    partitions: int = -1
    replication_factor: int = -1
    configs: Mapping[str, str] = field(default_factory=dict)
    """The settings that were given, in canonical form."""


class DeleteTopics(TypedRequest["tuple[TopicResult, ...]"], frozen=True, kw_only=True):
    """Delete topics with their records. Answer: a :class:`TopicResult` for each, names first.

    Errors of a topic: ``UNKNOWN_TOPIC_OR_PARTITION``, ``UNKNOWN_TOPIC_ID``, ``INVALID_REQUEST``
    for one that the request names twice, ``POLICY_VIOLATION`` for a protected one. Of the request:
    ``TOPIC_DELETION_DISABLED``.
    """

    names: tuple[str, ...] = ()
    topic_ids: tuple[TopicId, ...] = ()
    """Topics without regard to the names that they have."""


class NewPartitions(Struct, frozen=True):
    """A topic and how many partitions it is to have."""

    name: str
    partitions: int
    """The new total number of partitions."""
    assignments: tuple[tuple[BrokerId, ...], ...] | None = None
    """The replicas of each partition that is added; ``None``: the controller chooses."""


class CreatePartitions(TypedRequest["tuple[TopicResult, ...]"], frozen=True, kw_only=True):
    """Raise the number of partitions. Answer: a :class:`TopicResult` for each topic.

    Errors of a topic: ``UNKNOWN_TOPIC_OR_PARTITION``, ``INVALID_PARTITIONS``,
    ``INVALID_REPLICATION_FACTOR``, ``INVALID_REPLICA_ASSIGNMENT``, ``INVALID_REQUEST``.
    """

    topics: tuple[NewPartitions, ...]
    validate_only: bool = False


class ConfigChanges(Struct, frozen=True, kw_only=True):
    """The changes of one topic, or broker; all are made, or none."""

    name: str
    changes: tuple[ConfigChange, ...]
    replaces: bool = False
    """What is not named goes back to its default, too."""
    learned_from: TopicId | None = None
    """Only add the settings that the topic lacks, and only if it has this id."""


class AlterTopicConfigs(TypedRequest["tuple[TopicResult, ...]"], frozen=True, kw_only=True):
    """Change some settings of topics and leave the others. Answer: a :class:`TopicResult` each.

    Errors of a topic: ``UNKNOWN_TOPIC_OR_PARTITION``, ``INVALID_CONFIG``, ``INVALID_REQUEST``.
    """

    topics: tuple[ConfigChanges, ...]
    validate_only: bool = False


class TopicResult(Struct, frozen=True, kw_only=True):
    """What became of one topic of a request."""

    name: str
    error: OttlaError | None = None


# --- Brokers ----------------------------------------------------------------------


class RegisterBroker(TypedRequest[BrokerEpoch], frozen=True, kw_only=True):
    """A broker process has started. Answer: its :data:`~ottla.model.ids.BrokerEpoch`.

    Refused: ``INCONSISTENT_CLUSTER_ID``, ``INCONSISTENT_VOTER_SET`` (a voter with another data
    directory than the one that is known), ``UNSUPPORTED_VERSION`` (it cannot read what the log may
    hold), ``STALE_BROKER_EPOCH`` (see :attr:`replaces_epoch`), ``INVALID_REQUEST``.
    """

    cluster_id: str
    broker_id: BrokerId
    incarnation_id: bytes
    """16 random bytes, chosen when the process starts."""
    host: str
    """Where clients and brokers reach it."""
    grpc_port: int
    rack: str = ""
    """The broker's rack; if empty, the broker is in the rack of its host."""
    clean_shutdown: bool = False
    """Whether the broker's last incarnation ended with everything on disk."""
    directory_id: bytes = b""
    """16 bytes that came with its data directory; a new directory means that its replicas are
    gone."""
    voter: bool = False
    """Whether the broker is a founding voter, whose first registration admits its directory."""
    listeners: tuple[BrokerListener, ...] = ()
    """Where it serves Kafka's protocol."""
    metadata_level: int = LATEST_LEVEL
    """The highest level of the metadata log that it can read."""
    version: str = ""
    """The broker's version of Ottla, or empty if it is unknown."""
    reports_logs: bool = False
    """Whether the broker reports its logs with :class:`ReportLogs`, and is not elected on trust."""
    grpc_listeners: tuple[GrpcEndpoint, ...] = ()
    """Where it serves gRPC by a name."""
    certificate_ends_at_ms: int = 0
    """0: it has no certificate."""
    registry_urls: tuple[RegistryUrl, ...] = ()
    """Where it serves the schema registry."""
    copied_from: bytes = b""
    """The directory that its own is a copy of: it has what that one had, but perhaps not all."""
    replaces_epoch: BrokerEpoch | None = None
    """The latest epoch of this broker id that the process knows of; a later registration is not
    replaced. ``None`` replaces any."""


class FenceBroker(TypedRequest[None], frozen=True, kw_only=True):
    """A broker serves no more: it left, or sends no heartbeats. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class UnfenceBroker(TypedRequest[None], frozen=True, kw_only=True):
    """A broker has caught up with the metadata log and can serve. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class BeginShutdown(TypedRequest[int], frozen=True, kw_only=True):
    """A broker wants to stop: others are to lead. Answer: how many partitions it still leads.

    It leaves the in-sync sets that suffice for ``min.insync.replicas`` without it, too. What it
    still leads no other can; asked again, what has become possible since is done. A broker that is
    fenced leads nothing.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class UnregisterBroker(TypedRequest[None], frozen=True, kw_only=True):
    """A fenced broker that has no replicas and no vote leaves the cluster. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``INVALID_REQUEST``.
    """

    broker_id: BrokerId


class RecordDataProtection(TypedRequest[None], frozen=True, kw_only=True):
    """Replaces what every broker must provide to serve the data. Answer: ``None``."""

    protection: DataProtection


class RecordServerPlan(TypedRequest[None], frozen=True, kw_only=True):
    """Replaces the recorded plan of ``ottla server``. Answer: ``None``.

    Refused: ``POLICY_VIOLATION``, ``INVALID_REQUEST``, ``UNSUPPORTED_VERSION``.
    """

    plan: ServerPlan
    replaces_revision: int
    """The revision that the cluster must have now; 0 if it must have none."""


class SetDemotion(TypedRequest[None], frozen=True, kw_only=True):
    """A broker is demoted or, without ``demotion``, reinstated. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``UNSUPPORTED_VERSION``.
    """

    broker_id: BrokerId
    demotion: Demotion | None
    """The controller sets its time."""
    is_automatic: bool = False
    """Whether the request is automatic, in which case it leaves an operator's demotion as it is."""


class SetDraining(TypedRequest[None], frozen=True, kw_only=True):
    """A broker is to get no new replicas, or may again. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``.
    """

    broker_id: BrokerId
    draining: bool


class AllocateProducerIds(TypedRequest["ProducerIdBlock"], frozen=True, kw_only=True):
    """A broker needs producer ids to give away. Answer: a :class:`ProducerIdBlock`.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class ProducerIdBlock(Struct, frozen=True, kw_only=True):
    """Unique producer ids: ``first`` and those after it."""

    first: ProducerId
    count: int


# --- Partitions ---------------------------------------------------------------------


class ProposedMember(NamedTuple):
    """A replica that is to be in sync, with the broker epoch that its leader knows."""

    broker_id: BrokerId
    broker_epoch: BrokerEpoch


class AlterPartition(Struct, frozen=True, kw_only=True):
    """The in-sync set that a leader proposes for one partition."""

    topic_id: TopicId
    partition: int
    leader_epoch: LeaderEpoch
    partition_epoch: PartitionEpoch
    isr: tuple[ProposedMember, ...]
    indexing_replicas: tuple[BrokerId, ...] = ()


class Deletion(Struct, frozen=True, kw_only=True):
    """The leader of this epoch has deleted the records before ``offset``."""

    topic_id: TopicId
    partition: int
    leader_epoch: LeaderEpoch
    offset: Offset


class RecordDeletions(TypedRequest[None], frozen=True, kw_only=True):
    """A leader reports deletions that all in-sync replicas have stored."""

    deletions: tuple[Deletion, ...]


class RecordErasure(TypedRequest[None], frozen=True, kw_only=True):
    """Add an erasure. The controller sets its time, and which of its topics are compacted.

    Rejected: ``POLICY_VIOLATION``, ``INVALID_REQUEST``, ``INVALID_TOPIC_EXCEPTION``,
    ``UNKNOWN_TOPIC_OR_PARTITION``, ``UNKNOWN_TOPIC_ID``; ``LEADER_NOT_AVAILABLE`` if the reach
    must be found again.
    """

    erasure: Erasure
    asked_at_ms: int
    """The wall time before the leaders were asked for the reach."""
    partition_count: int
    """What :func:`ottla.controller.erasures.reached_partition_count` returned then."""


class ReportCopy(TypedRequest[None], frozen=True, kw_only=True):
    """Add or replace a copy outside the brokers.

    Errors: ``POLICY_VIOLATION``, ``INVALID_REQUEST``.
    """

    copy: ExternalCopy


class ForgetCopies(TypedRequest[None], frozen=True, kw_only=True):
    """Remove copies outside the brokers, if they are known."""

    copy_ids: tuple[str, ...]


class AlterPartitions(TypedRequest["tuple[PartitionResult, ...]"], frozen=True, kw_only=True):
    """A leader proposes in-sync sets (KIP-497, KIP-903). Answer: a :class:`PartitionResult` each.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``. Errors of a partition:
    ``UNKNOWN_TOPIC_ID``, ``UNKNOWN_TOPIC_OR_PARTITION``, ``FENCED_LEADER_EPOCH`` (the broker does
    not lead it in this epoch), ``INVALID_UPDATE_VERSION``, ``INELIGIBLE_REPLICA``,
    ``INVALID_REQUEST``.

    What becomes of the partition may differ from the proposal: a reassignment may be complete.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch
    partitions: tuple[AlterPartition, ...]


class EarlierEpoch(Struct, frozen=True):
    """A leader epoch of a log other than its last, and the offset at which its records end."""

    epoch: LeaderEpoch
    end_offset: Offset


class LogReport(Struct, frozen=True, kw_only=True):
    """What a replica has of one partition."""

    topic_id: TopicId
    partition: int
    leader_epoch: LeaderEpoch
    """The partition's leader epoch as the broker knows it. In any other epoch the report is void.
    """
    last_epoch: LeaderEpoch
    """The leader epoch of the last record, or ``NO_LEADER_EPOCH`` if there is no record."""
    end_offset: Offset
    high_watermark: Offset
    condition: LogCondition
    waited_ms: int = 0
    """How long the broker has known that there is no leader."""
    start_offset: int = 0
    stopped_end_offset: int = 0
    """Where a damaged log ended when the broker's previous run stopped cleanly; 0: unknown."""
    stopped_last_epoch: int = 0
    """The leader epoch of its last record at that time."""
    earlier_epochs: tuple[EarlierEpoch, ...] = ()
    """The most recent earlier epochs of a suspect log, which show whether it contains another."""


class ReportLogs(TypedRequest[None], frozen=True, kw_only=True):
    """A broker reports what it has of partitions without a leader, or that it cannot serve one.

    Answer: ``None``; what becomes of a partition is in the metadata log. Asked again while nothing
    does. Refused: ``BROKER_ID_NOT_REGISTERED``, ``STALE_BROKER_EPOCH``, ``INVALID_REQUEST``.
    """

    broker_id: BrokerId
    broker_epoch: BrokerEpoch
    logs: tuple[LogReport, ...]


class ReportedLog(Struct, frozen=True, kw_only=True):
    """What the controller knows of one copy of a partition without a leader."""

    topic_partition: TopicPartition
    broker_id: BrokerId
    end_offset: Offset
    high_watermark: Offset
    """The replica knew that the records before this offset were committed."""
    condition: LogCondition


class ListReportedLogs(TypedRequest["tuple[ReportedLog, ...]"], frozen=True, kw_only=True):
    """What did the replicas of partitions without a leader report? Changes nothing.

    Answer: a :class:`ReportedLog` for each replica that has reported, up to ``REPORTED_LOGS_MAX``.
    """


class Reassignment(Struct, frozen=True, kw_only=True):
    """Who is to replicate one partition; no ``replicas``: cancel what is under way."""

    topic_partition: TopicPartition
    replicas: tuple[BrokerId, ...]


class Reassign(TypedRequest["tuple[PartitionResult, ...]"], frozen=True, kw_only=True):
    """Move partitions to other brokers, online. Answer: a :class:`PartitionResult` each.

    Errors of a partition: ``UNKNOWN_TOPIC_OR_PARTITION``, ``INVALID_REPLICA_ASSIGNMENT``,
    ``NO_REASSIGNMENT_IN_PROGRESS``, ``INVALID_REPLICATION_FACTOR``.
    """

    partitions: tuple[Reassignment, ...]
    keeps_replication_factor: bool = False
    """Refuse a partition that would have more replicas, or fewer."""


class StartMoves(TypedRequest[None], frozen=True, kw_only=True):
    """Move replicas towards a goal, a few partitions at a time. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``, ``UNKNOWN_TOPIC_OR_PARTITION``, ``INVALID_REQUEST``,
    ``INVALID_REPLICATION_FACTOR``, ``UNSUPPORTED_VERSION`` (the upgrade is not finished).
    """

    goal: MoveGoal


class CancelMoves(TypedRequest[None], frozen=True, kw_only=True):
    """Give up all move goals; reassignments in progress continue. Answer: ``None``."""


class DescribeMoves(TypedRequest[MovesDescription], frozen=True, kw_only=True):
    """Describe the move goals and the reassignments in progress. Changes nothing."""


class AdvanceMoves(TypedRequest["tuple[PartitionResult, ...]"], frozen=True, kw_only=True):
    """One step towards the move goals. Answer: a :class:`PartitionResult` for each move.

    Refused: ``INVALID_UPDATE_VERSION``, if the goals or a partition's replicas have changed.
    """

    goals: tuple[MoveGoal, ...]
    """All goals, as the step saw them."""
    moves: tuple[PlannedMove, ...] = ()
    started: tuple[MoveGoal, ...] = ()
    """Goals to fill a broker, which is throttled from now on."""
    reached: tuple[MoveGoal, ...] = ()


class ElectLeaders(TypedRequest["tuple[PartitionResult, ...]"], frozen=True, kw_only=True):
    """Elect the preferred leaders, or, ``unclean``, any. Answer: a :class:`PartitionResult` each.

    Errors of a partition: ``UNKNOWN_TOPIC_OR_PARTITION``, ``ELECTION_NOT_NEEDED``,
    ``PREFERRED_LEADER_NOT_AVAILABLE``, ``ELIGIBLE_LEADERS_NOT_AVAILABLE``.
    """

    partitions: tuple[TopicPartition, ...] | None
    """The partitions, or ``None`` for all that need an election; the others get no result."""
    unclean: bool = False
    leader: BrokerId | None = None
    """The broker that is to lead, whichever leads now and whatever others have. It can be given
    only with ``unclean``."""


class PartitionResult(Struct, frozen=True, kw_only=True):
    """What became of one partition of a request."""

    topic_partition: TopicPartition
    error: OttlaError | None = None


# --- The cluster --------------------------------------------------------------------


class EstablishCluster(TypedRequest[str], frozen=True, kw_only=True):
    """Give a new cluster its identity, or migrate an older one. Answer: the cluster id."""

    cluster_id: str


class ReadmitVoter(TypedRequest[None], frozen=True, kw_only=True):
    """A voter has lost its data directory and may vote again with another. Answer: ``None``.

    Safe once this is committed by a majority to which the voter does not belong: it is refused
    every link until then. Refused: ``INVALID_REQUEST`` if it is no voter.
    """

    broker_id: BrokerId
    directory_id: bytes


class AddVoter(TypedRequest[None], frozen=True, kw_only=True):
    """Make an observer a voter, unless it is one. Answer: ``None``.

    Refused: ``BROKER_ID_NOT_REGISTERED``; ``INVALID_REQUEST`` if it or a majority of the new voters
    is not running; ``THROTTLING_QUOTA_EXCEEDED`` if a retry may soon succeed.
    """

    broker_id: BrokerId


class RemoveVoter(TypedRequest[None], frozen=True, kw_only=True):
    """Make a voter an observer, unless it is one. Answer: ``None``.

    Refused as :class:`AddVoter`. A controller that is asked to remove itself resigns, and responds
    with ``NOT_CONTROLLER``.
    """

    broker_id: BrokerId


class AlterBrokerConfigs(TypedRequest[tuple[TopicResult, ...]], frozen=True, kw_only=True):
    """Change settings of brokers while they run. Answer: a :class:`TopicResult` each.

    The name of a resource is a broker id in decimal, or empty for the default of all brokers.
    Errors: ``INVALID_CONFIG``, ``INVALID_REQUEST``, ``BROKER_ID_NOT_REGISTERED``.
    """

    brokers: tuple[ConfigChanges, ...]
    validate_only: bool = False


class AlterGroupConfigs(TypedRequest[tuple[TopicResult, ...]], frozen=True, kw_only=True):
    """Change settings of single consumer groups. Answer: a :class:`TopicResult` each.

    Errors: ``INVALID_CONFIG``, ``INVALID_REQUEST``, ``INVALID_GROUP_ID``.
    """

    groups: tuple[ConfigChanges, ...]
    validate_only: bool = False


class QuotaChanges(Struct, frozen=True, kw_only=True):
    """New quotas of one entity; ``None``: it has none of this key any more."""

    entity: QuotaEntity
    changes: Mapping[str, float | None]


class AlterClientQuotas(TypedRequest["tuple[QuotaResult, ...]"], frozen=True, kw_only=True):
    """Change what clients may send and receive. Answer: a :class:`QuotaResult` for each entity.

    Errors of an entity: ``INVALID_REQUEST``.
    """

    entities: tuple[QuotaChanges, ...]
    validate_only: bool = False


class QuotaResult(Struct, frozen=True, kw_only=True):
    """What became of one entity of a request."""

    entity: QuotaEntity
    error: OttlaError | None = None


class CreateAcls(TypedRequest["tuple[AclResult, ...]"], frozen=True, kw_only=True):
    """Let rules of access control hold. Answer: an :class:`AclResult` for each.

    Errors of a rule: ``INVALID_REQUEST``. A rule that is there already is no error.
    """

    acls: tuple[Acl, ...]


class DeleteAcls(TypedRequest["tuple[AclResult, ...]"], frozen=True, kw_only=True):
    """Delete the rules that each filter selects. Answer: an :class:`AclResult` for each filter."""

    filters: tuple[AclFilter, ...]


class AclResult(Struct, frozen=True, kw_only=True):
    """What became of one rule, filter or credential of a request."""

    error: OttlaError | None = None
    acls: tuple[Acl, ...] = ()
    """The ACLs that were deleted."""


class CredentialChange(Struct, frozen=True, kw_only=True):
    """How a user proves a password from now on."""

    user: str
    mechanism: ScramMechanism
    credential: ScramCredential | None = None
    """The new credential, or ``None`` if the user may no longer use this mechanism."""


class AlterUserCredentials(TypedRequest["tuple[AclResult, ...]"], frozen=True, kw_only=True):
    """Change passwords of users. Answer: an :class:`AclResult` for each.

    Errors of a change: ``UNACCEPTABLE_CREDENTIAL``, ``DUPLICATE_RESOURCE``, ``RESOURCE_NOT_FOUND``.
    """

    changes: tuple[CredentialChange, ...]


class SetFeatureLevel(TypedRequest[None], frozen=True, kw_only=True):
    """Allow the log to hold what a level of a feature brings. Answer: ``None``.

    Refused: ``INVALID_REQUEST``, also for a level below the present one, and for one that some
    registered broker cannot read.
    """

    name: str
    level: int
    validate_only: bool = False


class CatchUp(TypedRequest[None], frozen=True):
    """Change nothing. The response has an offset that includes every acknowledged change."""


# --- Schemas ----------------------------------------------------------------------


class RegistryResult(Struct, frozen=True, kw_only=True):
    """The outcome of a request to change the schema registry."""

    schema_id: int = 0
    versions: tuple[int, ...] = ()
    """The version that has the schema, or those that were deleted."""
    is_stale: bool = False
    """Nothing was done, because the subject has changed since the schema was checked."""
    error_code: int = 0
    """The :class:`~ottla.model.registry.Code` of a rejection, or 0."""
    message: str = ""


class RegisterSchema(TypedRequest[RegistryResult], frozen=True, kw_only=True):
    """Add a version to a subject, unless it has this schema. The sender has checked the schema."""

    subject: str
    schema: SchemaContent
    reference_ids: tuple[int, ...] = ()
    """The schemas that its references meant."""
    compatibility: str = ""
    """The level at which it is compatible with ``compared_ids``."""
    compared_ids: tuple[int, ...] = ()
    schema_id: int | None = None
    """The id that an import gives the schema."""
    version: int | None = None
    """The version to register, or ``None`` for the next one."""


class DeleteSchemaVersions(TypedRequest[RegistryResult], frozen=True, kw_only=True):
    """Delete a version, or a subject with its compatibility level."""

    subject: str
    version: int | None = None
    permanent: bool = False


class ConfigureRegistry(TypedRequest[RegistryResult], frozen=True, kw_only=True):
    """Change settings of a subject or the registry. ``None`` keeps one, and ``""`` removes it."""

    subject: str | None = None
    compatibility: str | None = None
    mode: str | None = None
    force: bool = False


class ReserveSchemaIds(TypedRequest[RegistryResult], frozen=True, kw_only=True):
    """Give out no id below ``next_id``."""

    next_id: int


RegistryRequest = RegisterSchema | DeleteSchemaVersions | ConfigureRegistry | ReserveSchemaIds


# --- The archive --------------------------------------------------------------------


class ChangeArchive(TypedRequest[None], frozen=True, kw_only=True):
    """A leader commits the next version of an archive.

    Rejected: ``UNKNOWN_TOPIC_ID``, ``FENCED_LEADER_EPOCH``, ``INVALID_UPDATE_VERSION``.
    """

    topic_id: TopicId
    partition: int
    leader_epoch: LeaderEpoch
    archive: Archive


class AdvanceArchiveStart(TypedRequest[None], frozen=True, kw_only=True):
    """A leader deletes the archived records before an offset, or begins an archive there."""

    topic_id: TopicId
    partition: int
    leader_epoch: LeaderEpoch
    start_offset: Offset


class RenewArchiveClaim(TypedRequest[None], frozen=True, kw_only=True):
    """Record a new claim; the first one also fixes the prefix."""

    prefix: str
    claim: str


ArchiveRequest = ChangeArchive | AdvanceArchiveStart | RenewArchiveClaim

Request = (
    CreateTopics
    | DeleteTopics
    | CreatePartitions
    | AlterTopicConfigs
    | RegisterBroker
    | FenceBroker
    | UnfenceBroker
    | AllocateProducerIds
    | SetFeatureLevel
    | BeginShutdown
    | UnregisterBroker
    | RecordServerPlan
    | RecordDataProtection
    | SetDemotion
    | SetDraining
    | AlterPartitions
    | RecordDeletions
    | RecordErasure
    | ReportCopy
    | ForgetCopies
    | ReportLogs
    | ListReportedLogs
    | Reassign
    | StartMoves
    | CancelMoves
    | DescribeMoves
    | AdvanceMoves
    | ElectLeaders
    | EstablishCluster
    | ReadmitVoter
    | AddVoter
    | RemoveVoter
    | AlterBrokerConfigs
    | AlterClientQuotas
    | AlterGroupConfigs
    | CreateAcls
    | DeleteAcls
    | AlterUserCredentials
    | CatchUp
    | RegistryRequest
    | ArchiveRequest
)
