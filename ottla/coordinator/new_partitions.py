"""Makes groups read newly created partitions from their first record.

Without a committed offset, a client applies its reset policy, which by default starts at the end of
the log. It looks seconds or minutes after the partition was created, and would never see the
records sent until then. So offset 0 is committed for a group

* for the new partitions of a topic that its members subscribe to or, if it is empty, that it has
  committed offsets for;
* for a new topic that its members subscribe to, by name or by pattern.

Classic members do not send their patterns; they rejoin some minutes later with the names that they
found in the metadata. So the topics of the last hour are remembered
(:mod:`ottla.coordinator.topic_history`), and a group that had members when one was created also
starts it at 0.

Partitions may also appear while a shard has no coordinator. So the controller numbers them in the
order of their creation, and the log has the highest number that its groups have seen. A new
coordinator treats all later partitions as new. The number usually waits for other records: while
no group changes, a successor comes to the same result. The same record says when the recent topics
appeared. A successor compares that with each classic group's last rebalance.
"""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final

from ottla.common.config.mirroring import is_mirrored
from ottla.common.wire.group_records import read_record_value, write_record_key, write_record_value
from ottla.common.wire.seen_partitions import SeenPartitionsKey, SeenPartitionsValue, Sighting
from ottla.coordinator.classic.group import ClassicGroup
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.group_table import Group, GroupTable
from ottla.coordinator.offsets import CommittedOffsets
from ottla.coordinator.requests import CommitOffsets, CommittedOffset, OffsetToCommit
from ottla.coordinator.share.group import ShareGroup
from ottla.coordinator.topic_history import NEW_TOPICS_REMEMBERED_MS, TopicHistory, creation_number
from ottla.model.ids import NO_OFFSET, Offset, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS

SIGHTINGS_MAX: Final = 64
"""Times of new topics in the log: a kilobyte. Beyond that, the closest ones are merged."""

REPEATED_CHECKS_MAX: Final = 10_000
"""Pairs of a group and a new topic that a successor may have to check again: some milliseconds."""

SEEN_KEY: Final = write_record_key(SeenPartitionsKey())

_FIRST_OFFSET = Offset(0)
_CREATION_NUMBER: Final = attrgetter("creation_number")


def _has_classic_consumers(group: Group) -> bool:
    if isinstance(group, ClassicGroup):
        return not group.is_empty and group.is_of_consumers
    return isinstance(group, ConsumerGroup) and group.has_classic_members


