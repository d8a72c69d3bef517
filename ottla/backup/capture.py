"""Creates a backup of a running cluster, as a client of its brokers.

Nothing is paused. The order of these steps makes the backup consistent:

1. Note where the logs begin and end, and count the records of compacted topics.
2. Take the latest time on any broker's clock as the *time of the backup*. Wait until every
   transaction that was committed by then has its markers. A restore aborts all others.
3. Note where the logs end now: first the internal topics, then the others. So no group is ahead of
   its topic, and a scheduled record or a dead letter may be repeated, but is not lost.
4. Copy the logs up to these ends (:mod:`ottla.backup.copying`).
5. Export the metadata. It is newer than all records, so it has their schemas, producer ids and
   leader epochs. Topics that were deleted meanwhile are left out.

Compaction may remove a record in favour of one that is too new for the backup, which would then
lack the key altogether. The counts of step 1 reveal that, and the steps are repeated as another
*round*, which copies only what has changed. Compacted topics are copied first, to make this rare.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from typing import Final, NamedTuple
from uuid import UUID

from msgspec import Struct

from ottla import __version__
from ottla.backup.chunks import BackupFiles
from ottla.backup.copying import PartitionCopier, Wanted
from ottla.backup.errors import BackupError
from ottla.backup.leaders import Leaders, for_each
from ottla.backup.maintenance import Advance
from ottla.backup.manifest import Manifest, PartitionBackup, StoredFile, TopicBackup
from ottla.backup.metadata import decode_metadata
from ottla.backup.store import BackupStore
from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import CHANGE_RETRY_S, Logs
from ottla.client.clock import monotonic_ms
from ottla.config.topic_settings import is_being_restored
from ottla.model.errors import OffsetOutOfRangeError, OttlaError, UnsupportedVersionError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS, TRANSACTION_STATE
from ottla.model.wording import named
from ottla.v1 import backups_pb2

ROUNDS_MAX: Final = 10
"""Rounds of one backup. Each is shorter than the previous one, so a third is already rare."""

SETTLE_RETRY_S: Final = 0.2
"""The pause before the brokers are asked again, while a transaction coordinator has no broker."""


class Created(Struct, frozen=True):
    """A new backup."""

    manifest: Manifest
    left_out: Sequence[str]
    """Topics that were deleted during the backup, or whose own restore is incomplete."""


class _Exported(NamedTuple):
    snapshot: bytes
    image: ClusterImage
    compacted: Collection[str]


class _Key(NamedTuple):
    """Identifies a log, also if its topic is deleted and created again."""

    topic_id: UUID
    partition: int
    is_compacted: bool


async def create_backup(
    admin: Admin, store: BackupStore, *, full: bool = False, advance: Advance
) -> Created:
    """Add a backup to ``store``. With ``full``, reuse nothing of the previous one."""
    source = _Source(admin)
    cluster_id = (await source.export(0)).image.cluster_id
    with store.locked(create=True):
        previous = next(store.newest_first(), None)
        if previous is not None and previous.cluster_id != cluster_id:
            raise BackupError(
                f"{store.directory} has backups of cluster {previous.cluster_id}, but this is "
                f"cluster {cluster_id}; use another directory"
            )
        number = store.begin()
        try:
            with closing(BackupFiles(store, number)) as files:
                copier = PartitionCopier(store, files, source.leaders, advance)
                capture = _Capture(source, files, copier, None if full else previous)
                created = await capture.run(number)
            store.commit(created.manifest)
        finally:
            with suppress(BackupError):  # the next backup removes what is left
                store.abandon(number)
    return created


class _Source:
    """The requests that concern the whole cluster."""

    def __init__(self, admin: Admin) -> None:
        self.admin: Final = admin
        self.leaders: Final = Leaders(admin)
        self._session = self.leaders.session
        self._metadata_offset = 0

    async def export(self, min_metadata_offset: int) -> _Exported:
        """Return metadata that is at least as new as that offset, and as any returned before."""
        offset = max(min_metadata_offset, self._metadata_offset)
        request = backups_pb2.ExportMetadataRequest(min_metadata_offset=offset)
        try:
            response = await self._session.call_any(lambda b: b.backups.ExportMetadata, request)
        except UnsupportedVersionError as error:
            raise _too_old(error) from error
        image = decode_metadata(response.snapshot).image
        self._metadata_offset = image.metadata_offset
        return _Exported(response.snapshot, image, frozenset(response.compacted_topics))

    async def latest(self) -> _Exported:
        """Return metadata with every change that any broker has acknowledged."""
        return await self.export(max(each.metadata_offset for each in await self._settle(0)))

    async def settled_time_ms(self, image: ClusterImage) -> int:
        """Return the present time, once all transactions committed by then have their markers."""
        time_ms = max(each.now_ms for each in await self._settle(0))
        topic = image.topics.get(TRANSACTION_STATE)
        left = set(range(0 if topic is None else len(topic.partitions)))
        deadline_ms = monotonic_ms() + self._session.settings.request_timeout_ms
        while True:
            left.difference_update(*(each.partitions for each in await self._settle(time_ms)))
            if not left:
                return time_ms
            if monotonic_ms() >= deadline_ms:
                raise BackupError(
                    f"{TRANSACTION_STATE}-{min(left)} has no leader; start a broker that has a "
                    "replica of it"
                )
            await asyncio.sleep(SETTLE_RETRY_S)

    async def _settle(self, time_ms: int) -> list[backups_pb2.SettleTransactionsResponse]:
        request = backups_pb2.SettleTransactionsRequest(time_ms=time_ms)
        try:
            responses = await self._session.call_every(
                lambda broker: broker.backups.SettleTransactions, request
            )
        except UnsupportedVersionError as error:
            raise _too_old(error) from error
        if not responses:
            raise BackupError("no broker of the cluster is serving; retry when one is")
        return responses


def _too_old(error: OttlaError) -> BackupError:
    return BackupError(
        f"a broker does not support backups ({error}); upgrade all to 0.3.0 or later"
    )


class _Capture:
    """The rounds of one backup."""

    def __init__(
        self,
        source: _Source,
        files: BackupFiles,
        copier: PartitionCopier,
        previous: Manifest | None,
    ) -> None:
        self._source = source
        self._files = files
        self._copier = copier
        self._copies = {
            _Key(topic.topic_id, number, topic.is_compacted): partition
            for topic in (previous.topics if previous else ())
            for number, partition in enumerate(topic.partitions)
        }
        """The latest copy of each log: from the previous backup, or from a round of this one."""
        self._changed: set[TopicPartition] = set()
        """Partitions whose copy in this round is not valid."""

    async def run(self, number: int) -> Created:
        for _ in range(ROUNDS_MAX):
            self._changed.clear()
            before = await self._source.latest()
            topics = [
                topic
                for name, topic in sorted(before.image.topics.items())
                if name != TRANSACTION_STATE and not is_being_restored(topic.configs)
            ]
            time_ms = await self._round(before, topics)
            after = await self._source.latest()
            topics = [topic for topic in topics if topic.topic_id in after.image.topic_names]
            self._note_unclean_elections(before, topics, after.image)
            names = {topic.name for topic in topics}
            if changed := sorted(each for each in self._changed if each.topic in names):
                continue
            manifest = Manifest(
                number=number,
                cluster_id=after.image.cluster_id,
                time_ms=time_ms,
                ottla_version=__version__,
                metadata=await self._store_metadata(after.snapshot),
                topics=tuple(self._topic_backup(before, topic) for topic in topics),
            )
            return Created(manifest, sorted(before.image.topics.keys() - names - INTERNAL_TOPICS))
        raise BackupError(
            f"{named(changed)} changed by compaction or truncation in each of {ROUNDS_MAX} "
            "attempts to copy; raise min.compaction.lag.ms above the duration of a backup"
        )

    async def _round(self, metadata: _Exported, topics: Sequence[TopicImage]) -> int:
        """Copy the topics, and return the time of the backup."""
        names = [topic.name for topic in topics]
        logs = await Logs.of(self._source.admin, names, retry_s=CHANGE_RETRY_S)
        partitions = [
            TopicPartition(topic.name, number)
            for topic in topics
            for number in range(len(topic.partitions))
        ]
        first = await logs.bounds(partitions)
        compacted = {each: first[each] for each in first if each.topic in metadata.compacted}
        counts = await logs.count(compacted, with_aborted=True)
        time_ms = await self._source.settled_time_ms(metadata.image)
        last = await logs.bounds(each for each in first if each.topic in INTERNAL_TOPICS)
        last |= await logs.bounds(each for each in first if each.topic not in INTERNAL_TOPICS)
        await self._raise_unless_deleted(metadata.image, logs.errors)

        async def copy(partition: TopicPartition) -> None:
            key = _key(metadata, partition)
            wanted = Wanted(
                partition=partition,
                offsets=range(first[partition].start, last[partition].stop),
                previous=self._copies.get(key),
                new_from=first[partition].stop,
                old_records=counts[partition].records if key.is_compacted else None,
            )
            try:
                await self._copy(key, wanted, logs)
            except OttlaError as error:
                await self._raise_unless_deleted(metadata.image, {partition: error})

        await for_each(sorted(last, key=lambda each: each not in compacted), copy)
        return time_ms

    async def _copy(self, key: _Key, wanted: Wanted, logs: Logs) -> None:
        partition = wanted.partition
        while wanted.new_from <= wanted.offsets.stop:
            try:
                copied = await self._copier.copy(wanted, logs)
            except OffsetOutOfRangeError:
                # Retention may have overtaken the copy. State that a log rewrites must stay whole.
                offsets, now = wanted.offsets, (await logs.bounds([partition])).get(partition)
                holds_state = key.is_compacted or partition.topic in INTERNAL_TOPICS
                if holds_state or now is None or now.start <= offsets.start:
                    break
                wanted = replace(wanted, offsets=range(now.start, max(now.start, offsets.stop)))
            else:
                self._copies[key] = copied.backup
                if copied.is_complete:
                    return
                break
        self._changed.add(partition)

    async def _raise_unless_deleted(
        self, image: ClusterImage, errors: Mapping[TopicPartition, OttlaError]
    ) -> None:
        if not errors:
            return
        existing = (await self._source.latest()).image.topic_names
        for partition, error in errors.items():
            if isinstance(error, BackupError):
                raise error
            if image.topics[partition.topic].topic_id in existing:
                # To a user without rights, the topic looks missing; this names the right.
                await self._source.admin.describe_topics([partition.topic])
                raise BackupError(f"cannot back up {partition}: {error}") from error

    def _note_unclean_elections(
        self, before: _Exported, topics: Iterable[TopicImage], after: ClusterImage
    ) -> None:
        """Discard copies that may have come from two different histories of a log."""
        for topic in topics:
            for number, was in enumerate(topic.partitions):
                if after.topics[topic.name].partitions[number].unclean_epoch != was.unclean_epoch:
                    partition = TopicPartition(topic.name, number)
                    self._copies.pop(_key(before, partition), None)
                    self._changed.add(partition)

    def _topic_backup(self, metadata: _Exported, topic: TopicImage) -> TopicBackup:
        partitions: list[PartitionBackup] = [
            self._copies[_key(metadata, TopicPartition(topic.name, number))]
            for number in range(len(topic.partitions))
        ]
        return TopicBackup(
            name=topic.name,
            topic_id=topic.topic_id,
            is_compacted=topic.name in metadata.compacted,
            partitions=tuple(partitions),
        )

    async def _store_metadata(self, snapshot: bytes) -> StoredFile:
        """Write the last file, and wait until all are durable."""

        def write() -> StoredFile:
            new = self._files.create("metadata")
            new.append([snapshot])
            stored = self._files.finish(new)
            self._files.wait_for_syncs()
            return stored

        return await self._files.run(write)


def _key(metadata: _Exported, partition: TopicPartition) -> _Key:
    topic_id = metadata.image.topics[partition.topic].topic_id
    return _Key(topic_id, partition.partition, partition.topic in metadata.compacted)
