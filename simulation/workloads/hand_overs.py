"""Workers with the production share consumer, whose jobs outlast changes of leader.

The consumer's streams, locks and credit are the real ones, and reach the brokers' gRPC service.
Only its metadata and its heartbeats come from the simulated client.

===============  ===============================================================================
``JobRunsOnce``  if every change of leader is planned, no attempt starts twice, and no job starts
                 while it runs or after it has succeeded
``Recovers``     under any faults, every committed job succeeds or becomes a dead letter
===============  ===============================================================================
"""

import asyncio
from collections.abc import Mapping
from itertools import count
from typing import Any, Final, cast

from ottla.client.addresses import Address
from ottla.client.cluster_metadata import ClusterMetadata, PartitionLeader, TopicLeaders
from ottla.client.settings import ConnectionSettings
from ottla.client.worker.consumer import ShareConsumer
from ottla.client.worker.delivery import ACCEPTED, RETURNED, Delivery, released
from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import AlterGroupConfigs, ConfigChanges
from ottla.coordinator.requests import ConsumerHeartbeatResult, ConsumerJoin
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model import queues
from ottla.model.administration import ConfigChange
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.replication.leader import ACKS_ALL
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.jobs import JobId
from simulation.checks.recovery import logs_of
from simulation.checks.true_time import may_have_stamped_ahead
from simulation.faults.nemesis import DOWN_SHORT_MS, Nemesis
from simulation.machines.node import BrokerProcess
from simulation.machines.rpc import address_of
from simulation.workloads.clients.admin_client import SimulatedConnections
from simulation.workloads.clients.applications import (
    Application,
    Coordinator,
    CoroutineClient,
)
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.queue_workload import dead_letters_in
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation, World

QUEUE: Final = "handed-over"
LOCK_MS: Final = 5_000
HEARTBEAT_INTERVAL_MS: Final = 700
METADATA_INTERVAL_MS: Final = (20, 200)
JOB_MS: Final = ((0, 5), (0, 5), (5, 200), (200, 2_500))
FAILURES: Final = 1 / 8


class RollingRestarts(Nemesis):
    """Stops a broker only while all others serve."""

    _stopping: BrokerProcess | None = None

    def _stop(self) -> None:
        processes = [machine.process for machine in self._machines]
        if all(each and each.is_serving and each is not self._stopping for each in processes):
            machine = self._world.random.choice(self._machines)
            self._stopping = machine.process
            self._stop_for(machine, DOWN_SHORT_MS)


class _Runs:
    """What all workers have started."""

    def __init__(self, world: World, *, is_planned: bool) -> None:
        self._world = world
        self._is_planned = is_planned
        self._attempts: dict[JobId, int] = {}
        self._running: set[JobId] = set()
        self.succeeded: set[JobId] = set()

    def start(self, job: JobId, attempt: int) -> None:
        is_repeated = job in self._running or job in self.succeeded
        if self._is_planned and (is_repeated or attempt <= self._attempts.get(job, 0)):
            raise Violation("JobRunsOnce", f"{job} starts again, as attempt {attempt}")
        self._attempts[job] = attempt
        self._running.add(job)

    def end(self, job: JobId, *, has_succeeded: bool) -> None:
        self._running.discard(job)
        if has_succeeded:
            self.succeeded.add(job)
            self._world.counts["jobs of real consumers"] += 1

    @property
    def started(self) -> set[JobId]:
        return set(self._attempts)


