"""A cluster restarts from older copies of all its data directories, beside the newer archive.

Its operator has no backup, and gives up what a repair cannot replace. Everything else that the copy
had archived must be readable, and what the source has uploaded since must stay in the store.

``LaterUploadsAreKept``: an older copy keeps what its source uploaded later.
"""

from contextlib import closing
from functools import partial
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.builder import BatchBuilder
from ottla.model.archive_repair import ALL_OFFSETS, ArchiveCheck, ArchiveFault
from ottla.model.replacing import replace
from ottla.replication.leader import ACKS_ALL
from ottla.storage.chunks.names import claims_directory
from simulation.checks.archived_records import ArchivedRecords
from simulation.faults import wrong_files
from simulation.machines.node import DATA, BrokerProcess
from simulation.machines.store import StoreFaults
from simulation.machines.successors import WAIT_MAX_MS, Successor
from simulation.workloads.archive_workload import LATE_MS, what_is_not_uploaded
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.lost_objects import add_wrong_uploads, confirm_store, harm_one
from simulation.workloads.service_workload import Plan
from simulation.world import Violation

FAULTS_MS: Final = (500, 4_000)
"""After the start, the store fails for so long; then a broker is killed."""
VALUE_BYTES: Final = 600
SWEPT_DELAYS: Final = 4
"""Without a foreign claim, garbage is gone after so many ``archive.delete.delay.ms``."""


class OlderCopy:
    """The files of all brokers at one moment."""

    def __init__(self, source: Plan) -> None:
        assert source.invariants.archives is not None
        self._source = source
        self._archives = source.invariants.archives
        self._place = source.invariants.image.archive
        self._files = [wrong_files.save(machine.disk, DATA) for machine in source.machines]
        self._records = [self._archives.records(name) for name in self._archives.partitions]
        self._may_delete = {
            name
            for name, known in self._archives.partitions.items()
            if known.expires or known.may_be_discarded
        }
        source.world.note("operator", "copies all data directories")

    def check(self) -> None:
        """Start a cluster on them now, and raise :exc:`Violation` unless it recovers."""
        self._source.world.counts["older copies"] += 1
        with closing(Successor(self._source)) as cluster:
            self._start(cluster)
            for each in self._records:
                cluster.at_leader(each.partition, _fill_segment, "UploadsGoOn")
            waiting = partial(what_is_not_uploaded, cluster.machines)
            cluster.world.run_until_nothing(waiting, WAIT_MAX_MS, "UploadsGoOn")
            for each in self._records:
                self._check_records(cluster, each)
            self._check_later_uploads(cluster)

    def _start(self, cluster: Successor) -> None:
        world, store = cluster.world, cluster.store
        world.note("operator", "starts a cluster on the older copies")
        add_wrong_uploads(world, store, self._archives)
        harm_one(world, store, self._archives)
        self._at_start = store.copy(world)
        for old, files in zip(self._source.machines, self._files, strict=True):
            settings = replace(old.settings, archives=cluster.archives)
            machine = cluster.add_machine(settings, old.machinery)
            machine.has_wrong_files = True
            machine.disk.make_directory(DATA)
            wrong_files.restore(machine.disk, DATA, files, whole=True)
            machine.start()
        store.faults = replace(StoreFaults.drawn(world.random), late_ms=LATE_MS)
        world.run_until(world.now_ms + world.between(*FAULTS_MS))
        store.faults = StoreFaults(delay_ms=(1, 5))
        store.denied.clear()
        confirm_store(store, self._place)
        if (killed := world.random.choice(cluster.machines)).process is not None:
            killed.kill(power=False)
            killed.start()

    def _check_records(self, cluster: Successor, records: ArchivedRecords) -> None:
        name, lost = records.partition, list[ArchiveFault]()

        async def repair(process: BrokerProcess, partition: Partition) -> None:
            check = partial(process.broker.wired.archive.repairer.check, partition)
            is_repaired = False
            while not is_repaired:
                report = await check(ArchiveCheck(repairs=True))
                faults = [fault for fault in report.faults if not fault.source]
                is_repaired = not faults and report.next_offset is None
                lost.extend(faults)
                for fault in faults:
                    await check(ArchiveCheck(repairs=True, give_up=fault.offsets))

        cluster.at_leader(name, repair, "LossIsNamed")
        self._source.world.counts["chunks given up"] += len(lost)
        start_offset, found = cluster.read(name, records.offsets.stop)
        records.check_start(min([start_offset, *found]))
        if name not in self._may_delete:
            start_offset = min(start_offset, self._source.invariants.ledger(name).deleted_to)
        records = replace(records, offsets=range(start_offset, records.offsets.stop))
        for fault in lost:
            records.check_loss(fault.name, fault.offsets, self._at_start)
        records.check_found(found, ALL_OFFSETS, [fault.offsets for fault in lost])

    def _check_later_uploads(self, cluster: Successor) -> None:
        """Delete the source's claims, as the manual says, which lets the brokers delete objects."""
        archive, store = cluster.image.archive, cluster.store
        assert archive is not None
        directory = claims_directory(archive.prefix)
        foreign = [each for each in store.children(directory) if each not in archive.claims]
        store.delete([f"{directory}/{each}" for each in foreign])
        cluster.world.run_until(
            cluster.world.now_ms + SWEPT_DELAYS * cluster.archives.delete_delay_ms
        )
        ends = {each.partition: each.offsets.stop for each in self._records}
        for name in self._archives.partitions:
            records, own = self._archives.records(name), cluster.image.partition(name)
            # Retention and deletions also apply to what is kept.
            first = max(ends.get(name, 0), own.archive.start_offset if own and own.archive else 0)
            for chunk, offsets in records.chunks.items():
                is_later = offsets.start >= first and records.within(offsets)
                if is_later and self._at_start.is_intact(chunk) and chunk not in store.objects:
                    raise Violation("LaterUploadsAreKept", f"an older copy has deleted {chunk}")


async def _fill_segment(process: BrokerProcess, partition: Partition) -> None:
    for _ in range(process.machine.settings.segment_bytes // VALUE_BYTES + 1):
        builder = BatchBuilder()
        builder.append(key=None, value=b"n" * VALUE_BYTES, timestamp_ms=process.clock.wall_ms())
        await process.produce(
            Produce(partition.topic_partition, builder.build(), ACKS_ALL, APPEND_TIMEOUT_MS)
        )
