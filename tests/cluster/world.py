"""One broker's partitions on a simulated disk, with the test in the place of the metadata log."""

import asyncio
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from uuid import UUID

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionAppended, PartitionToAppend
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.follower import PartitionFetcher
from ottla.cluster.replicas.partitions.log_starts import LogStarts
from ottla.cluster.replicas.partitions.maintenance import Intervals, Maintenance
from ottla.cluster.replicas.partitions.partition import (
    Partition,
    PartitionContext,
)
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.sent import Sent
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.replicas.reads.reading import ReadReplicas
from ottla.cluster.replicas.rounds.pending import Pending
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.cluster.serving.services.fetch import BrokerFetchService
from ottla.cluster.serving.services.offsets import BrokerOffsetsService
from ottla.cluster.serving.services.produce import BrokerProduceService, PendingAppend
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.record.batch import split_batches
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import (
    NO_BROKER,
    BrokerEpoch,
    BrokerId,
    LeaderEpoch,
    MetadataOffset,
    Offset,
    PartitionEpoch,
    TopicId,
    TopicPartition,
)
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.replacing import replace
from ottla.replication.leader import ProposeIsr
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.journal.journal import JournalSettings
from ottla.storage.log_config import LogConfig
from simulation.machines.disk import SimulatedDisk
from simulation.machines.inodes import FileNode
from tests.support import polling
from tests.support.batches import TIMESTAMP_MS, batch

ME = BrokerId(1)
OTHER = BrokerId(2)
DIRECTORY = Path("/data")
START_MS = TIMESTAMP_MS
UPTIME_MS = 9_000_000_000
"""A monotonic clock that began at 0 would hide code that mistakes a time for a duration."""


class ManualClock:
    """Time passes when the test says so; both kinds together."""

    def __init__(self) -> None:
        self.passed_ms = 0
        self.wall_set_by_ms = 0
        """As an operator or NTP does it."""
        self.is_confirmed = True
        self.jumped_by_ms = 0
        """A jump ahead that deletions do not follow yet."""
        self.doubt_ms = 0
        """How far the confirmed time is behind the wall time."""
        self.machine_ahead_ms = 0
        """How far the machine's own clock is from the wall time, which is the cluster's."""

    def now_ms(self) -> int:
        return UPTIME_MS + self.passed_ms

    def wall_ms(self) -> int:
        return START_MS + self.passed_ms + self.wall_set_by_ms + self.jumped_by_ms

    def confirmed_ms(self) -> int:
        return self.wall_ms() - self.doubt_ms if self.is_confirmed else 0

    def expiry_ms(self) -> int:
        return self.confirmed_ms() - self.jumped_by_ms if self.is_confirmed else 0

    @property
    def postpones_expiry(self) -> bool:
        return self.expiry_ms() < self.wall_ms() - self.doubt_ms

    def possible_times_ms(self) -> tuple[int, ...]:
        times_ms = self.wall_ms(), self.wall_ms() + self.machine_ahead_ms
        return times_ms if self.is_confirmed else ()


class SlowDisk(SimulatedDisk):
    """A disk whose syncs of logs and journal wait for the test, after :meth:`hold`."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self._held = self._journal_only = False
        self._permits = threading.Semaphore(0)
        self.waiting = 0
        """Syncs that wait for the test at this moment."""

    def hold(self, *, journal_only: bool = False) -> None:
        """Let every sync wait from now on."""
        self._permits = threading.Semaphore(0)
        self._held, self._journal_only = True, journal_only

    def let_one_go(self) -> None:
        """Let one sync be done, which waits already or comes next."""
        self._permits.release()

    def let_go(self) -> None:
        """Let every sync be done at once again."""
        self._held = False
        self._permits.release(1_000)

    def sync(self, path: Path, node: FileNode) -> None:
        if path.suffix == ".log" and not self._journal_only:
            self._wait_for_the_test()
        super().sync(path, node)

    def overwrite(self, path, node, position, content):
        self._wait_for_the_test()
        super().overwrite(path, node, position, content)

    def _wait_for_the_test(self):
        if self._held:
            self.waiting += 1
            assert self._permits.acquire(timeout=10), "nobody let go of the disk"
            self.waiting -= 1


class BusyReaders:
    """Keeps the threads for reads from the disk busy, so that a read waits until it is over."""

    def __init__(self, executor: Executor) -> None:
        self._over = threading.Event()
        executor.submit(self._over.wait, 10)

    def end(self) -> None:
        self._over.set()


class Counted(Instruments):
    """The broker's counters, which also keep each round and each compaction."""

    def __init__(self):
        self.metrics = BrokerMetrics(version="test", node_id=0)
        super().__init__(self.metrics)
        self.rounds = []
        self.compactions = []

    def of_topic(self, metric, name):
        series = getattr(self.metrics, metric).series().get((name,))
        return series and series.value

    def flush_round_finished(self, *, logs, seconds):
        super().flush_round_finished(logs=logs, seconds=seconds)
        self.rounds.append(logs)

    def compaction_finished(self, *, read_bytes, removed_bytes, **times):
        super().compaction_finished(read_bytes=read_bytes, removed_bytes=removed_bytes, **times)
        self.compactions.append((read_bytes, removed_bytes))


