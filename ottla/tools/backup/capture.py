"""Creates a backup of a running cluster, as a client of its brokers.

A *round* takes a consistent cut (:mod:`ottla.tools.backup.cut`), and copies its offsets from the
leaders (:mod:`ottla.tools.backup.copying`). The cluster may remove records of the cut before they
are copied: by retention, compaction, a deletion or an unclean election. Their replacements lie
beyond the cut, so another round follows. It keeps what was copied, also if the cluster has removed
that since, and fetches only the newest records. Logs that are likely to lose records are copied
first. The archive also removes records, but only aborted ones, which nothing replaces.

Some clusters lose something in every round, because records or topics live for only seconds. After
:data:`EXACT_ROUNDS`, the backup therefore leaves out expired records and deleted topics, with a
warning. Other losses fail it: compaction and ``DeleteRecords`` are how records move.

Requests name topics, so a copy is valid only if the metadata still has the same topic afterwards.
New topics are copied and validated before the others, because they are often temporary.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import ClassVar, Final
from uuid import UUID

from msgspec import Struct

from ottla import __version__
from ottla.client.admin.admin import Admin
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import (
    InvalidRequestError,
    OffsetOutOfRangeError,
    OttlaError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import SELECTIONS
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS, TRANSACTION_STATE
from ottla.model.wording import named
from ottla.storage.chunks.chunk import StoredFile
from ottla.storage.chunks.writer import NewFile
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.chunks import BackupFiles
from ottla.tools.backup.copying import Copied, PartitionCopier, Wanted
from ottla.tools.backup.cut import ClusterCut, Counted, Cutter, LogId, Metadata
from ottla.tools.backup.erasures import put_erasures
from ottla.tools.backup.errors import BackupError, DamagedBackupError, DeniedWriteError
from ottla.tools.backup.leaders import PARTITIONS_AT_ONCE, Leaders
from ottla.tools.backup.log_erasures import LogErasures
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import Manifest, PartitionBackup, TopicBackup
from ottla.tools.backup.reading import Patience
from ottla.tools.backup.store import BackupStore

ROUNDS_MAX: Final = 10
"""Rounds of one backup. Each is shorter than the previous one, so a third is already rare."""

EXACT_ROUNDS: Final = 4
"""If each of these loses records, the next ones would probably do so too."""

_UNRECORDED: Final = "erasures will not wait for this location"
"""If no retry would help, a backup that erasures miss is better than none."""


class Created(Struct, frozen=True):
    """A new backup."""

    manifest: Manifest
    left_out: Sequence[str]
    """Topics whose own restore is incomplete."""
    warnings: Sequence[str] = ()


async def create_backup(
    admin: Admin, store: BackupStore, *, full: bool = False, advance: Advance
) -> Created:
    """Add a backup to ``store``. With ``full``, reuse nothing of the previous one."""
    return await Capture(admin, Attempt(store), advance).run(full=full)


class Capture:
    """The rounds of one backup."""

    cutter_type: ClassVar[type[Cutter]] = Cutter
    copier_type: ClassVar[type[PartitionCopier]] = PartitionCopier

    def __init__(self, admin: Admin, attempt: Attempt, advance: Advance) -> None:
        self._admin = admin
        self._attempt = attempt
        self._advance = advance
        self._leaders = Leaders(admin)
        self._cutter = self.cutter_type(self._leaders)
        self._copies: dict[LogId, PartitionBackup] = {}
        """The latest copy of each log: from the previous backup, or from a round of this one."""
        self._extendable: set[LogId] = set()
        """The logs whose latest copy is of this backup, and lacks nothing between its ends."""
        self._changed: set[TopicPartition] = set()
        """Partitions whose copy in this round is not of its cut."""
        self._trimmed: set[TopicPartition] = set()
        """Partitions whose copy in this round lacks only the first records of its cut."""
        self._deleted: set[str] = set()
        """Topics that were deleted in this round before they were copied."""
        self._lost: set[UUID] = set()
        """The ids of such topics, if they were in a cut."""
        self._ever_changed: set[TopicPartition] = set()
        self._established: set[UUID] = set()
        """The topics of the previous backup, or else those that existed when this one began."""
        self._thinned: set[TopicPartition] = set()
        """Partitions whose copy in this round may lack records that the cut had."""
        self._with_gaps: set[TopicPartition] = set()
        """Partitions with offsets that have no record. They are counted like compacted ones."""
        self._erasures = LogErasures()
        self._unconfirmed: dict[TopicPartition, str] = {}
        self._patience = Patience(self._leaders.session.settings.request_timeout_ms)

    async def run(self, *, full: bool) -> Created:
        """See :func:`create_backup`."""
        metadata, attempt = await self._cutter.export(), self._attempt
        with (
            closing(attempt),
            closing(BackupFiles(attempt)) as files,
            attempt.store.interruptible(),
        ):
            previous = await files.run(partial(attempt.begin, metadata.image.cluster_id))
            warnings = await self._record_location(metadata.image, files)
            for topic in previous.topics if previous and not full else ():
                self._copies |= {(topic.topic_id, n): p for n, p in enumerate(topic.partitions)}
            established = previous.topics if previous else metadata.topics()
            self._established = {topic.topic_id for topic in established}
            cut = await self._copy_a_cut(metadata, files)
            manifest = self._manifest(attempt.number, cut, await _stored(cut.metadata, files))
            await files.run(partial(attempt.commit, manifest))
            warnings += self._warnings()
            try:
                await files.run(partial(attempt.store.put_spare, manifest, cut.metadata.snapshot))
            except BackupError as error:
                warnings.append(f"the backup's manifest has no spare copy: {error}")
        readable = {topic.name for topic in cut.metadata.topics()}
        return Created(manifest, sorted(cut.metadata.image.topics.keys() - readable), warnings)

    async def _record_location(self, image: ClusterImage, files: BackupFiles) -> list[str]:
        """Make erasures wait for the location before it has any record; return warnings."""
        put = partial(put_erasures, self._attempt.store, image.erasures)
        try:
            location = await files.run(partial(self._attempt.location, image.cluster_id))
        except (DamagedBackupError, DeniedWriteError) as error:
            await files.run(put)
            return [f"{_UNRECORDED}: {error}"]
        await files.run(put)
        try:
            if image.metadata_level >= SELECTIONS:
                await location.store_erasures(self._admin, image.cluster_id, files.run)
        except (InvalidRequestError, PolicyViolationError) as error:
            return [f"{_UNRECORDED}: {error}"]
        return []

    def _warnings(self) -> Iterator[str]:
        if partitions := sorted(each for each, why in self._unconfirmed.items() if why):
            yield (
                f"the cluster cannot read some records of {named(partitions)}, so they were taken "
                f"from the previous backup: {self._unconfirmed[partitions[0]]}"
            )
        if self._trimmed:
            yield (
                f"the backup lacks records of {named(sorted(self._trimmed))} that expired before "
                "they could be copied; a longer retention avoids that"
            )
        if self._deleted:
            deleted = named(sorted(self._deleted))
            yield f"the backup lacks topics that were deleted during it: {deleted}"

    async def _copy_a_cut(self, first: Metadata, files: BackupFiles) -> ClusterCut:
        metadata = first
        for rounds in range(1, ROUNDS_MAX + 1):
            cut = await self._cutter.cut(metadata, self._with_gaps)
            metadata = await self._round(cut, files)
            compacted = {p for p in self._thinned if not _stayed_archived(p, cut, metadata)}
            self._with_gaps |= compacted
            self._extendable -= set(map(cut.metadata.log_of, compacted))
            self._changed |= compacted
            self._changed |= {p for p in self._trimmed if not _has_expired(p, first, metadata)}
            self._changed = {p for p in self._changed if not self._is_lost(p, cut)}
            is_exact = not self._trimmed and not self._deleted
            if not self._changed and (is_exact or rounds >= EXACT_ROUNDS):
                return cut
        raise BackupError(
            f"{named(sorted(self._changed))} lost records by compaction or deletion during each "
            f"of {ROUNDS_MAX} attempts to copy; retry when they change less often, or raise "
            "min.compaction.lag.ms above the duration of a backup"
        )

    def _is_lost(self, partition: TopicPartition, cut: ClusterCut) -> bool:
        return partition in cut.offsets and cut.metadata.log_of(partition)[0] in self._lost

    async def _round(self, cut: ClusterCut, files: BackupFiles) -> Metadata:
        """Copy a cut, and return the metadata after that."""
        self._ever_changed |= self._changed | self._trimmed
        self._changed, self._thinned, self._trimmed = set(), set(), set()
        self._deleted, log_of = set(cut.deleted), cut.metadata.log_of
        self._leaders.learn(cut.metadata.image)
        self._erasures.learn(cut.metadata.image.erasures)
        if cut.metadata.image.metadata_level >= SELECTIONS:
            copied = {log: each.end_offset for log, each in self._copies.items()}
            await self._erasures.ask_brokers(self._admin, copied)
        for partition, reason in cut.metadata.unavailable.items():
            copier = self._copier(self._wanted(cut, partition), files)
            self._copies[log_of(partition)] = await copier.carry_over(reason)
            self._extendable.discard(log_of(partition))
        new = {each for each in cut.offsets if log_of(each)[0] not in self._established}
        if new:
            await self._copy_and_validate(cut, new, files)
        return await self._copy_and_validate(cut, cut.offsets.keys() - new, files)

    async def _copy_and_validate(
        self, cut: ClusterCut, partitions: Collection[TopicPartition], files: BackupFiles
    ) -> Metadata:
        log_of = cut.metadata.log_of
        fetched = [p for p in partitions if self._lacks_records(log_of(p), self._wanted(cut, p))]

        async def copy(partition: TopicPartition) -> None:
            try:
                if partition not in self._changed and not self._is_lost(partition, cut):
                    await self._copy(log_of(partition), self._wanted(cut, partition), files)
            except BackupError:
                raise
            except OttlaError as error:
                now = await self._cutter.export()
                # The next cut waits for these, or leaves them out.
                self._changed |= {p for p in now.partitions() if now.leader_of(p) == NO_BROKER}
                self._discard_other_histories(cut, fetched, now.image)
                if isinstance(error, UnknownTopicOrPartitionError):
                    self._changed.add(partition)  # if it still exists, the next cut shows why
                elif partition not in self._changed and not self._is_lost(partition, cut):
                    raise BackupError(f"cannot back up {partition}: {error}") from error

        urgent = self._ever_changed | cut.counts.keys()
        urgent_first = sorted(partitions, key=lambda each: (each not in urgent, each))
        await for_each(urgent_first, copy, at_once=PARTITIONS_AT_ONCE)
        after = await self._cutter.export()
        self._discard_other_histories(cut, fetched, after.image)
        return after

    def _wanted(self, cut: ClusterCut, partition: TopicPartition) -> Wanted:
        return Wanted(
            partition=partition,
            image=cut.metadata.image.topics[partition.topic].partitions[partition.partition],
            is_compacted=partition.topic in cut.metadata.compacted,
            offsets=cut.offsets.get(partition, range(0)),
            previous=self._copies.get(cut.metadata.log_of(partition)),
            counted=cut.counts.get(partition),
            topic_id=cut.metadata.image.topics[partition.topic].topic_id,
            erasures=self._erasures.of(cut.metadata.log_of(partition)),
            registry=cut.metadata.image.registry,
        )

    def _copier(self, wanted: Wanted, files: BackupFiles) -> PartitionCopier:
        return self.copier_type(wanted, files, self._leaders, self._patience, self._advance)

    def _can_extend(self, log: LogId, wanted: Wanted) -> bool:
        previous, offsets = wanted.previous, wanted.offsets
        return (
            log in self._extendable
            and previous is not None
            and previous.leader_epoch == wanted.image.leader_epoch
            and previous.erasures_applied == wanted.erasures.total
            and offsets.start <= previous.end_offset <= offsets.stop
        )

    def _lacks_records(self, log: LogId, wanted: Wanted) -> bool:
        """Whether a copy needs anything from the leader."""
        if self._can_extend(log, wanted):
            return self._copies[log].end_offset < wanted.offsets.stop
        return bool(wanted.offsets)

    async def _copy(self, log: LogId, wanted: Wanted, files: BackupFiles) -> None:
        partition = wanted.partition
        while True:
            try:
                copied = await self._extend_or_copy(log, wanted, files)
                break
            except OffsetOutOfRangeError:
                # The next round needs the rest, and must not be as late as this one.
                if (rest := await self._rest_of(wanted)) is None:
                    self._changed.add(partition)
                    return
                wanted = rest
                (self._changed if wanted.counted else self._trimmed).add(partition)
        self._copies[log], self._unconfirmed[partition] = copied.backup, copied.unconfirmed
        if copied.backup.gaps or copied.unconfirmed:
            self._extendable.discard(log)
        else:
            self._extendable.add(log)
        if not copied.is_of_cut:
            self._thinned.add(partition)

    async def _extend_or_copy(self, log: LogId, wanted: Wanted, files: BackupFiles) -> Copied:
        if self._can_extend(log, wanted):
            extended = await self._copier(wanted, files).extend()
            # Otherwise compaction may have removed a tombstone for a value that the copy has.
            if extended.is_of_cut:
                return extended
        return await self._copier(wanted, files).copy()

    async def _rest_of(self, wanted: Wanted) -> Wanted | None:
        """Return what the log still has of some offsets, unless it has lost none at its start."""
        partition, stop = wanted.partition, wanted.offsets.stop
        rest = range(min(await self._leaders.log_start(partition), stop), stop)
        if rest.start <= wanted.offsets.start:
            return None
        if wanted.counted is None:
            return replace(wanted, offsets=rest)
        # This count is too late for this cut, but not for the next.
        counts = await self._leaders.call(
            partition, lambda _: self._leaders.count({partition: rest})
        )
        return replace(wanted, offsets=rest, counted=Counted(counts[partition], stop))

    def _discard_other_histories(
        self, cut: ClusterCut, partitions: Collection[TopicPartition], now: ClusterImage
    ) -> None:
        """Discard copies that may have come from another topic, or from a truncated log."""
        for partition in partitions:
            was, log = cut.metadata.image.partition(partition), cut.metadata.log_of(partition)
            current = now.partition(partition) if log[0] in now.topic_names else None
            assert was is not None, partition
            if current is None:
                self._lost.add(log[0])
                self._deleted.add(partition.topic)
            elif current.unclean_epoch != was.unclean_epoch or (
                current.leader_epoch != was.leader_epoch and self._erasures.distrust(log)
            ):
                self._copies.pop(log, None)
                self._changed.add(partition)

    def _manifest(self, number: int, cut: ClusterCut, metadata: StoredFile) -> Manifest:
        unavailable = cut.metadata.unavailable
        lacks_coordinator = any(each.topic == TRANSACTION_STATE for each in unavailable)
        topics = (
            TopicBackup(
                name=topic.name,
                topic_id=topic.topic_id,
                is_compacted=topic.name in cut.metadata.compacted,
                partitions=tuple(
                    self._copies[topic.topic_id, number]
                    if topic.name != TRANSACTION_STATE or (topic.name, number) in unavailable
                    else PartitionBackup(start_offset=0, end_offset=0)
                    for number in range(len(topic.partitions))
                ),
            )
            for topic in cut.metadata.topics()
            if topic.name != TRANSACTION_STATE or lacks_coordinator
            if topic.topic_id not in self._lost
        )
        return Manifest(
            number=number,
            cluster_id=cut.metadata.image.cluster_id,
            time_ms=cut.time_ms,
            ottla_version=__version__,
            metadata=metadata,
            topics=tuple(topics),
            has_whole_commits=True,
            has_spare=True,
        )


async def _stored(metadata: Metadata, files: BackupFiles) -> StoredFile:
    """Write the last file, and wait until all are durable."""

    def write() -> StoredFile:
        new = NewFile("metadata")
        new.append([metadata.snapshot])
        stored = files.finish(new)
        files.wait_for_puts()
        return stored

    return await files.run(write)


def _stayed_archived(partition: TopicPartition, cut: ClusterCut, now: Metadata) -> bool:
    """Whether it has had archived records ever since the cut, which rules out compaction."""
    was, current = cut.metadata.image.partition(partition), now.image.partition(partition)
    if not (was and was.archive and current and current.archive):
        return False
    return (
        current.archive.start_offset < was.archive.end_offset
        and not current.archive.is_empty
        and partition.topic not in {*cut.metadata.compacted, *now.compacted}
    )


def _has_expired(partition: TopicPartition, first: Metadata, now: Metadata) -> bool:
    """Whether only retention has moved the start of a log since the backup began."""
    was, current = first.image.partition(partition), now.image.partition(partition)
    return partition.topic not in INTERNAL_TOPICS and (
        current is None or current.deleted_before == (was.deleted_before if was else 0)
    )
