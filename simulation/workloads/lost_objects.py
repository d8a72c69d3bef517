"""Objects of the archive are lost, damaged or denied while the cluster runs.

An operator repairs the archive, and has a backup of every chunk, so the other workloads finally get
all their records. :mod:`simulation.checks.archived_records` has the invariants, except for
one:

===============  ================================================================================
``UploadsGoOn``  after the faults, leaders upload all their closed segments before any manual repair
===============  ================================================================================
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import RecordBatch, split_batches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.reader import iterate_records
from ottla.controller.requests import NewTopic, Request
from ottla.model.archive import ClusterArchive
from ottla.model.archive_repair import ArchiveCheck, ArchiveFault, ArchiveReport
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.storage.chunks.names import (
    ObjectNames,
    claims_directory,
    identity_name,
    is_placeholder,
    parse_name,
)
from ottla.storage.chunks.pieces import PIECE_BYTES_MAX, piece_of
from simulation.checks.archives import Archives
from simulation.machines.node import BrokerProcess
from simulation.machines.store import SimulatedStore
from simulation.workloads.archive_workload import what_is_not_uploaded
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import LOOK_INTERVAL_MS, Violation, World

HARM_MS: Final = (200, 2_500)
DENIED_MS: Final = (500, 6_000)
REPAIR_MS: Final = (300, 3_000)
UPLOADS_MAX_MS: Final = 40_000
"""Covers the cluster's recovery, and the retries of a broker that backs off."""


def harm_one(world: World, store: SimulatedStore, archives: Archives) -> None:
    """Lose, damage or deny a page, a chunk, or an object that is not a partition's."""
    named = sorted(name for each in archives.partitions.values() for name in each.names)
    kinds = (
        [name for name in named if name.endswith(".page")],
        [name for name in named if name.endswith(".log")],
        [name for name in store.objects if not name.endswith((".page", ".log"))],
    )
    if not (names := list(filter(store.is_intact, world.random.choice(kinds)))):
        return
    name, how = world.random.choice(names), world.random.choice(("loses", "damages", "denies"))
    world.counts["harmed objects"] += 1
    world.note("store", f"{how} {name}")
    if how == "loses":
        store.lose(name)
    elif how == "damages":
        store.damage(name, world.random.randrange(len(store.objects[name]) or 1))
    else:
        store.deny(name)
        world.after(world.between(*DENIED_MS), "store", partial(store.denied.discard, name))


def confirm_store(store: SimulatedStore, archive: ClusterArchive | None) -> None:
    """Create the identity, as brokers request if no claim tells their store from a wrong one."""
    if archive is not None:
        claims = (f"{claims_directory(archive.prefix)}/{each}" for each in archive.claims)
        if not any(name in store.objects for name in claims):
            store.objects.setdefault(identity_name(archive.prefix), b"")


def add_wrong_uploads(world: World, store: SimulatedStore, archives: Archives) -> None:
    """Add what a leader uploads after an unclean election has given its offsets to other records.

    That is too rare to wait for. The rival of a chunk has the same size, offsets and times.
    """
    for name in (name for each in archives.partitions.values() for name in each.chunks):
        batches = split_batches(store.objects[name]) if store.is_intact(name) else []
        epoch = batches[0].header.partition_leader_epoch - 1 if batches else -1
        if epoch >= 0 and world.chance(1 / 3):
            directory = name.rsplit("/", 2)[0]
            parsed = parse_name(name.removeprefix(f"{directory}/"))
            assert parsed is not None, name
            rival = ObjectNames(parsed.version, epoch, "deposed").next(parsed.start_offset, "log")
            content = b"".join(_with_other_values(batch, epoch).view for batch in batches)
            store.objects[f"{directory}/{rival}"] = content
            world.counts["wrong uploads"] += 1


def _with_other_values(batch: RecordBatch, leader_epoch: int) -> RecordBatch:
    builder = BatchBuilder()
    for each in iterate_records(batch):
        value = each.value if batch.header.is_control else each.value and b"x" * len(each.value)
        builder.append(
            key=each.key, value=value, headers=each.headers, timestamp_ms=each.timestamp_ms
        )
    header = replace(batch.header, partition_leader_epoch=leader_epoch)
    return with_header(header, bytes(split_batches(builder.build())[0].records))


class LossWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    requests: Sequence[Request] = ()

    def __init__(self, plan: Plan) -> None:
        assert plan.invariants.archives is not None
        self._plan = plan
        self._world = plan.world
        self._archives = plan.invariants.archives
        self._store = self._archives.store
        self._is_over = False
        self._awaits_uploads = False

    def start(self, site: Site) -> None:
        del site
        self._harm()
        self._start_repairs()

    def _harm(self) -> None:
        if not self._is_over:
            if self._world.chance(1 / 3):
                add_wrong_uploads(self._world, self._store, self._archives)
            harm_one(self._world, self._store, self._archives)
            self._world.after(self._world.between(*HARM_MS), "store", self._harm)

    # --- The operator ---

    def _start_repairs(self) -> None:
        self._world.after(self._world.between(*REPAIR_MS), "operator", self._start_repairs)
        confirm_store(self._store, self._plan.invariants.image.archive)
        for name in () if self._awaits_uploads else self._archives.partitions:
            image = self._plan.invariants.ledger(name).image
            process = image and self._plan.machines[image.leader].process
            if process and process.is_serving and self._unreadable(name):
                process.run("repair", partial(self._start_repair, process, name))

    def _start_repair(self, process: BrokerProcess, name: TopicPartition) -> None:
        if (partition := process.partition(name)) and partition.is_leader:
            process.spawn(self._repair(process, partition))

    async def _repair(self, process: BrokerProcess, partition: Partition) -> None:
        name, repairer = partition.topic_partition, process.broker.wired.archive.repairer
        known = self._archives.partitions.get(name)
        if known is None or known.archive != partition.archive:
            return
        before = self._unreadable(name)
        with suppress(OttlaError):
            report = await repairer.check(partition, ArchiveCheck(repairs=True))
            self._world.counts["repairs"] += 1
            lost = [it for it in report.faults if not it.source and not it.name.endswith(".page")]
            if name in self._archives.partitions:
                self._check_report(name, before & self._unreadable(name), report, lost)
            for fault in lost:
                self._world.note("operator", f"supplies {fault.offsets} of {name}")
                piece = piece_of(known.uploaded, fault.offsets, PIECE_BYTES_MAX)
                check = ArchiveCheck(offsets=fault.offsets, repairs=True, supplied=piece)
                await repairer.check(partition, check)
                self._world.counts["supplied chunks"] += 1

    def _check_report(
        self,
        name: TopicPartition,
        unreadable: set[str],
        report: ArchiveReport,
        lost: Sequence[ArchiveFault],
    ) -> None:
        records = self._archives.records(name)
        start_offset = max(records.offsets.start, self._plan.invariants.ledger(name).deleted_to)
        records = replace(records, offsets=range(start_offset, records.offsets.stop))
        for fault in lost:
            records.check_loss(fault.name, fault.offsets, self._store)
        named = [fault.offsets for fault in report.faults if not fault.source]
        if report.next_offset is not None:  # the next repair covers the rest
            named.append(range(report.next_offset, records.offsets.stop))
        for chunk in sorted(unreadable & records.chunks.keys()):
            records.check_found({}, records.chunks[chunk], named)

    def _unreadable(self, name: TopicPartition) -> set[str]:
        known = self._archives.partitions[name]
        names = known.names.union(filter(is_placeholder, known.chunks))
        return {each for each in names if not self._store.is_intact(each)}

    # --- The end ---

    def end(self) -> None:
        self._is_over = True
        self._await_uploads(self._world.now_ms + UPLOADS_MAX_MS)

    def _await_uploads(self, deadline_ms: int) -> None:
        waiting = what_is_not_uploaded(self._plan.machines)
        self._awaits_uploads = waiting is not None
        if waiting and self._world.now_ms > deadline_ms:
            raise Violation("UploadsGoOn", f"{waiting}, {UPLOADS_MAX_MS} ms after the faults")
        if waiting:
            self._world.after(LOOK_INTERVAL_MS, "look", partial(self._await_uploads, deadline_ms))

    def missing(self) -> str | None:
        names = (each for name in self._archives.partitions for each in self._unreadable(name))
        return next((f"{name} is not repaired" for name in sorted(names)), None)

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Do nothing: the scenario has read the repaired archives."""

    def close(self) -> None:
        """Do nothing: repairs end with their brokers."""