def to_append(*parts: tuple[str, int, bytes]) -> list[PartitionToAppend]:
    """Take apart what a client sends, as the servers do."""
    wanted = []
    for name, number, sent in parts:
        try:
            batches, refusal = split_batches(sent), None
        except OttlaError as error:
            batches, refusal = [], error
        wanted.append(PartitionToAppend(TopicPartition(name, number), batches, refusal))
    return wanted


class NoPartitionFetcher:
    """Of a broker that is alone."""

    def assign(self, following):
        pass

    def release(self, following):
        pass

    def truncate(self, planned):
        raise AssertionError(f"no leader to differ from: {planned}")

    def remove_later(self, removed, delay_ms):
        raise AssertionError(f"no leader whose log start to follow: {removed}, {delay_ms}")


class World:
    """What tests of hosted partitions need, running."""

    journal_file_bytes = (16_384, 65_536, 65_536)
    retention_check_ms = 1_000

    def __init__(self, *, disk: SlowDisk | None = None, broker_id: BrokerId = ME) -> None:
        self.broker_id = broker_id
        self.clock = self.make_clock()
        self.disk = disk or SlowDisk(seed=0)
        self._disk_incarnation = self.disk.incarnation
        self.counted = Counted()
        self.gate = Gate()
        self.directory = self.make_directory()
        self.waiters = Waiters.none_yet(self.clock)
        self.rounds = self.make_rounds()
        self.log_thread = self.make_thread()
        self.readers = self.make_thread()
        self.logs = LogManager.claim(
            DIRECTORY,
            file_system=self.disk,
            cluster_id="c" * 22,
            node_id=broker_id,
            new_directory_id=UUID(int=1),
            journal=JournalSettings(file_bytes=self.journal_file_bytes),
        )
        self.log_starts = LogStarts(self.logs, log_thread=self.log_thread)
        self.image = ClusterImage(cluster_id="c" * 22, metadata_level=LATEST_LEVEL)
        self.metadata = MetadataCache(self.image)
        self.propose_isr: Callable[[Partition, ProposeIsr], None] = lambda _, __: None
        self.static_settings: dict[str, str] = {}
        self.replicas = ReplicaManager(
            broker_id=broker_id,
            logs=self.logs,
            context=PartitionContext(
                directory=self.directory,
                rounds=self.rounds,
                log_starts=self.log_starts,
                waiters=self.waiters,
                clock=self.clock,
                propose_isr=self._isr_proposed,
                fetcher=self.make_fetcher(),
                archive_reader=self.make_archive_reader(),
                damage_found=lambda log, error: self.replicas.damage_found(log, error),  # noqa: PLW0108
            ),
            metadata=self.metadata,
            settings_of=lambda topic_configs, image: PartitionSettings.of(
                topic_configs,
                broker_configs=image.settings_of_broker(broker_id, self.static_settings),
                producer_id_expiration_ms=86_400_000,
            ),
            instruments=self.counted,
            log_thread=self.log_thread,
            incarnation_id=bytes(16),
        )
        self.maintenance = Maintenance(
            replicas=self.replicas,
            logs=self.logs,
            directory=self.directory,
            rounds=self.rounds,
            clock=self.clock,
            log_thread=self.log_thread,
            intervals=Intervals(retention_check_ms=self.retention_check_ms, checkpoint_ms=60_000),
        )
        self._serve()
        self._tasks: list[asyncio.Task[None]] = []
        self.holds_lease = True

    def _serve(self) -> None:
        self.produce = BrokerProduceService(
            self.replicas, commits=self.waiters.commits, clock=self.clock
        )
        self.fetch = BrokerFetchService(
            self.replicas,
            reads=self.waiters.reads,
            readers=self.readers,
            clock=self.clock,
            gate=self.gate,
            replicas=ReadReplicas(self.metadata, broker_id=self.broker_id),
            holds_lease=lambda: self.holds_lease,
        )
        self.offsets = BrokerOffsetsService(
            self.replicas,
            deletions=self.waiters.deletions,
            clock=self.clock,
            readers=self.readers,
            remove_later=self.maintenance.remove_later,
        )

    def make_clock(self):
        return ManualClock()

    def make_directory(self):
        return DataDirectory(DIRECTORY)

    def make_rounds(self):
        return Rounds(instruments=self.counted)

    def make_thread(self):
        return ThreadPoolExecutor(1)

    def make_fetcher(self) -> PartitionFetcher:
        """Make what copies the partitions that other brokers lead."""
        return NoPartitionFetcher()

    def make_archive_reader(self):
        return None

    def _isr_proposed(self, partition: Partition, effect: ProposeIsr) -> None:
        self.propose_isr(partition, effect)

    # --- Time ---

    async def start(self) -> None:
        """Open what is on the disk, and follow the metadata."""
        self.opening = self.logs.open_all(lambda _: LogConfig(), wall_ms=self.clock.wall_ms())
        if self.journal_file_bytes:
            self.logs.journal.grow()
            self.rounds.use_journal(
                self.logs.journal, self.opening.journaled, grower=self.log_thread
            )
        self.gate.open()
        self._tasks = [
            asyncio.create_task(self.rounds.run()),
            asyncio.create_task(self.replicas.run()),
            asyncio.create_task(self.log_starts.run()),
        ]
        await self.publish(brokers={ME: broker(ME), OTHER: broker(OTHER)})

    async def stop(self) -> None:
        """Stop as a broker does that is killed: nothing is written down."""
        self.disk.let_go()
        self.gate.close()
        flushing, *others = self._tasks
        for task in others:
            task.cancel()
        self.rounds.stop()
        await asyncio.wait(self._tasks)
        self.logs.abandon()
        self.log_thread.shutdown()
        self.readers.shutdown()
        # After a crash of the disk, a timer may have made it write to a file that is gone.
        has_crashed = self.disk.incarnation != self._disk_incarnation
        error = None if flushing.cancelled() else flushing.exception()
        if error and not (has_crashed and "was opened before the crash" in str(error)):
            raise error

    # --- The metadata log, played by the test ---

    async def publish(self, **changes: object) -> None:
        """Let a new image be applied, and wait until it is carried out."""
        self.image = replace(
            self.image,
            metadata_offset=MetadataOffset(self.image.metadata_offset + 1),
            **changes,  # type: ignore[arg-type]
        )
        self.replicas.image_applied(self.image)
        await self.metadata.wait_for(
            lambda image: image.metadata_offset >= self.image.metadata_offset,
            timeout_ms=10_000,
            what="the image",
        )

    async def create_topic(self, name: str, *, partitions: int = 1, **configs: str) -> None:
        """Create a topic that this broker leads; settings have ``_`` in their names for ``.``."""
        number = len(self.image.topic_names) + self.image.metadata_offset
        topic = TopicImage(
            topic_id=TopicId(UUID(int=number)),
            name=name,
            partitions=tuple(partition() for _ in range(partitions)),
            configs={key.replace("_", "."): value for key, value in configs.items()},
        )
        await self.put_topic(topic)

    async def put_topic(self, topic: TopicImage) -> None:
        await self.publish(
            topics={**self.image.topics, topic.name: topic},
            topic_names={**self.image.topic_names, topic.topic_id: topic.name},
        )

    async def delete_topic(self, name: str) -> None:
        gone = self.image.topics[name]
        await self.publish(
            topics={n: topic for n, topic in self.image.topics.items() if n != name},
            topic_names={i: n for i, n in self.image.topic_names.items() if i != gone.topic_id},
        )

    async def alter_topic(self, name: str, **configs: str) -> None:
        new = {key.replace("_", "."): value for key, value in configs.items()}
        await self.put_topic(replace(self.image.topics[name], configs=new))

    async def change_partition(self, name: str, number: int, **changes: object) -> None:
        """Let one partition have another leader, in-sync set...; epochs rise by themselves."""
        topic = self.image.topics[name]
        before = topic.partitions[number]
        after = replace(
            before,
            partition_epoch=PartitionEpoch(before.partition_epoch + 1),
            **changes,  # type: ignore[arg-type]
        )
        if after.leader != before.leader:
            after = replace(after, leader_epoch=LeaderEpoch(before.leader_epoch + 1))
        partitions = (*topic.partitions[:number], after, *topic.partitions[number + 1 :])
        await self.put_topic(replace(topic, partitions=partitions))

    # --- Short ways ---

    def partition(self, name: str = "web", number: int = 0) -> Partition:
        return self.replicas.partitions[TopicPartition(name, number)]

    def log_end(self, name: str = "web", number: int = 0) -> int:
        return self.partition(name, number).log.log_end_offset

    def begin(
        self,
        *parts: tuple[str, int, bytes],
        acks: int = -1,
        timeout_ms: int = 30_000,
    ) -> PendingAppend:
        """Produce what can be appended at once."""
        pending = self.produce.begin_produce(to_append(*parts), acks=acks, timeout_ms=timeout_ms)
        assert pending is not None, "it takes long first"
        return pending

    async def append(
        self, batches: bytes | None = None, *, name: str = "web", number: int = 0, acks: int = -1
    ) -> Result[PartitionAppended]:
        """Produce to one partition and wait for the acknowledgement."""
        sent = batch() if batches is None else batches
        pending = await self.produce.prepare_and_begin(
            to_append((name, number, sent)), acks=acks, timeout_ms=30_000
        )
        (result,) = await pending.wait()
        return result

    async def appended(self, batches: bytes | None = None, **where: object) -> PartitionAppended:
        result = await self.append(batches, **where)  # type: ignore[arg-type]
        assert not isinstance(result, OttlaError), result
        return result

    def write_behind(self):
        """Let all records be in their segments, and none in memory."""
        for log in self.logs.logs.values():
            log.write_behind()
            log.trim_tail()

    def make_cold(self, path):
        """Let a segment be on the disk alone."""
        self.write_behind()
        self.disk.make_cold(path)

    def fail_syncs(self, error_number):
        """Let the next round fail, whether it goes to the journal or syncs a log."""
        self.disk.fail("sync", error_number, name_suffix=".log")
        self.disk.fail("overwrite", error_number)

    async def flushed(self) -> None:
        """Wait until every sync that was asked for is done."""
        await self.rounds.barrier()


