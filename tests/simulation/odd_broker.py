"""A simulated cluster that stores every kind of state, and then gives one broker odd settings.

That broker is the controller, leads every partition and coordinates everything, while ten minutes
pass, work continues, and the events occur that some settings need before they delete. Then it gets
the usual settings again, and the state is listed.
"""

import asyncio
from contextlib import suppress
from itertools import count

from ottla.client import ConfigChange, ConfigResource, NewTopic, OffsetAndMetadata
from ottla.cluster.api.services import FetchLimits, PartitionToFetch
from ottla.cluster.api.share import AcquireLimits, PartitionToAcknowledge, PartitionToShare
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.record import schedule_headers
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.reader import iterate_records
from ottla.controller.raft.settings import RaftSettings
from ottla.coordinator.requests import ConsumerHeartbeatResult, ConsumerJoin, FetchOffsets
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.administration import ConfigOperation
from ottla.model.errors import OffsetOutOfRangeError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.replication.leader import ACKS_ALL
from simulation.checks.archives import Archives
from simulation.checks.history import History
from simulation.checks.invariants import Invariants
from simulation.checks.lifetimes import Lifetimes
from simulation.checks.recovery import what_is_missing, who_does_not_serve
from simulation.checks.transactions import Transaction
from simulation.events import logged_to
from simulation.machines.machine import ClusterSettings, Machinery
from simulation.machines.network import Network
from simulation.machines.node import BrokerMachine
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Ask, Produce
from simulation.workloads.clients.transactional_producer import TransactionalProducer
from simulation.world import World

ODD = 0
MINUTE_MS = 60_000
DAY_MS = 1_440 * MINUTE_MS
DISK_BYTES = 1000 << 20
FREE_BYTES = 150 << 20
"""Nearly full with the largest reserve, but not full."""

COMPACTED = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"}
ARCHIVED = {"remote.storage.enable": "true", "local.retention.bytes": "0"}
TOPICS = {
    "plain": {"min.compaction.lag.ms": "0"},
    "reminders": {},
    "transfers": {},
    "table": {**COMPACTED, "min.compaction.lag.ms": "0"},
    "history": COMPACTED,
    "daily": {"retention.ms": str(DAY_MS)},
    "backdated": {"write.caching": "false"},  # The checks cannot know one broker's default.
    "trimmed": {},
    "fragile": {"min.insync.replicas": "1"},
    "spare": {},
    "keyed": {"key.index": "true"},
    "archived": ARCHIVED,
    "unarchived": ARCHIVED,
}
QUEUES = ("finished", "rejected", "slow", "retried", "failing", "hasty")
FINISHED, REJECTED, SLOW, RETRIED, FAILING, HASTY = (TopicPartition(name, 0) for name in QUEUES)
PLAIN, BACKDATED, TRIMMED, FRAGILE = (
    TopicPartition(name, 0) for name in ("plain", "backdated", "trimmed", "fragile")
)
FILLED = ("table", "history", "daily", "trimmed", "keyed", "archived", "unarchived", *QUEUES)
SCHEDULE = TopicPartition(SCHEDULED_RECORDS, 0)
RECORDS = 8
TRIMMED_TO = 2
USUAL = {
    **{key: it.default for key, it in SETTINGS.items() if key.startswith("group.")},
    "offsets.retention.check.interval.ms": "1000",
    "log.disk.reserve.bytes": str(1 << 20),
    "default.replication.factor": "3",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    # The defaults of these keep the least, so no odd value could keep less.
    "delete.topic.enable": "false",
    "group.share.retry.backoff.ms": str(MINUTE_MS),
    "log.cleaner.min.compaction.lag.ms": str(7 * DAY_MS),
    "log.message.timestamp.type": "LogAppendTime",
}
NEED_CREDENTIALS = {"authorizer.enable", "grpc.authentication.required"}
"""Simulated brokers have none, so a broker with one of these runs, but its peers are rejected."""


def inherited(*keys):
    return [ConfigChange(key=key, operation=ConfigOperation.DELETE) for key in keys]


