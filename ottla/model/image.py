"""An immutable view of the cluster at one position of the metadata log.

The controller's state machine produces a new image with each applied batch of records; all other
code reads. An image is never changed, so it may be held across an ``await`` and compared with a
later one to find out what happened (:func:`~ottla.model.shared_map.changed_keys`).

It is the whole cluster as the metadata log has it, the same on every broker that has applied the
log up to ``metadata_offset``.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from ottla.model.acl_set import AclSet
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.data_protection import DataProtection
from ottla.model.deleted_topics import DeletedTopics
from ottla.model.demotion import Demotion
from ottla.model.erasures import Erasure
from ottla.model.external_copies import ExternalCopy
from ottla.model.ids import (
    NO_BROKER,
    NO_BROKER_EPOCH,
    NO_CONTROLLER_EPOCH,
    NO_METADATA,
    NO_UNCLEAN_EPOCH,
    BrokerEpoch,
    BrokerId,
    ControllerEpoch,
    LeaderEpoch,
    MetadataOffset,
    PartitionEpoch,
    TopicId,
    TopicPartition,
)
from ottla.model.limits import REPLICAS_IN_SYNC_FOR_FAILOVER
from ottla.model.metadata_levels import DATA_PROTECTION, FIRST_LEVEL
from ottla.model.moves import MoveGoal
from ottla.model.registry import EMPTY_REGISTRY, Registry
from ottla.model.server_plan import ServerPlan
from ottla.model.users import ScramCredential, UserMechanism


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerListener:
    """Where a broker serves Kafka's protocol, as it registered."""

    name: str
    host: str
    port: int
    security_protocol: str
    """``PLAINTEXT`` or ``SSL``."""
    any_address: bool = False
    """Whether the broker listens on all addresses of the machine ``host`` and has none to
    advertise. A client that has reached that machine by another address may then go on using it.
    """


class GrpcEndpoint(NamedTuple):
    """Where clients of a named gRPC listener connect."""

    name: str
    host: str
    port: int