class _Sender(CoroutineClient):
    """Sends jobs, each at most once."""

    async def live(self) -> None:
        numbers = count(1)
        while not self.ending:
            self.ask_metadata()
            await self.wait(20, 200)
            topic = self._image.topics.get(QUEUE)
            number = self.world.between(0, len(topic.partitions) - 1) if topic else 0
            partition, builder = TopicPartition(QUEUE, number), BatchBuilder()
            for _ in range(self.world.between(1, 3)):
                value = b"%d" % next(numbers)
                builder.append(key=None, value=value, timestamp_ms=self.clock.wall_ms())
            if (leader := self.leader_of(partition)) is not None:
                await self.ask(
                    leader, Produce(partition, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
                )


class _Consumer(ShareConsumer):
    """Takes its metadata and its member id from ``worker``."""

    def __init__(self, worker: _Worker, connections: SimulatedConnections, **options: Any) -> None:  # noqa: ANN401
        super().__init__(QUEUE, QUEUE, worker.settings, **options)
        self._connections = connections
        self._backoff = connections.backoff()
        self._metadata = cast("Any", worker)
        self._membership.member_id = worker.name

    async def start(self) -> None:
        self._tasks.spawn(self._follow_leaders())

    def metadata_changed(self) -> None:
        self._changed.set()


class _Worker(CoroutineClient):
    """Runs every job that it gets at once."""

    runs: _Runs
    settings = ConnectionSettings(bootstrap_servers="127.0.0.1:1")
    snapshot = ClusterMetadata()

    async def live(self) -> None:
        self._jobs: dict[Delivery, asyncio.Task[None]] = {}
        self._has_joined = asyncio.Event()
        self._heartbeats = asyncio.create_task(self._send_heartbeats())
        await self._has_joined.wait()
        connections = SimulatedConnections(self.settings, self._network, self)
        self._consumer = _Consumer(self, connections, received=self._received, crashed=_crashed)
        self._consumer.set_capacity(self.world.between(4, 12))
        await self._consumer.start()
        while True:
            self.ask_metadata()
            await self.wait(*METADATA_INTERVAL_MS)
            if (snapshot := self._snapshot()) != self.snapshot:
                self.snapshot = snapshot
                self._consumer.metadata_changed()

    def request_refresh(self) -> None:
        self.ask_metadata()

    def stream_ended(self, _: Address, reason: OttlaError) -> OttlaError:
        return reason

    def _snapshot(self) -> ClusterMetadata:
        image = self._image
        if (topic := image.topics.get(QUEUE)) is None:
            return ClusterMetadata()
        leaders = tuple(PartitionLeader(one.leader, one.leader_epoch) for one in topic.partitions)
        return ClusterMetadata(
            brokers={each: _address(each) for each in image.brokers},
            topics={QUEUE: TopicLeaders(leaders, None, topic_id=topic.topic_id.bytes)},
        )

    async def _send_heartbeats(self) -> None:
        coordinator = Coordinator(self, lambda services: services.groups.coordinator_of(QUEUE))
        request = ShareHeartbeat(
            group_id=QUEUE,
            member_id=self.name,
            member_epoch=ConsumerJoin.JOIN,
            subscribed_topic_names=[QUEUE],
        )
        while True:
            response = await coordinator.ask(lambda services: services.groups.submit(request))
            if isinstance(response, ConsumerHeartbeatResult):
                self._has_joined.set()
                await self.wait(HEARTBEAT_INTERVAL_MS, HEARTBEAT_INTERVAL_MS)
            else:
                await self.wait(20, 200)

    def _received(self, deliveries: list[Delivery]) -> None:
        for delivery in deliveries:
            self._jobs[delivery] = task = asyncio.create_task(self._run(delivery))
            task.add_done_callback(_raise_error)

    async def _run(self, delivery: Delivery) -> None:
        world, outcome = self.world, RETURNED
        await self.wait(0, 20)
        if delivery.is_confirmed:
            job = JobId(delivery.partition, Offset(delivery.record.offset))
            self.runs.start(job, delivery.attempt)
            await self.wait(*world.random.choice(JOB_MS))
            outcome = released("it failed") if world.chance(FAILURES) else ACCEPTED
            self.runs.end(job, has_succeeded=outcome is ACCEPTED)
        del self._jobs[delivery]
        self._consumer.settle(delivery, outcome)
        self._consumer.send(may_linger=world.chance(1 / 2))


def _address(broker_id: BrokerId) -> Address:
    address = address_of(broker_id)
    return Address(address.host, address.port)


def _crashed(error: OttlaError) -> None:
    raise Violation("NothingUnexpected", f"a share consumer crashed: {error}") from error


def _raise_error(task: asyncio.Task[None]) -> None:
    if not task.cancelled():
        task.result()


class HandOverWorkload:
    """Implements :class:`.ServiceWorkload`."""

    def __init__(self, plan: Plan, *, is_planned: bool = False) -> None:
        """``is_planned``: brokers stop cleanly and leaders move, but nothing fails."""
        self._plan = plan
        self._runs = _Runs(plan.world, is_planned=is_planned)
        self._clients: list[Application] = []
        letters = queues.DEAD_LETTER_PREFIX + QUEUE
        self.topics = [
            plan.new_topic(QUEUE, {}),
            plan.new_topic(letters, {"errors.deadletterqueue.group.enable": "true"}),
        ]
        settings = {
            "share.auto.offset.reset": "earliest",
            "share.record.lock.duration.ms": LOCK_MS,
            "share.delivery.count.limit": 3,
            "share.retry.backoff.ms": plan.world.random.choice((0, 100)),
            queues.DEAD_LETTER_TOPIC: letters,
        }
        changes = tuple(ConfigChange(key=key, value=str(value)) for key, value in settings.items())
        self.requests = [AlterGroupConfigs(groups=(ConfigChanges(name=QUEUE, changes=changes),))]

    def start(self, site: Site) -> None:
        """Start a sender, and two or three workers."""

        def sender() -> _Sender:
            return _Sender(site.world, site.network, next(site.numbers), site.brokers)

        def worker() -> _Worker:
            client = _Worker(site.world, site.network, next(site.numbers), site.brokers)
            client.runs = self._runs
            return client

        for new_client in (sender, *[worker] * site.world.between(2, 3)):
            self._clients.append(Application(site.world, new_client, is_safe=True))
            self._clients[-1].start()

    def end(self) -> None:
        """Stop sending."""
        self._clients[0].end()

    def close(self) -> None:
        """Stop all clients."""
        for application in self._clients:
            application.close()

    def missing(self) -> str | None:
        """Name a job that has neither succeeded nor become a dead letter."""
        if not self._clients[0].has_ended:
            return f"the sender of {QUEUE} waits for a response"
        machines, runs = self._plan.machines, self._runs
        # A back-off that was stored by a broker whose clock was ahead ends after the simulation.
        done = runs.started if may_have_stamped_ahead(self._plan.world) else set(runs.succeeded)
        for partition in partitions_of(self.topics[1:]):
            for log in logs_of(machines, partition).values():
                done.update(dead_letters_in(read_whole_log(log)))
        for partition in partitions_of(self.topics[:1]):
            log = max(logs_of(machines, partition).values(), key=lambda one: one.log_start_offset)
            for offset in committed_values(read_whole_log(log)):
                if offset >= log.log_start_offset and JobId(partition, offset) not in done:
                    return f"{JobId(partition, offset)} has not succeeded, and is not a dead letter"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """:meth:`missing` and the workers have checked everything."""
