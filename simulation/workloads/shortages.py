"""One topic fills all disks together, and one of the manual's remedies frees them.

The disks fill while the nemesis works. When it has ended and the producer is stuck, another
program's file takes a part of the reserve, and all brokers may lose power; also while the remedy
takes effect.

=======================  =========================================================================
``FullClusterServes``    all partitions have leaders, a new group joins and commits, jobs are
                         acknowledged, a transaction ends, and records are read
``FullClusterRecovers``  after the remedy, no disk is full and producers are served
``ReserveIsKept``        no write of a broker finds the disk without free space, although a large
                         topic may be due for compaction, or get more replicas
=======================  =========================================================================
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from ottla.cluster.api.services import Services
from ottla.common.record.builder import BatchBuilder
from ottla.controller.requests import (
    AlterTopicConfigs,
    CreateTopics,
    DeleteTopics,
    NewTopic,
    Reassign,
    Reassignment,
    Request,
)
from ottla.model import queues
from ottla.model.errors import RetriableError
from ottla.model.ids import NO_BROKER, Offset, TopicPartition
from ottla.model.limits import KIB, MIB
from simulation.checks.history import History
from simulation.checks.invariants import CLEANUP_POLICY_KEY, MIN_INSYNC_KEY
from simulation.checks.jobs import JobId, Jobs
from simulation.checks.transactions import Fate, Transaction
from simulation.faults.nemesis import DOWN_LONG_MS
from simulation.machines.watched import BULK
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Ask, Fetch
from simulation.workloads.clients.lifetime_clients import LONG_TIMEOUT_MS, SiteClient
from simulation.workloads.clients.members import Group, Member
from simulation.workloads.clients.share_workers import ShareWorker, worker_group
from simulation.workloads.clients.transactional_producer import TransactionalProducer
from simulation.workloads.service_workload import Plan, config_changes
from simulation.workloads.workload import Site
from simulation.world import LOOK_INTERVAL_MS, Violation

SHORTAGE_WEIGHTS: Final[Mapping[str, int]] = {
    "kill": 4,
    "power loss": 3,
    "crash": 2,
    "stop": 2,
    "pause": 1,
    "partition": 2,
    "slow disk": 1,
    "preferred leaders": 2,
}

FILLER: Final = TopicPartition(BULK, 0)
BALLAST: Final = TopicPartition(f"{BULK}-ballast", 0)
NOTES: Final = TopicPartition("notes", 0)
LETTERS: Final = queues.DEAD_LETTER_PREFIX + FILLER.topic
SAMPLERS: Final = "samplers"

DISK_BYTES: Final = 64 * MIB
RESERVE_BYTES: Final = 4 * MIB
FILLER_BYTES: Final = 4 * MIB
"""The space for records when the filler starts."""
BALLAST_BYTES: Final = 5 * MIB
"""More than the reserve."""
BALLAST_RECORDS: Final = 80
BALLAST_KEYS: Final = 76
"""Compaction has something to remove, and must copy nearly all."""
RECORD_BYTES: Final = 48 * KIB
INTRUSION_BYTES: Final = (256 * KIB, MIB)
"""What the other program adds to disks that have little more than their reserves."""
STUCK_MS: Final = 1_500
BACKGROUND_MS: Final = 6_000
"""Enough for compaction or a move to begin."""
REMEDY_BEGUN_MS: Final = (1, 4_000)
LOCK_MS: Final = 1_500
ATTEMPTS_MAX: Final = 4

FILLING_MAX_MS: Final = 60_000
SERVING_MAX_MS: Final = 30_000
REMEDY_MAX_MS: Final = 120_000

BALLASTS: Final = ("", "", "", "", "compaction", "move")
"""What happens to a large topic during the shortage, if there is one."""
REMEDIES: Final = (
    *("workers", "purge", "retention.bytes", "retention.ms", "deleted records"),
    *("deleted topic", "larger disk", "removed file"),
)


class _Sender(SiteClient):
    """Writes records of one size, without retries, until it has written ``limit`` of them."""

    def __init__(self, site: Site, partition: TopicPartition, size_bytes: int, limit: int) -> None:
        super().__init__(site)
        self._partition = partition
        self._size_bytes = size_bytes
        self._left = limit
        self._pause_max_ms = self.world.between(5, 80)
        self.acknowledged_ms = self.world.now_ms

    async def live(self) -> None:
        number = 0
        while self._left and not self.ending:
            builder, number = BatchBuilder(), number + 1
            value = b"%d:%d" % (self.number, number)
            builder.append(
                key=b"%d" % (number % BALLAST_KEYS),
                value=value,
                headers=(("padding", bytes(self._size_bytes)),),
                timestamp_ms=self.clock.wall_ms(),
            )
            answer = await self.append(self._partition, builder)
            if isinstance(answer, int):
                self._left, self.acknowledged_ms = self._left - 1, self.world.now_ms
                await self.wait(1, self._pause_max_ms)
            else:
                assert answer is None or isinstance(answer, RetriableError), answer
                await self.wait(100, 400)


class _OpenTransaction(SiteClient):
    """Writes a record, and commits it only when it is told to end."""

    is_open = False

    async def live(self) -> None:
        producer = TransactionalProducer(
            self, self.name, History(), second=self.world.chance(1 / 2), timeout_ms=LONG_TIMEOUT_MS
        )
        transaction = Transaction({NOTES: [producer.new_value()]})
        await producer.write(transaction, before_end=self._hold)
        assert transaction.fate is Fate.COMMITTED, transaction

    async def _hold(self) -> None:
        self.is_open = True
        while not self.ending:
            await self.wait(LOOK_INTERVAL_MS, LOOK_INTERVAL_MS)


class _Command(SiteClient):
    """Sends a request to the filler's leader until it succeeds."""

    def __init__(self, site: Site, request: Ask | Fetch) -> None:
        super().__init__(site)
        self._request = request

    async def live(self) -> None:
        async def send() -> object | None:
            self.ask_metadata()
            leader = self.leader_of(FILLER)
            return None if leader is None else await self.ask(leader, self._request)

        await self.insist(send)