class RegistryUrl(NamedTuple):
    """Where clients of a gRPC listener find a broker's schema registry."""

    listener: str
    url: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerImage:
    """One registered broker."""

    broker_id: BrokerId
    broker_epoch: BrokerEpoch
    host: str
    grpc_port: int
    rack: str
    incarnation_id: bytes
    fenced: bool
    directory_id: bytes = b""
    """The id of the broker's data directory; empty if an earlier version registered it."""
    shutting_down: bool = False
    """Whether the broker is stopping or its disk is full. It then leads and is in sync only where
    no other broker can be.
    """
    draining: bool = False
    """Whether the broker gets no new replicas. This survives a restart of the broker."""
    demotion: Demotion | None = None
    """Why it leads and is in sync only where others do not suffice; survives a restart too."""
    listeners: tuple[BrokerListener, ...] = ()
    """The broker's listeners for Kafka's protocol."""
    metadata_level: int = FIRST_LEVEL
    """The highest level of the metadata log that it can read."""
    version: str = ""
    """The broker's version of Ottla; empty if it is unknown."""
    previous_epoch: BrokerEpoch = NO_BROKER_EPOCH
    """The epoch of the broker's previous registration; only a clean stop in it closed its logs."""
    reports_logs: bool = False
    """Whether the broker reports what its logs hold before elections without a leader. Earlier
    versions do not.
    """
    grpc_listeners: tuple[GrpcEndpoint, ...] = ()
    """The gRPC listeners that have names. ``host`` and ``grpc_port`` belong to the first listener,
    whether it has a name or not.
    """

    certificate_ends_at_ms: int = 0
    """The earliest expiry of the broker's certificates; 0 if it has none."""
    registry_urls: tuple[RegistryUrl, ...] = ()
    """The URLs of the broker's schema registry; empty if it does not serve the registry."""

    def registry_url(self, listener: str) -> str:
        """Return the registry's URL for a client of a gRPC listener; empty if there is none."""
        first = self.registry_urls[0].url if self.registry_urls else ""
        return dict(self.registry_urls).get(listener, first)

    def listener(self, name: str) -> BrokerListener | None:
        """Return the listener of that name, if there is one."""
        return next((one for one in self.listeners if one.name == name), None)

    def grpc_endpoint(self, name: str) -> GrpcEndpoint:
        """Return the address for a client that came by the gRPC listener ``name``.

        A broker without a listener of that name has its first one, which may be in reach.
        """
        first = GrpcEndpoint(name, self.host, self.grpc_port)
        return next((one for one in self.grpc_listeners if one.name == name), first)


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionImage:
    """Who replicates a partition and who leads it."""

    replicas: tuple[BrokerId, ...]
    """The replicas in order of preference; the first is the preferred leader."""
    in_sync_replicas: tuple[BrokerId, ...]
    eligible_leader_replicas: tuple[BrokerId, ...]
    leader: BrokerId
    """The broker that leads; ``NO_BROKER`` while there is none."""
    leader_epoch: LeaderEpoch
    """The leader epoch rises with every change of leader."""
    partition_epoch: PartitionEpoch
    """The partition epoch rises with every change of anything here, except the archive."""
    adding_replicas: tuple[BrokerId, ...] = ()
    """The members of ``replicas`` that a running reassignment adds."""
    removing_replicas: tuple[BrokerId, ...] = ()
    """The members of ``replicas`` that are removed once ``adding_replicas`` are in sync."""
    unclean_epoch: LeaderEpoch = NO_UNCLEAN_EPOCH
    """The latest leader epoch that began with an unclean election. Records of earlier epochs may be
    lost, so a follower may cut what was committed in them."""
    uncounted_holders: tuple[BrokerId, ...] = ()
    """Replicas, usually holders, without whose logs a leader was elected. They may have committed
    records that it lacks, and keep what they truncate, until they are in sync."""
    deleted_before: int = 0
    """The lowest log start offset that a leader may have. A replica can miss or lose a
    ``DeleteRecords``, so each new leader deletes the records before this offset."""
    archive: Archive | None = None
    """The partition's archive, which changes without the partition epoch; ``None`` if the partition
    was never archived.
    """
    creation_number: int = 0
    """A number that is higher for partitions that were created later, in any topic. It is 0 for
    those from a restore, or from before level ``CREATION_NUMBERS``.
    """
    indexing_replicas: tuple[BrokerId, ...] = ()
    """Followers that are in sync, but whose key index is far behind. As leaders, they could not
    serve requests by key yet."""

    @property
    def is_reassigning(self) -> bool:
        """Whether a reassignment is in progress."""
        return bool(self.adding_replicas or self.removing_replicas)

    @property
    def target_replicas(self) -> tuple[BrokerId, ...]:
        """The replicas once a reassignment in progress is complete."""
        return tuple(r for r in self.replicas if r not in self.removing_replicas)

    def min_insync_needed(self, min_insync_replicas: int) -> int:
        """Return how many in-sync replicas commit a record, where the topic asks for so many.

        A partition of fewer replicas needs all of them; those that a reassignment is only
        bringing do not count as its replicas yet.
        """
        return min(min_insync_replicas, len(self.replicas) - len(self.adding_replicas))

    def commits_with(self, brokers: frozenset[BrokerId], min_insync_replicas: int) -> bool:
        """Return whether enough of ``brokers`` are in sync to commit records without others."""
        in_sync = brokers.intersection(self.in_sync_replicas)
        return len(in_sync) >= self.min_insync_needed(min_insync_replicas)

    def spares_demoted(self, healthy: frozenset[BrokerId], min_insync_replicas: int) -> bool:
        """Return whether enough ``healthy`` brokers are in sync to do without demoted ones."""
        needed = min(max(min_insync_replicas, REPLICAS_IN_SYNC_FOR_FAILOVER), len(self.replicas))
        return len(healthy.intersection(self.in_sync_replicas)) >= needed


class QuotaEntity(NamedTuple):
    """Whose quotas: those of a user, of a client by its id, or of a client of a user.

    Or those of an address, or of all topics whose names begin alike. ``DEFAULT_ENTITY`` in place of
    a name stands for all that have no quotas by their own name.
    """

    user: str | None = None
    """The user's name; ``None`` stands for every user."""
    client_id: str | None = None
    """The client id; ``None`` stands for every client."""
    ip: str | None = None
    topic_prefix: str | None = None

    def __str__(self) -> str:
        named = zip(("user", "client-id", "ip", "topic-prefix"), self, strict=True)
        parts = [
            f"{kind} {'<default>' if name == DEFAULT_ENTITY else repr(name[:100])}"
            for kind, name in named
            if name is not None
        ]
        return " and ".join(parts) or "nobody"


