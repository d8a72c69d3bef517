"""The input of the checks: responses of brokers, and connection attempts from this machine.

Data that is unavailable stays empty, with the reason in :attr:`Facts.unseen`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.backup_reports import BackupReport
from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.queue_state import QueueDescription
from ottla.client.admin.servers import Server, servers_of
from ottla.client.admin.transactions import Awaited, TransactionDescription
from ottla.client.admin.values import ClusterDescription, TopicDescription
from ottla.model.administration import (
    BrokerDescription,
    ConfigResource,
    QuorumDescription,
    RecentChange,
)
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.erasure_requests import ErasureStatus
from ottla.model.ids import TopicPartition
from ottla.model.load import BrokerLoad
from ottla.tools.health.connector_facts import ConnectFacts

NO_RESPONSE: Final = "no response"
"""The failure of a connection attempt that timed out."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Answered:
    """A broker's description, and when it was requested and received by this machine's clock."""

    broker: BrokerDescription
    asked_at_ms: int
    answered_at_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Endpoint:
    """An address that clients are told, tried from this machine."""

    broker_id: int
    listener: str
    """The listener's name: ``gRPC``, or the name of a listener for Kafka clients."""
    address: Address
    failure: str = ""
    """Why no connection was made; empty: one was."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """Old records that a group has not committed."""

    age_ms: int
    """The age of the oldest record."""
    partitions: tuple[TopicPartition, ...]
    unmoved: tuple[TopicPartition, ...] = ()
    """The backlog's partitions whose member committed nothing at all while it was watched."""
    watched_ms: int = 0
    """0: the group has no members, or has not been watched for long enough."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unmatchable:
    """Counts of stored entries that cannot match; a bug report must not have their names."""

    allowing_rules: int = 0
    denying_rules: int = 0
    quotas: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """The facts that were collected about one cluster."""

    now_ms: int
    bootstrap: tuple[Address, ...]
    """The addresses by which the cluster was reached."""
    cluster: ClusterDescription
    planned_servers: tuple[str, ...] = ()
    """The servers in the cluster's plan, if this machine has that plan."""
    topics: tuple[TopicDescription, ...] = ()
    quorum: QuorumDescription | None = None
    answers: Mapping[int, Answered] = field(default_factory=dict)
    """The response of each broker, by id. A broker that did not respond is left out."""
    loads: Mapping[int, BrokerLoad] = field(default_factory=dict)
    """The load of each broker that responds, fenced or not. Only these name clients and users."""
    hidden_brokers: frozenset[int] = frozenset()
    """Brokers that responded, but that this user may not describe."""
    endpoints: tuple[Endpoint, ...] = ()
    topic_settings: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The settings in force for each topic."""
    own_settings: Mapping[ConfigResource, Mapping[str, str]] = field(default_factory=dict)
    """What topics and groups set themselves."""
    broker_settings: Mapping[int, Mapping[str, str]] = field(default_factory=dict)
    groups: tuple[GroupDescription, ...] = ()
    rebalancing_ms: Mapping[str, int] = field(default_factory=dict)
    """For each group that did not finish rebalancing while watched, how long it was watched."""
    backlogs: Mapping[str, Backlog] = field(default_factory=dict)
    """The backlog of each group that has one."""
    missed: Mapping[str, Mapping[TopicPartition, int]] = field(default_factory=dict)
    """For each group, upper bounds of the records that were deleted before it read them."""
    blocked: Mapping[str, Sequence[TopicPartition]] = field(default_factory=dict)
    """For each group, the partitions in which it waits for an open transaction."""
    awaited: Mapping[str, Sequence[Awaited]] = field(default_factory=dict)
    """For each of those groups, what identifies the transactions."""
    unread: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """For each topic, the lag of each group that has one."""
    has_all_readers: bool = True
    """Whether the progress of every group and queue was seen."""
    queues: tuple[QueueDescription, ...] = ()
    dead_letters: Mapping[str, int] = field(default_factory=dict)
    """The unresolved ones of each consumer group that has any."""
    transactions: tuple[TransactionDescription, ...] = ()
    connect: ConnectFacts | None = None
    backups: BackupReport | None = None
    erasures: tuple[ErasureStatus, ...] = ()
    """Those that are not done, oldest first."""
    unmatchable: Unmatchable = Unmatchable()
    recent_changes: tuple[RecentChange, ...] = ()
    """The recent changes, which a bug report needs although no check does."""
    unseen: tuple[str, ...] = ()
    """What could not be looked at, each with the reason."""
    unchecked: tuple[str, ...] = ()
    """The parts of that which the checks need and the user may see, without the reasons."""

    @property
    def saturated_brokers(self) -> set[int]:
        """The brokers that are running, and have too much work."""
        return {broker_id for broker_id, load in self.loads.items() if load.is_saturated}

    @property
    def silent_brokers(self) -> set[int]:
        """The brokers that are not serving, or do not respond."""
        brokers = {broker.broker_id for broker in self.cluster.brokers}
        return brokers - self.answers.keys() - self.hidden_brokers

    @property
    def dead_servers(self) -> list[Server]:
        """The servers with several brokers of which none responds, while other servers do."""
        dead = self.silent_brokers - self.loads.keys()
        servers = servers_of(self.cluster.brokers)
        return [
            each
            for each in servers
            if len(servers) > 1 and len(each.broker_ids) > 1 and dead.issuperset(each.broker_ids)
        ]

    @property
    def unwritable_brokers(self) -> set[int]:
        """The brokers whose disks are full, have stalled or have failed."""
        return {
            broker_id
            for broker_id, answer in self.answers.items()
            if any(each.error is not None or each.is_full for each in answer.broker.log_directories)
        }

    @property
    def demotions(self) -> dict[int, Demotion]:
        """The demotion of each demoted broker, by id."""
        return {each.broker_id: each.demotion for each in self.cluster.brokers if each.demotion}

    def demoted_for(self, cause: DemotionCause) -> set[int]:
        """Return the brokers that are demoted for this cause."""
        return {key for key, each in self.demotions.items() if each.cause is cause}


def number(settings: Mapping[str, str], key: str) -> int | None:
    """Return a setting that is a number; ``None`` if it was not seen."""
    try:
        return int(settings[key])
    except KeyError, ValueError:
        return None
