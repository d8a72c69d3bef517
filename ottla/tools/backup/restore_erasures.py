"""The erasures that one restore applies, and those of which its user must say what they mean."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from uuid import UUID

from msgspec import Struct

from ottla.common.erasing.filter import Eraser
from ottla.common.erasing.job_errors import HasJobs
from ottla.common.erasing.origins import Decode
from ottla.common.record.batch import RecordBatch
from ottla.model.erasures import Erasure
from ottla.model.ids import TopicId
from ottla.model.replacing import replace
from ottla.model.wording import counted, named
from ottla.tools.backup.erasure_scope import Meaning
from ottla.tools.backup.errors import BackupError, DoubtfulErasureError
from ottla.tools.backup.manifest import TopicBackup

type Read = Callable[[TopicBackup, int, Eraser], Iterable[RecordBatch]]
"""Yields the restored batches of a partition, or at least those that a filter may match."""

type _ByTopic = Mapping[UUID, list[tuple[int, Erasure]]]


class Decisions(Struct, frozen=True):
    """The ids of erasures in doubt, by what the user has decided."""

    applied: frozenset[str] = frozenset()
    skipped: frozenset[str] = frozenset()


class RestoreErasures:
    """Makes the filters of a backup's partitions."""

    def __init__(
        self, meanings: Mapping[int, Meaning], decisions: Decisions, decode: Decode
    ) -> None:
        """``meanings`` are by the erasures' numbers."""
        self._decisions = decisions
        self._decode = decode
        doubts = {n: each.doubtful for n, each in meanings.items() if each.doubtful is not None}
        self._doubts = doubts
        self._reasons = {each.erasure_id: meanings[n].reason for n, each in doubts.items()}
        applied = [(n, each.certain) for n, each in meanings.items()]
        applied += (it for it in doubts.items() if it[1].erasure_id in decisions.applied)
        decided = decisions.applied | decisions.skipped
        self._applied = _by_topic(applied)
        self._undecided = _by_topic(it for it in doubts.items() if it[1].erasure_id not in decided)

    def kept(self, number: int, erasure: Erasure) -> Erasure:
        """Return an erasure for a restored cluster, which must not apply what is skipped."""
        if erasure.erasure_id not in self._decisions.skipped or number not in self._doubts:
            return erasure
        doubtful = {
            (topic.topic_id, each)
            for topic in self._doubts[number].named_topics
            for each in topic.partitions
        }
        topics = (
            replace(
                it, partitions=tuple(p for p in it.partitions if (it.topic_id, p) not in doubtful)
            )
            for it in erasure.topics
        )
        return replace(erasure, topics=tuple(topics))

    def eraser(self, topic: TopicBackup, partition: int, has_jobs: HasJobs | None = None) -> Eraser:
        """Return the filter of one partition."""
        erasures, topic_id = _unapplied(self._applied, topic, partition), TopicId(topic.topic_id)
        return Eraser(erasures, topic_id, partition, self._decode, has_jobs=has_jobs)

    def _eraser(self, erasures: Iterable[Erasure], topic: TopicBackup, partition: int) -> Eraser:
        return Eraser(erasures, TopicId(topic.topic_id), partition, self._decode)

    def check(self, topics: Collection[TopicBackup], read: Read) -> None:
        """Raise :exc:`DoubtfulErasureError` if any record depends on a missing decision."""
        if certain := (self._decisions.applied | self._decisions.skipped) - self._reasons.keys():
            raise BackupError(
                f"the meaning of erasure {min(certain)[:100]!r} is not in doubt in this restore; "
                "check its id, or remove it from --apply-erasure and --skip-erasure"
            )
        found: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for topic in topics:
            for number in range(len(topic.partitions)):
                for erasure_id, records in self._count(topic, number, read).items():
                    found[erasure_id][topic.name] += records
        if found:
            message = "\n".join(self._doubt(*each) for each in found.items())
            raise DoubtfulErasureError(message, list(found))

    def _count(self, topic: TopicBackup, partition: int, read: Read) -> Counter[str]:
        erasures = _unapplied(self._undecided, topic, partition)
        counts: Counter[str] = Counter()
        if together := self._eraser(erasures, topic, partition):
            alone = [(it.erasure_id, self._eraser([it], topic, partition)) for it in erasures]
            for batch in filter(together.matching, read(topic, partition, together)):
                for erasure_id, eraser in alone:
                    counts[erasure_id] += len(eraser.matching(batch))
        return +counts

    def _doubt(self, erasure_id: str, records: Counter[str]) -> str:
        return (
            f"erasure {erasure_id} may apply to {counted(records.total(), 'record')} of "
            f"{named(list(records))}, but {self._reasons[erasure_id]}; to restore without them, "
            f"add --apply-erasure {erasure_id}, and to restore them, --skip-erasure {erasure_id}"
        )


def _by_topic(erasures: Iterable[tuple[int, Erasure]]) -> _ByTopic:
    by_topic: defaultdict[UUID, list[tuple[int, Erasure]]] = defaultdict(list)
    for numbered in erasures:
        for topic_id in {topic.topic_id for topic in numbered[1].topics}:
            by_topic[topic_id].append(numbered)
    return by_topic


def _unapplied(erasures: _ByTopic, topic: TopicBackup, partition: int) -> list[Erasure]:
    first = topic.partitions[partition].erasures_applied
    return [each for number, each in erasures.get(topic.topic_id, ()) if number >= first]
