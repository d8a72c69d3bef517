"""Restores the old records of archived topics into the new cluster's archive, not onto its disks.

The source's objects are never used: the records come from the backup, and go to a directory that is
named after the new cluster. Like its metadata, the objects depend only on the backup and the
options, so servers that each restore their own broker write the same ones, and skip those that are
there. Like ``restore --topic``, the archive gets committed records only, without producer ids.

Two clusters must not share that directory, because each would delete the other's objects. So a
complete restore leaves a *mark* for each of its brokers, and no broker is restored there twice.
"""

import secrets
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from functools import partial
from typing import Final

from ottla.cluster.replicas.archive.cutting import PUTS_AT_ONCE, GatheredChunks
from ottla.cluster.replicas.archive.describing import (
    described_cluster,
    erasure_pieces,
    schema_pieces,
    topic_lines,
)
from ottla.cluster.replicas.archive.objects import IDENTITY
from ottla.common.record.batch import RecordBatch
from ottla.common.runtime.objects import BlockingStore, Content
from ottla.model.archive import (
    ARCHIVED_EPOCHS_MAX,
    Archive,
    ArchivedEpoch,
    ArchiveEntry,
    ClusterArchive,
)
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicId
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import ARCHIVE
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.chunks.batches import contiguous
from ottla.storage.chunks.description import (
    ERASURES,
    SCHEMAS,
    TOPICS,
    DescriptionName,
    description_directories,
    json_line,
    with_checksum,
)
from ottla.storage.chunks.manifest import appended, encode_page
from ottla.storage.chunks.names import ObjectNames, claims_directory, directory_of, identity_name
from ottla.storage.chunks.writer import ChunkWriter
from ottla.tools.backup.batches import committed, outcomes_of, records_in, runs
from ottla.tools.backup.calls import Calls
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import PartitionBackup, TopicBackup
from ottla.tools.backup.selection import Selection

_UNIQUE: Final = "restored"
_MARKS: Final = "restored-brokers"


def archived_topics(selection: Selection) -> list[TopicBackup]:
    """Return the topics that had an archive in the source, or are restored with one."""
    source = selection.metadata.image
    return [
        topic
        for topic in selection.topics
        if source.metadata_level >= ARCHIVE
        and topic.name not in INTERNAL_TOPICS
        and "compact" not in (settings := selection.settings_of(topic)).cleanup_policy
        and (
            settings.remote_storage_enable
            or any(
                each.archive is not None and not each.archive.is_empty
                for each in source.topics[topic.name].partitions
            )
        )
    ]


def local_part(partition: PartitionBackup, archive: Archive | None) -> PartitionBackup:
    """Return the part of a partition that is not in its restored ``archive``."""
    if archive is None:
        return partition
    chunks = tuple(each for each in partition.chunks if each.start_offset >= archive.end_offset)
    return replace(partition, start_offset=archive.end_offset, chunks=chunks)


def _prefix_of(image: ClusterImage) -> str:
    return f"{image.cluster_id}-{_UNIQUE}"


