"""The state of a broker at the moment of a scrape, independent of Prometheus."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from msgspec import Struct, field

from ottla.model.administration import ArchiveStatus, KeyIndexStatus, SizeLimitStatus
from ottla.model.confirmation import Confirmation
from ottla.model.delays import Delays
from ottla.model.demotion import DemotionCause
from ottla.model.mirroring import MirrorStatus


class PartitionSample(Struct, frozen=True, kw_only=True):
    """One hosted partition at the moment of looking."""

    topic: str
    partition: int
    log_start_offset: int
    log_end_offset: int
    durable_end_offset: int
    high_watermark: int
    size_bytes: int
    segments: int
    is_leader: bool
    is_under_replicated: bool
    is_under_min_insync: bool = False
    archive: ArchiveStatus | None = None
    key_index: KeyIndexStatus | None = None
    size_limit: SizeLimitStatus | None = None
    mirror: MirrorStatus | None = None


class DirectorySample(Struct, frozen=True, kw_only=True):
    """One log directory at the moment of looking."""

    path: str
    total_bytes: int
    usable_bytes: int
    has_failed: bool
    is_full: bool = False
    is_stalled: bool = False
    damaged_files: int = 0


class GroupLagSample(NamedTuple):
    """What one group has before it in one partition."""

    group: str
    topic: str
    partition: int
    records: int
    seconds: int | None
    """``None``: not known."""
    missed_records: int = 0


class GroupSample(NamedTuple):
    """One group."""

    group: str
    state: str
    members: int


class GroupsSample(NamedTuple):
    """The groups that this broker coordinates."""

    states: Mapping[str, int] = {}
    """How many are in each state, also of those that ``groups`` leaves out."""
    groups: Sequence[GroupSample] = ()
    lags: Sequence[GroupLagSample] = ()
    lags_left_out: int = 0
    unchecked: int = 0
    """Groups that may be in trouble without a series that shows it."""


class SharePartitionSample(NamedTuple):
    """One share group in one partition. Totals count from when this leader loaded the state."""

    group: str
    topic: str
    partition: int
    records: Mapping[str, int]
    """The unfinished records, by state."""
    oldest_age_seconds: int | None
    acknowledged: Mapping[str, int]
    """Records, by the type of their acknowledgement."""
    expired_locks: int
    deleted_records: int
    dead_records: int
    dead_letters: int
    dead_letter_failures: int


class DeliverySample(NamedTuple):
    """The share groups in the partitions that this broker leads."""

    sessions: int = 0
    partitions: Sequence[SharePartitionSample] = ()
    left_out: int = 0
    unchecked: int = 0
    """Partitions that may be in trouble without a series that shows it."""


class TransactionsSample(NamedTuple):
    """The transactions that this broker coordinates."""

    open: int = 0
    overdue: int = 0
    oldest_seconds: float = 0


class ScheduledSample(NamedTuple):
    """The scheduled records that this broker keeps now, and has handled since its start."""

    pending: int = 0
    overdue_seconds: float = 0
    delivered: int = 0
    failed: int = 0
    dropped: int = 0


class ClusterSample(NamedTuple):
    """The cluster as this broker knows it."""

    is_controller: bool = False
    serving_brokers: int = 0
    fenced_brokers: int = 0
    leaderless_partitions: int = 0


class DegradationSample(Struct, frozen=True, kw_only=True):
    """This broker's delays, and the demotions that it knows of."""

    broker_id: int = 0
    causes: Mapping[int, DemotionCause | None] = {}
    """The cause of each registered broker's demotion; ``None`` if it is not demoted."""
    delays: Delays = field(default_factory=Delays)
    under_replicated_partitions: int = 0
    """The partitions that this broker leads, and of which only demoted replicas are out of sync."""


class BrokerSample(Struct, frozen=True, kw_only=True):
    """The state of the broker at the moment of looking."""

    metadata_offset: int
    offline_partitions: int = 0
    """Partitions that should be hosted and whose log cannot be used."""
    kept_truncations: int = 0
    """Directories with records that their partitions' leaders lack."""
    partitions: Sequence[PartitionSample] = ()
    directories: Sequence[DirectorySample] = ()
    failed_compactions: int = 0
    coordinator_memory_share: float = 0
    cluster: ClusterSample = field(default_factory=ClusterSample)
    groups: GroupsSample = field(default_factory=GroupsSample)
    delivery: DeliverySample = field(default_factory=DeliverySample)
    transactions: TransactionsSample = field(default_factory=TransactionsSample)
    scheduled: ScheduledSample = field(default_factory=ScheduledSample)
    confirmation: Confirmation = field(default_factory=Confirmation)
    degradation: DegradationSample = field(default_factory=DegradationSample)