class _Purger(SiteClient):
    """Purges the filler with the production client, until that succeeds."""

    async def live(self) -> None:
        admin = SimulatedAdmin(self._network, self, self._brokers)
        while True:
            with suppress(RetriableError):
                await admin.purge_queue(FILLER.topic)
                return
            await self.wait(100, 400)


class ShortageWorkload:
    """Implements :class:`.ServiceWorkload`; list it last."""

    topics: Sequence[NewTopic] = ()

    def __init__(
        self,
        plan: Plan,
        *,
        remedy: str | None = None,
        ballasts: Sequence[str] = BALLASTS,
        patience_ms: int = REMEDY_MAX_MS,
    ) -> None:
        """Use ``remedy``, or each in turn by the seed; it has ``patience_ms`` to take effect."""
        self._patience_ms = patience_ms
        self._plan = plan
        self._world = world = plan.world
        self._remedy = remedy or REMEDIES[world.seed % len(REMEDIES)]
        self._ballast = world.random.choice(ballasts)
        self._clients: list[CoroutineClient] = []
        self._jobs = {
            group: Jobs(world, lock_ms=LOCK_MS, attempts_max=ATTEMPTS_MAX)
            for group in (FILLER.topic, SAMPLERS)
        }
        for machine in plan.machines:
            machine.static_settings["log.disk.reserve.bytes"] = str(RESERVE_BYTES)
            machine.disk.capacity_bytes = machine.capacity_bytes = DISK_BYTES
        self.requests: Sequence[Request] = [
            CreateTopics(topics=tuple(self._topics())),
            *self._groups(),
        ]

    @property
    def _is_queue(self) -> bool:
        return self._remedy in {"workers", "purge"}

    def _topics(self) -> Iterable[NewTopic]:
        def topic(name: str, configs: Mapping[str, str], replicas: int = 3) -> NewTopic:
            in_sync = str(self._world.between(1, min(2, replicas)))
            configs = {**configs, MIN_INSYNC_KEY: in_sync, "file.delete.delay.ms": "1000"}
            return NewTopic(name, partitions=1, replication_factor=replicas, configs=configs)

        yield topic(FILLER.topic, {})
        yield topic(NOTES.topic, {})
        if self._is_queue:
            yield topic(LETTERS, queues.DEAD_LETTER_DEFAULTS)
        if self._ballast == "compaction":
            yield topic(BALLAST.topic, {CLEANUP_POLICY_KEY: "compact"})
        elif self._ballast == "move":
            yield topic(BALLAST.topic, {}, replicas=1)

    def _groups(self) -> Iterable[Request]:
        settings = {
            "share.record.lock.duration.ms": LOCK_MS,
            "share.delivery.count.limit": ATTEMPTS_MAX,
            "share.retry.backoff.ms": 100,
        }
        yield worker_group(SAMPLERS, settings)
        if self._is_queue:
            own = {queues.DEAD_LETTER_TOPIC: LETTERS, queues.COPY_RECORD: "true"}
            yield worker_group(FILLER.topic, {**settings, **own, queues.KEEP_UNFINISHED: "true"})

    # --- Filling ---

    def start(self, site: Site) -> None:
        """Write what must be there before the shortage, then leave little space, and fill that."""
        self._site = site
        self._plan.invariants.demotions.allow(each.id for each in self._plan.machines)
        self._transaction = self._run(_OpenTransaction(site))
        senders = [self._run(_Sender(site, NOTES, 10, limit=10))]
        if self._ballast:
            size_bytes = BALLAST_BYTES // BALLAST_RECORDS
            senders.append(self._run(_Sender(site, BALLAST, size_bytes, BALLAST_RECORDS)))
        self._await(
            "ClusterForms",
            SERVING_MAX_MS,
            lambda: None if self._transaction.is_open else "no transaction begins",
            lambda: next((f"{it.name} still writes" for it in senders if not it.has_ended), None),
        )
        self._world.run_until(self._world.now_ms + 500)  # Logs write their tails.
        for machine in self._plan.machines:
            machine.disk.foreign_bytes = machine.disk.free_bytes - RESERVE_BYTES - FILLER_BYTES
        if self._remedy == "workers":
            self._plan.invariants.ledger(FILLER).before_expiry = self._check_finished
        self._filler = self._run(_Sender(site, FILLER, RECORD_BYTES, limit=-1))
        self._watch_reserves()

    def _run[Client: CoroutineClient](self, client: Client) -> Client:
        self._clients.append(client)
        client.start()
        return client

    def _await(self, invariant: str, duration_ms: int, *missing: Callable[[], str | None]) -> None:
        self._world.run_until_nothing(
            lambda: next(filter(None, (each() for each in missing)), None), duration_ms, invariant
        )

    def _watch_reserves(self) -> None:
        for machine in self._plan.machines:
            if path := machine.disk.exhausted_by:
                raise Violation("ReserveIsKept", f"broker {machine.id} fills its disk with {path}")
        self._world.after(LOOK_INTERVAL_MS, "reserves", self._watch_reserves)

    def _check_finished(self, values: Iterable[tuple[Offset, bytes]], where: str) -> None:
        for offset, _ in values:
            job = self._jobs[FILLER.topic].of(JobId(FILLER, offset))
            if not job.accepts and not job.may_be_dead:
                raise Violation("NothingGoesEarly", f"{where} loses the unfinished job {offset}")

    def _what_has_space(self) -> str | None:
        for machine in self._plan.machines:
            if machine.disk.free_bytes > RESERVE_BYTES + INTRUSION_BYTES[0]:
                return f"broker {machine.id} has {machine.disk.free_bytes} bytes free"
        is_stuck = self._world.now_ms - self._filler.acknowledged_ms > STUCK_MS
        return None if is_stuck else "the filler is still served"

    # --- The shortage ---

    def end(self) -> None:
        """Go through the shortage and its remedy; then give all disks ample space."""
        world, machines = self._world, self._plan.machines
        self._await("ProvesEnough", FILLING_MAX_MS, self._what_has_space)
        world.counts["full clusters"] += 1
        intrusion_bytes = world.between(*INTRUSION_BYTES)
        world.note("nemesis", f"takes {intrusion_bytes} bytes of all full disks")
        for machine in machines:
            machine.disk.foreign_bytes += intrusion_bytes
        if world.chance(1 / 2):
            self._cut_power()
        world.run_until(world.now_ms + world.between(*DOWN_LONG_MS))
        self._await("FullClusterServes", SERVING_MAX_MS, self._what_has_no_leader)
        self._start_background_writer()
        probes = self._start_probes()
        self._await("FullClusterServes", min(SERVING_MAX_MS, self._patience_ms), *probes)
        self._filler.die()
        self._apply_remedy()
        if world.chance(1 / 3):
            world.run_until(world.now_ms + world.between(*REMEDY_BEGUN_MS))
            self._cut_power()
        self._await_space()
        for machine in machines:
            machine.disk.foreign_bytes = 0

    def _cut_power(self) -> None:
        """The nemesis, which has ended, starts all brokers again."""
        self._world.counts["kills"] += 1
        self._world.note("nemesis", "cuts the power of all")
        for machine in self._plan.machines:
            if machine.process is not None:
                machine.kill(power=True)

    def _what_has_no_leader(self) -> str | None:
        image = self._plan.invariants.image
        for name, topic in image.topics.items():
            for number, partition in enumerate(topic.partitions):
                process = self._plan.machines[partition.leader].process
                replica = None
                if partition.leader != NO_BROKER and process is not None and process.is_serving:
                    replica = process.partition(TopicPartition(name, number))
                if replica is None or not replica.is_leader:
                    return f"{name}-{number} has no leader"
        return None

    def _start_background_writer(self) -> None:
        if self._ballast == "compaction":
            lag = config_changes(BALLAST.topic, {"max.compaction.lag.ms": 1_000})
            self._submit(AlterTopicConfigs(topics=lag))
        elif self._ballast == "move":
            image = self._plan.invariants.ledger(BALLAST).image
            assert image is not None
            other = self._plan.machines[image.leader - 1].id
            move = Reassignment(topic_partition=BALLAST, replicas=(other,))
            self._submit(Reassign(partitions=(move,)))
        if self._ballast:
            self._world.run_until(self._world.now_ms + BACKGROUND_MS)

    def _start_probes(self) -> Sequence[Callable[[], str | None]]:
        """Start clients that need no space for records; return what says whether they are done."""
        site, group = self._site, Group("latecomers", [NOTES])
        where = (site.world, site.network, next(site.numbers), site.brokers)
        self._run(Member(*where, group=group, pause_max_ms=500))
        self._start_worker(SAMPLERS, NOTES)
        self._transaction.ending = True
        reader = self._run(_Command(site, Fetch(FILLER, Offset(0))))
        ledger, jobs = self._plan.invariants.ledger(NOTES), self._jobs[SAMPLERS]

        def unacknowledged() -> str | None:
            ids = (JobId(NOTES, Offset(offset)) for offset in range(ledger.committed_end))
            return None if any(jobs.of(each).finished for each in ids) else "no job is acknowledged"

        def open_transaction() -> str | None:
            has_marker = any(batch.header.is_control for batch in ledger.committed_batches)
            return None if has_marker and self._transaction.has_ended else "no transaction ends"

        return (
            lambda: None if reader.has_ended else "no record is read",
            lambda: None if group.committed_to(NOTES) else "a new group does not join and commit",
            unacknowledged,
            open_transaction,
        )

    def _start_worker(self, group: str, partition: TopicPartition) -> None:
        site = self._site
        where = (site.world, site.network, next(site.numbers), site.brokers)
        machines, jobs = self._plan.machines, self._jobs[group]
        self._run(
            ShareWorker(*where, machines=machines, topics=[partition.topic], jobs=jobs, group=group)
        )

    # --- The remedy ---

    def _submit(self, request: Request) -> None:
        self._world.note("operator", f"requests {request}")
        answers: list[object] = []

        def submit() -> None:
            process = self._world.random.choice(self._plan.machines).process
            assert process is not None
            process.submit(request, answered)

        def answered(answer: object) -> None:
            if isinstance(answer, RetriableError):
                self._world.after(LOOK_INTERVAL_MS, "operator", submit)
            else:
                answers.append(answer)

        submit()
        self._await("FullClusterServes", SERVING_MAX_MS, lambda: None if answers else str(request))

    def _apply_remedy(self) -> None:
        remedy, machines = self._remedy, self._plan.machines
        self._world.note("operator", f"chooses the remedy: {remedy}")
        match remedy:
            case "workers":
                for _ in range(2):
                    self._start_worker(FILLER.topic, FILLER)
            case "purge":
                self._run(_Purger(self._site))
            case "retention.bytes" | "retention.ms":
                limit = {str(remedy): FILLER_BYTES // 8 if remedy == "retention.bytes" else 1_000}
                self._submit(AlterTopicConfigs(topics=config_changes(FILLER.topic, limit)))
            case "deleted records":
                ledger = self._plan.invariants.ledger(FILLER)
                offset = Offset(ledger.committed_end - self._world.random.choice((0, 10)))
                ledger.deleted(offset)
                self._run(_Command(self._site, Ask(partial(_delete_before, offset))))
            case "deleted topic":
                self._submit(DeleteTopics(names=(FILLER.topic,)))
            case "larger disk":
                for machine in machines:
                    machine.capacity_bytes += FILLER_BYTES
                    machine.disk.capacity_bytes = machine.capacity_bytes
            case _:
                for machine in machines:
                    machine.disk.foreign_bytes -= FILLER_BYTES

    def _await_space(self) -> None:
        machines, ledger = self._plan.machines, self._plan.invariants.ledger(NOTES)
        sender, remedy = self._run(_Sender(self._site, NOTES, 10, limit=3)), self._remedy

        def unwritable() -> str | None:
            assert ledger.image is not None
            for machine in machines:
                if (free_bytes := machine.disk.free_bytes) < RESERVE_BYTES:
                    return f"after the remedy '{remedy}', broker {machine.id} has {free_bytes} free"
            if not sender.has_ended or len(ledger.image.in_sync_replicas) < len(machines):
                return f"after the remedy '{remedy}', not all replicas of {NOTES} take records"
            return None

        self._await("FullClusterRecovers", self._patience_ms, unwritable)

    def missing(self) -> str | None:
        """:meth:`end` has waited for everything."""

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """The other invariants have watched its topics."""

    def close(self) -> None:
        for client in self._clients:
            client.die()


async def _delete_before(offset: Offset, services: Services) -> object:
    (result,) = await services.offsets.delete_records([(FILLER, offset)], timeout_ms=1_000)
    return result
