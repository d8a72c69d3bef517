"""The figures that ``ottla cluster status`` prints.

They come from several responses, which may be from slightly different moments. A broker that is
disconnected from the quorum reports an old state.

A partition is *offline* while it has no leader. The logs of its replicas are listed, because an
operator must choose a leader if no complete replica returns. *Under-replicated* is defined in
:mod:`ottla.model.replica_health`. A partition is *unwritable* if it has a leader, but too few
in-sync replicas, or a leader whose disk takes no records.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import configs_or_errors
from ottla.client.admin.servers import Server, servers_of
from ottla.client.admin.stalled_brokers import describe_if_stalled
from ottla.client.admin.values import (
    BrokerAddress,
    ClusterDescription,
    PartitionDescription,
    ReportedLog,
    TopicDescription,
)
from ottla.model.administration import (
    BrokerDescription,
    ConfigResource,
    LogDirectory,
    QuorumDescription,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER
from ottla.model.replica_health import is_under_replicated, required_replicas
from ottla.tools.health.cluster_checks import CERTIFICATE_WARNING_MS

_DESCRIBE_TIMEOUT_S: Final = 2.0
_MIN_INSYNC_KEY: Final = "min.insync.replicas"


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerStatus:
    """One broker."""

    broker_id: int
    address: str
    """Empty for a voter that has never registered."""
    rack: str
    state: str
    """``serving``, ``fenced``, ``full``, ``stopping``, ``demoted``, ``draining``, or ``unknown`` if
    it has never registered."""
    leaders: int
    replicas: int
    metadata: str
    """The broker's role in the metadata quorum."""
    version: str = ""
    """The broker's version of Ottla; empty if it is unknown."""
    certificate_ends_at_ms: int = 0
    """The earliest expiry of the broker's certificates; 0 if it has none, or reports none."""

    def certificate_ends_soon(self, now_ms: int) -> bool:
        """Return whether its certificate wants to be renewed, or has ended."""
        return 0 < self.certificate_ends_at_ms < now_ms + CERTIFICATE_WARNING_MS


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionStatus:
    """A partition that is not as it should be."""

    topic: str
    partition: int
    leader: int
    replicas: tuple[int, ...]
    in_sync_replicas: tuple[int, ...]

    @property
    def name(self) -> str:
        """The partition's name, such as ``orders-0``."""
        return f"{self.topic}-{self.partition}"


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyStatus:
    """What one broker has of a partition without a leader."""

    partition: str
    broker_id: int
    end_offset: int
    committed: int
    """The replica knew that the records before this offset were committed."""
    condition: str


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptStatus:
    """Records that a broker truncated and kept, because they may have been acknowledged."""

    partition: str
    broker_id: int
    first_offset: int
    size_bytes: int
    path: str
    """Of the directory with them, on that broker."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskStatus:
    """A data directory that takes no records."""

    broker_id: int
    state: str
    """``stalled``, ``full`` or ``failed``."""
    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DemotionStatus:
    """A demoted broker."""

    broker_id: int
    cause: str
    """``disk``, ``link``, ``processor``, ``clock`` or ``operator``."""
    since_ms: int
    description: str


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumStatus:
    """Who keeps the metadata, as the broker that was asked sees it."""

    leader_id: int
    """-1 while there is none."""
    term: int
    voters: tuple[int, ...]
    linked: tuple[int, ...]
    """The voters that the broker has a connection with, itself included."""
    wiped: tuple[int, ...]
    """The voters that are refused because they have lost their data."""

    @property
    def has_majority(self) -> bool:
        """Whether enough voters are linked to decide anything.

        Without them a former leader decides nothing any more, and what it says of the cluster may
        be old.
        """
        return 2 * len(self.linked) > len(self.voters)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterStatus:
    """The cluster."""

    cluster_id: str
    controller_id: int
    """-1 while there is none."""
    brokers: tuple[BrokerStatus, ...]
    topics: int
    partitions: int
    offline_partitions: int
    """As many as are listed, or more."""
    offline: tuple[PartitionStatus, ...]
    under_replicated: tuple[PartitionStatus, ...]
    moving: int
    """Partitions that a reassignment is moving to other brokers."""
    copies: tuple[CopyStatus, ...]
    """The replicas of offline partitions, on the brokers that responded."""
    kept_truncations: tuple[KeptStatus, ...]
    """The truncated records that the responding brokers have kept."""
    quorum: QuorumStatus
    metadata_level: int
    latest_metadata_level: int
    """Above ``metadata_level`` while an upgrade is not finished."""
    disks: tuple[DiskStatus, ...] = ()
    """Those that take no records, on the brokers that responded."""
    demotions: tuple[DemotionStatus, ...] = ()
    servers: tuple[Server, ...] = ()
    unchecked_brokers: tuple[int, ...] = ()
    """Those that are not fenced, and whose disks and kept records could not be requested."""
    unwritable: tuple[PartitionStatus, ...] = ()

    @property
    def has_controller(self) -> bool:
        """Whether the last controller still leads the quorum. Only a successor replaces its id."""
        is_leading = self.controller_id == self.quorum.leader_id != NO_BROKER
        return is_leading and self.quorum.has_majority

    @property
    def is_available(self) -> bool:
        """Whether everything can be written, read and administrated."""
        return self.has_controller and not (self.offline_partitions or self.unwritable)


async def read_status(admin: Admin) -> ClusterStatus:
    """Ask the brokers. Raises :exc:`OttlaError` if none responds."""
    cluster = await admin.describe_cluster()
    topics = await admin.describe_topics(include_internal=True)
    try:
        # It has links with all voters; another one may have none but with it.
        quorum = await admin.describe_quorum(cluster.controller_id)
    except OttlaError:
        quorum = await admin.describe_quorum()
    copies: list[ReportedLog] = []
    if cluster.offline_partitions:
        with suppress(OttlaError):  # no controller, or one of the first version
            copies = await admin.list_reported_logs()
    described = await _describe_brokers(admin, cluster)
    min_insync = await _min_insync(admin, topics, _with_failing_disks(described))
    return cluster_status(cluster, topics, quorum, copies, described, min_insync=min_insync)


async def _describe_brokers(
    admin: Admin, cluster: ClusterDescription
) -> Sequence[BrokerDescription]:
    """Describe the brokers that respond promptly."""

    async def describe(broker: BrokerAddress) -> BrokerDescription | None:
        if broker.is_fenced:
            return await describe_if_stalled(admin, broker.broker_id)
        try:
            async with asyncio.timeout(_DESCRIBE_TIMEOUT_S):
                return await admin.describe_broker(broker.broker_id, with_partitions=False)
        except OttlaError, TimeoutError:
            return None

    answers = await asyncio.gather(*map(describe, cluster.brokers))
    return [answer for answer in answers if answer is not None]


async def _min_insync(
    admin: Admin, topics: Sequence[TopicDescription], failing: set[int]
) -> dict[str, int]:
    """Return the setting of each topic that lacks a replica, if the user may see its settings."""
    lacking = [
        topic.name
        for topic in topics
        if any(is_under_replicated(it) or failing & {*it.replicas} for it in topic.partitions)
    ]
    resources = [*map(ConfigResource.topic, lacking)]
    found = await configs_or_errors(admin, resources, keys=[_MIN_INSYNC_KEY])
    return {
        topic.name: int(entry.value)
        for topic, entries in found.items()
        if not isinstance(entries, OttlaError)
        for entry in entries
    }


def cluster_status(
    cluster: ClusterDescription,
    topics: Sequence[TopicDescription],
    quorum: QuorumDescription,
    copies: Sequence[ReportedLog] = (),
    described: Sequence[BrokerDescription] = (),
    *,
    min_insync: Mapping[str, int] | None = None,
) -> ClusterStatus:
    """Combine the brokers' responses.

    ``copies`` are of partitions without a leader. ``min_insync`` has that setting of some topics.
    """
    partitions = [(topic.name, each) for topic in topics for each in topic.partitions]
    offline = tuple(_status(*each) for each in partitions if each[1].leader == NO_BROKER)
    under_replicated = tuple(
        _status(name, each) for name, each in partitions if is_under_replicated(each)
    )
    failing = _with_failing_disks(described)
    unwritable = tuple(
        _status(name, each)
        for name, each in partitions
        if _is_unwritable(each, (min_insync or {}).get(name, 1), failing)
    )
    serving = {each.broker_id for each in cluster.brokers if not each.is_fenced}
    return ClusterStatus(
        cluster_id=cluster.cluster_id,
        controller_id=cluster.controller_id,
        brokers=_brokers(cluster, [each for _, each in partitions], quorum, described),
        topics=len(topics),
        partitions=len(partitions),
        offline_partitions=max(len(offline), cluster.offline_partitions),
        offline=offline,
        under_replicated=under_replicated,
        unwritable=unwritable,
        metadata_level=cluster.metadata_level,
        latest_metadata_level=cluster.latest_metadata_level,
        moving=sum(bool(p.adding_replicas or p.removing_replicas) for _, p in partitions),
        copies=tuple(
            CopyStatus(
                partition=str(copy.topic_partition),
                broker_id=copy.broker_id,
                end_offset=copy.end_offset,
                committed=copy.high_watermark,
                condition=copy.condition,
            )
            for copy in copies
        ),
        kept_truncations=_kept_truncations(described),
        disks=tuple(
            DiskStatus(broker_id=broker.broker_id, state=_disk_state(each), reason=str(each.error))
            for broker in described
            for each in broker.log_directories
            if each.error is not None
        ),
        demotions=_demotions(cluster),
        servers=tuple(servers_of(cluster.brokers)),
        unchecked_brokers=tuple(sorted(serving - {each.broker_id for each in described})),
        quorum=QuorumStatus(
            leader_id=quorum.leader_id,
            term=quorum.term,
            voters=tuple(node.broker_id for node in quorum.nodes if node.is_voter),
            linked=tuple(n.broker_id for n in quorum.nodes if n.is_voter and n.is_connected),
            wiped=tuple(node.broker_id for node in quorum.nodes if node.offered_directory_id),
        ),
    )


def _kept_truncations(described: Sequence[BrokerDescription]) -> tuple[KeptStatus, ...]:
    return tuple(
        KeptStatus(
            partition=kept.partition,
            broker_id=broker.broker_id,
            first_offset=kept.first_offset,
            size_bytes=kept.size_bytes,
            path=kept.path,
        )
        for broker in described
        for directory in broker.log_directories
        for kept in directory.kept_truncations
    )


def _with_failing_disks(described: Sequence[BrokerDescription]) -> set[int]:
    return {each.broker_id for each in described if any(it.error for it in each.log_directories)}


def _is_unwritable(partition: PartitionDescription, min_insync: int, failing: set[int]) -> bool:
    """``failing`` are the brokers whose disks take no records."""
    if partition.leader == NO_BROKER:
        return False
    needed = min(min_insync, len(required_replicas(partition)))
    return partition.leader in failing or len(set(partition.in_sync_replicas) - failing) < needed


def _demotions(cluster: ClusterDescription) -> tuple[DemotionStatus, ...]:
    return tuple(
        DemotionStatus(
            broker_id=broker.broker_id,
            cause=broker.demotion.cause.label,
            since_ms=broker.demotion.since_ms,
            description=broker.demotion.describe(broker.broker_id),
        )
        for broker in cluster.brokers
        if broker.demotion is not None
    )


def _disk_state(directory: LogDirectory) -> str:
    if directory.is_stalled:
        return "stalled"
    return "full" if directory.is_full else "failed"


def _status(topic: str, partition: PartitionDescription) -> PartitionStatus:
    return PartitionStatus(
        topic=topic,
        partition=partition.partition,
        leader=partition.leader,
        replicas=partition.replicas,
        in_sync_replicas=partition.in_sync_replicas,
    )


def _brokers(
    cluster: ClusterDescription,
    partitions: Sequence[PartitionDescription],
    quorum: QuorumDescription,
    described: Sequence[BrokerDescription],
) -> tuple[BrokerStatus, ...]:
    """Return every broker that is registered or votes, by ascending id."""
    leaders = Counter(partition.leader for partition in partitions)
    replicas = Counter(broker for partition in partitions for broker in partition.replicas)
    registered = {broker.broker_id: broker for broker in cluster.brokers}
    voters = {node.broker_id for node in quorum.nodes if node.is_voter}
    full = {each.broker_id for each in described if each.has_full_disk}
    return tuple(
        BrokerStatus(
            broker_id=broker_id,
            address=str(broker.address) if broker else "",
            rack=broker.rack if broker else "",
            state=_state(broker, is_full=broker_id in full) if broker else "unknown",
            leaders=leaders[broker_id],
            replicas=replicas[broker_id],
            metadata=_part(broker_id, quorum),
            version=broker.version if broker else "",
            certificate_ends_at_ms=broker.certificate_ends_at_ms if broker else 0,
        )
        for broker_id in sorted(registered.keys() | voters)
        for broker in [registered.get(broker_id)]
    )


def _state(broker: BrokerAddress, *, is_full: bool) -> str:
    if broker.is_fenced:
        return "fenced"
    if broker.is_shutting_down:
        return "full" if is_full else "stopping"
    if broker.demotion is not None:
        return "demoted"
    return "draining" if broker.is_draining else "serving"


def _part(broker_id: int, quorum: QuorumDescription) -> str:
    if broker_id == quorum.leader_id:
        return "leader"
    node = next((node for node in quorum.nodes if node.broker_id == broker_id), None)
    if node is None or not node.is_voter:
        return "observer"
    if node.offered_directory_id:
        return "refused: lost its data"
    return "voter" if node.is_connected else "voter, not linked"
