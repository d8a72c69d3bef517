"""Simulated members of a share group, which accept, release, reject, renew or sit on records.

A worker has one session per broker, which stands for a connection. It abandons the session when a
request gets no response. The broker then notices the closed connection late, or never.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from ottla.cluster.api.services import Services
from ottla.cluster.api.share import (
    AcquireLimits,
    PartitionAcquired,
    PartitionToAcknowledge,
    PartitionToShare,
    ShareSession,
)
from ottla.common.record.batch import split_batches
from ottla.controller.requests import AlterGroupConfigs
from ottla.coordinator.requests import ConsumerHeartbeatResult, ConsumerJoin
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.errors import InvalidRecordStateError, OttlaError, RetriableError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from simulation.checks.jobs import JobId, Jobs, Moment
from simulation.machines.node import BrokerMachine, BrokerProcess
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.clients.members import NO_MEMBER
from simulation.workloads.clients.values import values_of
from simulation.workloads.service_workload import config_changes
from simulation.world import Violation

GROUP: Final = "workers"
HEARTBEAT_INTERVAL_MS: Final = 700
FETCH_WAIT_MS: Final = 150
FETCH_RECORDS: Final = (1, 3, 20, 20)
"""Each worker draws how many it acquires at a time."""
FETCH_BYTES_MAX: Final = 2_000
RETRY_AFTER_MS: Final = (1, 600)
CLOSED_WITHIN_MS: Final = (1, 1_500)
UNNOTICED_CLOSES: Final = 1 / 4

_OUTCOMES: Final = {
    AcknowledgeType.ACCEPT: 20,
    AcknowledgeType.RELEASE: 5,
    AcknowledgeType.REJECT: 1,
    AcknowledgeType.RENEW: 3,
    AcknowledgeType.RETURN: 1,
    None: 1,
}
"""With their weights; ``None``: the worker forgets the record, whose lock expires."""


def worker_group(name: str, settings: Mapping[str, object]) -> AlterGroupConfigs:
    """Return the request that sets up a group for these workers, with further ``settings``."""
    usual = {
        "share.auto.offset.reset": "earliest",
        "share.session.timeout.ms": 3_000,
        "share.heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
    }
    return AlterGroupConfigs(groups=config_changes(name, {**usual, **settings}))


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a worker acknowledges for a record."""

    job: JobId
    kind: AcknowledgeType
    retry_after_ms: int | None = None


