"""An operator who keeps creating backups with the production code, and restores each of them.

The operator's process stalls at random, so that anything can happen between two of its requests.
A backup may fail while there are faults; once they are over, one must succeed. Chunks have a few
hundred bytes, so that later backups reuse them. :mod:`simulation.checks.restored` has the
checks.

In a bucket, an object is sometimes lost, damaged or denied before the restore. Unless it is a
chunk, the restore must pass all checks; otherwise the next backup must.

``BackupSurvivesLoss``: a lost, damaged or denied object of a backup costs only its own records, and
pruning keeps the last complete backup.
"""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Executor, Future
from pathlib import Path
from typing import Any, ClassVar, Final

from ottla.common.runtime.directory_store import DirectoryStore
from ottla.controller.requests import CreateTopics, NewTopic, Request
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.calls import RetriedCalls
from ottla.tools.backup.capture import Capture
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.lease import Holder
from ottla.tools.backup.maintenance import Verification, prune
from ottla.tools.backup.manifest import Manifest
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import (
    DATA_DIRECTORY,
    FORMAT_FILE,
    BackupStore,
    manifest_name,
    spare_name,
)
from simulation.checks.checker import committed_values
from simulation.checks.restored import (
    KEEP_RECORDS,
    RESTORED_PREFIX,
    Beginning,
    RestoredCluster,
    Source,
)
from simulation.checks.watcher import REUSED_NAME
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore, StoreFaults
from simulation.workloads.changers import (
    Changer,
    Changes,
    Eraser,
    Mover,
    Relay,
    changed_topics,
)
from simulation.workloads.clients.admin_client import SimulatedAdmin
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.mistakes import Mistake, Writer
from simulation.workloads.queue_workload import QueueWorkload
from simulation.workloads.schedules import ScheduleWorkload
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

CHUNK_BYTES: Final = 400
RUNNING_MS: Final = (1, 60)
STALL_MAX_MS: Final = (0, 30, 150, 400)
DELAY_MAX_MS: Final = (0, 10, 40, 80)
"""Of the messages between the operator and the brokers."""
STORE_FAULTS: Final = StoreFaults(fails=0.03, loses_response=0.03, completes_late=0.03)
"""During a backup, in the half of the seeds that use a bucket."""
HARM_PROBABILITY: Final = 1 / 3
"""After a backup in a bucket."""


