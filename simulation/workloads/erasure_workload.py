"""Erasures beside transactions, compaction, a queue, scheduled records, keys and backups.

:mod:`simulation.checks.erasures` has the invariants, and :mod:`.erasure_backups` and
:mod:`.erasure_namesakes` those of restores.
The workload adds ``ErasureIsDone``: after the faults, every erasure is reported as done.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from ottla.common.record.records import Record
from ottla.controller.requests import CreateTopics, NewTopic, Request
from ottla.model.ids import Offset, TopicPartition
from ottla.storage.journal.journal import UNREADABLE_DIRECTORY
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.erasures import Erasures, records_in, value_of
from simulation.checks.invariants import CLEANUP_POLICY_KEY
from simulation.checks.jobs import JobId, Jobs, Moment
from simulation.checks.recovery import logs_of
from simulation.checks.restored import Source
from simulation.checks.table import Table
from simulation.machines.node import DATA
from simulation.workloads.changers import Changes
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.erasure_clients import (
    EVENTS,
    PROFILES,
    Auditor,
    Reader,
    Requester,
    TransactionWriter,
    Writer,
)
from simulation.workloads.clients.key_clients import SimulatedKeys
from simulation.workloads.erasure_backups import ErasureBackups
from simulation.workloads.erasure_namesakes import NamesakeBackups
from simulation.workloads.queue_workload import QueueWorkload
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation, World

DONE_MAX_MS: Final = 60_000
"""After recovery. It covers a sweep of the archive, and the retries of a broker that backs off."""
LAST_STEP_MAX_MS: Final = 30_000


def _profile_settings(world: World) -> dict[str, str]:
    if world.chance(1 / 4):
        return {"key.index": "true", CLEANUP_POLICY_KEY: "delete"}
    return {
        "key.index": "true",
        CLEANUP_POLICY_KEY: "compact",
        "delete.retention.ms": world.random.choice(("0", "1000", "100000")),
        "min.cleanable.dirty.ratio": world.random.choice(("0.01", "0.5")),
    }


class _JudgedJobs(Jobs):
    judge: Erasures

    def delivered(self, job_id: JobId, value: bytes | None, *, asked: Moment, **rest: Any) -> None:  # noqa: ANN401
        self.judge.served(job_id.partition, job_id.offset, value, asked_ms=asked.at_ms)
        super().delivered(job_id, value, asked=asked, **rest)


class _LastReader(Reader):
    """Reads every partition from its start, and every key."""

    async def live(self) -> None:
        self.ending = True
        for partition in self._partitions:
            offset, ledger = Offset(0), self._plan.invariants.ledger(partition)
            while offset < ledger.committed_end:
                offset = await self.fetch(partition, offset) or offset
                await self.wait(1, 20)
        await self._check_keys()

    async def _check_keys(self) -> None:
        current: dict[bytes | None, Record] = {}
        for partition in (each for each in self._partitions if each.topic == PROFILES):
            log = next(iter(logs_of(self._plan.machines, partition).values()))
            current |= Table(read_whole_log(log)).values
        names = sorted({each.key for each in self._judge.sent.values()})
        async with SimulatedKeys(PROFILES, self, self._network) as keys:
            found = await keys.get_many(names)
            listed = {each async for each in keys.iter_keys()}
        for name, record in zip(names, found, strict=True):
            wanted = current.get(name)
            if (record and record.value) != (wanted and wanted.value):
                raise Violation("OthersAreUnchanged", f"{name!r} has {record}, and not {wanted}")
        if wrong := listed ^ current.keys():
            raise Violation("ErasedIsNotServed", f"the list of keys differs in {wrong}")


class ErasureWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    """Its topics are not listed, because their replicas differ."""

    def __init__(
        self,
        plan: Plan,
        *,
        backups: Sequence[type[ErasureBackups] | None] = (None, ErasureBackups, NamesakeBackups),
    ) -> None:
        """One of ``backups`` creates backups, unless it is ``None``."""
        world = self._world = plan.world
        events = plan.new_topic(EVENTS, {})
        topics = (events, plan.new_topic(PROFILES, _profile_settings(world)))
        self._plan = plan._replace(topics=topics)
        self._judge = Erasures(world, plan.machines, plan.invariants)
        self._queue = QueueWorkload(plan._replace(topics=[events]), jobs_type=_JudgedJobs)
        assert isinstance(self._queue.jobs, _JudgedJobs)
        self._queue.jobs.judge = self._judge
        self._dead_letters = partitions_of(self._queue.topics)
        self._partitions = [*partitions_of(topics), *self._dead_letters]
        self.requests: Sequence[Request] = [
            CreateTopics(topics=(*topics, *self._queue.topics)),
            *self._queue.requests,
        ]
        self._backups_type = world.random.choice(backups)
        self._clients: list[CoroutineClient] = []
        """Those that end with the faults."""
        self._late: list[CoroutineClient] = []
        """Those that end one after another when all erasures are done."""

    def start(self, site: Site) -> None:
        where = site, self._plan, self._judge
        self._writers = [Writer(*where), Writer(*where)]
        self._transactions, self._auditor = TransactionWriter(*where), Auditor(*where)
        self._last_reader = _LastReader(*where, self._dead_letters)
        readers = [Reader(*where, self._dead_letters) for _ in range(2)]
        self._clients = [*self._writers, self._transactions, *readers, Requester(*where)]
        if self._backups_type is not None:
            source = Source(self._plan, site.history, Changes(), None, None)
            self._late.append(self._backups_type(site, source, self._judge, self._partitions))
        self._late.append(self._auditor)
        for client in (*self._clients, *self._late):
            client.start()
        self._queue.start(site)

    def end(self) -> None:
        self._queue.end()
        for client in self._clients:
            client.ending = True

    def missing(self) -> str | None:
        for client in self._clients:
            if not client.has_ended:
                return f"{client.name} waits for a response"
        delivered = set(self._values().values())
        for value in (each for writer in self._writers for each in writer.scheduled):
            if value not in delivered and not self._judge.may_be_withdrawn(value):
                return f"the scheduled record {value!r} is not delivered"
        return self._queue.missing()

    def _remove_unreadable_journals(self) -> None:
        """Do what the status of an erasure asks of the operator."""
        for machine in self._plan.machines:
            if machine.disk.exists(path := DATA / UNREADABLE_DIRECTORY):
                machine.disk.remove(path)
                machine.disk.sync_directory(DATA)

    def _committed(self) -> dict[TopicPartition, dict[Offset, bytes]]:
        ledger = self._plan.invariants.ledger
        partitions = partitions_of(self._plan.topics)
        return {each: committed_values(ledger(each).committed_batches) for each in partitions}

    def _values(self) -> dict[tuple[TopicPartition, int], bytes]:
        logs = self._committed().items()
        return {(name, offset): value for name, log in logs for offset, value in log.items()}

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Time passes, so the workloads whose ``values`` could change must come first."""
        del values
        world = self._world
        self._remove_unreadable_journals()
        world.run_until_nothing(self._undone, DONE_MAX_MS, "ErasureIsDone")
        world.run_until_nothing(self.missing, LAST_STEP_MAX_MS, "Recovers")
        self._last_reader.start()
        for client in (self._last_reader, *self._late):
            client.ending = True
            world.run_until_nothing(partial(_busy, client), LAST_STEP_MAX_MS, "Recovers")
        self._judge.search_cluster()
        self._check_replicas()
        self._check_writers()
        self._queue.check(self._committed())
        self._judge.search_for_late_copies()

    def _undone(self) -> str | None:
        is_done = len(self._judge.done()) == len(self._judge.requested)
        return None if is_done else self._auditor.status

    def _check_replicas(self) -> None:
        judge, now_ms = self._judge, self._world.now_ms
        for partition in self._partitions:
            ledger = self._plan.invariants.ledger(partition)
            for broker, log in logs_of(self._plan.machines, partition).items():
                batches, where = read_whole_log(log), f"broker {broker}"
                end_offset = min(log.log_end_offset, ledger.committed_end)
                judge.check_batches(partition, batches, range(end_offset), where)
                for record in records_in(batches):
                    judge.served(partition, record.offset, value_of(record), asked_ms=now_ms)
                if ledger.is_compacted:
                    judge.check_table(partition, Table(batches), where)

    def _check_writers(self) -> None:
        """Retries and transactions have worked across the gaps."""
        values = self._values()
        for writer in self._writers:
            for partition, history in writer.history.partitions.items():
                for value, offset in history.acknowledged.items():
                    if values.get(place := (partition, offset)) != value:
                        raise Violation("NoLostWrite", f"{value!r} was acknowledged at {place}")
        for value, copies in Counter(values.values()).items():
            if copies > 1 and not self._judge.sent[value].is_scheduled:
                raise Violation("NoDuplicate", f"{value!r} was committed {copies} times")
        self._transactions.history.transactions.check(self._committed())

    def close(self) -> None:
        self._queue.close()
        for client in (*self._clients, *self._late):
            client.die()
        if self._clients:
            self._last_reader.die()


def _busy(client: CoroutineClient) -> str | None:
    return None if client.has_ended else f"{type(client).__name__} {client.name} has not ended"