class _Connection:
    """A session on one run of a broker. Its methods run on that broker."""

    def __init__(self, name: str, process: BrokerProcess, jobs: Jobs, group: str) -> None:
        self._group = group
        self.process: Final = process
        self.held: dict[JobId, bool] = {}
        """The worker's view: its records, and whether each is more than a gap."""
        self._name = name
        self._jobs = jobs
        self._session: ShareSession | None = None
        self._reading: set[TopicPartition] = set()
        self._is_closed = False

    def __repr__(self) -> str:
        return f"{self._name} on {self.process.name}"

    def close(self) -> None:
        self._is_closed = True
        self._jobs.released(self)
        if self._session is not None:
            self._session.close()

    async def exchange(
        self,
        services: Services,
        outcomes: Sequence[Outcome],
        wanted: Sequence[TopicPartition],
        limits: AcquireLimits,
    ) -> dict[JobId, bool] | None:
        """Acknowledge, then acquire; ``None`` if the connection has ended."""
        if self._is_closed or services is not self.process.broker.services:
            return None
        if self._session is None:
            self._session = services.delivery.open_session(self._group, self._name)
        added = [PartitionToShare(each) for each in wanted if each not in self._reading]
        self._session.update(added, sorted(self._reading.difference(wanted)))
        self._reading = set(wanted)
        if outcomes:
            await self._acknowledge(self._session, outcomes)
        return await self._acquire(self._session, limits)

    async def _acquire(
        self, session: ShareSession, limits: AcquireLimits
    ) -> dict[JobId, bool] | None:
        if self._is_closed:
            return None
        asked = {each: self._moment(each) for each in sorted(self._reading)}
        acquired: dict[JobId, bool] = {}
        for result in await session.acquire(limits):
            if result.error is None:
                acquired |= self._take(result, asked[result.topic_partition])
            else:
                assert isinstance(result.error, RetriableError), result.error
                self._reading.discard(result.topic_partition)
        return acquired

    def _moment(self, partition: TopicPartition) -> Moment:
        hosted = self.process.partition(partition)
        leader = None if hosted is None else hosted.leadership
        return Moment(self.process.world.now_ms, -1 if leader is None else leader.leader_epoch)

    def _take(self, result: PartitionAcquired, asked: Moment) -> dict[JobId, bool]:
        partition = result.topic_partition
        values = {
            offset: value
            for batch in split_batches(result.records)
            if not batch.header.is_control
            for offset, value in values_of(batch)
        }
        if self._moment(partition).leader_epoch != asked.leader_epoch:
            asked = Moment(asked.at_ms, -1)  # either leadership may have served it
        acquired = {}
        for each in result.acquired:
            for offset in map(Offset, range(each.first_offset, each.end_offset)):
                job, value = JobId(partition, offset), values.get(offset)
                self._jobs.delivered(job, value, to=self, attempt=each.delivery_count, asked=asked)
                acquired[job] = value is not None
        if self._is_closed:
            self._jobs.released(self)
        return acquired

    async def _acknowledge(self, session: ShareSession, outcomes: Sequence[Outcome]) -> None:
        ranges: dict[TopicPartition, list[Acknowledgement]] = {}
        for each in outcomes:
            self._jobs.acknowledging(each.job, each.kind, by=self)
            _extend(ranges.setdefault(each.job.partition, []), each, self._jobs.of(each.job).value)
        asked = {partition: self._moment(partition) for partition in ranges}
        parts = [PartitionToAcknowledge(partition, some) for partition, some in ranges.items()]
        results = {result.topic_partition: result for result in await session.acknowledge(parts)}
        for each in outcomes:
            partition, offset = each.job
            result = results[partition]
            if any(one.first_offset <= offset < one.end_offset for one in result.rejected):
                self._jobs.rejected(each.job, each.kind)
            elif result.error is None or isinstance(result.error, InvalidRecordStateError):
                self._jobs.confirmed(
                    each.job, each.kind, asked=asked[partition], retry_after_ms=each.retry_after_ms
                )
            elif not isinstance(result.error, RetriableError):
                raise Violation("NothingUnexpected", f"{self} got {result.error!r} for {each}")


def _extend(ranges: list[Acknowledgement], outcome: Outcome, value: bytes | None) -> None:
    """The error of a single job quotes it, so that an erasure has to find that too."""
    reason = f"{value!r:.50} failed"
    first, end = outcome.job.offset, outcome.job.offset + 1
    last = ranges[-1] if ranges else None
    if last and (last.end_offset, last.type, last.retry_after_ms) == (
        first,
        outcome.kind,
        outcome.retry_after_ms,
    ):
        first, reason = Offset(ranges.pop().first_offset), "they failed"
    ranges.append(Acknowledgement(first, end, outcome.kind, outcome.retry_after_ms, reason))


