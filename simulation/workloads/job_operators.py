"""Operators who cancel, advance and purge jobs at any broker, while the jobs' workloads run.

Like the workers, they note their requests on the broker. A request without a confirmed result may
have taken effect, and excuses the jobs that it names. A confirmed one accounts for exactly the
number of jobs that it returned.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from ottla.cluster.api.jobs import JobsService
from ottla.cluster.api.services import Services
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.errors import GroupIdNotFoundError, RetriableError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.jobs import DeliveryState, JobAction
from ottla.model.topic_names import SCHEDULED_RECORDS
from simulation.checks.jobs import JobId, Jobs, Moment
from simulation.checks.true_time import delivery_tolerance_ms
from simulation.machines.node import BrokerMachine
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.clients.share_workers import GROUP
from simulation.workloads.queue_workload import QueueWorkload
from simulation.workloads.schedules import ScheduleWorkload, Version
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation

PAUSE_MS: Final = (20, 300)
PURGE_CHANCE: Final = 1 / 10


@dataclass(slots=True)
class _Purges:
    """All purges of one partition, or of one target's scheduled records."""

    unconfirmed: int = 0
    count: int = 0
    ended_below: int = 0
    in_progress: list[Partition] = field(default_factory=list)

    @property
    def end_offset(self) -> int:
        """No purge saw a later end of the log."""
        return max([self.ended_below, *(each.high_watermark for each in self.in_progress)])

    def account_for(self, count: int) -> bool:
        return bool(self.unconfirmed) or count <= self.count


class _Operator(CoroutineClient):
    """Sends requests to the leaders of some partitions, as far as it knows them."""

    def __init__(
        self, site: Site, machines: Sequence[BrokerMachine], partitions: Sequence[TopicPartition]
    ) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._machines = machines
        self._partitions = partitions

    async def live(self) -> None:
        while not self.ending:
            self.ask_metadata()
            await self.wait(*PAUSE_MS)
            partition = self.world.random.choice(self._partitions)
            if (leader := self.leader_of(partition)) is not None:
                await self.ask(leader, Ask(partial(self._serve, leader, partition)))

    async def _serve(self, broker: int, partition: TopicPartition, services: Services) -> None:
        assert services.jobs is not None
        with suppress(RetriableError, GroupIdNotFoundError):
            await self.act(services.jobs, self._machines[broker], partition)

    async def act(self, service: JobsService, at: BrokerMachine, partition: TopicPartition) -> None:
        """Make one change; this runs on the broker."""
        raise NotImplementedError


class _QueueOperator(_Operator):
    def __init__(self, site: Site, plan: Plan, jobs: Jobs) -> None:
        super().__init__(site, plan.machines, partitions_of(plan.topics))
        self._jobs = jobs
        self.purges = {each: _Purges() for each in self._partitions}

    async def act(self, service: JobsService, at: BrokerMachine, partition: TopicPartition) -> None:
        world = self.world
        if world.chance(PURGE_CHANCE):
            await self._purge(service, at, partition)
            return
        state = world.random.choice(list(DeliveryState))
        if not (ranges := await service.list_jobs(GROUP, partition, state, 0, 10)):
            return
        chosen = world.random.choice(ranges)
        job = JobId(partition, Offset(world.between(chosen.first_offset, chosen.end_offset - 1)))
        if state is DeliveryState.RETRYING and world.chance(1 / 2):
            self._jobs.advancing(job)
            count = await service.change_jobs(GROUP, partition, JobAction.RUN_NOW, [job.offset])
            world.counts["advanced jobs"] += count
            return
        asked = self._moment(at, partition)
        self._jobs.cancelling(job)
        count = await service.change_jobs(GROUP, partition, JobAction.CANCEL, [job.offset])
        self._jobs.cancelled(job, asked=asked, took_effect=bool(count))

    async def _purge(
        self, service: JobsService, at: BrokerMachine, partition: TopicPartition
    ) -> None:
        purges, asked, process = self.purges[partition], self._moment(at, partition), at.process
        if process is None or (hosted := process.partition(partition)) is None:
            return
        delivery = process.broker.services.delivery
        assert isinstance(delivery, BrokerDeliveryService), "simulated brokers have no rules"
        shared = delivery.load(GROUP, partition)
        before = range(hosted.start_offset, shared.committed_end())
        purges.unconfirmed += 1
        purges.in_progress.append(hosted)
        try:
            count = await service.change_jobs(GROUP, partition, JobAction.PURGE, ())
        finally:
            purges.ended_below = purges.end_offset
            purges.in_progress.remove(hosted)
        purges.unconfirmed -= 1
        purges.count += count
        self.world.counts["purged jobs"] += count
        if (machine := shared.state.machine) is not None:
            kept = {
                offset
                for state in DeliveryState
                for each in machine.ranges(state, 0, len(before), wall_ahead_ms=0)
                for offset in range(each.first_offset, each.end_offset)
            }
            purged = (JobId(partition, Offset(offset)) for offset in before if offset not in kept)
            self._jobs.purged(purged, asked=asked)

    def _moment(self, at: BrokerMachine, partition: TopicPartition) -> Moment:
        hosted = None if at.process is None else at.process.partition(partition)
        leader = None if hosted is None else hosted.leadership
        return Moment(self.world.now_ms, -1 if leader is None else leader.leader_epoch)