class User(CoroutineClient):
    """Stores the state, works with it, and lists it."""

    lost_answers = 0

    def __init__(self, cluster):
        super().__init__(cluster.world, cluster.network, 0, [0, 1, 2])
        self.admin = SimulatedAdmin(cluster.network, self, [1, 2])
        self._may_commit = asyncio.Event()
        self._members = count()
        self._acknowledged = {}
        self._has_skipped = False
        self._watcher = cluster.invariants

    def leader_of(self, partition):
        image = self._watcher.image.partition(partition)
        return None if image is None or image.leader < 0 else image.leader

    def do(self, work):
        """Run a coroutine to its end, and return its result."""
        tasks = []
        self.perform(lambda: tasks.append(self._loop.create_task(work)))
        waits = lambda: None if tasks[0].done() else f"{work} has not ended"  # noqa: E731
        self.world.run_until_nothing(waits, 2 * MINUTE_MS, "Recovers")
        return tasks[0].result()

    async def call(self, partition, request):
        async def once():
            if (leader := self.leader_of(partition)) is None:
                return None
            return await self.ask(leader, request)

        return await self.insist(once)

    async def append(self, partition, records, **producer):
        builder = BatchBuilder(**producer)
        for key, value, *headers in records:
            builder.append(key=key, value=value, headers=headers, timestamp_ms=self.clock.wall_ms())
        return await self.call(partition, Produce(partition, builder.build(), ACKS_ALL, 1_000))

    async def try_append(self, partition, timestamp_ms):
        """A setting may reject the record, but must not lose it afterwards."""
        builder = BatchBuilder()
        builder.append(key=b"tried", value=bytes(400), timestamp_ms=timestamp_ms)
        if (leader := self.leader_of(partition)) is not None:
            answer = await self.ask(leader, Produce(partition, builder.build(), ACKS_ALL, 1_000))
            if not isinstance(answer, OttlaError | None):
                self._acknowledged[partition] = b"tried", bytes(400)

    async def send_idempotently(self):
        producer = {"producer_id": 1 << 41, "producer_epoch": 0, "base_sequence": 0}
        return await self.append(PLAIN, [(b"once", b"once")], **producer)

    async def work(self, queue, outcome=None, *, seconds=1, in_the_end=AcknowledgeType.RETURN):
        """Acquire jobs for some time; acknowledge them, or else hold them until the end."""
        member = f"worker{next(self._members)}"
        join = ShareHeartbeat(
            group_id=queue.topic,
            member_id=member,
            member_epoch=ConsumerJoin.JOIN,
            subscribed_topic_names=[queue.topic],
        )
        coordinator = Coordinator(self, lambda it: it.groups.coordinator_of(queue.topic))
        for _ in range(5):
            joined = await coordinator.ask(lambda it: it.groups.submit(join))
            if isinstance(joined, ConsumerHeartbeatResult):
                break
            await asyncio.sleep(0.1)

        async def work(services):
            session = services.delivery.open_session(queue.topic, member)
            session.update([PartitionToShare(queue)], [])
            limits = AcquireLimits(max_wait_ms=200, max_records=100, max_bytes=1 << 20)
            held = {}

            async def acknowledge(kind):
                ranges = [Acknowledgement(at, at + 1, kind) for at in sorted(held)]
                held.clear()
                if ranges:
                    await session.acknowledge([PartitionToAcknowledge(queue, ranges)])

            try:
                for _ in range(5 * seconds):
                    for result in await session.acquire(limits):
                        for each in result.acquired:
                            held |= dict.fromkeys(range(each.first_offset, each.end_offset))
                    if outcome is not None:
                        await acknowledge(outcome)
                    await asyncio.sleep(0.01)
                await acknowledge(in_the_end)
            finally:
                session.close()

        await self.ask(self.leader_of(queue), Ask(work))
        await asyncio.sleep(seconds)

    async def create(self):
        admin = self.admin
        await admin.create_topics([NewTopic(name, 1, configs=it) for name, it in TOPICS.items()])
        for name in QUEUES:
            await admin.create_queue(name, partitions=1)
        lock, attempts = "share.record.lock.duration.ms", "share.delivery.count.limit"
        backoff = "share.retry.backoff.ms"
        await admin.alter_configs(
            {
                ConfigResource.group("slow"): [ConfigChange(key=lock, value=str(MINUTE_MS))],
                ConfigResource.group("retried"): [
                    *inherited(lock, attempts),
                    ConfigChange(key=backoff, value="0"),
                ],
                ConfigResource.group("failing"): inherited(attempts, backoff),
                ConfigResource.group("hasty"): [
                    *inherited(attempts, "share.retry.backoff.max.ms"),
                    ConfigChange(key=backoff, value="1000"),
                ],
            }
        )
        await self.ask(
            1, Ask(lambda it: it.cluster.metadata([SCHEDULED_RECORDS], allow_auto_creation=False))
        )

    async def store(self):
        for name in ("plain", *FILLED):
            for number in range(RECORDS):
                record = b"%d" % (number % 4), (b"%d" % number).ljust(400)
                await self.append(TopicPartition(name, 0), [record])
            if name == "table":
                await self.append(TopicPartition(name, 0), [(b"0", None)])
                for number in range(3):
                    await self.append(TopicPartition(name, 0), [(b"x%d" % number, bytes(400))])
        await self.send_idempotently()
        await self.work(FINISHED, AcknowledgeType.ACCEPT)
        await self.admin.alter_group_offsets(
            "billing", {PLAIN: OffsetAndMetadata(3, metadata="note")}
        )
        await self.admin.alter_group_offsets("behind", {TRIMMED: OffsetAndMetadata(1)})
        self._watcher.ledger(TRIMMED).deleted(TRIMMED_TO)
        await self.admin.delete_records({TRIMMED: TRIMMED_TO})
        for number, minutes in enumerate((5, 5, 5_000, 5_000)):
            due = schedule_headers.NOT_BEFORE, b"%d" % (self.clock.wall_ms() + minutes * MINUTE_MS)
            target = schedule_headers.TOPIC, b"reminders"
            await self.append(
                SCHEDULE, [(b"%d" % number, (b"%d" % number).ljust(400), target, due)]
            )
        producer = TransactionalProducer(
            self, "bank", History(), second=True, timeout_ms=15 * MINUTE_MS
        )
        idle = TransactionalProducer(self, "idle", History(), second=True)
        await idle.write(Transaction({TopicPartition("transfers", 0): [b"earlier"]}))
        transaction = Transaction({TopicPartition("transfers", 0): [b"transfer"]})
        self._commit = asyncio.ensure_future(
            producer.write(transaction, before_end=self._may_commit.wait)
        )
        await asyncio.sleep(1)

    async def prefer_odd_broker(self):
        topics = await self.admin.describe_topics(include_internal=True)
        partitions = [
            TopicPartition(it.name, each.partition) for it in topics for each in it.partitions
        ]
        await self.admin.reassign(dict.fromkeys(partitions, (ODD, 1, 2)) | {FRAGILE: (1, 2)})

    async def elect(self):
        with suppress(OttlaError):
            await self.admin.elect_leaders()
        await asyncio.sleep(0.5)

    async def continue_work(self):
        await asyncio.gather(
            self.work(FINISHED, AcknowledgeType.ACCEPT),
            self.work(REJECTED, AcknowledgeType.REJECT),
            self.work(SLOW, seconds=8),
            self.work(RETRIED, seconds=8, in_the_end=AcknowledgeType.RELEASE),
            self.work(FAILING, AcknowledgeType.RELEASE, seconds=2),
            self.work(HASTY, AcknowledgeType.RELEASE, seconds=8),
            self.try_append(BACKDATED, timestamp_ms=1),
            self._make_mistakes(),
            self._resume(),
        )

    async def _make_mistakes(self):
        with suppress(OttlaError):
            await self.admin.delete_topics(["spare"])
        with suppress(OttlaError):
            change = ConfigChange(key="remote.storage.enable", value="false")
            await self.admin.alter_configs({ConfigResource.topic("unarchived"): [change]})

    async def _resume(self):
        """A consumer that is told nothing else skips to the end of the log."""
        request = FetchOffsets(group_id="behind", partitions=[TRIMMED], resumes=True)
        found = await self.ask(ODD, Ask(lambda it: it.groups.submit(request)))
        self._has_skipped = not isinstance(found, OttlaError | None) and found[0].is_out_of_range

    async def inventory(self):
        admin = self.admin
        self._may_commit.set()
        found = {"is committed": await self._commit, "retry": await self.send_idempotently()}
        while (await admin.describe_queue("rejected")).waiting:  # A setting may have slowed it.
            await self.work(REJECTED, AcknowledgeType.REJECT)
        for name in await admin.list_topics():
            found[name] = await self._records(TopicPartition(name, 0))
        found["lost"] = [
            name for name, it in self._acknowledged.items() if it not in found[name.topic]
        ]
        del found[BACKDATED.topic], found[FRAGILE.topic]
        found["has skipped"] = self._has_skipped
        # Compaction may remove a value once it has been replaced.
        found["table"] = dict(found["table"])
        for name in QUEUES:
            queue = await admin.describe_queue(name)
            found[f"jobs of {name}"] = (queue.waiting + queue.retrying, queue.dead)
        found["scheduled"] = await admin.count_scheduled("reminders")
        found["offsets"] = await admin.group_offsets("billing")
        found["transactions"] = sorted(
            it.transactional_id for it in await admin.list_transactions()
        )
        return found

    async def _records(self, partition):
        records, offset = [], TRIMMED_TO if partition == TRIMMED else 0
        limits = FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=1 << 20)
        while True:

            async def fetch(services, offset=offset):
                wanted = PartitionToFetch(partition, offset, max_bytes=1 << 20)
                (result,) = await services.fetch.fetch([wanted], limits)
                return getattr(result, "error", result)

            try:
                fetched = await self.call(partition, Ask(fetch))
            except OffsetOutOfRangeError:
                return []
            records += (
                (record.key, record.value)
                for batch in split_batches(fetched.records)
                if not batch.header.is_control
                for record in iterate_records(batch)
            )
            if (offset := fetched.next_offset) >= fetched.high_watermark:
                return records if partition.topic in TOPICS else sorted(set(records))


