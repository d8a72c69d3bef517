"""Decides what an erasure means in a backup, whose topics need not be those that it names. No I/O.

An erasure never selects more there than it did in its topic. What it selects depends on how a topic
of the backup is related to the named one (:mod:`ottla.common.config.lineage`):

==========================  ================  ==================  ==================================
the backup's topic is       keys or a field   times               offsets
==========================  ================  ==================  ==================================
the same                    selected          selected            selected, unless they were reused
a namesake, where a         selected          selected            selected
restore kept its offsets
a namesake, elsewhere       selected          in doubt            not selected, or in doubt if a
                                                                  restore may not have been recorded
a deleted source with       selected          in doubt            in doubt
another name
==========================  ================  ==================  ==================================

A *namesake* is an earlier topic with the same name, or a relative that is restored under that name.
Offsets are reused after an unclean election, and by a restored cluster.

Dead letters, scheduled records and derived topics lose what they have of the selected records, also
if they were deleted or replaced before the erasure.
"""

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

from ottla.common.config.lineage import Lineage, Source
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from ottla.model.ids import TopicId
from ottla.model.replacing import replace
from ottla.tools.backup.manifest import Manifest, TopicBackup


class Known(NamedTuple):
    """An erasure, and what is known of it."""

    erasure: Erasure
    is_own: bool
    """Whether it is of the cluster that was backed up."""
    is_later: bool
    """Whether it was requested after the backup."""


class Meaning(NamedTuple):
    """An erasure in terms of a backup's topics."""

    certain: Erasure
    doubtful: Erasure | None = None
    """What it may select too."""
    reason: str = ""
    """Why that is in doubt."""


class _Part(NamedTuple):
    reach: TopicReach
    doubt: str = ""


class ErasureScope:
    """The topics of one backup."""

    def __init__(
        self,
        manifest: Manifest,
        lineages: Mapping[str, Lineage],
        derived: Iterable[tuple[str, ReachKind]],
        new_names: Mapping[str, str],
    ) -> None:
        """``derived`` may have other topics' records. ``new_names`` maps new names to old ones."""
        self._cluster_id = manifest.cluster_id
        self._by_name = {topic.name: topic for topic in manifest.topics}
        self._by_id: dict[UUID, TopicBackup] = {topic.topic_id: topic for topic in manifest.topics}
        self._lineages = lineages
        self._new_names = new_names
        self._derived = {
            (topic.topic_id, kind): TopicReach(
                topic_id=TopicId(topic.topic_id),
                name=name,
                kind=kind,
                is_compacted=topic.is_compacted,
                partitions=_whole(topic),
            )
            for name, kind in derived
            if (topic := self._by_name.get(name)) is not None
        }

    def meaning_of(self, known: Known) -> Meaning:
        """Return the erasure itself if the backup has just the topics that it reaches."""
        erasure = known.erasure
        if erasure.parent_id:  # Its parent selects the same in all other topics.
            return Meaning(erasure)
        parts = [
            part
            for reach in erasure.topics
            for part in (
                self._parts(known, reach) if reach.kind is ReachKind.NAMED else [_Part(reach)]
            )
        ]
        if known.is_later and self._derived:
            reached = {(reach.topic_id, reach.kind) for reach in erasure.topics}
            parts += (_Part(each) for key, each in self._derived.items() if key not in reached)
        topics = tuple(part.reach for part in parts if not part.doubt)
        certain = erasure if topics == erasure.topics else replace(erasure, topics=topics)
        if not (doubts := [part for part in parts if part.doubt]):
            return Meaning(certain)
        derived = (each for each in topics if each.kind is not ReachKind.NAMED)
        doubtful = replace(erasure, topics=(*(part.reach for part in doubts), *derived))
        return Meaning(certain, doubtful, doubts[0].doubt)

    def _parts(self, known: Known, reach: TopicReach) -> Iterator[_Part]:
        if (same := self._by_id.get(reach.topic_id)) is not None:
            yield from self._in_same_topic(known, reach, same)
        else:
            yield _Part(reach)  # for the records that were derived from it
        lineage = Lineage.parse(reach.restore_source)
        names = [reach.name, self._new_names.get(reach.name, "")]
        names += (self._by_id[each].name for each in lineage.topic_ids if each in self._by_id)
        for name in dict.fromkeys(names):
            if (topic := self._by_name.get(name)) is not None and topic is not same:
                yield from self._in_other_topic(known, reach, lineage, topic)

    def _in_same_topic(
        self, known: Known, reach: TopicReach, topic: TopicBackup
    ) -> Iterator[_Part]:
        erasure = known.erasure
        if erasure.covers_namesakes:
            yield _Part(reach)
            if known.is_later and _has_content(erasure, reach):
                if not known.is_own:
                    yield _Part(_in(topic, reach, _whole(topic)))
                elif truncated := _truncated(reach, topic):
                    yield _Part(replace(reach, partitions=truncated))
        elif not (known.is_own or erasure.seems_to_have_no_offsets(reach)):
            yield _Part(
                reach,
                f"it was requested in another cluster, whose {reach.name} may have had other "
                "records at these offsets",
            )
        elif reused := _reused(reach, topic):
            others = tuple(each for each in reach.partitions if each not in reused)
            yield _Part(replace(reach, partitions=others))
            yield _Part(
                replace(reach, partitions=reused),
                f"an unclean election may have given these offsets of {reach.name} to other "
                "records after the backup",
            )
        else:
            yield _Part(reach)

    def _in_other_topic(
        self, known: Known, reach: TopicReach, sources: Lineage, topic: TopicBackup
    ) -> Iterator[_Part]:
        erasure = known.erasure
        count = 1 + max((each.partition for each in reach.partitions), default=0)
        named = sources.including(
            Source(self._cluster_id * known.is_own, reach.topic_id, reach.name), count
        )
        stored = self._lineages[topic.name].including(
            Source(self._cluster_id, topic.topic_id, topic.name), len(topic.partitions)
        )
        shared = named.shared_ends(stored)
        is_namesake = topic.name == reach.name or (
            bool(shared) and self._new_names.get(reach.name) == topic.name
        )
        if not is_namesake and (reach.source_exists or topic.topic_id not in sources.topic_ids):
            return
        has_content = _has_content(erasure, reach)
        if erasure.covers_namesakes and has_content and known.is_later:
            yield _Part(_in(topic, reach, _whole(topic)))
            return
        if shared:
            doubt = f"it was requested for {reach.name}, which was restored from {topic.name}"
            part = _in(topic, reach, _offsets(reach, shared))
            yield _Part(part, "" if is_namesake or has_content else doubt)
        if not known.is_later:
            return
        is_unrelated = (
            known.is_own
            and named.is_complete
            and stored.is_complete
            and named.topic_ids.isdisjoint(stored.topic_ids)
        )
        if erasure.covers_namesakes and is_namesake:
            doubt = f"it selects a range of times in a later topic named {reach.name}"
            yield _Part(_in(topic, reach, _whole(topic)), doubt)
        elif not (shared or is_unrelated):
            yield from _in_possible_source(erasure, reach, topic)


