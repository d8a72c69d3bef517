"""Mirrors copy the other workloads' topics, until a promotion. They are killed, hang and overlap.

Some seeds force the promotion during the faults; the others promote when the source stands still.
If the cluster has an archive, an operator enables it for some copies.

======================  ==========================================================================
``CopyIsTheSource``     each copied batch has the offsets and bytes of a committed one, and none is
                        missing unless the source had deleted or compacted it; consumers agree
``NoSilentHole``        a copy starts after the records that it lacks, if it has later ones
``CopyMeansTheSame``    a compacted copy has the source's values; stale keys only with a warning
``CopyHasOneWriter``    no producer writes before the promotion, and no mirror after a producer
``StopsOnlyForCause``   no partition is stopped, because no source loses committed records
``MovedGroupStays``     a group's own commit is never replaced
``OffsetsAreCopied``    otherwise it has the source's offset at the promotion, within the copy
``BackupBlamesNoGap``   a backup takes no empty offsets of an uncompacted copy for lost records
======================  ==========================================================================
"""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import takewhile
from typing import Final

from ottla.common.config.topic_settings import MIRROR_SOURCE_ID
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.controller.requests import AlterTopicConfigs, NewTopic, Request
from ottla.model.ids import Offset, TopicPartition
from ottla.tools.backup.capture import Capture
from ottla.tools.backup.chunks import BackupFiles
from ottla.tools.backup.cut import ClusterCut, Metadata
from ottla.tools.mirror.origin import Origin, Stop
from simulation.checks.archives import ENABLE_KEY
from simulation.checks.checker import committed_values
from simulation.checks.history import History
from simulation.checks.ledger import Ledger
from simulation.checks.table import Table
from simulation.workloads.archive_workload import archive_settings
from simulation.workloads.clients.applications import Application
from simulation.workloads.clients.mirror_clients import (
    LOCAL,
    EarlyProducer,
    MirrorParts,
    MirrorProcess,
    MovingGroup,
    Promoter,
)
from simulation.workloads.clients.mirror_source import COPY_PREFIX, copy_of
from simulation.workloads.clients.producers_consumers import Client, SimulatedConsumer
from simulation.workloads.service_workload import Plan, config_changes, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation

FORCED_AFTER_MS: Final = (500, 5_000)
PROMOTION_MAX_MS: Final = 60_000
ARCHIVING_RETRY_MS: Final = 700

_PRODUCTION: Final = MirrorParts()


class CaptureOfCopies(Capture):
    """A backup that checks ``BackupBlamesNoGap`` after each round."""

    async def _round(self, cut: ClusterCut, files: BackupFiles) -> Metadata:
        after = await super()._round(cut, files)
        was, now = cut.metadata.leader_epochs(), after.leader_epochs()
        for partition in sorted(self._thinned - cut.counts.keys()):
            log = cut.metadata.log_of(partition)
            is_copy = partition.topic.startswith(COPY_PREFIX)
            if is_copy and partition.topic not in after.compacted and was[log] == now.get(log):
                raise Violation("BackupBlamesNoGap", f"{partition} needs another round")
        return after