class Watcher(Invariants):
    """The usual checks, which cannot know one broker's ``min.insync.replicas``."""

    def _partition_changed(self, topic, number, partition):
        if partition.in_sync_replicas:
            partition = replace(partition, eligible_leader_replicas=())
        super()._partition_changed(topic, number, partition)


class Cluster:
    """Three brokers with an archive, whose disks are 85% full. The odd one is the only voter."""

    def __init__(self, machinery=None):
        self.world = world = World(1)
        self.network = Network(world)
        archives = Archives(world)
        self.invariants = Watcher(archives, Lifetimes(world))
        settings = ClusterSettings(
            voters=frozenset({ODD}),
            raft=RaftSettings(),
            session_timeout_ms=3_000,
            replica_lag_time_max_ms=30_000,
            segment_bytes=1_024,
            journal_file_bytes=(1 << 17, 1 << 17),
            checkpoint_interval_ms=60_000,
            compaction_backoff_ms=2_000,
            archives=archives,
        )
        self.machines = [
            BrokerMachine(
                world,
                self.network,
                number,
                settings=settings,
                machinery=machinery or Machinery(),
                watcher=self.invariants,
            )
            for number in range(3)
        ]
        for machine in self.machines:
            machine.static_settings = dict(USUAL)
            machine.disk.capacity_bytes = DISK_BYTES
            machine.disk.foreign_bytes = DISK_BYTES - FREE_BYTES
        self.user = User(self)

    def inventory_after(self, odd_settings):
        """Return what the cluster stores after one broker has had these settings."""
        with logged_to(self.world):
            try:
                return self._run(odd_settings)
            finally:
                self.user.die()
                for machine in self.machines:
                    if machine.process is not None:
                        machine.kill(power=True)

    def _run(self, odd_settings):
        user = self.user
        self.machines[ODD].static_settings["log.cleaner.enable"] = "false"  # until it is odd
        for machine in self.machines:
            machine.start()
        self._await(lambda: who_does_not_serve(self.machines, self.invariants.image))
        user.do(user.create())
        user.do(user.store())
        user.do(user.prefer_odd_broker())
        if "broker.session.timeout.ms" in odd_settings:
            # The only voter may fence the others between two of their usual heartbeats.
            self.invariants.demotions.allow([1, 2])
        self._restart_with(odd_settings)
        self._set_clocks(10 * MINUTE_MS)
        if NEED_CREDENTIALS.isdisjoint(odd_settings):
            user.do(user.continue_work())
            self._set_clocks(2 * DAY_MS)
            user.do(asyncio.sleep(3))
            self._set_clocks(10 * MINUTE_MS)
            self._offer_unclean_election()
            self._restart_with({})
        else:
            user.do(asyncio.sleep(10))
            self._restart_with({"data.protection.reset": "true"})
        return user.do(user.inventory())

    def _set_clocks(self, offset_ms):
        self.world.counts["clock jumps"] += 1
        self.user.clock.wall_offset_ms = offset_ms
        for machine in self.machines:
            machine.set_clock(offset_ms)

    def _offer_unclean_election(self):
        """For a while, the only running replica of a partition lacks its last record."""
        user, (_, complete, stale) = self.user, self.machines
        # Their stop follows the restart of the only voter, and the two can count as stalls.
        self.invariants.demotions.allow([complete.id, stale.id])
        self._stop(stale)
        user.do(user.try_append(FRAGILE, user.clock.wall_ms()))
        self._stop(complete)
        for machine in (stale, complete):
            machine.start()
            user.do(asyncio.sleep(3))

    def _stop(self, machine):
        machine.stop()
        self._await(lambda: machine.process and "the broker still runs")

    def _restart_with(self, settings):
        machine = self.machines[ODD]
        self._stop(machine)
        machine.static_settings = USUAL | settings
        machine.start()
        if NEED_CREDENTIALS.isdisjoint(settings):
            self._await(lambda: what_is_missing(self.machines, self.invariants.image, ()))
            self._await(self._led_by_another)

    def _led_by_another(self):
        self.user.do(self.user.elect())
        topics = self.invariants.image.topics
        led = {name for name, it in topics.items() if it.partitions[0].leader == ODD}
        return min(topics.keys() - led - {FRAGILE.topic}, default=None)

    def _await(self, missing):
        self.world.run_until_nothing(missing, MINUTE_MS, "Recovers")