until = partial(polling.until, timeout_s=120, interval_s=0)


def broker(broker_id: BrokerId, *, fenced: bool = False) -> BrokerImage:
    return BrokerImage(
        broker_id=broker_id,
        broker_epoch=BrokerEpoch(1),
        host="localhost",
        grpc_port=7092 + broker_id,
        rack="",
        incarnation_id=bytes(16),
        fenced=fenced,
    )


def partition(
    replicas: Sequence[BrokerId] = (ME,),
    *,
    leader: BrokerId = ME,
    isr: Sequence[BrokerId] | None = None,
    leader_epoch: int = 0,
) -> PartitionImage:
    return PartitionImage(
        replicas=tuple(replicas),
        in_sync_replicas=tuple(replicas if isr is None else isr),
        eligible_leader_replicas=(),
        leader=leader,
        leader_epoch=LeaderEpoch(leader_epoch),
        partition_epoch=PartitionEpoch(0),
    )


def error_of(result: object) -> type[OttlaError]:
    assert isinstance(result, OttlaError), result
    return type(result)


__all__ = [
    "DIRECTORY",
    "ME",
    "NO_BROKER",
    "OTHER",
    "START_MS",
    "BusyReaders",
    "Counted",
    "ManualClock",
    "Offset",
    "SlowDisk",
    "World",
    "batch",
    "broker",
    "error_of",
    "partition",
    "until",
]


def receive(following, records, **offsets):
    """Hand a follower what its leader might send."""
    sent = Sent(0, following.next_generation - 1, records=records, **offsets)
    following.received(sent, now_ms=0, wall_ms=0)


class IdleProgress:
    """A follower's stream that takes nothing."""

    def __init__(self):
        self.changes = self.updates = Pending(lambda: None)

    def join(self, _part):
        return False
