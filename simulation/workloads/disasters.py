"""All disks are lost, several times per seed, and a successor takes over.

A restore from the archive alone is checked here, and a restart from older copies of the data
directories in :mod:`simulation.workloads.older_copies`. During faults, the archive's
description may lack the latest topics and deletions; afterwards it must have them.
"""

from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Final

from ottla.controller.requests import NewTopic, Request
from ottla.model.archive_repair import ALL_OFFSETS
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.tools.backup.archive_selection import ArchiveSelection
from ottla.tools.backup.archive_source import ArchiveSource
from ottla.tools.backup.manifest import PartitionBackup
from ottla.tools.backup.metadata import Layout
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.store import BackupStore
from simulation.checks.checker import committed_values
from simulation.checks.recovery import who_does_not_serve
from simulation.machines.machine import Machinery
from simulation.machines.node import DATA
from simulation.machines.store import SimulatedStore
from simulation.machines.successors import WAIT_MAX_MS, Successor
from simulation.workloads.backups import AtOnce
from simulation.workloads.lost_objects import add_wrong_uploads, harm_one
from simulation.workloads.older_copies import OlderCopy
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

RESTORE_MS: Final = (1_000, 6_000)
COPY_MS: Final = (1_500, 6_000)
COPY_RETRY_MS: Final = 50
COPY_AGE_MS: Final = (200, 8_000)

_KEEP_RECORDS: Final = {"retention.ms": "-1", "retention.bytes": "-1"}
_ONLY: Final = frozenset({BrokerId(0)})


class DisasterWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    requests: Sequence[Request] = ()

    def __init__(
        self, plan: Plan, source: type[ArchiveSource] = ArchiveSource, *, copies: float = 1 / 2
    ) -> None:
        """Restart from older copies with the probability ``copies``."""
        assert plan.invariants.archives is not None
        self._plan = plan
        self._world = plan.world
        self._archives = plan.invariants.archives
        self._source_type = source
        self._copies = plan.world.chance(copies)
        self._copy: OlderCopy | None = None
        self._is_over = False

    def start(self, site: Site) -> None:
        del site
        self._restore_now_and_then()
        if self._copies:
            self._world.after(self._world.between(*COPY_MS), "operator", self._copy_disks)

    def end(self) -> None:
        self._is_over = True

    def missing(self) -> str | None:
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Time passes, as for the archive's own workload."""
        del values
        self._world.run_until_nothing(self._undescribed, WAIT_MAX_MS, "NothingIsRevived")
        self._restore()
        self._restart()

    def close(self) -> None:
        """Do nothing: no successor outlives its check."""

    # --- Older copies ---

    def _copy_disks(self) -> None:
        """Wait until no disk is damaged, and all brokers have the same metadata."""
        machines, invariants = self._plan.machines, self._plan.invariants
        image = invariants.image
        if (
            image.archive is None
            or who_does_not_serve(machines, image)
            or any(each.may_be_damaged for each in machines)
            or any(
                each.process
                and each.process.broker.wired.control.machine.image.metadata_offset
                != image.metadata_offset
                for each in machines
            )
        ):
            self._world.after(COPY_RETRY_MS, "operator", self._copy_disks)
        else:
            self._copy = OlderCopy(self._plan)
            self._world.after(self._world.between(*COPY_AGE_MS), "operator", self._restart)

    def _restart(self) -> None:
        copy, self._copy = self._copy, None
        if copy is not None:
            copy.check()

    # --- The archive alone ---

    def _restore_now_and_then(self) -> None:
        if not self._is_over:
            self._restore()
            delay_ms = self._world.between(*RESTORE_MS)
            self._world.after(delay_ms, "operator", self._restore_now_and_then)

    def _source(self, store: SimulatedStore) -> ArchiveSource | None:
        archive = self._plan.invariants.image.archive
        if archive is None:
            return None
        return self._source_type(
            BackupStore(store, threads=AtOnce),
            archive.prefix,
            page_entries=self._archives.page_entries,
        )

    def _undescribed(self) -> str | None:
        """Name an archive whose description is outdated."""
        source = self._source(self._archives.store.copy(self._world))
        topics = source.description.topics if source and source.description else ()
        listed = {
            TopicPartition(topic.name, number): archive
            for topic in topics
            for number, archive in enumerate(topic.archives)
        }
        if deleted := [name for name in listed if name not in self._archives.partitions]:
            return f"{deleted[0]} was deleted, and is still described"
        described = {name: each for name, each in listed.items() if each and not each.is_empty}
        current = {
            name: known.archive
            for name, known in self._archives.partitions.items()
            if known.archive and not known.archive.is_empty
        }
        names = (name for name in described | current if described.get(name) != current.get(name))
        return next((f"{name} is described as {described.get(name)}" for name in names), None)

    def _restore(self) -> None:
        with closing(Successor(self._plan)) as cluster:
            world, store = cluster.world, cluster.store
            world.note("operator", "restores from the archive alone")
            add_wrong_uploads(world, store, self._archives)
            harm_one(world, store, self._archives)
            source = self._source(store)
            described = source.description.topics if source and source.description else ()
            restored = set()
            if source is not None and any(topic.archives for topic in described):
                selection = ArchiveSelection(source, configs=_KEEP_RECORDS)
                self._start(cluster, selection)
                for topic in selection.topics:
                    for number, backup in enumerate(topic.partitions):
                        restored.add(name := TopicPartition(topic.name, number))
                        self._check_partition(cluster, selection, name, backup)
            for name in self._archives.partitions:
                if self._is_over and name not in restored and self._archives.records(name).offsets:
                    raise Violation("LossIsNamed", f"{name} is not restored")

    def _start(self, cluster: Successor, selection: ArchiveSelection) -> None:
        self._world.counts["restored archives"] += 1
        settings = replace(self._plan.machines[0].settings, voters=_ONLY, archives=None)
        machine = cluster.add_machine(settings, Machinery())
        selection.skip_damaged(lambda *_: None)
        restore_cluster(
            *(selection, Layout(_ONLY, _ONLY), {machine.id: DATA}),
            file_system=machine.disk,
            now_ms=cluster.store.wall_ms(),
            advance=lambda *_: None,
        )
        machine.disk.crash()
        machine.start()

    def _check_partition(
        self,
        cluster: Successor,
        selection: ArchiveSelection,
        name: TopicPartition,
        backup: PartitionBackup,
    ) -> None:
        if name not in self._archives.partitions:
            if self._is_over:
                raise Violation("NothingIsRevived", f"{name} was deleted, and is restored")
            return
        records, ledger = self._archives.records(name), self._plan.invariants.ledger(name)
        _, found = cluster.read(name, backup.end_offset)
        if self._is_over and found:
            records.check_start(min(found))
        skipped = {
            chunk.file.name: range(chunk.start_offset, chunk.end_offset)
            for chunk in backup.chunks
            if chunk.file in selection.skipped
        }
        for chunk_name, offsets in skipped.items():
            records.check_loss(chunk_name, offsets, cluster.store)
        # The restore names its end. Without a description, a lost chunk there leaves no trace.
        rest = range(backup.end_offset, ALL_OFFSETS.stop)
        records.check_loss("the end", rest, cluster.store)
        named = [*skipped.values(), range(0) if self._is_over else rest]
        records.check_found(found, ALL_OFFSETS, named)
        if not ledger.is_unclean:  # also what was uploaded, but not committed yet
            values = committed_values(ledger.committed_batches)
            replace(records, offsets=ALL_OFFSETS, values=values).check_found(found, range(0))
