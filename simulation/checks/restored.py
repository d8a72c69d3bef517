"""Restores a backup to a new simulated cluster, starts it, and checks it against the source.

===========================  =====================================================================
``BackupHasAcknowledged``    it has every topic and record that was committed before it began,
                             unless that was deleted
``RestoredIsTheLog``         a restored log is a range of the source's; if compacted, it has the
                             values that the source had at its end offset
``ErasedStaysErased``        it lacks what was deleted or compacted away before it began
``RestoredTransactions``     a transaction is whole or absent, and whole if it was committed
                             before the backup began or before a result of it
``MovedIsRestored``          a record that moved to another log is in one of the two
``RestoredOffsetIsNotAhead`` the results of what a group has committed are there
``RestoredJobIsKept``        every job was finished, is a dead letter, or is delivered; one that was
                             finished before the backup began is not delivered again
``RestoredScheduleIsKept``   a scheduled record is in its topic, or is delivered to it
===========================  =====================================================================
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Final

from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.coordinator.requests import FetchOffsets
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS, INTERNAL_TOPICS, TRANSACTION_STATE
from ottla.storage.log.log import PartitionLog
from ottla.tools.backup.manifest import PartitionBackup
from ottla.tools.backup.metadata import Layout
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.selection import Selection
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.history import History
from simulation.checks.jobs import JobId, Jobs
from simulation.checks.ledger import Ledger
from simulation.checks.recovery import logs_of
from simulation.checks.table import Table
from simulation.checks.transactions import Fate, Transaction
from simulation.checks.watcher import REUSED_NAME, passive_watcher
from simulation.machines.machine import Machinery
from simulation.machines.network import Network
from simulation.machines.node import DATA, BrokerMachine
from simulation.workloads import schedules
from simulation.workloads.changers import LEDGER, RELAY_GROUP, RESULTS, Changes
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.mirror_source import COPY_PREFIX
from simulation.workloads.clients.share_workers import ShareWorker
from simulation.workloads.queue_workload import DEAD_LETTERS, QueueWorkload, dead_letters_in
from simulation.workloads.schedules import ScheduleWorkload
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.world import Violation, World

KEEP_RECORDS: Final = {"retention.ms": "-1"}

RESTORED_PREFIX: Final = "restored-"
"""The prefix of topics restored into the source. A backup lacks them until they are complete."""

LATER_MS: Final = 2 * 86_400_000
"""When the restored cluster starts: after every due time, on any clock of the source."""

WAIT_MAX_MS: Final = 15_000
NEVER_MS: Final = 1 << 30

_BROKER: Final = BrokerId(0)


@dataclass(frozen=True, slots=True)
class Source:
    """The cluster that is backed up, and the histories of its clients."""

    plan: Plan
    history: History
    changes: Changes
    queue: QueueWorkload | None
    schedule: ScheduleWorkload | None

    def transactions(self) -> list[Transaction]:
        """Return the transactions of all clients."""
        return [*self.history.transactions, *self.changes.history.transactions]


class Beginning:
    """What had been acknowledged when a backup began."""

    def __init__(self, source: Source) -> None:
        invariants = source.plan.invariants
        self.at_ms: Final = source.plan.world.now_ms
        self.offsets: Final = {
            partition: range(ledger.low_watermark, ledger.committed_end)
            for partition, ledger in invariants.ledgers.items()
            if invariants.image.partition(partition) is not None
        }
        self.committed: Final = {
            each for each in source.transactions() if each.fate is Fate.COMMITTED
        }
        self.erased: Final = {each: _erased(source.plan, each) for each in self.offsets}
        """The offsets of the records that compaction had removed from all replicas."""
        self.scheduled: Final = source.schedule.accepted() if source.schedule else set()


def _erased(plan: Plan, partition: TopicPartition) -> set[int]:
    ledger = plan.invariants.ledger(partition)
    if not ledger.is_compacted or partition.topic in INTERNAL_TOPICS or _has_hurt_disk(plan):
        return set()
    logs = logs_of(plan.machines, partition)
    if ledger.image is None or not logs.keys() >= set(ledger.image.replicas):
        return set()
    present = (batch for log in logs.values() for batch in read_whole_log(log))
    return _offsets_in(ledger.committed_batches) - _offsets_in(present)


def _has_hurt_disk(plan: Plan) -> bool:
    return any(each.has_wrong_files or each.disk_was_hurt for each in plan.machines)


def _offsets_in(batches: Iterable[RecordBatch]) -> set[int]:
    data = (batch for batch in batches if not batch.header.is_control)
    return {record.offset for batch in data for record in iterate_records(batch)}


class _OffsetReader(CoroutineClient):
    offset = 0

    async def live(self) -> None:
        request = FetchOffsets(group_id=RELAY_GROUP, partitions=[LEDGER])
        coordinator = Coordinator(self, lambda served: served.groups.coordinator_of(RELAY_GROUP))
        found: Any = await self.insist(
            lambda: coordinator.ask(lambda served: served.groups.submit(request))
        )
        self.offset = max(0, found[0].offset)


class RestoredCluster:
    """One broker in a world of its own, so that no time passes for the source."""

    def __init__(self, source: Source, beginning: Beginning, selection: Selection) -> None:
        self._source = source
        self._beginning = beginning
        self._selection = selection
        self._ledgers = source.plan.invariants.ledgers
        self._world = World(source.plan.world.random.getrandbits(32))
        self._network = Network(self._world)
        self._restored: dict[TopicPartition, tuple[Offset, list[RecordBatch]]] = {}
        """The start offset and the batches of each log, before the broker has written to it."""
        settings = source.plan.machines[0].settings
        self._machine = BrokerMachine(
            self._world,
            self._network,
            _BROKER,
            settings=replace(
                settings, voters=frozenset({_BROKER}), compaction_backoff_ms=NEVER_MS, archives=None
            ),
            machinery=Machinery(),
            watcher=passive_watcher(log_opened=self._note_log),
        )
        self._machine.wall_offset_ms = LATER_MS
        self._clients: list[CoroutineClient] = []
        self.values: dict[TopicPartition, Mapping[Offset, bytes]] = {}
        """The committed values that were restored."""
        self._ever: dict[TopicPartition, Mapping[Offset, bytes]] = {}
        """The restored values, together with those that deletion or compaction had removed."""

    def check(self) -> None:
        """Raise :exc:`Violation` unless the backup is a consistent cut."""
        with closing(self):
            self._start()
            for topic in self._selection.manifest.topics:
                for number, backup in enumerate(
                    topic.partitions if topic.name != REUSED_NAME else ()
                ):
                    self._check_log(self._ledgers[TopicPartition(topic.name, number)], backup)
            self._check_acknowledged()
            self._check_transactions()
            self._check_moves()
            self._check_services()

    def close(self) -> None:
        """Leave nothing behind that runs."""
        for client in self._clients:
            client.die()
        if self._machine.process is not None:
            self._machine.kill(power=True)

    def _note_log(self, _: BrokerId, partition: TopicPartition, log: PartitionLog) -> None:
        self._restored[partition] = log.log_start_offset, read_whole_log(log)

    def _start(self) -> None:
        machine = self._machine
        restore_cluster(
            self._selection,
            Layout(frozenset({_BROKER}), frozenset({_BROKER})),
            {_BROKER: DATA},
            file_system=machine.disk,
            now_ms=self._selection.manifest.time_ms,
            advance=lambda *_: None,
        )
        machine.disk.crash()
        machine.start()
        self._wait(
            lambda: None if machine.process and machine.process.is_serving else "it does not serve",
            "RestoredIsTheLog",
        )

    def _wait(self, missing: Callable[[], str | None], invariant: str) -> None:
        self._world.run_until_nothing(missing, WAIT_MAX_MS, invariant)

    # --- Logs ---

    def _check_log(self, ledger: Ledger, backup: PartitionBackup) -> None:
        partition, end_offset = ledger.topic_partition, backup.end_offset
        start_offset, restored = self._restored[partition]
        if end_offset > ledger.committed_end or start_offset != backup.start_offset:
            raise Violation("RestoredIsTheLog", f"{partition} from {start_offset} is {backup}")
        # A restore may abort transactions; whether it does so in all logs is checked later.
        markers = {each.header.base_offset: each for each in restored if each.header.is_control}
        expected = [
            markers.pop(each.header.base_offset, each)
            for each in ledger.committed_batches
            if each.header.base_offset < end_offset
        ]
        expected += markers.values()
        if partition.topic not in INTERNAL_TOPICS:
            self._ever[partition] = committed_values(expected)
            self.values[partition] = _from(start_offset, committed_values(restored))
        if ledger.is_compacted or partition.topic in INTERNAL_TOPICS:
            found, kept = (
                Table(each for each in log if each.header.next_offset > start_offset)
                for log in (restored, expected)
            )
            if difference := found.difference(kept):
                raise Violation("RestoredIsTheLog", f"in {partition}, {difference}")
        elif self.values[partition] != (wanted := _from(start_offset, self._ever[partition])):
            what = f"{partition} has {self.values[partition]}, and not {wanted}"
            raise Violation("RestoredIsTheLog", what)

    def _check_acknowledged(self) -> None:
        image = self._source.plan.invariants.image
        for partition, then in self._beginning.offsets.items():
            ledger, topic = (
                self._ledgers[partition],
                self._selection.manifest.topic(partition.topic),
            )
            if partition.topic == TRANSACTION_STATE or partition.topic.startswith(RESTORED_PREFIX):
                continue
            if topic is None or partition.partition >= len(topic.partitions):
                if image.partition(partition) is not None:
                    raise Violation("BackupHasAcknowledged", f"it lacks {partition}")
                continue
            backup = topic.partitions[partition.partition]
            what = f"{partition} had {then}, and has {backup.start_offset} to {backup.end_offset}"
            is_rewritten = partition.topic == CONSUMER_OFFSETS
            if backup.end_offset < then.stop or (
                backup.start_offset > ledger.deleted_to and not is_rewritten
            ):
                raise Violation("BackupHasAcknowledged", what)
            # A broker whose files were replaced by older ones knows nothing of a deletion.
            if backup.start_offset < min(then.start, ledger.low_watermark):
                raise Violation("ErasedStaysErased", what)
            revived = self._beginning.erased[partition] & _offsets_in(self._restored[partition][1])
            if revived and not _has_hurt_disk(self._source.plan):
                raise Violation("ErasedStaysErased", f"{partition} has offsets {sorted(revived)}")

    def _check_transactions(self) -> None:
        image, ever = self._source.plan.invariants.image, _all(self._ever)
        deleted = {each.topic for each in self._ledgers if each.topic not in image.topics}
        for transaction in self._source.transactions():
            wanted = [
                value
                for partition, values in transaction.values.items()
                if partition in self._ever or partition.topic not in deleted
                for value in values
            ]
            found = [value for value in wanted if value in ever]
            if found != wanted and (found or transaction in self._beginning.committed):
                raise Violation("RestoredTransactions", f"of {wanted}, it has {found}")
            for partition, offset in transaction.processes if found else ():
                if offset not in self._ever[partition]:
                    what = f"it has {found}, but not their input {partition}@{offset}"
                    raise Violation("RestoredTransactions", what)

    def _check_moves(self) -> None:
        values = _all(self.values)
        committed = {
            value
            for transaction in self._beginning.committed
            for some in transaction.values.values()
            for value in some
        }
        for move in self._source.changes.moves:
            lost = [each for each in move.deleted if each in committed and each not in values]
            if lost and move.replacement not in values:
                raise Violation(
                    "MovedIsRestored", f"it has neither {lost} nor {move.replacement!r}"
                )

    # --- What the running cluster does with them ---

    def _check_services(self) -> None:
        source = self._source
        if self._selection.manifest.topic(CONSUMER_OFFSETS) is not None:
            reader = _OffsetReader(self._world, self._network, 0, [_BROKER])
            self._run(reader)
            self._wait(lambda: None if reader.has_ended else "no coordinator", "RestoredIsTheLog")
            results = source.changes.results[: reader.offset]
            self._wait(lambda: self._lacks(RESULTS.topic, results), "RestoredOffsetIsNotAhead")
            if source.queue is not None:
                self._check_jobs(source.queue.jobs)
        if source.schedule is not None:
            due = sorted(self._beginning.scheduled & source.schedule.accepted())
            self._wait(lambda: self._lacks(schedules.TARGET, due), "RestoredScheduleIsKept")

    def _run(self, client: CoroutineClient) -> None:
        self._clients.append(client)
        client.start()

    def _batches(self, topic: str) -> Iterator[list[RecordBatch]]:
        process = self._machine.process
        assert process is not None
        for name, partition in process.broker.wired.replicas.partitions.items():
            if name.topic == topic:
                yield read_whole_log(partition.log)

    def _lacks(self, topic: str, wanted: Sequence[bytes]) -> str | None:
        found = {value for log in self._batches(topic) for value in committed_values(log).values()}
        return next((f"{topic} lacks {each!r}" for each in wanted if each not in found), None)

    def _check_jobs(self, before: Jobs) -> None:
        topics = self._source.plan.topics
        after = Jobs(self._world, lock_ms=0, attempts_max=NEVER_MS)
        waiting = [
            job
            for partition in partitions_of(topics)
            for job in self._jobs_in(partition)
            if not before.of(job).accepts
        ]

        def missing() -> str | None:
            dead = dead_letters_in(batch for log in self._batches(DEAD_LETTERS) for batch in log)
            lost = (job for job in waiting if job not in dead and after.of(job).value is None)
            return next((f"{job} is neither delivered nor a dead letter" for job in lost), None)

        worker = ShareWorker(
            *(self._world, self._network, 1, [_BROKER]),
            machines=[self._machine],
            topics=[topic.name for topic in topics],
            jobs=after,
        )
        self._run(worker)
        self._wait(missing, "RestoredJobIsKept")
        for partition in partitions_of(topics):
            for job in self._jobs_in(partition):
                finished = before.of(job).finished
                if finished and finished.at_ms < self._beginning.at_ms and after.of(job).value:
                    raise Violation("RestoredJobIsKept", f"{job} is delivered again")

    def _jobs_in(self, partition: TopicPartition) -> list[JobId]:
        ledger = self._ledgers[partition]
        offsets: Collection[int] = self.values[partition]
        if ledger.is_compacted:
            offsets = [each.offset for each in Table(self._restored[partition][1]).values.values()]
        return [JobId(partition, Offset(each)) for each in offsets if each >= ledger.deleted_to]


def _from(start_offset: int, values: Mapping[Offset, bytes]) -> dict[Offset, bytes]:
    return {offset: value for offset, value in values.items() if offset >= start_offset}


def _all(logs: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> set[bytes]:
    """Return the values of all logs, except those that are copies."""
    return {
        value
        for partition, values in logs.items()
        if partition.topic != DEAD_LETTERS
        if not partition.topic.startswith((RESTORED_PREFIX, COPY_PREFIX))
        for value in values.values()
    }