class AtOnce(Executor):
    """Threads that finish their work before the caller continues."""

    def __init__(self, _count: int, _name: str) -> None:
        """Start none."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:  # noqa: ANN401
        future: Future[Any] = Future()
        try:
            future.set_result(fn(*args, **kwargs))
        except OttlaError as error:
            future.set_exception(error)
        return future


class _UntimedCalls(RetriedCalls):
    """Calls whose result does not depend on the real clock."""

    def interrupt(self) -> None:
        """Set no deadline: no call hangs here, and all commands share one store."""


def _unreported(_records: int, _size_bytes: int) -> None:
    """Show no progress."""


class BackupOperator(CoroutineClient):
    """See the module."""

    restored_cluster = RestoredCluster
    restored_configs: ClassVar[Mapping[str, str]] = KEEP_RECORDS
    pauses_max_ms: Sequence[int] = (200, 700, 2_000)
    """Between two backups."""

    def __init__(
        self, site: Site, source: Source, capture: type[Capture], writer: Writer | None = None
    ) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._admin = SimulatedAdmin(site.network, self, site.brokers)
        self._source = source
        self._capture = capture
        seed = self.world.random.getrandbits(32)
        self._disk, self._bucket = SimulatedDisk(seed=seed), SimulatedStore(seed, self.world)
        self._store = BackupStore(
            self._bucket if seed % 2 else DirectoryStore(Path("/backups"), self._disk),
            calls=_UntimedCalls(AtOnce(1, "calls"), delays_s=(0, 0)),
            threads=AtOnce,
            chunk_bytes=CHUNK_BYTES,
        )
        self._stall_max_ms = self.world.random.choice(STALL_MAX_MS)
        site.network.slow_ms[self.number] = self.world.random.choice(DELAY_MAX_MS)
        self._restores_topic = self.world.chance(1 / 3)
        self._mistake = None if writer is None else Mistake(self, self._admin, source.plan, writer)
        self.restored_topic: str | None = None
        self.last_error: OttlaError | None = None

    async def live(self) -> None:
        pause_max_ms, is_last = self.world.random.choice(self.pauses_max_ms), False
        changes, avoids_erasing = self._source.changes, self.world.chance(1 / 2)
        self._stall_soon()
        while not is_last:
            await self.wait(1, 200 if self.ending else pause_max_ms)
            if changes.is_erasing and avoids_erasing:
                continue
            beginning, is_last = Beginning(self._source), self.ending
            self.note("begins a backup")
            changes.is_backing_up = True
            self._bucket.faults = StoreFaults() if is_last else STORE_FAULTS
            attempt = Attempt(self._store, Holder("operator", 1), self.clock, self._bucket.random)
            try:
                created = await self._capture(self._admin, attempt, _unreported).run(full=False)
            except OttlaError as error:
                self._failed("failed backups", error)
                is_last = False
                continue
            finally:
                changes.is_backing_up = False
                self._bucket.faults = StoreFaults()
            self.world.counts["backups"] += 1
            self.note(f"has created backup {self._store.numbers()[-1]}")
            self._bucket.denied.clear()
            self._prune(created.manifest)
            self._disk.crash()
            if created.manifest.gaps():
                self._failed("incomplete backups", BackupError(str(created.manifest.gaps())))
                is_last = False
                continue
            if not created.warnings and not is_last and self._loses_chunk(created.manifest):
                continue
            restored = self.restored_cluster(
                self._source, beginning, Selection(self._store, configs=self.restored_configs)
            )
            restored.check()
            if self._restores_topic and self.world.chance(1 / 2):
                self._restores_topic = False
                await self._restore_topic(restored.values)
            if self._mistake is not None and created.manifest.topic(REUSED_NAME) is not None:
                mistake, self._mistake = self._mistake, None
                selection = Selection(self._store, topic=REUSED_NAME, configs=KEEP_RECORDS)
                await mistake.make_and_repair(selection, self._failed)

    def _prune(self, newest: Manifest) -> None:
        complete = self._store.last_complete()
        try:
            prune(self._store, keep=1, since_ms=None, advance=_unreported)
        except BackupError as error:
            if not newest.gaps():  # or else the last complete one may have been harmed
                raise Violation("BackupSurvivesLoss", str(error)) from error
        if self._store.last_complete() != complete:
            raise Violation("BackupSurvivesLoss", "the last complete backup was pruned")

    def _loses_chunk(self, manifest: Manifest) -> bool:
        """Sometimes harm one object, and verify; return whether it had records."""
        bucket, random, number = self._bucket, self._bucket.random, manifest.number
        if self._store.is_directory or random.random() >= HARM_PROBABILITY:
            return False
        metadata, *chunks = (f"{DATA_DIRECTORY}/{file.name}" for file in manifest.files())
        others = (FORMAT_FILE, manifest_name(number), spare_name(number), metadata)
        name = random.choice([*others, *random.sample(chunks, min(len(chunks), len(others)))])
        bucket.complete_late_writes()
        harm = random.choice((bucket.lose, bucket.damage, bucket.deny))
        harm(name)
        self.world.counts["harmed backup objects"] += 1
        self.note(f"the store does {harm.__name__} {name}")
        verification = Verification(self._store, _unreported)
        verdict = verification.run([number])[number]
        verification.mark(self._store)
        if verdict.loses_records != (name in chunks):
            raise Violation("BackupSurvivesLoss", f"without {name}, the result is {verdict}")
        return verdict.loses_records

    def _failed(self, kind: str, error: OttlaError) -> None:
        self.last_error = error
        self.world.counts[kind] += 1
        self.world.note(self.name, "fails:", str(error))

    def _stall_soon(self) -> None:
        def stall() -> None:
            self.pause()
            self.world.after(self.world.between(0, self._stall_max_ms), "operator", go_on)

        def go_on() -> None:
            self.resume()
            self._stall_soon()

        if self._stall_max_ms and not self.ending:
            self.world.after(self.world.between(*RUNNING_MS), "operator", stall)

    async def _restore_topic(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Restore a topic into the source, and compare it with that of the restored cluster."""
        topic = self.world.random.choice(sorted({each.topic for each in values}))
        name, ledger = RESTORED_PREFIX + topic, self._source.plan.invariants.ledger
        selection = Selection(self._store, topic=topic, configs=self.restored_configs)
        (backup,) = selection.topics
        for number, partition in enumerate(backup.partitions):
            ledger(TopicPartition(name, number)).deleted(Offset(partition.start_offset))
        try:
            await restore_topic(self._admin, selection, name, advance=_unreported)
        except OttlaError as error:
            self._failed("failed restores", error)
            return
        self.world.counts["restored topics"] += 1
        self.restored_topic = name
        for number in range(len(backup.partitions)):
            found = committed_values(ledger(TopicPartition(name, number)).committed_batches)
            if found != (wanted := values[TopicPartition(topic, number)]):
                raise Violation("RestoredIsTheLog", f"{name}-{number} has {found}, not {wanted}")


class BackupWorkload:
    """Implements :class:`.ServiceWorkload`."""

    def __init__(
        self, plan: Plan, capture: type[Capture] = Capture, only: type[Changer] | None = None
    ) -> None:
        """For planted faults, ``only`` selects one kind of client, and scheduled records."""
        world = plan.world
        self._capture = capture
        self._kinds = [only] if only else [k for k in (Mover, Relay, Eraser) if world.chance(2 / 3)]
        self._has_mistake = not only and world.chance(1 / 2)
        self._plan = plan
        self._queue = QueueWorkload(plan) if not only and world.chance(1 / 2) else None
        self._schedule = ScheduleWorkload(plan) if only or world.chance(1 / 2) else None
        self._services = [each for each in (self._queue, self._schedule) if each is not None]
        self.topics: Sequence[NewTopic] = [t for each in self._services for t in each.topics]
        self.requests: Sequence[Request] = [
            CreateTopics(topics=tuple(changed_topics(plan))),
            *(request for each in self._services for request in each.requests),
        ]
        self._clients: list[CoroutineClient] = []

    def start(self, site: Site) -> None:
        plan, changes = self._plan, Changes()
        source = Source(plan, site.history, changes, self._queue, self._schedule)
        writer = Writer(site, plan) if self._has_mistake else None
        self._operator = BackupOperator(site, source, self._capture, writer)
        self._clients = [*(kind(site, plan, changes) for kind in self._kinds), self._operator]
        self._clients += [writer] if writer is not None else []
        for service in self._services:
            service.start(site)
        for client in self._clients:
            client.start()

    def end(self) -> None:
        for service in self._services:
            service.end()
        for client in self._clients:
            client.ending = True

    def missing(self) -> str | None:
        if not self._operator.has_ended:
            return f"no backup succeeds; the last error was: {self._operator.last_error}"
        busy = (f"{each.name} waits for a response" for each in self._clients if not each.has_ended)
        missing = (each.missing() for each in self._services)
        return next(busy, None) or next(filter(None, missing), None)

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        for service in self._services:
            service.check(values)

    def close(self) -> None:
        for service in self._services:
            service.close()
        for client in self._clients:
            client.die()