class ShareWorker(CoroutineClient):
    """One member; see the module."""

    def __init__(
        self,
        *where: Any,  # noqa: ANN401
        machines: Sequence[BrokerMachine],
        topics: Sequence[str],
        jobs: Jobs,
        group: str = GROUP,
        fetch_records: Sequence[int] = FETCH_RECORDS,
        is_catching_up: Callable[[], bool] = lambda: False,
    ) -> None:
        super().__init__(*where)
        self._is_catching_up = is_catching_up
        self._group = group
        self._machines = machines
        self._topics = topics
        self._jobs = jobs
        self._epoch = ConsumerJoin.JOIN
        self._heartbeat_due_ms = 0
        self._assigned: list[tuple[Any, int]] = []
        self._connections: dict[int, _Connection] = {}
        self._pause_max_ms = self.world.between(10, 200)
        self._limits = AcquireLimits(
            max_wait_ms=FETCH_WAIT_MS,
            max_records=self.world.random.choice(fetch_records),
            max_bytes=FETCH_BYTES_MAX,
            is_strict=self.world.chance(1 / 2),
        )
        self._coordinator = Coordinator(
            self, lambda services: services.groups.coordinator_of(group)
        )

    async def live(self) -> None:
        while not self.ending:
            if self.world.now_ms >= self._heartbeat_due_ms:
                await self._heartbeat()
            led = self._partitions_by_leader()
            for broker in sorted(led.keys() | self._connections.keys()):
                await self._exchange(broker, led.get(broker, []))
            if not any(each.held for each in self._connections.values()):
                await self.wait(1, self._pause_max_ms)

    def die(self) -> None:
        """Be no more; brokers notice that the connections have ended."""
        super().die()
        for broker in list(self._connections):
            self._abandon(broker)

    async def _heartbeat(self) -> None:
        self.ask_metadata()
        request = ShareHeartbeat(
            group_id=self._group,
            member_id=self.name,
            member_epoch=self._epoch,
            subscribed_topic_names=self._topics,
        )
        answer = await self._coordinator.ask(lambda services: services.groups.submit(request))
        if isinstance(answer, ConsumerHeartbeatResult):
            self._epoch = answer.member_epoch
            self._heartbeat_due_ms = self.world.now_ms + HEARTBEAT_INTERVAL_MS
            if answer.assignment is not None:
                assignment = answer.assignment.items()
                self._assigned = [(topic, n) for topic, numbers in assignment for n in numbers]
        elif isinstance(answer, NO_MEMBER):
            self._epoch = ConsumerJoin.JOIN
        else:
            assert answer is None or isinstance(answer, RetriableError), answer

    def _partitions_by_leader(self) -> dict[int, list[TopicPartition]]:
        led: dict[int, list[TopicPartition]] = {}
        names = self._image.topic_names
        known = (TopicPartition(names[topic], n) for topic, n in self._assigned if topic in names)
        for partition in sorted(known):
            if (leader := self.leader_of(partition)) is not None:
                led.setdefault(leader, []).append(partition)
        return led

    async def _exchange(self, broker: int, wanted: Sequence[TopicPartition]) -> None:
        connection = self._connections.get(broker)
        if connection is None:
            process = self._machines[broker].process
            if process is None or not process.is_serving:
                return
            connection = _Connection(self.name, process, self._jobs, self._group)
            self._connections[broker] = connection
        elif not wanted and not connection.held:
            self._abandon(broker)
            return
        limits = self._limits
        if self._is_catching_up() and any(each.held for each in self._connections.values()):
            # A real worker asks all brokers at once, so an idle one does not delay its backlog.
            limits = replace(limits, max_wait_ms=0)
        outcomes = self._process(connection.held)
        answer = await self.ask(
            broker, Ask(lambda served: connection.exchange(served, outcomes, wanted, limits))
        )
        if isinstance(answer, dict):
            connection.held |= answer
            return
        assert not isinstance(answer, OttlaError) or isinstance(answer, RetriableError), answer
        self._abandon(broker)
        self.ask_metadata()

    def _process(self, held: dict[JobId, bool]) -> list[Outcome]:
        """Draw the outcomes of the records; those that are renewed stay in ``held``."""
        world, outcomes = self.world, []
        for job, exists in sorted(held.items()):
            (kind,) = world.random.choices(list(_OUTCOMES), list(_OUTCOMES.values()))
            kind = kind if exists else AcknowledgeType.GAP
            if kind is not AcknowledgeType.RENEW:
                del held[job]
            waits = kind is AcknowledgeType.RELEASE and world.chance(1 / 3)
            if kind is not None:
                outcomes.append(
                    Outcome(job, kind, world.between(*RETRY_AFTER_MS) if waits else None)
                )
        return outcomes

    def _abandon(self, broker: int) -> None:
        connection, world = self._connections.pop(broker), self.world
        if not world.chance(UNNOTICED_CLOSES):
            delay_ms = world.between(*CLOSED_WITHIN_MS)
            process = connection.process
            world.after(delay_ms, "closed", lambda: process.run("closed", connection.close))
