"""The delivery service on real logs, with a coordinator and a forwarder that the test controls."""

import asyncio
from itertools import count

from ottla.cluster.api.share import AcquireLimits, PartitionToAcknowledge, PartitionToShare
from ottla.cluster.coordination.coordinator.unread import Unread
from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.cluster.coordination.delivery.retention import QueueRetention
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.coordination.delivery.windows import WindowCache
from ottla.cluster.replicas.reads.reading import ConsumerReader
from ottla.common.config.brokers.share_settings import ShareSettings
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.coordinator.share.partition_state import PartitionState
from ottla.model.errors import CoordinatorNotAvailableError, GroupIdNotFoundError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement
from tests.cluster.world import ME, OTHER, World

GROUP = "workers"
JOBS = TopicPartition("jobs", 0)


class Coordinator:
    """A ``ShareStateStore`` with the coordinator's own state, and without its log."""

    def __init__(self):
        self.states = {}
        self.epochs = count(1)
        self.groups = {GROUP}
        self.members = ()
        self.writes = []
        self.is_open = asyncio.Event()
        self.is_open.set()
        self.failures = []
        """For each of the next writes, whether it is stored although it fails."""

    async def read(self, group_id, partitions):
        await self.is_open.wait()
        return [self._read(group_id, each) for each in partitions]

    def _read(self, group_id, read):
        if group_id not in self.groups:
            return GroupIdNotFoundError(f"there is no group {group_id}")
        key = group_id, read.partition
        state = self.states.setdefault(key, PartitionState(*key))
        state.fence(next(self.epochs), read, b"", 0)
        return replace(state.state(), members=self.members)

    async def write(self, group_id, partitions):
        self.writes.append(partitions)
        await self.is_open.wait()
        if not self.failures:
            return [self._write(group_id, each) for each in partitions]
        if self.failures.pop(0):
            for each in partitions:
                self._write(group_id, each)
        return [CoordinatorNotAvailableError("no coordinator")] * len(partitions)

    def _write(self, group_id, write):
        try:
            self.states[group_id, write.partition].write(write, ())
        except OttlaError as error:
            return error
        return None

    @property
    def only(self):
        (state,) = self.states.values()
        return state


class Sharing(World):
    """Has the topic ``jobs``, and a group that starts at its beginning."""

    async def start(self):
        await super().start()
        self.has_lease, self.cache = True, WindowCache(1 << 22)
        context = self.make_context()
        self.store = context.store
        self.delivery = BrokerDeliveryService(context, self.gate)
        self.unread = Unread(shards=[0])
        self.maintenance.retention_guard = QueueRetention(self.delivery, self.ask_coordinator)
        self._running = asyncio.create_task(self.delivery.run())
        await self.create_topic("jobs", partitions=2)
        await self.change_partition("jobs", 0, replicas=(ME, OTHER))
        await self.configure()

    async def ask_coordinator(self, _broker_id, _topics):
        return self.unread

    def make_context(self):
        return DeliveryContext(
            settings=ShareSettings(sessions_max=5),
            metadata=self.metadata,
            partitions=self.replicas,
            holds_lease=lambda: self.has_lease,
            reads=self.waiters.reads,
            reader=ConsumerReader(self.replicas, readers=self.readers),
            offsets=self.offsets,
            windows=self.cache,
            threads=self.readers,
            store=Coordinator(),
            forwarder=Forwarder(self),
            clock=self.clock,
        )

    async def stop(self):
        self._running.cancel()
        await asyncio.wait([self._running])
        await super().stop()
        assert self._running.cancelled(), self._running.exception()

    async def configure(self, group_id=GROUP, **settings):
        configs = {key.replace("__", "."): str(value) for key, value in settings.items()}
        await self.publish(
            group_configs={group_id: {"share.auto.offset.reset": "earliest", **configs}}
        )

    async def send(self, batches, number=0):
        return await self.appended(batches, name="jobs", number=number)

    async def move_leader(self, leader):
        await self.change_partition("jobs", 0, leader=leader, in_sync_replicas=(leader,))

    async def lose_high_watermark(self):
        """Begin a leader epoch with a job that the in-sync follower has not confirmed."""
        await self.change_partition(*JOBS, in_sync_replicas=(ME, OTHER))
        await self.appended(name="jobs", acks=1)
        await self.change_partition(*JOBS, leader_epoch=1)

    def member(self, *partitions, group_id=GROUP, name="member"):
        return Member(self.delivery.open_session(group_id, name), partitions or (JOBS,))

    async def described(self, group_id=GROUP):
        (description,) = await self.delivery.describe(group_id, [JOBS])
        return description

    async def described_when(self, condition):
        async with asyncio.timeout(5):
            while True:
                if condition(description := await self.described()):
                    return description

    def letters(self):
        log = self.partition("dlq.jobs").log
        return records_in(log.read(0, max_bytes=1 << 24, end_offset=log.log_end_offset).records)


class Forwarder:
    def __init__(self, world):
        self._world = world

    async def append(
        self,
        topic_partition,
        batch,
        *,
        timeout_ms,
        topic_id=None,
        uses_reserve=False,
        erasure_count=0,
    ):
        name, number = topic_partition
        result = await self._world.append(batch, name=name, number=number)
        if isinstance(result, OttlaError):
            raise result
        return result


class Member:
    def __init__(self, session, partitions):
        self.session = session
        session.update([PartitionToShare(each) for each in partitions])

    async def fetch(self, records=100, *, wait_ms=60_000, reservation=None, **limits):
        limits = {"max_bytes": 1 << 20, "max_records": records, "max_wait_ms": wait_ms, **limits}
        async with asyncio.timeout(5):
            return await self.session.acquire(AcquireLimits(**limits), reservation=reservation)

    async def take(self, records=100, **limits):
        """Return the first offset, end offset and delivery count of the next acquired ranges."""
        results = await self.fetch(records, **limits)
        assert not any(each.error for each in results), results
        return [
            (each.first_offset, each.end_offset, each.delivery_count)
            for result in results
            for each in result.acquired
        ]

    async def wait(self, records=100):
        """Start a fetch, and return its task when it waits."""
        task = asyncio.create_task(self.take(records))
        await settle()
        return task

    def begin(self, first, end, kind, partition=JOBS, *, may_linger=False, **details):
        ranges = [Acknowledgement(first, end, kind, **details)]
        requested = PartitionToAcknowledge(partition, ranges, may_linger=may_linger)
        return self.session.acknowledge([requested])

    async def acknowledge(self, *arguments, **details):
        (result,) = await self.begin(*arguments, **details)
        return result.error


async def settle():
    """Let everything run that waits for neither a timer nor a thread."""
    for _ in range(20):
        await asyncio.sleep(0)


def records_in(batches):
    return [record for each in split_batches(batches) for record in iterate_records(each)]