class NewPartitions:
    """Lets the groups of one shard begin new partitions at their first record."""

    def __init__(
        self, groups: GroupTable, offsets: CommittedOffsets, history: TopicHistory
    ) -> None:
        """Commit offsets for these groups."""
        self._groups = groups
        self._offsets = offsets
        self._history = history
        self._inherited: list[Sighting] = []
        """When the topics appeared that were recent when this shard was loaded."""
        self._seen = SeenPartitionsValue()
        self._stored: GroupRecord | None = None
        self._is_changed = False
        self._unstored_checks = 0

    def replay(self, value: bytes) -> None:
        """Take the record with :data:`SEEN_KEY`. Raises ``MalformedError``."""
        self._seen = read_record_value(SeenPartitionsValue, value)
        self._stored = GroupRecord(SEEN_KEY, bytes(value))

    def records(self) -> Iterator[GroupRecord]:
        """Yield the record that the log must have."""
        if self._stored is not None:
            yield self._stored

    def store_with(self, effects: Effects) -> None:
        """Record which partitions were seen, if ``effects`` change the log or many were."""
        if self._is_changed and (effects.records or self._unstored_checks > REPEATED_CHECKS_MAX):
            self._is_changed, self._unstored_checks = False, 0
            self._stored = GroupRecord(SEEN_KEY, write_record_value(self._seen))
            effects.records.append(self._stored)

    def loaded(self, image: ClusterImage, now_ms: int) -> Mapping[str, range]:
        """Recall the recent topics; return the partitions that the log's groups have not seen."""
        seen, missed, highest = self._seen, {}, 0
        for name, topic in image.topics.items():
            partitions = topic.partitions
            if name in INTERNAL_TOPICS or not partitions:
                continue
            highest = max(highest, partitions[-1].creation_number)
            known = bisect_right(partitions, seen.creation_number, key=_CREATION_NUMBER)
            if known < len(partitions):
                missed[name] = range(known, len(partitions))
        if highest < seen.creation_number:  # A restored cluster may use the higher ones again.
            seen.creation_number, self._is_changed = highest, True
            del seen.sightings[bisect_right(seen.sightings, highest, key=_CREATION_NUMBER) :]
        self._inherited = [
            replace(each, time_ms=min(each.time_ms, now_ms)) for each in seen.sightings
        ]
        if missed:
            first_missed = seen.creation_number + 1
            self._inherited.append(Sighting(creation_number=first_missed, time_ms=now_ms))
        self._expire_inherited(now_ms)
        return missed

    def start(
        self, new: Mapping[str, range], image: ClusterImage, now_ms: int, effects: Effects
    ) -> None:
        """Commit offset 0 in the ``new`` partitions for the groups that read their topics."""
        if not new:
            return
        self._expire_inherited(now_ms)
        timestamp_ms = self._groups.time.timestamp_ms(now_ms)
        highest = max(image.topics[name].partitions[-1].creation_number for name in new)
        self._see(highest, timestamp_ms)
        self._unstored_checks += len(new) * len(self._groups)
        readers = {*self._groups.interested_in(new), *self._offsets.groups_of(new)}
        for group in map(self._groups.get, sorted(readers)):
            for name, numbers in new.items():
                if group is not None and self._is_read(group, name):
                    request = self._first_offsets(group.group_id, name, numbers, image)
                    self._offsets.commit(request, (), image, timestamp_ms, effects)

    def _first_offsets(
        self, group_id: str, name: str, numbers: range, image: ClusterImage
    ) -> CommitOffsets:
        topic = image.topics[name]
        begun = [
            OffsetToCommit(topic_partition=each, topic_id=topic.topic_id, offset=_FIRST_OFFSET)
            for each in (TopicPartition(name, number) for number in numbers)
            if self._offsets.current(group_id, each, image) is None
        ]
        # These are not the group's own commits, so they do not mean that it has moved to a copy.
        is_copy = is_mirrored(topic.configs)
        return CommitOffsets(group_id=group_id, offsets=begun, is_mirrored=is_copy)

    def complete(
        self, group: Group | None, found: Sequence[CommittedOffset], image: ClusterImage
    ) -> Sequence[CommittedOffset]:
        """Add to what a group has committed the beginnings of topics made while it had members."""
        if group is None or not _has_classic_consumers(group):
            return found
        since_ms = self._groups.members_since_ms(group.group_id)
        return [
            replace(one, offset=_FIRST_OFFSET)
            if one.offset == NO_OFFSET
            and one.error is None
            and self._is_created_after(one.topic_partition.topic, since_ms, image)
            else one
            for one in found
        ]

    def _is_created_after(self, name: str, time_ms: int, image: ClusterImage) -> bool:
        if (topic := image.topics.get(name)) is None or name in INTERNAL_TOPICS:
            return False
        if (created_ms := self._history.created_ms(topic.topic_id)) is not None:
            return created_ms > time_ms
        count = bisect_right(self._inherited, creation_number(topic), key=_CREATION_NUMBER)
        return count > 0 and self._inherited[count - 1].time_ms > time_ms

    def _is_read(self, group: Group, topic: str) -> bool:
        if isinstance(group, ShareGroup):
            return False  # it has no committed offsets
        if not group.is_empty:
            if isinstance(group, ConsumerGroup):
                return group.means(topic)
            if group.is_of_consumers and group.topics is not None:
                return topic in group.topics
        return self._offsets.has_topic(group.group_id, topic)

    def _see(self, highest: int, time_ms: int) -> None:
        seen = self._seen
        if highest <= seen.creation_number:
            return
        kept = [
            it for it in seen.sightings if abs(time_ms - it.time_ms) <= NEW_TOPICS_REMEMBERED_MS
        ]
        kept.append(Sighting(creation_number=seen.creation_number + 1, time_ms=time_ms))
        if len(kept) > SIGHTINGS_MAX:
            gaps_ms = [later.time_ms - earlier.time_ms for earlier, later in pairwise(kept)]
            del kept[gaps_ms.index(min(gaps_ms)) + 1]
        self._seen = SeenPartitionsValue(creation_number=highest, sightings=kept)
        self._is_changed = True

    def _expire_inherited(self, now_ms: int) -> None:
        while self._inherited and now_ms - self._inherited[0].time_ms > NEW_TOPICS_REMEMBERED_MS:
            del self._inherited[0]