class ArchiveWriter:
    """Writes the archive of one restored cluster."""

    def __init__(self, selection: Selection, store: BlockingStore, calls: Calls) -> None:
        self.location: Final = store.location
        self._selection = selection
        self._store = store
        self._calls = calls
        self._threads = selection.store.threads(PUTS_AT_ONCE + 1, "ottla-restore-archive")
        self._puts: deque[Future[None]] = deque()
        self._token = secrets.token_hex(8)

    def conflict(self, image: ClusterImage, brokers: Collection[BrokerId]) -> str:
        """Return why these brokers of a new cluster cannot use its directory; empty if they can."""
        prefix = _prefix_of(image)
        if self._calls.run(partial(self._store.children, claims_directory(prefix))):
            return (
                f"a cluster that was restored with the same options has used {prefix} in "
                f"{self.location}; specify another path with --archive, or, for a further broker "
                "of that cluster, start it with an empty directory instead"
            )
        for mark in self._calls.run(partial(self._store.children, f"{prefix}/{_MARKS}")):
            broker, _, token = mark.partition("-")
            if broker in map(str, brokers) and token.isalnum() and token != self._token:
                return (
                    f"broker {broker} was already restored with the same options and archive; for "
                    "a second cluster, specify another path with --archive. If the earlier data "
                    f"directory is gone, delete {prefix}/{_MARKS}/{mark} in {self.location}"
                )
        return ""

    def mark(self, image: ClusterImage, brokers: Collection[BrokerId]) -> None:
        """Take the directory for these brokers. Of two restores at once, at least one fails."""
        marks = [f"{_prefix_of(image)}/{_MARKS}/{each}-{self._token}" for each in brokers]
        with ExitStack() as on_failure:
            on_failure.callback(self._calls.run, partial(self._store.delete, marks))
            for name in marks:
                self._calls.run(partial(self._store.put, name, b""))
            if conflict := self.conflict(image, brokers):
                raise BackupError(conflict)
            on_failure.pop_all()

    def write(self, image: ClusterImage, advance: Advance) -> ClusterImage:
        """Store the old records, and return the new cluster's ``image`` with their archives."""
        selection, prefix = self._selection, _prefix_of(image)
        topics = dict(image.topics)
        with self._threads, selection.store.interruptible():
            try:
                self._put(identity_name(prefix), IDENTITY)
                for backup in archived_topics(selection):
                    topic, partitions = topics[backup.name], []
                    for number, partition in enumerate(topic.partitions):
                        directory = directory_of(prefix, TopicId(backup.topic_id), number)
                        archive = self._write_partition(backup, number, directory, advance)
                        partitions.append(replace(partition, archive=archive))
                    topics[topic.name] = replace(topic, partitions=tuple(partitions))
                while self._puts:
                    self._puts.popleft().result()
            finally:
                self._calls.interrupt()
        self._calls.resume()
        image = replace(image, topics=topics, archive=ClusterArchive(prefix=prefix))
        self._describe(image)
        return image

    def _describe(self, image: ClusterImage) -> None:
        cluster = replace(described_cluster(image, {}), time_ms=self._selection.manifest.time_ms)
        contents = {
            SCHEMAS: with_checksum(schema_pieces(image.registry)),
            TOPICS: with_checksum([json_line(cluster), *topic_lines(image, cluster.defaults)]),
        }
        if image.erasures:
            contents[ERASURES] = with_checksum(erasure_pieces(image.erasures))
        writer = min(cluster.brokers.values())
        for directory in description_directories(_prefix_of(image)):
            stored = self._calls.run(partial(self._store.children, directory))
            for kind, content in contents.items():
                name = str(DescriptionName(0, image.metadata_offset, writer, _UNIQUE, kind))
                if name not in stored:
                    self._calls.run(partial(self._store.put, f"{directory}/{name}", content))

    def _write_partition(
        self, topic: TopicBackup, number: int, directory: str, advance: Advance
    ) -> Archive | None:
        partition, time_ms = topic.partitions[number], self._selection.manifest.time_ms
        offsets, batches = self._old_part(topic, number)
        if not offsets:
            return None
        listed = self._calls.run(partial(self._store.list, directory))
        stored = {each.name: each.size_bytes for each in listed}

        def put(entry: ArchiveEntry, content: Content) -> ArchiveEntry:
            if stored.get(name := f"{directory}/{entry.name}") != entry.size_bytes:
                self._put(name, content)
            return entry

        def seal(entries: Sequence[ArchiveEntry]) -> ArchiveEntry:
            return put(*encode_page(names.next(entries[0].start_offset, "page"), entries))

        names, gathered = ObjectNames(1, 0, _UNIQUE), GatheredChunks()
        writer = ChunkWriter(gathered, offsets)
        root: list[ArchiveEntry] = []
        epochs: deque[ArchivedEpoch] = deque(maxlen=ARCHIVED_EPOCHS_MAX)
        for run in runs(contiguous(batches, offsets)):
            for header in (batch.header for batch in run):
                if not epochs or header.partition_leader_epoch > epochs[-1].epoch:
                    first = Offset(max(header.base_offset, offsets.start))
                    epochs.append(ArchivedEpoch(LeaderEpoch(header.partition_leader_epoch), first))
            content = b"".join(batch.view for batch in run)
            writer.add(memoryview(content), run[-1].header.next_offset)
            chunks = [put(*each) for each in gathered.take(writer, names, arrived_ms=time_ms)]
            root = appended(root, chunks, seal)
            advance(records_in(run), len(content))
        erasure_count = len(self._selection.metadata.image.erasures)
        return Archive(
            version=1,
            start_offset=Offset(partition.start_offset),
            end_offset=Offset(offsets.stop),
            manifest=seal(root),
            epochs=tuple(epochs),
            erasures_applied=erasure_count,
            erasures_collected=erasure_count,
        )

    def _old_part(self, topic: TopicBackup, number: int) -> tuple[range, Iterator[RecordBatch]]:
        """Return the chunks before the one at the end of the source's archive, or the last one."""
        selection, partition = self._selection, topic.partitions[number]
        cut = selection.cut(partition)
        source = selection.metadata.image.topics[topic.name].partitions[number].archive
        last = min(cut.end_offset, cut.first_late_offset) - 1
        if source is not None and not source.is_empty:
            last = min(last, source.end_offset)
        old = [each for each in partition.chunks if each.end_offset <= last]
        if not old:
            return range(0), iter(())
        transactional = [each for each in partition.chunks if each.has_transactions]
        if not any(each.has_transactions for each in old):
            transactional = []
        outcomes = outcomes_of(selection.batches(transactional, cut, self._threads))
        batches = committed(selection.batches(old, cut, self._threads), outcomes)
        return range(partition.start_offset, old[-1].end_offset), batches

    def _put(self, name: str, content: Content) -> None:
        while len(self._puts) >= PUTS_AT_ONCE:
            self._puts.popleft().result()
        put = partial(self._store.put, name, content)
        self._puts.append(self._threads.submit(self._calls.run, put))
