"""A queue whose jobs expire within seconds, and whose leaders are elected uncleanly.

Its workers are often absent, so a backlog outlives the retention. An election may lose jobs, and
give their offsets to others, so a job is known by its value.

====================  ==========================================================================
``UnfinishedIsKept``  retention on any replica deletes only jobs that were accepted or are dead
``Recovers``          every job that is in the final log, that retention deleted, or that was
                      acknowledged since the last unclean election, was accepted or has a dead
                      letter with its value; and retention deletes the finished jobs
====================  ==========================================================================
"""

from collections.abc import Iterable, Mapping
from itertools import count
from typing import Final

from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import AlterGroupConfigs, ConfigChanges, ElectLeaders
from ottla.model import queues
from ottla.model.administration import ConfigChange
from ottla.model.ids import NO_BROKER, Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType
from ottla.replication.leader import ACKS_ALL
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.invariants import CLEANUP_POLICY_KEY, MIN_INSYNC_KEY, UNCLEAN_KEY
from simulation.checks.jobs import JobId, Jobs, Moment
from simulation.checks.recovery import logs_of
from simulation.checks.true_time import may_have_stamped_ahead
from simulation.machines.network import Network
from simulation.workloads.clients.applications import Application, CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.share_workers import ShareWorker
from simulation.workloads.clients.values import values_of
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation, World

QUEUE: Final = "backlog"
JOBS: Final = TopicPartition(QUEUE, 0)
LOCK_MS: Final = 1_000
ATTEMPTS_MAX: Final = 3
RETENTION_MS: Final = (300, 2_000)
SHIFT_MS: Final = (500, 3_000)
"""How long the workers are present, or absent."""
PARTED_MS: Final = (2_000, 5_000)
ELECTION_INTERVAL_MS: Final = (5, 40)
LOST_JOBS_MAX: Final = 200
"""A replica that lacks this many is elected at once; one that lacks fewer, sooner or later."""


class _JobsByValue(Jobs):
    """Notes which values were accepted, and which may be dead."""

    def __init__(self, world: World) -> None:
        super().__init__(world, lock_ms=LOCK_MS, attempts_max=ATTEMPTS_MAX)
        self.started: set[bytes] = set()
        self.accepted: set[bytes] = set()
        self.may_be_dead: set[bytes] = set()
        self._values: dict[tuple[object, JobId], bytes] = {}

    def delivered(
        self, job_id: JobId, value: bytes | None, *, to: object, attempt: int, asked: Moment
    ) -> None:
        del asked
        if value is None:
            raise Violation("JobsAreCommitted", f"{job_id} was acquired without its record")
        self._values[to, job_id] = value
        self.started.add(value)
        if attempt == ATTEMPTS_MAX:
            self.may_be_dead.add(value)

    def acknowledging(self, job_id: JobId, kind: AcknowledgeType, *, by: object) -> None:
        if kind is AcknowledgeType.ACCEPT:
            self.accepted.add(self._values[by, job_id])
        elif kind is AcknowledgeType.REJECT:
            self.may_be_dead.add(self._values[by, job_id])

    def rejected(self, job_id: JobId, kind: AcknowledgeType) -> None:
        """The job has run all the same."""

    def confirmed(
        self, job_id: JobId, kind: AcknowledgeType, *, asked: Moment, retry_after_ms: int | None
    ) -> None:
        """An election may deliver it again."""