class MirrorWorkload:
    """Implements :class:`.ServiceWorkload`; list it last."""

    topics: Sequence[NewTopic] = ()
    """The mirror creates them."""
    requests: Sequence[Request] = ()

    def __init__(
        self, plan: Plan, parts: MirrorParts = _PRODUCTION, *, forces: float = 1 / 3
    ) -> None:
        """Force the promotion during the faults with the probability ``forces``."""
        self._plan = plan
        self._parts = parts
        self._world = plan.world
        self._is_forced = plan.world.chance(forces)
        self._originals = partitions_of(plan.topics)
        self._copies = [copy_of(each) for each in self._originals]
        self._history = History()
        self._clients: list[Client] = []
        self._mirrors: Application | None = None
        for machine in plan.machines:
            machine.static_settings["default.replication.factor"] = "3"

    def start(self, site: Site) -> None:
        plan, world = self._plan, self._world
        names = sorted({each.topic for each in self._copies})
        self._producer = EarlyProducer(site, plan, self._copies)
        self._group = MovingGroup(site, plan, self._originals[-1], moves=world.chance(1 / 2))
        self._consumers = [
            SimulatedConsumer(
                world,
                site.network,
                next(site.numbers),
                site.brokers,
                partition=each,
                pause_max_ms=1_000,
                history=self._history,
                read_committed=world.chance(1 / 2),
            )
            for each in self._copies
        ]
        self._promoter = Promoter(site, plan, self._parts, names)
        self._mirrors = Application(
            world, partial(MirrorProcess, site, plan, self._parts), is_safe=world.chance(1 / 4)
        )
        self._clients = [self._producer, self._group, *self._consumers]
        for client in self._clients:
            client.start()
        self._mirrors.start()
        self._clients.append(self._promoter)
        for topic in plan.topics:
            if ENABLE_KEY in topic.configs and world.chance(2 / 3):
                self._archive(COPY_PREFIX + topic.name, archive_settings(world))
        if self._is_forced:
            self._promoter.forced.update(names)
            world.after(world.between(*FORCED_AFTER_MS), "promotion", self._promoter.start)

    def _archive(self, name: str, settings: Mapping[str, str]) -> None:
        """Enable the archive once the copy exists, unless the faults are over by then."""
        world, topic = self._world, self._plan.invariants.image.topics.get(name)
        if topic is not None and ENABLE_KEY in topic.configs:
            world.counts["archived copies"] += 1
        elif self._group.is_committing:
            process = world.random.choice(self._plan.machines).process
            if topic is not None and process is not None and process.is_serving:
                process.submit(AlterTopicConfigs(topics=config_changes(name, settings)))
            world.after(ARCHIVING_RETRY_MS, "operator", partial(self._archive, name, settings))

    def end(self) -> None:
        assert self._mirrors is not None
        self._mirrors.heal()
        self._group.is_committing = False

    def missing(self) -> str | None:
        """Wait until the running mirror has caught up, without the help of a promotion."""
        if self._is_forced:
            return None if self._promoter.has_ended else "the forced promotion has not ended"
        ledger = self._plan.invariants.ledger
        for original, copy in zip(self._originals, self._copies, strict=True):
            origin = self._origin(copy.topic)
            if origin is None:
                return f"{copy} does not exist"
            is_behind = ledger(copy).committed_end < ledger(original).committed_end
            if is_behind and origin.stop_of(copy.partition) is None:
                return f"{copy} ends at {ledger(copy).committed_end}, before its source"
        return None

    def _origin(self, name: str) -> Origin | None:
        topic = self._plan.invariants.image.topics.get(name)
        return Origin.parse(topic.configs.get(MIRROR_SOURCE_ID.key, "")) if topic else None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Promote, and compare with the ledgers, which have what was compacted or deleted."""
        del values
        world, promoter, ledger = self._world, self._promoter, self._plan.invariants.ledger
        origins = {each.topic: self._origin(each.topic) for each in self._copies}
        if not self._is_forced:
            promoter.forced.update(
                name for name, it in origins.items() if it and (it.stops or it.may_lack_tombstones)
            )
            promoter.start()
        world.run_until_nothing(self._unpromoted, PROMOTION_MAX_MS, "Recovers")
        self._producer.ending = self._group.ending = True
        world.run_until_nothing(self._unread, PROMOTION_MAX_MS, "Recovers")
        origins |= {each.copy.name: each.copy.origin for each in promoter.promoted}
        for original, copy in zip(self._originals, self._copies, strict=True):
            source, copied = ledger(original), _mirrored_part(ledger(copy))
            end = copied[-1].header.next_offset if copied else 0
            self._check_batches(source, copy, copied, end)
            if origin := origins[copy.topic]:
                self._check_stop(source, origin.stop_of(copy.partition), end)
            if origin and copy.topic not in promoter.forced:
                _check_complete(source, copied, end)
        here, there = self._group.offsets
        if self._copies[-1].topic not in promoter.forced and here != there:
            raise Violation("OffsetsAreCopied", f"the group is at {here}, and was at {there}")

    def _unpromoted(self) -> str | None:
        if not self._promoter.has_ended:
            return "the promotion has not ended"
        waiting = (each for each in self._copies if each not in self._producer.accepted)
        return next((f"{each} accepts no producer" for each in waiting), None)

    def _unread(self) -> str | None:
        for consumer in self._consumers:
            if consumer.position < self._plan.invariants.ledger(consumer.partition).committed_end:
                return f"{consumer.partition} is read up to {consumer.position}"
        return None if self._group.has_ended else "the group's offsets cannot be read"

    def _check_batches(
        self, source: Ledger, copy: TopicPartition, copied: Sequence[RecordBatch], end: int
    ) -> None:
        committed = committed_values(source.committed_batches)
        originals = {
            each.header.base_offset: each
            for each in source.committed_batches
            if each.header.base_offset in committed
        }
        offsets: set[int] = set()
        for batch in (each for each in copied if each.header.record_count):
            original, records = originals.get(batch.header.base_offset), [*iterate_records(batch)]
            # The source's archive leaves out the deleted records of a batch.
            may_be_thinned = source.is_compacted or batch.header.base_offset < source.deleted_to
            if original is None or not (
                set(records) <= set(iterate_records(original))
                if may_be_thinned
                else batch.records == original.records and records == [*iterate_records(original)]
            ):
                raise Violation("CopyIsTheSource", f"{copy} has {records}, not {original}")
            offsets.update(each.offset for each in records)
        self._world.counts["mirrored records"] += len(offsets)
        if not source.is_compacted:
            lacking = [each for each in committed if each < end and each not in offsets]
            self._check_lacking(source, copy, lacking, max(offsets, default=0))
        read = self._history.of(copy)
        for offset, value in read.seen.items():
            if value != (committed.get(offset) if offset < end else LOCAL):
                raise Violation("CopyIsTheSource", f"{value!r} was read at {offset} of {copy}")
        unseen = [each for each in offsets if each >= read.skipped_to and each not in read.seen]
        if unseen and not source.is_compacted:
            raise Violation("NothingUnseen", f"the offsets {unseen} of {copy} were never read")

    def _check_lacking(
        self, source: Ledger, copy: TopicPartition, lacking: Sequence[int], last_offset: int
    ) -> None:
        self._world.counts["records deleted before their copying"] += len(lacking)
        if lost := [each for each in lacking if each >= source.deleted_to]:
            raise Violation("CopyIsTheSource", f"{copy} lacks the offsets {lost}")
        start = self._plan.invariants.ledger(copy).low_watermark
        if hidden := [each for each in lacking if start <= each < last_offset]:
            raise Violation("NoSilentHole", f"{copy} starts at {start}, and lacks {hidden}")

    def _check_stop(self, source: Ledger, stop: Stop | None, end: int) -> None:
        if stop is not None:
            raise Violation("StopsOnlyForCause", f"{source.topic_partition} at {end}: {stop}")

    def close(self) -> None:
        if self._mirrors is not None:
            self._mirrors.close()
        for client in self._clients:
            client.die()


def _is_local(batch: RecordBatch) -> bool:
    return any(each.key == LOCAL for each in iterate_records(batch))


def _mirrored_part(copy: Ledger) -> list[RecordBatch]:
    """Return the batches before the producer's first."""
    copied = list(takewhile(lambda each: not _is_local(each), copy.committed_batches))
    if late := [each for each in copy.committed_batches[len(copied) :] if not _is_local(each)]:
        raise Violation("CopyHasOneWriter", f"{copy.topic_partition} has {late} after a producer")
    return copied


def _check_complete(source: Ledger, copied: Sequence[RecordBatch], end: int) -> None:
    """Check a copy that was promoted without force."""
    name = source.topic_partition
    if end != source.committed_end:
        raise Violation("CopyIsTheSource", f"{name} ends at {source.committed_end}, not at {end}")
    if source.is_compacted:
        found, wanted = Table(copied).values, source.table.values
        if found != wanted:
            different = set(found.values()) ^ set(wanted.values())
            raise Violation(
                "CopyMeansTheSame", f"{name} and its copy differ in {sorted(different)}"
            )
