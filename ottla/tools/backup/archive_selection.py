"""Presents the archive of a lost cluster as a backup, so that the same restore serves both.

An archive has no aborted records, but a commit marker may have been only on the disks. So every
batch counts as committed, and loses its producer id, as in the restore of one topic.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor
from hashlib import sha256
from itertools import repeat
from typing import Final

import msgspec

from ottla import __version__
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS
from ottla.common.config.lineage import Lineage
from ottla.common.config.quoted_keys import marked
from ottla.common.config.topic_settings import canonical_values
from ottla.common.record.batch import RecordBatch
from ottla.model.archive import ArchiveEntry
from ottla.model.erasures import Erasure
from ottla.model.ids import TopicId
from ottla.model.registry import EMPTY_REGISTRY
from ottla.model.replacing import replace
from ottla.model.wording import as_time, counted, named, plural
from ottla.storage.chunks.batches import batches_in, only_offsets
from ottla.storage.chunks.chunk import Chunk, StoredFile
from ottla.storage.chunks.description import DescribedTopic, Description
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.backup.archive_metadata import NO_DESCRIPTION, named_topic, source_metadata
from ottla.tools.backup.archive_source import ArchiveSource, FoundPartition
from ottla.tools.backup.batches import Cut, committed
from ottla.tools.backup.erasure_scope import Known
from ottla.tools.backup.errors import BackupError, DamagedBackupError
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import Manifest, PartitionBackup, TopicBackup
from ottla.tools.backup.selection import Selection

_NO_FILE: Final = StoredFile(name="", size_bytes=0, crc32c=0)

_TIME_MAX_MS: Final = 10**13
"""The year 2286. Producers set the times of records, sometimes in the wrong unit."""


def _newest_ms(chunks: Iterable[ArchiveEntry]) -> int:
    return min(max([0, *(each.newest_ms for each in chunks)]), _TIME_MAX_MS)


class ArchiveSelection(Selection):
    """The archived topics of one cluster, or one of them."""

    def __init__(
        self,
        source: ArchiveSource,
        *,
        names: Mapping[str, str] | None = None,
        topic: str | None = None,
        until_ms: int | None = None,
        configs: Mapping[str, str] | None = None,
        advance: Advance = lambda _records, _size_bytes: None,
    ) -> None:
        """``names`` has ``NAME[:PARTITIONS]`` by id, for topics without a description."""
        self.store, self.until_ms, self.skipped = source.store, until_ms, set()
        self._configs, self._topic = canonical_values(configs or {}), topic
        self._earlier, self._is_newest = None, False
        self._source, self._advance = source, advance
        self._description = source.description or NO_DESCRIPTION
        self._registry = source.registry()
        self._origins: dict[StoredFile, tuple[FoundPartition, ArchiveEntry]] = {}
        self._reasons: dict[StoredFile, str] = {}
        self._left_over: list[str] = []
        self._later: list[str] = []
        """Offsets that were uploaded after the description."""
        self._unnamed = self._undescribed()
        self._named = [self._name(*each) for each in sorted((names or {}).items())]
        found = [self._find(each) for each in self._wanted()]
        self.topics = [backup for _, backup in found]
        time_ms = self._description.time_ms or _newest_ms(it for _, it in self._origins.values())
        self.manifest = Manifest(
            number=0,
            # Servers that have found different chunks must not form one cluster.
            cluster_id=sha256(msgspec.json.encode(self.topics)).hexdigest(),
            time_ms=time_ms,
            ottla_version=__version__,
            metadata=_NO_FILE,
            topics=tuple(self.topics),
            has_whole_commits=True,
        )
        described = with_key_marks(self._description, [each for each, _ in found])
        self.metadata = source_metadata(
            replace(self._description, time_ms=time_ms, topics=described),
            self._registry or EMPTY_REGISTRY,
            {each.name: list(map(self._last_epoch, each.partitions)) for each in self.topics},
        )
        self._unreadable_erasures: list[str] = []
        self.add_erasures(source.erasures(self._unreadable_erasures))

    def _known(self, erasure: Erasure) -> Known:
        """An archive also has the erasures from before its topics were created."""
        is_later = erasure.requested_at_ms > self.manifest.time_ms
        return super()._known(erasure)._replace(is_later=is_later)

    def lineage_of(self, topic: TopicBackup) -> Lineage:
        """A description may be missing, or from before sources were recorded."""
        return replace(super().lineage_of(topic), is_complete=False)

    # --- Topics ---

    def _undescribed(self) -> dict[str, TopicId]:
        source, known = self._source, {each.topic_id for each in self._description.topics}
        return {
            uuid_to_text(each): each
            for each in source.topic_ids
            if each not in known and not source.is_deleted(each) and source.partition_count(each)
        }

    def _name(self, id_text: str, text: str) -> DescribedTopic:
        if (topic_id := self._unnamed.pop(id_text, None)) is None:
            raise BackupError(
                f"--name has the id {id_text!r}, but the archive has no such topic without a "
                "description; omit --name to list those that it has"
            )
        return named_topic(topic_id, text, self._source.partition_count(topic_id))

    def _wanted(self) -> list[DescribedTopic]:
        topics = {each.name: each for each in self._description.topics if each.archives}
        for each in self._named:
            if topics.setdefault(each.name, each) is not each:
                raise BackupError(f"two topics would be named {each.name}; change --name")
        if wanted := [each for name, each in topics.items() if self._topic in (None, name)]:
            return wanted
        which = "described topics" if self._topic is None else f"topic {self._topic!r}"
        remedy = f"it has {named(list(topics))}" if topics else "check the path"
        if self._unnamed:
            remedy = self._how_to_name()
        problems = "".join(
            f"\n{each}" for each in (*self._source.unreadable, *self._other_histories())
        )
        raise BackupError(
            f"the archive in {self.store.location} has no {which}; {remedy}{problems}"
        )

    def _how_to_name(self) -> str:
        lines = ["name each topic to restore:"]
        for text, topic_id in self._unnamed.items():
            roots = list(self._source.totals(topic_id))
            partitions = counted(self._source.partition_count(topic_id), "partition")
            records = counted(sum(each.records for each in roots), "record")
            facts = f"{partitions}, {records} up to {as_time(_newest_ms(roots))}"
            lines.append(f"  --name={text}=NAME  ({facts})")
        return "\n".join(lines)

    def _find(self, topic: DescribedTopic) -> tuple[DescribedTopic, TopicBackup]:
        """Return a topic with what the store has of it now."""
        added = (None,) * (self._source.partition_count(topic.topic_id) - len(topic.archives))
        archives, partitions, epochs = [], [], dict(enumerate(topic.leader_epochs))
        for number, known in enumerate((*topic.archives, *added)):
            found = self._source.partition(topic.topic_id, number, known, epochs.get(number, 0))
            archives.append(found.archive)
            partitions.append(partition := self._as_backup(found))
            if found.left_over:
                self._left_over.append(
                    f"{topic.name}-{number} ends before offset {partition.end_offset}, because "
                    f"{found.directory}/{found.left_over[0]} is unreadable or was not committed"
                )
            first = max(partition.start_offset, 0 if known is None else known.end_offset)
            if first < partition.end_offset and topic not in self._named:
                self._later.append(f"{topic.name}-{number} from offset {first}")
        return replace(topic, archives=tuple(archives)), TopicBackup(
            name=topic.name, topic_id=topic.topic_id, is_compacted=False, partitions=(*partitions,)
        )

    def _as_backup(self, found: FoundPartition) -> PartitionBackup:
        if (archive := found.archive) is None:
            return PartitionBackup(start_offset=0, end_offset=0)
        chunks = []
        for entry in found.chunks:
            name = f"{found.directory}/{entry.name}"
            file = StoredFile(name=name, size_bytes=entry.size_bytes, crc32c=entry.crc32c)
            self._origins[file] = found, entry
            self._advance(entry.records, entry.size_bytes)
            chunks.append(
                Chunk(
                    file=file,
                    start_offset=max(entry.start_offset, archive.start_offset),
                    end_offset=entry.end_offset,
                    records=entry.records,
                    max_timestamp_ms=entry.max_timestamp_ms,
                    has_transactions=False,
                    first_commit_ms=None,
                )
            )
        return PartitionBackup(
            start_offset=archive.start_offset, end_offset=archive.end_offset, chunks=tuple(chunks)
        )

    def _last_epoch(self, partition: PartitionBackup) -> int:
        """Return the leader epoch of the last batch that can be restored."""
        for chunk in reversed(partition.chunks):
            if content := self._if_readable(chunk):
                return max(batch.header.partition_leader_epoch for batch in batches_in(content))
        return 0

    # --- Chunks ---

    def skip_damaged(self, advance: Advance) -> None:
        for topic in self.topics:
            for chunk in topic.chunks():
                if self._if_readable(chunk) is None:
                    self.skipped.add(chunk.file)
                advance(chunk.records, chunk.file.size_bytes)

    def check_complete(self) -> None:
        """Raise :exc:`DamagedBackupError` for the damage that is known before the restore."""
        if self._source.unreadable and self._source.description is not None:
            raise DamagedBackupError(f"{self._outdated()}; --skip-damaged accepts that")
        for file, (found, entry) in self._origins.items():
            if reason := found.lost.get(entry) or self._reasons.get(file):
                raise self._damaged(file, reason)

    def _if_readable(self, chunk: Chunk) -> memoryview | None:
        """A chunk that has failed once stays unread, because its epochs were not counted."""
        found, entry = self._origins[chunk.file]
        if entry in found.lost:
            self._reasons[chunk.file] = found.lost[entry]
        elif chunk.file not in self._reasons:
            try:
                return self._source.read(found.directory, entry)
            except OBJECT_FAULTS as error:
                self._reasons[chunk.file] = str(error).partition("; ")[0]
        return None

    def _read(self, chunk: Chunk) -> memoryview:
        if (content := self._if_readable(chunk)) is None:
            raise self._damaged(chunk.file, self._reasons[chunk.file])
        return content

    def _damaged(self, file: StoredFile, reason: str) -> DamagedBackupError:
        return DamagedBackupError(
            f"cannot restore {self.manifest.contents()[file]}: {reason}; make the object readable, "
            "or restore the remaining records with --skip-damaged"
        )

    def _stored(self, chunks: Iterable[Chunk], cut: Cut, reader: Executor) -> Iterator[RecordBatch]:
        listed = list(chunks)
        for batch in committed(super()._stored(listed, cut, reader), repeat(1)):
            kept = range(listed[0].start_offset, batch.header.next_offset)
            if batch.header.base_offset in kept:
                yield batch
            elif kept and (rest := only_offsets(batch, kept)):
                yield rest

    # --- What is missing ---

    @property
    def had_access_control(self) -> bool:
        return self._description.has_access_control

    def warnings(self, *, now_ms: int) -> Iterator[str]:
        for file, contents in self.manifest.contents().items():
            if file in self.skipped:
                yield f"{contents} are not restored: {self._reasons[file]}"
        yield from self._left_over
        yield from self._description_warnings()
        yield from self._schema_warnings()
        for reason in self._unreadable_erasures[:1]:
            yield f"erased records may return, because the erasures cannot be read: {reason}"
        yield from self._expiry_warnings(now_ms)
        if self.until_ms is not None:
            yield "with --until, each partition ends before its first record with a later timestamp"

    def omissions(self) -> Iterator[str]:
        """Yield what even an intact archive lacks."""
        for topic in self.topics:
            ends = (
                f"{topic.name}-{number} from offset {each.end_offset}"
                for number, each in enumerate(topic.partitions)
            )
            yield f"records that were not archived yet: {', '.join(ends)}"
        yield "the rest of transactions that reached beyond those offsets"
        others = [each.name for each in self._description.topics if not each.archives]
        if others and self._topic is None:
            yield f"topics that were not archived: {', '.join(others)}"
        yield "groups' offsets and settings, the progress of queues, and scheduled records"
        yield "users, rules and quotas"

    def _outdated(self) -> str:
        return (
            f"the newest description cannot be read ({self._source.unreadable[0]}), so records and "
            f"topics that were deleted after {as_time(self._description.time_ms)} may return"
        )

    def _other_histories(self) -> Iterator[str]:
        source = self._source
        for writer, other in list(source.histories.items())[1:]:
            yield (
                "a copy of the cluster, or its source, also used this archive; "
                f"--cluster={source.prefix}/{writer} restores its state of {as_time(other.time_ms)}"
            )

    def _description_warnings(self) -> Iterator[str]:
        source = self._source
        if source.unreadable and source.description is not None:
            yield self._outdated()
        yield from self._other_histories()
        if self._later:
            yield (
                f"{named(self._later)}: these records were uploaded after the description of "
                f"{as_time(self._description.time_ms)}, which lacks any later deletions"
            )
        if names := [each.name for each in self._named]:
            yield (
                f"{named(names)} {plural(len(names), 'has', 'have')} no description, so deleted "
                "records return if their objects still exist, and lost objects at either end go "
                "unnoticed; specify settings with --config, and partitions without objects with "
                "--name=ID=NAME:PARTITIONS"
            )
        if self._unnamed and self._topic is None:
            yield f"topics without a description are left out; {self._how_to_name()}"

    def _schema_warnings(self) -> Iterator[str]:
        registry = self._registry or EMPTY_REGISTRY
        is_unknown = self._registry is None and self._source.description is None
        if is_unknown or registry.next_id < self._description.next_schema_id:
            yield (
                f"the archive lacks any schemas with ids from {registry.next_id} on; import those "
                "that the records need, with their ids"
            )
        if registry.schemas and self._topic is not None:
            yield "--topic restores no schemas; a restore with --data has them"


def with_key_marks(
    description: Description, topics: Sequence[DescribedTopic]
) -> tuple[DescribedTopic, ...]:
    """Mark all topics if the archive is from before marks, since any may have quoted keys."""
    if description.has_key_marks:
        return tuple(topics)
    return tuple(replace(each, configs=marked(each.configs)) for each in topics)