DEFAULT_ENTITY: Final = ""
"""No user and no client has this name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Growth:
    """An addition of partitions to a topic."""

    earlier_count: int
    at_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicImage:
    """One topic with its partitions and the settings that differ from the defaults."""

    topic_id: TopicId
    name: str
    partitions: tuple[PartitionImage, ...]
    """The topic's partitions, indexed by their numbers."""
    configs: Mapping[str, str]
    growths: tuple[Growth, ...] = ()
    """The last few, oldest first, by which a repeated write finds its first attempt."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterImage:
    """The state of the metadata log up to ``metadata_offset``."""

    cluster_id: str
    """The cluster's id; empty until the first controller has given the cluster its identity."""
    metadata_offset: MetadataOffset = NO_METADATA
    controller_id: BrokerId = NO_BROKER
    controller_epoch: ControllerEpoch = NO_CONTROLLER_EPOCH
    brokers: Mapping[BrokerId, BrokerImage] = field(default_factory=dict)
    topics: Mapping[str, TopicImage] = field(default_factory=dict)
    topic_names: Mapping[TopicId, str] = field(default_factory=dict)
    deleted_topics: DeletedTopics = field(default_factory=DeletedTopics, compare=False, repr=False)
    """The topics that were deleted. Below level ``DELETED_TOPICS``, these are only those that this
    broker has replayed since a snapshot.
    """
    voters: Mapping[BrokerId, bytes] = field(default_factory=dict)
    """The data directory that each voter of the metadata quorum is known to have."""
    voter_ids: frozenset[BrokerId] = frozenset()
    """The voters after the last applied change; empty while they are the founders."""
    broker_configs: Mapping[BrokerId | None, Mapping[str, str]] = field(default_factory=dict)
    """Settings changed while running: of one broker, or by ``None`` the default of all."""
    group_configs: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """Settings of single consumer groups, by their ids."""
    client_quotas: Mapping[QuotaEntity, Mapping[str, float]] = field(default_factory=dict)
    """The quotas of each entity, by key; see :mod:`ottla.model.quotas`."""
    acls: AclSet = field(default_factory=AclSet)
    """The rules of access control."""
    user_credentials: Mapping[UserMechanism, ScramCredential] = field(default_factory=dict)
    """How users prove their passwords."""
    data_protection: DataProtection | None = None
    """What brokers have recorded; see :attr:`required_protection`."""
    registry: Registry = field(default_factory=lambda: EMPTY_REGISTRY)
    """Schemas and their subjects."""
    move_goals: tuple[MoveGoal, ...] = ()
    """The goals that the controller moves replicas towards, sorted by key."""
    archive: ClusterArchive | None = None
    """The cluster's archive; ``None`` until the cluster has a store and a topic to archive."""
    server_plan: ServerPlan | None = None
    """The plan that ``ottla server install`` has recorded; ``None`` if there is none."""
    erasures: tuple[Erasure, ...] = field(default=(), repr=False)
    """All erasures that were ever requested, oldest first."""
    external_copies: Mapping[str, ExternalCopy] = field(default_factory=dict, repr=False)
    """The places outside the brokers that must apply erasures, by their ids."""
    metadata_level: int = FIRST_LEVEL
    """What the log may hold, and brokers say to each other: :mod:`ottla.model.metadata_levels`."""

    @property
    def required_protection(self) -> DataProtection:
        """What a broker must provide to serve this data.

        Until that is recorded, rules show that the data is protected. So do users, at the levels
        that have no record of it.
        """
        if self.data_protection is not None:
            return self.data_protection
        has_users = bool(self.user_credentials) and self.metadata_level < DATA_PROTECTION
        return DataProtection(
            restricts_clients=bool(self.acls) or has_users, enforces_rules=bool(self.acls)
        )

    @property
    def has_access_control(self) -> bool:
        """Whether brokers must restrict their clients."""
        return self.required_protection.restricts_clients

    def settings_of_broker(
        self, broker_id: BrokerId | None, configured: Mapping[str, str]
    ) -> dict[str, str]:
        """Return a broker's settings: those changed while running, else those ``configured``.

        A broker's own come before the default of all; ``None`` leaves the former out.
        """
        own = {} if broker_id is None else self.broker_configs.get(broker_id, {})
        return {**configured, **self.broker_configs.get(None, {}), **own}

    def partition(self, topic_partition: TopicPartition) -> PartitionImage | None:
        """Look one partition up; ``None`` if the topic or the partition does not exist."""
        topic = self.topics.get(topic_partition.topic)
        if topic is None or not 0 <= topic_partition.partition < len(topic.partitions):
            return None
        return topic.partitions[topic_partition.partition]