def _in_possible_source(erasure: Erasure, reach: TopicReach, topic: TopicBackup) -> Iterator[_Part]:
    doubt = (
        f"it may be limited to offsets of a later topic {reach.name}, and it is unknown whether "
        "that topic had the same records there"
    )
    offsets = _in(topic, reach, _offsets(reach, [each.end_offset for each in topic.partitions]))
    if erasure.seems_to_have_no_offsets(reach):
        yield _Part(offsets)
        yield _Part(_in(topic, reach, _whole(topic)), doubt)
    else:
        yield _Part(offsets, doubt)


def _has_content(erasure: Erasure, reach: TopicReach) -> bool:
    return bool(reach.selection or erasure.key_digests)


def _in(topic: TopicBackup, reach: TopicReach, partitions: Iterable[PartitionReach]) -> TopicReach:
    return replace(
        reach,
        topic_id=TopicId(topic.topic_id),
        name=topic.name,
        is_compacted=reach.is_compacted or topic.is_compacted,
        partitions=tuple(partitions),
    )


def _whole(topic: TopicBackup) -> tuple[PartitionReach, ...]:
    return tuple(
        PartitionReach(partition=number, leader_epoch=sys.maxsize, end_offset=each.end_offset)
        for number, each in enumerate(topic.partitions)
    )


def _offsets(reach: TopicReach, ends: Sequence[int]) -> Iterator[PartitionReach]:
    """Yield the offsets of a reach below ``ends``, for a topic that has other leader epochs."""
    for each in reach.partitions:
        if each.partition < len(ends) and each.start_offset < ends[each.partition]:
            end_offset = min(each.end_offset, ends[each.partition])
            yield replace(each, leader_epoch=sys.maxsize, end_offset=end_offset)


def _truncated(reach: TopicReach, topic: TopicBackup) -> tuple[PartitionReach, ...]:
    """Return the offsets of earlier leaders that the log had lost before the request."""
    return tuple(
        replace(each, leader_epoch=each.leader_epoch - 1, end_offset=stored.end_offset)
        for each, stored in zip(reach.partitions, topic.partitions, strict=False)
        if each.end_offset < stored.end_offset
    )


def _reused(reach: TopicReach, topic: TopicBackup) -> tuple[PartitionReach, ...]:
    epochs = [each.leader_epoch for each in topic.partitions]
    return tuple(
        each
        for each in reach.partitions
        if each.partition < len(epochs) and 0 <= epochs[each.partition] < each.unclean_epoch
    )
