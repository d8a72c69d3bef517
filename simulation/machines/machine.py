"""The machine that a simulated broker runs on: a disk, a clock and a network address.

Also defines :class:`Machinery`, which all machines of a simulation share.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.broker.wiring import BrokerParts
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.log_reporter import DueReports
from ottla.cluster.replicas.partitions.disk_watch import DiskWatch
from ottla.cluster.replicas.partitions.follower import Following
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.leader import LocalKeys
from ottla.controller.degradation import PROBATION_FIRST_MS
from ottla.controller.raft.engine import RaftEngine
from ottla.controller.raft.messages import Message
from ottla.controller.raft.settings import RaftSettings
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.limits import RESTART_POINT_BYTES
from ottla.replication.follower import PartitionFollower
from ottla.replication.leader import PartitionLeader
from simulation.checks.archives import Archives
from simulation.checks.watcher import Watcher
from simulation.faults import wrong_files
from simulation.machines.disk import CAPACITY_BYTES_DEFAULT, SimulatedDisk
from simulation.machines.network import Network
from simulation.world import World

SYNC_MIN_MS: Final = 1
SYNC_MAX_MS: Final = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterSettings:
    """What all brokers of a world have in common."""

    voters: frozenset[BrokerId]
    """The founders."""
    raft: RaftSettings
    session_timeout_ms: int
    replica_lag_time_max_ms: int
    segment_bytes: int
    restart_point_bytes: int = RESTART_POINT_BYTES
    journal_file_bytes: Sequence[int] = (2_048, 4_096, 4_096)
    """The sizes of the journal's files. They are small, so that files are reused and the journal
    fills up; without any, logs are synced.
    """
    checkpoint_interval_ms: int = 2_500
    disk_timeout_ms: int = 20_000
    compaction_backoff_ms: int = 15_000
    producer_expiration_ms: int | None = None
    """The expiry time of the compacted topic's producers, if they are to expire within a run."""
    demotes: bool = True
    """The value of ``auto.broker.demotion.enable``."""
    probation_ms: int = PROBATION_FIRST_MS
    archives: Archives | None = None
    """The archives, if the cluster has a store."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Machinery:
    """The parts whose places planted faults take."""

    leader: type[PartitionLeader] = PartitionLeader
    follower: type[PartitionFollower] = PartitionFollower
    engine: type[RaftEngine] = RaftEngine
    partition: type[Partition] | None = None
    following: type[Following] | None = None
    catch_up: type[MetadataCatchUp] = MetadataCatchUp
    due_reports: type[DueReports] = DueReports
    disk: type[SimulatedDisk] = SimulatedDisk
    groups: type[GroupShard] = GroupShard
    transactions: type[TransactionShard] = TransactionShard
    delivery: type[DeliveryMachine] = DeliveryMachine
    key_leader: type[LocalKeys] = LocalKeys
    disk_watch: type[DiskWatch] = DiskWatch
    plant: Callable[[BrokerParts], None] | None = None
    """Changes a broker when it is wired, for parts that are not chosen by their type."""
    reports_logs: bool = True
    """Whether brokers report their logs of partitions without a leader, or are elected on trust."""


class Machine:
    """What a broker runs on."""

    def __init__(
        self,
        world: World,
        network: Network,
        number: int,
        *,
        settings: ClusterSettings,
        machinery: Machinery,
        watcher: Watcher,
    ) -> None:
        """Have an empty disk, and nothing running."""
        self.world: Final = world
        self.network: Final = network
        self.id: Final = BrokerId(number)
        self.settings: Final = settings
        self.machinery: Final = machinery
        self.watcher: Final = watcher
        self.disk = self.new_disk()
        self.disk_slow_ms = 0
        """A sync takes up to this much longer, at random."""
        self.disk_delay_ms = 0
        """Every sync takes this much longer, also each round of its node of the quorum."""
        self.quorum_hangs_until_ms = 0
        """The time until which the machine's node of the metadata quorum waits for the disk."""
        self.wall_offset_ms = 0
        self.static_settings: dict[str, str] = {}
        """What its broker is started with, beyond or instead of the cluster's settings."""
        self.capacity_bytes = CAPACITY_BYTES_DEFAULT
        """The capacity of the machine's disk, while no fault has filled it."""
        self.directory_id = b""
        """The id of the data directory on the machine's disk, once a broker has claimed it."""
        self.has_founders = True
        """Whether its broker is configured with ``controller.quorum.voters``."""
        self.bootstrap_servers: Sequence[BrokerId] = ()
        self.voters_min = 1
        """The operator never asks for fewer voters, so late requests for that are dropped."""
        self.keeps_page_cache = False
        """Whether a kill leaves what was written, synced or not, as that of a process does."""
        self.disk_was_hurt = False
        """Whether the disk was made to fail, so that a broker may stop because of it."""
        self.has_wrong_files = False
        """Whether a fault changed the files of its logs."""
        self.may_be_damaged = False
        """Whether bits were flipped or became unreadable, and not all logs have been read since."""
        self.has_unreadable_metadata = False
        """If its broker stops because of that, the operator replaces the disk."""
        self.durable_before_damage: Mapping[TopicPartition, Offset] = {}
        """Where its logs ended when its journal was damaged, until it has opened them again."""
        self.backup: wrong_files.Files = {}
        """A copy of its data of some time ago."""
        self.eavesdrop: Callable[[BrokerId, BrokerId, Message], None] | None = None
        """Called with each message of its node to the quorum, for a nemesis that waits for one."""
        self.notice_proposal: Callable[[BrokerId], None] | None = None
        """Called when it proposes an in-sync set, likewise."""
        self.notice_truncation: Callable[[], None] | None = None
        """Called when it has truncated a log, likewise."""

    def note(self, what: str) -> None:
        """Put down what its broker does."""
        self.world.note(f"broker {self.id}", what)

    def proposes(self, topic_partition: TopicPartition, members: Sequence[BrokerId]) -> None:
        """Learn that its broker asks the controller for an in-sync set."""
        self.note(f"proposes {' '.join(map(str, members))} for {topic_partition}")
        self.watcher.proposed(topic_partition, members)
        if self.notice_proposal is not None:
            self.notice_proposal(self.id)

    def delay_of(self, thread: str) -> Callable[[], int]:
        """Return what draws how long a piece of work of a thread takes."""
        between = self.world.between
        if thread == "ottla-raft":
            return self._quorum_delay_ms
        return lambda: self.disk_delay_ms + between(SYNC_MIN_MS, SYNC_MAX_MS + self.disk_slow_ms)

    def _quorum_delay_ms(self) -> int:
        slow_ms = self.world.between(0, self.disk_slow_ms // 4) if self.disk_slow_ms else 0
        return max(self.disk_delay_ms + slow_ms, self.quorum_hangs_until_ms - self.world.now_ms)

    def new_disk(self) -> SimulatedDisk:
        return self.machinery.disk(seed=self.world.random.getrandbits(32))
