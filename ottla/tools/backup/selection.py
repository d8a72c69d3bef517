"""Chooses the backup to restore, warns of what it lacks, and reads its partitions."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import contextmanager
from functools import cached_property
from itertools import dropwhile, starmap
from typing import ClassVar, Final

from ottla.common.config.key_index_rules import ExistingTopic, check_key_index, missing_defaults
from ottla.common.config.lineage import Lineage
from ottla.common.config.mirroring import is_mirrored
from ottla.common.config.resolved_settings import TopicSettings, resolve_topic_settings
from ottla.common.config.topic_settings import (
    RESTORE_REPLACES,
    RESTORE_SOURCE,
    canonical_values,
    key_ttl_ms,
)
from ottla.common.erasing.decoding import ContentDecoder
from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch
from ottla.controller.erasures import copying_topics
from ottla.controller.state import MetadataState
from ottla.model.erasures import Erasure
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS, TRANSACTION_STATE
from ottla.model.wording import counted, duration, named
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.chunk import Chunk, StoredFile
from ottla.tools.backup.batches import (
    Cut,
    committed,
    find_cut,
    has_stranded_records,
    outcomes_of,
    up_to,
    without_repeats,
)
from ottla.tools.backup.erasure_scope import ErasureScope, Known
from ottla.tools.backup.erasures import stored_erasures, successors_erasures
from ottla.tools.backup.errors import BackupError, DamagedBackupError, MissingBackupError
from ottla.tools.backup.location import stored_identity
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import Manifest, PartitionBackup, TopicBackup
from ottla.tools.backup.metadata import decode_metadata, upgraded_for_erasures
from ottla.tools.backup.restore_erasures import Decisions, RestoreErasures
from ottla.tools.backup.restored_jobs import RestoredJobs
from ottla.tools.backup.store import BackupStore
from ottla.tools.stakes.topic_records import SOON_MS

_RETENTION: Final = "retention.ms"


class Selection:
    """One backup, up to a point in time."""

    _expired: Sequence[str] = ()
    """The topics that are restored without a time limit."""
    added_erasures = 0
    """How many erasures it applies besides those in the backup's metadata."""
    _foreign: frozenset[tuple[str, int]] = frozenset()
    """Those among them that another cluster has recorded."""
    _stored_erasures = 0
    """How many of all erasures the location has."""
    decisions = Decisions()
    _erasures: RestoreErasures | None = None
    scope_type: ClassVar[type[ErasureScope]] = ErasureScope

    def __init__(
        self,
        store: BackupStore,
        *,
        number: int | None = None,
        topic: str | None = None,
        until_ms: int | None = None,
        configs: Mapping[str, str] | None = None,
    ) -> None:
        """Choose backup ``number``, else the first that reaches ``until_ms``, else the newest.

        With a ``topic``, only backups that have it count. ``configs`` override topic settings.
        """
        self.store = store
        self.until_ms = until_ms
        self._configs = canonical_values(configs or {})
        self.manifest, self._earlier = _choose(store, number, topic, until_ms)
        self.topics: Sequence[TopicBackup] = [
            each for each in self.manifest.topics if topic in (None, each.name)
        ]
        self._topic = topic
        self._is_newest = number is None and until_ms is None
        self.skipped: set[StoredFile] = set()
        """Damaged chunks, whose offsets become gaps."""
        with _or_another_backup():
            self.metadata = decode_metadata(store.metadata(self.manifest))
        self.add_erasures(stored_erasures(store, self.metadata.image.erasures))
        for cluster_id, erasures in successors_erasures(store).items():
            self.add_erasures(erasures, cluster_id)
        self._stored_erasures = len(self.metadata.image.erasures)

    def add_erasures(self, erasures: Iterable[Erasure], cluster_id: str | None = None) -> None:
        """Leave out the records of these erasures too. A restored cluster keeps them.

        They are those of the cluster that was backed up, unless ``cluster_id`` is another.
        """
        known = {_identity(each) for each in self.metadata.image.erasures}
        if added := tuple(each for each in erasures if _identity(each) not in known):
            # One topic goes into a cluster that has its own level.
            state = self.metadata if self._topic else upgraded_for_erasures(self.metadata, added)
            image = replace(state.image, erasures=state.image.erasures + added)
            self.metadata, self._erasures = replace(state, image=image), None
            self.added_erasures += len(added)
            if cluster_id not in {None, self.manifest.cluster_id}:
                self._foreign |= {_identity(each) for each in added}

    def decide_erasures(self, decisions: Decisions) -> None:
        """Say what to do with the erasures that are in doubt."""
        self.decisions, self._erasures = decisions, None

    def check_erasures(self, new_name: str | None = None) -> None:
        """Raise :exc:`DoubtfulErasureError` if it is unknown whether to restore some records.

        ``new_name`` is the name that the one selected topic gets.
        """

        def read(topic: TopicBackup, number: int, eraser: Eraser) -> Iterator[RecordBatch]:
            partition = topic.partitions[number]
            chunks = [c for c in partition.chunks if eraser.may_match(c.start_offset, c.end_offset)]
            return self.batches(chunks, self.cut(partition), reader)

        self._erasures = self._interpreted({new_name: self.topics[0].name} if new_name else {})
        with self.store.threads(1, "ottla-restore-reader") as reader:
            self._erasures.check(self.topics, read)

    def kept_metadata(self) -> MetadataState:
        """Return the metadata for a restored cluster, without what was skipped of erasures."""
        state, erasures = self.metadata, self._restore_erasures()
        kept = tuple(starmap(erasures.kept, enumerate(state.image.erasures)))
        copies = dict(state.image.external_copies)
        own = stored_identity(self.store) if copies else None
        if own is not None and (copy := copies.get(own.copy_id)) is not None:
            copies[own.copy_id] = replace(copy, erasures_applied=self._stored_erasures)
        return replace(state, image=replace(state.image, erasures=kept, external_copies=copies))

    def _restore_erasures(self) -> RestoreErasures:
        self._erasures = self._erasures or self._interpreted({})
        return self._erasures

    def _interpreted(self, new_names: Mapping[str, str]) -> RestoreErasures:
        image, manifest = self.metadata.image, self.manifest
        applied = (p.erasures_applied for each in self.topics for p in each.partitions if p.chunks)
        first = min(applied, default=len(image.erasures))
        scope = self.scope_type(
            manifest,
            {topic.name: self.lineage_of(topic) for topic in manifest.topics},
            [(topic.name, kind) for topic, kind in copying_topics(image)],
            new_names,
        )
        later = enumerate(image.erasures[first:], first)
        meanings = {number: scope.meaning_of(self._known(each)) for number, each in later}
        return RestoreErasures(meanings, self.decisions, ContentDecoder(image.registry))

    def _known(self, erasure: Erasure) -> Known:
        """A backup has applied the earlier erasures of its cluster, so they need no clock."""
        is_own = _identity(erasure) not in self._foreign
        return Known(erasure, is_own, is_own or erasure.requested_at_ms > self.manifest.time_ms)

    @cached_property
    def _owners(self) -> dict[StoredFile, tuple[TopicBackup, int]]:
        return {
            chunk.file: (topic, number)
            for topic in self.manifest.topics
            for number, partition in enumerate(topic.partitions)
            for chunk in partition.chunks
        }

    def _eraser(self, chunk: Chunk) -> Eraser:
        return self._restore_erasures().eraser(*self._owners[chunk.file], self._jobs.includes)

    @cached_property
    def _jobs(self) -> RestoredJobs:
        """A skipped chunk does not show which of its jobs are erased."""
        whole = (it for it in self.topics if all(c.file not in self.skipped for c in it.chunks()))
        return RestoredJobs(
            whole,
            lambda topic, number: self._restore_erasures().eraser(topic, number),
            lambda chunk: batches_in(self._read(chunk)),
        )

    def _lacks(self) -> list[str]:
        has_transactions = any(c.has_transactions for each in self.topics for c in each.chunks())
        return [
            gap.described(partition)
            for partition, gap in self.manifest.gaps()
            if self._topic in (None, partition.topic)
            or (partition.topic == TRANSACTION_STATE and has_transactions)
        ]

    def check_complete(self) -> None:
        """Raise :exc:`DamagedBackupError` if the backup has gaps in the selected topics."""
        if lacks := self._lacks():
            complete, more = self.store.last_complete(), len(lacks) - 1
            raise DamagedBackupError(
                f"backup {self.manifest.number} is incomplete: it lacks {lacks[0]}"
                + (f", and has {counted(more, 'more gap')}" if more else "")
                + "; restore the remaining records with --skip-damaged"
                + (f", or a complete backup with --backup {complete.number}" if complete else "")
            )

    def skip_damaged(self, advance: Advance) -> None:
        """Read all chunks, and leave those that are damaged out of the restore."""
        for topic in self.topics:
            for chunk in topic.chunks():
                if self.store.problem_of(chunk.file):
                    self.skipped.add(chunk.file)
                advance(chunk.records, chunk.file.size_bytes)

    @property
    def had_access_control(self) -> bool:
        """Whether the source had users or rules."""
        return self.metadata.image.has_access_control

    def configs_of(self, topic: TopicBackup) -> dict[str, str]:
        """Return the settings that a topic is restored with."""
        configs = dict(self.metadata.image.topics[topic.name].configs)
        configs.pop(RESTORE_REPLACES.key, None)
        if topic.is_compacted and "compact" not in self._resolved(configs).cleanup_policy:
            configs["cleanup.policy"] = "compact"  # it was in the files of the source's brokers
        if topic.name in INTERNAL_TOPICS:
            return configs
        configs |= self._configs
        if topic.name in self._expired and _RETENTION not in self._configs:
            configs[_RETENTION] = "-1"
        configs |= missing_defaults(configs)
        before = ExistingTopic.of(topic.name, self.metadata.image)
        check_key_index(topic.name, configs, before=before)
        return configs

    def lineage_of(self, topic: TopicBackup) -> Lineage:
        """Return the topics that one in the backup was restored from."""
        image = self.metadata.image
        configs = image.topics[topic.name].configs
        lineage = Lineage.parse(configs.get(RESTORE_SOURCE.key, ""))
        is_recorded = image.metadata_level >= RESTORE_SOURCE.metadata_level
        is_known = is_recorded and not is_mirrored(configs)
        return lineage if is_known else replace(lineage, is_complete=False)

    def keep_archived(self, topics: Sequence[TopicBackup], now_ms: int) -> list[str]:
        """Lift ``retention.ms`` where it would delete what goes to an archive; return those topics.

        Other records arrive anew. These count from the time of the backup, because every server
        must write the same objects. A value in ``configs`` stays, and is a reason for a warning.
        """
        self._expired = [each.name for each in topics if self._is_older_than_kept(each, now_ms)]
        return [] if _RETENTION in self._configs else list(self._expired)

    def settings_of(self, topic: TopicBackup) -> TopicSettings:
        """Return those settings together with the source's defaults, as far as they are known."""
        return self._resolved(self.configs_of(topic))

    def _resolved(self, configs: Mapping[str, str]) -> TopicSettings:
        return resolve_topic_settings(configs, self.metadata.image.settings_of_broker(None, {}))

    def cut(self, partition: PartitionBackup) -> Cut:
        """Return where a restored partition ends."""
        intact = tuple(each for each in partition.chunks if each.file not in self.skipped)
        cut = find_cut(
            replace(partition, chunks=intact),
            backup_ms=self.manifest.time_ms,
            until_ms=self.until_ms,
            has_whole_commits=self.manifest.has_whole_commits,
            read=self._read,
        )
        unknown_outcomes = tuple(
            range(each.start_offset, each.end_offset)
            for each in partition.chunks
            if each.file in self.skipped and each.has_transactions
        )
        return replace(cut, unknown_outcomes=unknown_outcomes)

    def _read(self, chunk: Chunk) -> memoryview:
        try:
            return self.store.read(chunk.file)
        except DamagedBackupError as error:
            self.check_complete()
            raise DamagedBackupError(
                f"{error} ({self.manifest.contents()[chunk.file]}); choose another backup with "
                "--backup, or restore the remaining records with --skip-damaged"
            ) from error

    def batches(self, chunks: Iterable[Chunk], cut: Cut, reader: Executor) -> Iterator[RecordBatch]:
        """Yield the batches of a partition's chunks; ``reader`` reads one chunk ahead."""
        return up_to(without_repeats(self._stored(chunks, cut, reader)), cut)

    def committed(
        self, partition: PartitionBackup, cut: Cut, reader: Executor
    ) -> Iterator[RecordBatch]:
        """Yield the committed batches of a partition. Chunks with transactions are read twice."""
        transactional = [chunk for chunk in partition.chunks if chunk.has_transactions]
        outcomes = outcomes_of(self.batches(transactional, cut, reader))
        yield from committed(self.batches(partition.chunks, cut, reader), outcomes)

    def _stored(self, chunks: Iterable[Chunk], cut: Cut, reader: Executor) -> Iterator[RecordBatch]:
        wanted = [
            c for c in chunks if c.start_offset < cut.end_offset and c.file not in self.skipped
        ]
        if not wanted:
            return
        eraser, ahead = self._eraser(wanted[0]), reader.submit(self._read, wanted[0])
        for following in (*wanted[1:], None):
            current = ahead
            if following is not None:
                ahead = reader.submit(self._read, following)
            batches = batches_in(current.result())
            yield from map(eraser.apply, batches) if eraser else batches

    def warnings(self, *, now_ms: int) -> Iterator[str]:
        """Yield the reasons why the result may lack records that the user expects."""
        for file, contents in self.manifest.contents().items():
            if file in self.skipped:
                yield f"{contents} are not restored, because {file.name} is missing or damaged"
        for lack in self._lacks():
            yield f"backup {self.manifest.number} is incomplete: it lacks {lack}"
        if split := [each.name for each in self.topics if self._may_split_transactions(each)]:
            yield f"transactions in {named(split)} that reach into these offsets are incomplete"
        yield from self._expiry_warnings(now_ms)
        if self.until_ms is not None:
            yield from self._until_warnings(self.until_ms)
        elif self._is_newest and (before := self.before_recreation()) is not None:
            yield (
                f"topic {self._topic} was deleted and created again after backup {before}; "
                f"--backup {before} has its earlier records"
            )

    def _may_split_transactions(self, topic: TopicBackup) -> bool:
        are_skipped = {c.file in self.skipped for c in topic.chunks() if c.has_transactions}
        return are_skipped == {True, False}

    def _expiry_warnings(self, now_ms: int) -> Iterator[str]:
        if self._expired and _RETENTION in self._configs:
            yield (
                f"archived records of {named(self._expired)} are older than retention.ms, so the "
                "brokers may delete them within minutes; --config retention.ms=-1 keeps them"
            )
        if expired := [topic.name for topic in self.topics if self._has_old_keys(topic, now_ms)]:
            yield (
                f"keys of {named(expired)} are older than key.ttl.ms, so they will be absent; "
                "--config key.ttl.ms=-1 keeps them"
            )

    def _until_warnings(self, until_ms: int) -> Iterator[str]:
        number = self.manifest.number
        if disordered := [each.name for each in self.topics if self._is_disordered(each, until_ms)]:
            yield (
                f"in {named(disordered)}, records from before the time of --until follow one with "
                "a later timestamp, and are not restored; a restore without --until has them"
            )
        if until_ms > self.manifest.time_ms:
            ends_ms = until_ms - self.manifest.time_ms
            yield f"backup {number} was created {duration(ends_ms)} before the time of --until"
            return
        if compacted := [topic.name for topic in self.topics if _has_lost_history(topic)]:
            yield (
                f"{named(compacted)} may lack keys that were written again after the time of "
                "--until, because of compaction; an earlier backup has their older values"
            )
        if self._earlier is not None and (deleted := self._deleted_since(self._earlier)):
            yield (
                f"the records of {named(deleted)} were deleted before backup {number}; "
                f"--backup {self._earlier.number} has them"
            )

    def _is_disordered(self, topic: TopicBackup, until_ms: int) -> bool:
        """Whether records are in time, but follow a later one, as after a wrong clock."""
        for partition in topic.partitions:
            intact = (each for each in partition.chunks if each.file not in self.skipped)
            late = list(dropwhile(lambda each: each.max_timestamp_ms <= until_ms, intact))
            if any(each.records and each.max_timestamp_ms <= until_ms for each in late):
                return True
            if late and has_stranded_records(self._read(late[0]), until_ms):
                return True
        return False

    def before_recreation(self) -> int | None:
        """Return the newest backup with another topic of the selected topic's name."""
        if self._topic is not None:
            for manifest in self.store.newest_first():
                was = manifest.topic(self._topic)
                if was is not None and was.topic_id != self.topics[0].topic_id:
                    return manifest.number
        return None

    def _is_older_than_kept(self, topic: TopicBackup, now_ms: int) -> bool:
        kept_ms = self.settings_of(topic).retention_ms
        age_ms = now_ms - self.manifest.time_ms
        return kept_ms >= 0 and age_ms + min(SOON_MS, kept_ms // 2) > kept_ms

    def _has_old_keys(self, topic: TopicBackup, now_ms: int) -> bool:
        ttl_ms = key_ttl_ms(self.configs_of(topic))
        return ttl_ms is not None and _has_records_before(topic, now_ms - ttl_ms)

    def _deleted_since(self, earlier: Manifest) -> list[str]:
        """Return the topics with a partition that has lost all the records that it had then."""
        by_id = {topic.topic_id: topic for topic in self.manifest.topics}
        return [
            was.name
            for was in earlier.topics
            if self._topic in (None, was.name)
            and was.name not in INTERNAL_TOPICS
            and (
                was.topic_id not in by_id
                or any(
                    old.start_offset < old.end_offset <= new.start_offset
                    for old, new in zip(
                        was.partitions, by_id[was.topic_id].partitions, strict=False
                    )
                )
            )
        ]


def _identity(erasure: Erasure) -> tuple[str, int]:
    """Users choose the ids, so those of different clusters may be equal."""
    return erasure.erasure_id, erasure.requested_at_ms


@contextmanager
def _or_another_backup() -> Iterator[None]:
    try:
        yield
    except DamagedBackupError as error:
        raise DamagedBackupError(f"{error}; choose another backup with --backup") from error


def _has_lost_history(topic: TopicBackup) -> bool:
    """Whether a topic keeps only the latest state, and has fewer records than offsets."""
    holds_state = topic.is_compacted or topic.name in INTERNAL_TOPICS
    records = sum(chunk.records for chunk in topic.chunks())
    return holds_state and records < sum(each.end_offset for each in topic.partitions)


def _choose(
    store: BackupStore, number: int | None, topic: str | None, until_ms: int | None
) -> tuple[Manifest, Manifest | None]:
    """Return the backup to restore and, if ``until_ms`` chose it, the one before it."""
    numbers = store.numbers()
    chosen: Manifest | None = None
    for each in reversed(numbers) if number is None else (number,):
        try:
            with _or_another_backup():
                manifest = store.manifest(each)
        except MissingBackupError:
            if number is not None or each == numbers[-1]:
                raise
            continue  # pruned meanwhile
        if topic is not None and manifest.topic(topic) is None:
            continue
        if until_ms is None:
            return manifest, None
        if manifest.time_ms < until_ms:
            return (manifest, None) if chosen is None else (chosen, manifest)
        chosen = manifest
    if chosen is not None:
        return chosen, None
    if not numbers:
        raise BackupError(f"{store.location} has no complete backup; check the path")
    where = f"no backup in {store.location} has a" if number is None else f"backup {number} has no"
    raise BackupError(f"{where} topic {topic!r}; check the name")


def _has_records_before(topic: TopicBackup, time_ms: int) -> bool:
    return any(0 <= chunk.max_timestamp_ms < time_ms for chunk in topic.chunks())
