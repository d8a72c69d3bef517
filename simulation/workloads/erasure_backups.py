"""Backups that are never pruned, and restores of those that are older than an erasure.

``RestoreKeepsErased``: a restore brings back nothing of an erasure that is done, or that was
confirmed before the last backup at its location began. Its other records are those of the source.
"""

from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Final

from ottla.common.record.batch import RecordBatch
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.capture import Capture
from ottla.tools.backup.lease import Holder
from ottla.tools.backup.location import Location, stored_identity
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.selection import Selection
from simulation.checks.erasures import (
    Erasures,
    Requested,
    records_in,
    search_disk,
    value_of,
)
from simulation.checks.restored import (
    KEEP_RECORDS,
    RESTORED_PREFIX,
    Beginning,
    RestoredCluster,
    Source,
)
from simulation.workloads.backups import BackupOperator
from simulation.workloads.clients.erasure_clients import EVENTS
from simulation.workloads.workload import Site
from simulation.world import Violation

PAUSE_MS: Final = (100, 600)
PAUSES: Final = (2, 10)
"""Between two backups."""


class _Restored(RestoredCluster):
    def check_erased(
        self, judge: Erasures, known: Sequence[Requested], partitions: Sequence[TopicPartition]
    ) -> None:
        with closing(self):
            self._start()
            disk, where = self._machine.disk, f"restored backup {self._selection.manifest.number}"
            search_disk(disk, judge.secrets(known), where, "RestoreKeepsErased")
            for partition in partitions:
                topic = self._selection.manifest.topic(partition.topic)
                assert topic is not None, partition
                start_offset, batches = self._restored[partition]
                offsets = range(start_offset, topic.partitions[partition.partition].end_offset)
                _check_places(known, partition, batches, where)
                judge.check_batches(partition, batches, offsets, where)


def _check_places(
    known: Sequence[Requested], source: TopicPartition, batches: Sequence[RecordBatch], where: str
) -> None:
    for record in filter(value_of, records_in(batches)):
        if any((source, record.offset) in each.places for each in known):
            raise Violation("RestoreKeepsErased", f"{where} has {record} of {source}")


async def _at_once[T](call: Callable[[], T]) -> T:
    return call()


class ErasureBackups(BackupOperator):
    """Makes its last backup when it is ``ending``, and then restores a cluster and a topic."""

    selection_type = Selection

    def __init__(
        self, site: Site, source: Source, judge: Erasures, partitions: Sequence[TopicPartition]
    ) -> None:
        super().__init__(site, source, Capture)
        self._judge = judge
        self._partitions = partitions
        self._committed: dict[int, dict[TopicPartition, int]] = {}
        """The committed batches when each backup began. Later transactions may be aborted."""

    async def live(self) -> None:
        self._stall_soon()
        known: list[Requested] = []
        while not self.ending:
            for _ in range(self.world.between(*PAUSES)):
                await self._pause()
            if self._committed and (done := [it for it in self._judge.done() if it not in known]):
                known += done
                self._restore(self.world.random.choice(self._store.numbers()), known)
            confirmed = self._confirmed()
            if await self._back_up():
                if len(confirmed) > len(known):
                    self._restore(self.world.random.choice(self._store.numbers()), confirmed)
                known = confirmed
        known = self._confirmed()
        while not await self._back_up():
            await self.wait(50, 200)
        first = self._store.numbers()[0]
        self._restore(first, known)
        await self._restore_events(self.world.random.choice(self._store.numbers()), known)

    async def _pause(self) -> None:
        """Wait, and then do what continuous backups do between two backups."""
        await self.wait(*PAUSE_MS)
        await self._store_erasures()

    async def _store_erasures(self) -> bool:
        try:
            if (identity := stored_identity(self._store)) is not None:
                location = Location(self._store, identity)
                await location.store_erasures(self._admin, identity.cluster_id, _at_once)
        except OttlaError as error:
            self._failed("unstored erasures", error)
            return False
        return True

    def _confirmed(self) -> list[Requested]:
        return [each for each in self._judge.requested if each.confirmed_ms <= self.world.now_ms]

    async def _back_up(self) -> bool:
        attempt = Attempt(self._store, Holder("operator", 1), self.clock, self._bucket.random)
        ledger = self._source.plan.invariants.ledger
        committed = {each: len(ledger(each).committed_batches) for each in self._partitions}
        try:
            await self._capture(self._admin, attempt, lambda *_: None).run(full=False)
        except OttlaError as error:
            self._failed("failed backups", error)
            return False
        self._committed[self._store.numbers()[-1]] = committed
        self.world.counts["backups"] += 1
        self.note(f"has created backup {self._store.numbers()[-1]}")
        return True

    def _restore(self, number: int, known: Sequence[Requested]) -> None:
        selection = self.selection_type(self._store, number=number, configs=KEEP_RECORDS)
        if not selection.manifest.gaps():
            self.world.counts["restores after erasures"] += 1
            restored = _Restored(self._source, Beginning(self._source), selection)
            restored.check_erased(self._judge, known, self._partitions)

    async def _restore_events(self, number: int, known: Sequence[Requested]) -> None:
        """Restore a topic into the source, where the search of all files finds what it has."""
        selection = self.selection_type(
            self._store, number=number, topic=EVENTS, configs=KEEP_RECORDS
        )
        if selection.manifest.gaps():
            return
        name, ledger = RESTORED_PREFIX + EVENTS, self._source.plan.invariants.ledger
        (backup,) = selection.topics
        for index, each in enumerate(backup.partitions):
            ledger(TopicPartition(name, index)).deleted(Offset(each.start_offset))
        await restore_topic(self._admin, selection, name, advance=lambda *_: None)
        for index, each in enumerate(backup.partitions):
            source = TopicPartition(EVENTS, index)
            batches = ledger(TopicPartition(name, index)).committed_batches
            _check_places(known, source, batches, name)
            offsets = range(each.start_offset, each.end_offset)
            count = self._committed[number][source]
            self._judge.check_batches(source, batches, offsets, name, visible_before=count)
