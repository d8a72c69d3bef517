"""A broker's environment: a real machine with threads and a network, or a simulation."""

import random
import ssl
import time
from collections.abc import Callable
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

import grpc
from msgspec import Struct, field

from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.quorum.controller.log_reporter import DueReports
from ottla.cluster.replicas.archive.archiver import ArchiveSizes
from ottla.cluster.replicas.archive.process import UploadProcess, UploadRunner
from ottla.cluster.replicas.compaction.process import CompactionProcess, CompactionRunner
from ottla.cluster.replicas.partitions.maintenance import PRODUCER_EXPIRY_INTERVAL_MS
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.rounds.log_syncs import SYNC_THREADS
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.follow.dialing import LeaderDialer
from ottla.cluster.rpc.signing import Sign
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from ottla.common.metrics.load import ThreadTimes, thread_times
from ottla.common.runtime.databases import open_database
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.objects import ObjectStore
from ottla.common.runtime.stores import open_store
from ottla.common.runtime.worker import Worker, WorkerThread
from ottla.common.schemas.model import SchemaChecker
from ottla.common.security.certificate_files import CertificateFiles, Current
from ottla.controller.degradation import Degradation
from ottla.controller.raft.engine import RaftEngine
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.limits import RESTART_POINT_BYTES

if TYPE_CHECKING:
    import sqlite3

    from ottla.cluster.serving.keys.leader import LocalKeys

READER_THREADS: Final = 4
"""Reads that wait for the disk at the same time: enough for a disk to sort them."""


def _worker(name: str) -> Worker[Any]:
    return WorkerThread(name)


def _threads(name: str, count: int) -> Executor:
    return ThreadPoolExecutor(count, thread_name_prefix=name)


def _processor_times() -> ThreadTimes:
    return thread_times()._replace(running_s=time.process_time())


def _schema_checker() -> SchemaChecker:
    from ottla.cluster.serving.schemas.checker import ProcessSchemaChecker  # noqa: PLC0415

    return ProcessSchemaChecker()


def _key_leader() -> type[LocalKeys]:
    from ottla.cluster.serving.keys.leader import LocalKeys  # noqa: PLC0415 -- only for indexed topics

    return LocalKeys


class BrokerEnvironment(Struct, frozen=True, kw_only=True):
    """The defaults are those of a machine."""

    clock: ClusterClock
    file_system: FileSystem
    certificates: CertificateFiles
    random: random.Random = field(default_factory=random.SystemRandom)
    channels: Callable[[Current[grpc.ChannelCredentials] | None, Sign | None], BrokerChannels] = (
        BrokerChannels
    )
    """Makes connections to other brokers."""
    dialer: Callable[[Current[ssl.SSLContext] | None, Sign | None], LeaderDialer] = LeaderDialer
    """Makes the connections of followers to their leaders."""
    worker: Callable[[str], Worker[Any]] = _worker
    """Starts a thread that works in rounds."""
    threads: Callable[[str, int], Executor] = _threads
    """Starts so many threads for single pieces of work."""
    sync_threads: int = SYNC_THREADS
    """Logs that are synced at the same time; more than one takes threads of the machine."""
    stopwatch: Callable[[], float] = time.perf_counter
    """Counts seconds, more finely than the clock."""
    processor_times: Callable[[], ThreadTimes] = _processor_times
    """How long the process has run, and its event loop has waited for a processor."""
    restart_point_bytes: int = RESTART_POINT_BYTES
    producer_expiry_interval_ms: int = PRODUCER_EXPIRY_INTERVAL_MS
    compactions: Callable[[], CompactionRunner] = CompactionProcess
    """Makes what compacts logs."""
    object_store: Callable[[str], ObjectStore] = open_store
    """Opens the store at a location."""
    uploads: Callable[[str], UploadRunner] = UploadProcess
    """Makes what uploads segments to a location."""
    archive_sizes: ArchiveSizes = ArchiveSizes()
    open_database: Callable[[Path], sqlite3.Connection] = open_database
    """Opens the file of a key index."""
    key_index_sizes: KeyIndexSizes = KeyIndexSizes()
    schema_checker: Callable[[], SchemaChecker] = _schema_checker
    key_leader: Callable[[], Callable[..., LocalKeys]] = _key_leader
    degradation: Callable[[], Degradation] = Degradation
    engine: Callable[..., RaftEngine] = RaftEngine
    partition: type[Partition] = Partition
    catch_up: type[MetadataCatchUp] = MetadataCatchUp
    due_reports: type[DueReports] = DueReports
    delivery: type[DeliveryMachine] = DeliveryMachine
    groups: type[GroupShard] = GroupShard
    transactions: type[TransactionShard] = TransactionShard

    def uuid(self) -> UUID:
        """Return one that is unique."""
        return UUID(int=self.random.getrandbits(128), version=4)
