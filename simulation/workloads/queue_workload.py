"""A share group that works through all topics of a seed, with a dead-letter topic.

So its partitions have whatever the other workloads cause: retention, deleted records, compaction
and aborted transactions. :mod:`simulation.checks.jobs` has the invariants.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.controller.requests import AlterGroupConfigs, ConfigChanges
from ottla.model.administration import ConfigChange
from ottla.model.ids import Offset, TopicPartition
from simulation.checks.archives import WholeLog
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.jobs import JobId, Jobs
from simulation.checks.recovery import logs_of
from simulation.workloads.clients.applications import Application
from simulation.workloads.clients.share_workers import FETCH_RECORDS, GROUP, ShareWorker
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site

DEAD_LETTERS: Final = "dlq.workers"
LOCK_MS: Final = (1_000, 1_500)


class QueueWorkload:
    """Implements :class:`.ServiceWorkload`."""

    fetch_records: Sequence[int] = FETCH_RECORDS

    def __init__(self, plan: Plan, *, jobs_type: type[Jobs] = Jobs) -> None:
        world = plan.world
        self._plan = plan
        self._partitions = partitions_of(plan.topics)
        lock_ms, attempts_max = world.between(*LOCK_MS), world.between(2, 4)
        self.jobs = jobs_type(world, lock_ms=lock_ms, attempts_max=attempts_max)
        self._workers: list[Application] = []
        self._is_over = False
        self.topics = [
            plan.new_topic(DEAD_LETTERS, {"errors.deadletterqueue.group.enable": "true"})
        ]
        settings = {
            "share.auto.offset.reset": "earliest",
            "share.isolation.level": "read_committed",
            "share.session.timeout.ms": 3_000,
            "share.heartbeat.interval.ms": 700,
            "share.record.lock.duration.ms": lock_ms,
            "share.delivery.count.limit": attempts_max,
            "share.partition.max.record.locks": world.random.choice((20, 2_000)),
            "share.retry.backoff.ms": world.random.choice((0, 100)),
            "errors.deadletterqueue.topic.name": DEAD_LETTERS,
            "errors.deadletterqueue.copy.record.enable": "true",
        }
        changes = tuple(ConfigChange(key=key, value=str(value)) for key, value in settings.items())
        self.requests = [AlterGroupConfigs(groups=(ConfigChanges(name=GROUP, changes=changes),))]

    def start(self, site: Site) -> None:
        """Start two or three workers."""

        def worker() -> ShareWorker:
            return ShareWorker(
                site.world,
                site.network,
                next(site.numbers),
                site.brokers,
                machines=self._plan.machines,
                topics=[topic.name for topic in self._plan.topics],
                jobs=self.jobs,
                fetch_records=self.fetch_records,
                is_catching_up=lambda: self._is_over,
            )

        self._workers = [Application(site.world, worker) for _ in range(site.world.between(2, 3))]
        for application in self._workers:
            application.start()

    def end(self) -> None:
        """Let the workers live, and finish the backlog."""
        self._is_over = True
        for application in self._workers:
            application.heal()

    def close(self) -> None:
        """Stop the workers."""
        for application in self._workers:
            application.close()

    def missing(self) -> str | None:
        """Name a record that is neither accepted nor a dead letter."""
        dead = self._dead_letters()
        for partition in self._partitions:
            log, ledger = self._log(partition), self._plan.invariants.ledger(partition)
            offsets = [
                offset
                for offset in committed_values(read_whole_log(log))
                if offset >= max(log.log_start_offset, ledger.low_watermark)
            ]
            if ledger.is_compacted:
                offsets = [Offset(record.offset) for record in ledger.table.values.values()]
            records = [JobId(partition, offset) for offset in offsets]
            for job in self._unaccounted(list(self.jobs.unfinished(records, dead))):
                return f"{job} is neither accepted nor a dead letter"
        return None

    def _unaccounted(self, unfinished: Collection[JobId]) -> Collection[JobId]:
        """Return those unfinished records of one partition that nothing else explains."""
        return unfinished

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Compare what was delivered, and the dead letters, with the logs."""
        starts = {each: self._log(each).log_start_offset for each in self._partitions}
        self.jobs.check(values, starts, self._dead_letters())

    def _log(self, partition: TopicPartition) -> WholeLog:
        """Return the replica from which the most was deleted."""
        logs = logs_of(self._plan.machines, partition).values()
        return max(logs, key=lambda log: log.log_start_offset)

    def _dead_letters(self) -> dict[JobId, bytes | None]:
        logs = map(self._log, partitions_of(self.topics))
        return dead_letters_in(batch for log in logs for batch in read_whole_log(log))


def dead_letters_in(batches: Iterable[RecordBatch]) -> dict[JobId, bytes | None]:
    """Return the values of dead letters by the records that they stand for."""
    dead = {}
    for batch in batches:
        for record in iterate_records(batch):
            headers = {
                key: (value or b"").decode(errors="replace") for key, value in record.headers
            }
            source = TopicPartition(
                headers["__dlq.errors.topic"], int(headers["__dlq.errors.partition"])
            )
            dead[JobId(source, Offset(int(headers["__dlq.errors.offset"])))] = record.value
    return dead