class OperatedQueueWorkload(QueueWorkload):
    """A queue with an operator. Purged jobs are finished only if a purge has counted them."""

    _operator: _QueueOperator | None = None

    def start(self, site: Site) -> None:
        super().start(site)
        self._operator = _QueueOperator(site, self._plan, self.jobs)
        self._operator.start()

    def end(self) -> None:
        super().end()
        if self._operator is not None:
            self._operator.ending = True

    def close(self) -> None:
        super().close()
        if self._operator is not None:
            self._operator.die()

    def _unaccounted(self, unfinished: Collection[JobId]) -> Collection[JobId]:
        if self._operator is None or not unfinished:
            return unfinished
        purges = self._operator.purges[next(iter(unfinished)).partition]
        later = [job for job in unfinished if job.offset >= purges.end_offset]
        return later if purges.account_for(len(unfinished) - len(later)) else unfinished


def queue_with_or_without_operator(plan: Plan) -> QueueWorkload:
    """Return either kind: an unconfirmed purge would excuse the jobs that another bug has lost."""
    return (OperatedQueueWorkload if plan.world.chance(1 / 2) else QueueWorkload)(plan)


class _ScheduleOperator(_Operator):
    def __init__(self, site: Site, plan: Plan, workload: OperatedScheduleWorkload) -> None:
        super().__init__(site, plan.machines, [TopicPartition(SCHEDULED_RECORDS, 0)])
        self._workload = workload
        self._topic = workload.target
        self.purges = _Purges()
        self.cancels: dict[bytes, int] = {}
        """By value: the requests that may have cancelled it."""
        self.advanced: set[bytes] = set()
        """The values whose delivery at once was confirmed."""

    async def act(self, service: JobsService, at: BrokerMachine, partition: TopicPartition) -> None:
        del at, partition
        world = self.world
        if world.chance(PURGE_CHANCE):
            await self._purge(service)
            return
        if not (records := (await service.list_scheduled(self._topic, b"", 5)).records):
            return
        listed = world.random.choice(records)  # They are the next that are due.
        version = self._workload.versions()[listed.value or b""]
        change = partial(service.change_scheduled, self._topic, ids=[listed.schedule_id])
        if world.chance(1 / 2):
            version.due_ms = 0
            if (await change(JobAction.RUN_NOW, before_offset=0)).count:
                self.advanced.add(version.value)
                world.counts["advanced jobs"] += 1
            return
        self.cancels[version.value] = self.cancels.get(version.value, 0) + 1
        if (await change(JobAction.CANCEL, before_offset=0)).count:
            self._withdraw(version)
            world.counts["cancelled jobs"] += 1
        else:
            self.cancels[version.value] -= 1

    async def _purge(self, service: JobsService) -> None:
        accepted = self._workload.accepted()
        self.purges.unconfirmed += 1
        count = (await service.change_scheduled(self._topic, JobAction.PURGE, (), 0)).count
        self.purges.unconfirmed -= 1
        self.purges.count += count
        self.world.counts["purged jobs"] += count
        for value, version in self._workload.versions().items():
            if value in accepted and version.due_ms > self.clock.wall_ms():
                self._withdraw(version)

    def _withdraw(self, version: Version) -> None:
        version.is_withdrawn = not delivery_tolerance_ms(self.world)


class OperatedScheduleWorkload(ScheduleWorkload):
    """Scheduled records that only an operator cancels or advances."""

    target = "operated"
    replaces = False
    _operator: _ScheduleOperator | None = None

    def start(self, site: Site) -> None:
        super().start(site)
        self._operator = _ScheduleOperator(site, self._plan, self)
        self._operator.start()

    def end(self) -> None:
        super().end()
        if self._operator is not None:
            self._operator.ending = True

    def close(self) -> None:
        super().close()
        if self._operator is not None:
            self._operator.die()

    def _check_undelivered(self, versions: Mapping[bytes, Version]) -> None:
        if (operator := self._operator) is None:
            return
        if not self._plan.world.counts["clock jumps"]:
            super()._check_undelivered({v: versions[v] for v in versions if v in operator.advanced})
        lost = [value for value in versions if not operator.cancels.get(value)]
        if not operator.purges.account_for(len(lost)):
            what = f"{lost} were not delivered, and purges counted {operator.purges.count}"
            raise Violation("ScheduledIsDelivered", what)