class _Sender(CoroutineClient):
    """Sends each job once, and now and then pauses until the queue may have expired."""

    acknowledged: dict[bytes, int]
    """Each job with a leader epoch that is not later than the one that wrote it."""

    async def live(self) -> None:
        numbers = count(1)
        while not self.ending:
            builder, now_ms = BatchBuilder(), self.clock.wall_ms()
            values = [b"%80d" % next(numbers) for _ in range(self.world.between(1, 4))]
            for value in values:
                builder.append(key=None, value=value, timestamp_ms=now_ms)
            known, leader = self._image.partition(JOBS), self.leader_of(JOBS)
            request = Produce(JOBS, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
            if known and leader is not None and isinstance(await self.ask(leader, request), int):
                self.acknowledged |= dict.fromkeys(values, known.leader_epoch)
            self.ask_metadata()
            await self.wait(*(SHIFT_MS if self.world.chance(1 / 40) else (20, 200)))


class BacklogWorkload:
    """Implements :class:`.ServiceWorkload`."""

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._world = world = plan.world
        self._jobs = _JobsByValue(world)
        self._expired: set[bytes] = set()
        self._acknowledged: dict[bytes, int] = {}
        self._clients: list[Application] = []
        self._is_over = False
        retention = {"retention.ms": str(world.between(*RETENTION_MS))}
        if world.chance(1 / 3):
            retention = {"retention.bytes": "1"}
        self._expires_by_time = "retention.ms" in retention
        topic = plan.new_topic(QUEUE, {**retention, UNCLEAN_KEY: "true"})
        configs = {**topic.configs, MIN_INSYNC_KEY: "1", CLEANUP_POLICY_KEY: "delete"}
        letters = queues.DEAD_LETTER_PREFIX + QUEUE
        self.topics = [
            replace(topic, partitions=1, replication_factor=world.between(2, 3), configs=configs),
            plan.new_topic(letters, {"errors.deadletterqueue.group.enable": "true"}),
        ]
        settings = {
            "share.auto.offset.reset": "earliest",
            "share.session.timeout.ms": 3_000,
            "share.heartbeat.interval.ms": 700,
            "share.record.lock.duration.ms": LOCK_MS,
            "share.delivery.count.limit": ATTEMPTS_MAX,
            queues.DEAD_LETTER_TOPIC: letters,
            queues.COPY_RECORD: "true",
            queues.KEEP_UNFINISHED: "true",
        }
        changes = tuple(ConfigChange(key=key, value=str(value)) for key, value in settings.items())
        self.requests = [AlterGroupConfigs(groups=(ConfigChanges(name=QUEUE, changes=changes),))]

    def start(self, site: Site) -> None:
        """Start a sender, workers in shifts, and an operator who elects replicas that lag."""
        world = self._world
        self._plan.invariants.ledger(JOBS).before_expiry = self._check_expiry

        def sender() -> _Sender:
            client = _Sender(world, site.network, next(site.numbers), site.brokers)
            client.acknowledged = self._acknowledged
            return client

        def worker() -> ShareWorker:
            return ShareWorker(
                world,
                site.network,
                next(site.numbers),
                site.brokers,
                machines=self._plan.machines,
                topics=[QUEUE],
                jobs=self._jobs,
                group=QUEUE,
            )

        def change_shift(working: Application | None) -> None:
            if working is None:
                working = Application(world, worker, is_safe=self._is_over)
                self._clients.append(working)
                working.start()
            elif not self._is_over:
                working.end()
                working = None
            world.after(world.between(*SHIFT_MS), "shift", lambda: change_shift(working))

        self._clients.append(Application(world, sender, is_safe=True))
        self._clients[0].start()
        change_shift(None)
        self._elect()
        self._delay_follower(site.network)

    def _delay_follower(self, network: Network) -> None:
        """Part a follower from its leader, so that it falls behind while it stays electable."""
        world, image = self._world, self._plan.invariants.image
        partition = image.partition(JOBS)
        assert partition is not None
        if self._is_over:
            return
        follower = world.random.choice(partition.replicas)
        ends = {(follower, partition.leader), (partition.leader, follower)}
        if follower == partition.leader or {image.controller_id, NO_BROKER} & set(min(ends)):
            world.after(ELECTION_INTERVAL_MS[1], "operator", lambda: self._delay_follower(network))
            return

        def heal() -> None:
            network.block_only(network.blocked - ends)
            world.after(world.between(*SHIFT_MS), "operator", lambda: self._delay_follower(network))

        world.note("nemesis", f"parts broker {follower} from the leader of {JOBS}")
        self._plan.invariants.demotions.allow((follower, partition.leader))
        network.block_only(network.blocked | ends)
        world.after(world.between(*PARTED_MS), "nemesis", heal)

    def _elect(self) -> None:
        """Elect a serving replica that lacks committed jobs, if there is one."""
        if self._is_over:
            return
        world, image = self._world, self._plan.invariants.image
        replicas = {
            machine.id: (machine.process, hosted)
            for machine in self._plan.machines
            if machine.process is not None and (hosted := machine.process.partition(JOBS))
        }
        committed = max((hosted.high_watermark for _, hosted in replicas.values()), default=0)
        for broker, (process, hosted) in replicas.items():
            lacking = committed - hosted.log.log_end_offset
            if (
                lacking >= world.between(1, LOST_JOBS_MAX)
                and process.is_serving
                and not image.brokers[broker].fenced
            ):
                world.counts["unclean elections"] += 1
                world.note("operator", f"elects broker {broker}, which lacks {lacking} of {JOBS}")
                process.submit(ElectLeaders(partitions=(JOBS,), unclean=True, leader=broker))
        world.after(world.between(*ELECTION_INTERVAL_MS), "operator", self._elect)

    def _check_expiry(self, values: Iterable[tuple[Offset, bytes]], where: str) -> None:
        for offset, value in values:
            if value not in self._jobs.accepted and value not in self._jobs.may_be_dead:
                what = f"retention deletes {JobId(JOBS, offset)} from {where}"
                raise Violation("UnfinishedIsKept", what)
            self._expired.add(value)
            self._world.counts["expired jobs"] += 1

    def end(self) -> None:
        """Stop sending and electing, and let the workers stay."""
        self._is_over = True
        self._clients[0].end()
        for application in self._clients:
            application.heal()

    def close(self) -> None:
        """Stop all clients."""
        for application in self._clients:
            application.close()

    def missing(self) -> str | None:
        """Name a job that is neither accepted nor a dead letter, or a replica that keeps jobs."""
        machines, counts = self._plan.machines, self._world.counts
        logs = logs_of(machines, JOBS)
        if not self._clients[0].has_ended:
            return "the sender of the backlog waits for a response"
        owed = self._expired.union(
            value
            for log in logs.values()
            for offset, value in committed_values(read_whole_log(log)).items()
            if offset >= log.log_start_offset
        )
        image = self._plan.invariants.image.partition(JOBS)
        assert image is not None
        owed.update(
            job for job, epoch in self._acknowledged.items() if epoch >= image.unclean_epoch
        )
        for partition in partitions_of(self.topics[1:]):
            for log in logs_of(machines, partition).values():
                letters = (each for batch in read_whole_log(log) for each in values_of(batch))
                owed.difference_update(value for _, value in letters)
        # A back-off that was stored by a broker whose clock was ahead ends after the simulation.
        may_wait = may_have_stamped_ahead(self._plan.world)
        if owed := owed - (self._jobs.started if may_wait else self._jobs.accepted):
            return f"job {int(min(owed))} of {JOBS} is neither accepted nor a dead letter"
        if self._expires_by_time and not counts["clock jumps"]:
            for broker, log in logs.items():
                if log.log_start_offset < log.log_end_offset:
                    return f"broker {broker} keeps the finished jobs of {log}"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """:meth:`missing` has checked everything."""
