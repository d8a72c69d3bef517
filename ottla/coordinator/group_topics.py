"""Decides which topics a group reads. Its lag, and a reset of it, cover all their partitions.

They are the topics that it has committed for, and those that its members subscribe to. A consumer
that fails on its first record and exits leaves neither. So when the last member leaves, its topics
without a commit are stored, until the group has new subscriptions or is removed.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from ottla.common.wire.group_records import read_record_value, write_record_key, write_record_value
from ottla.common.wire.last_topics import LastTopicsKey, LastTopicsValue, read_last_topics_key
from ottla.coordinator.classic.group import ClassicGroup
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.group_table import CommittingGroup, GroupTable
from ottla.coordinator.interests import Interests
from ottla.coordinator.offsets import CommittedOffsets
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage

LAST_TOPICS_MAX: Final = 10_000
"""Topics that are stored for one group: a record of 160 kB."""

_TOPIC_BYTES: Final = 100
"""The memory of a stored topic id."""


class _Subscribed(NamedTuple):
    """A group's topics, which stay the same while its interests and its revision do."""

    interests: Interests
    revision: int
    topics: Collection[str]


class GroupTopics:
    """The topics of a shard's groups; :attr:`image` is to be kept current."""

    def __init__(self, groups: GroupTable, offsets: CommittedOffsets) -> None:
        self.image = ClusterImage(cluster_id="")
        self.memory_bytes = 0
        self._groups = groups
        self._offsets = offsets
        self._subscribed: dict[str, _Subscribed] = {}
        self._last: dict[str, Sequence[TopicId]] = {}

    def of(self, group: CommittingGroup) -> Sequence[str]:
        """Return the existing topics that a group reads, sorted."""
        image, group_id = self.image, group.group_id
        last = (image.topic_names.get(each, "") for each in self._last.get(group_id, ()))
        names = {*self._offsets.topics_of(group_id, image), *(_subscriptions(group) or last)}
        return tuple(sorted(name for name in names if name in image.topics))

    def note(self, group_id: str, effects: Effects) -> None:
        """Take note of what has become of a group; to be called after each of its events."""
        group = self._groups.get(group_id)
        if not isinstance(group, ClassicGroup | ConsumerGroup):
            self._subscribed.pop(group_id, None)
            self._store(group_id, (), effects)
        elif not group.is_empty:
            self._follow(group)
        elif (before := self._subscribed.pop(group_id, None)) is not None:
            committed = self._offsets.topics_of(group_id, self.image)
            ids = self._ids(sorted(set(before.topics).difference(committed)))
            self._store(group_id, ids[:LAST_TOPICS_MAX], effects)

    def forget(self, group_id: str, topics: Iterable[str], effects: Effects) -> None:
        """Drop stored topics, because their offsets are being deleted."""
        ids = set(self._ids(topics))
        kept = [each for each in self._last.get(group_id, ()) if each not in ids]
        self._store(group_id, kept, effects)

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take a record of a group's last topics. Raises ``MalformedError``."""
        ids = () if value is None else read_record_value(LastTopicsValue, value).topic_ids
        self._keep(read_last_topics_key(key).group, [TopicId(each) for each in ids])

    def loaded(self, effects: Effects) -> None:
        """Look at all groups, now that the log has been read."""
        for group_id in [*self._last, *self._groups.group_ids()]:
            self.note(group_id, effects)

    def records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have; changes may come in between."""
        return map(self._record, list(self._last))

    def _follow(self, group: CommittingGroup) -> None:
        known, interests = self._subscribed.get(group.group_id), group.interests
        revision = group.revision if isinstance(group, ConsumerGroup) else 0
        if known is not None and known.interests is interests and known.revision == revision:
            return
        if topics := _subscriptions(group):  # A member may unsubscribe before it leaves.
            self._subscribed[group.group_id] = _Subscribed(interests, revision, topics)

    def _ids(self, names: Iterable[str]) -> list[TopicId]:
        return [self.image.topics[name].topic_id for name in names if name in self.image.topics]

    def _store(self, group_id: str, ids: Sequence[TopicId], effects: Effects) -> None:
        if list(ids) != self._last.get(group_id, []):
            self._keep(group_id, ids)
            effects.records.append(self._record(group_id))

    def _keep(self, group_id: str, ids: Sequence[TopicId]) -> None:
        self.memory_bytes += _TOPIC_BYTES * (len(ids) - len(self._last.pop(group_id, ())))
        if ids:
            self._last[group_id] = list(ids)

    def _record(self, group_id: str) -> GroupRecord:
        ids = self._last.get(group_id)
        value = write_record_value(LastTopicsValue(topic_ids=list(ids))) if ids else None
        return GroupRecord(write_record_key(LastTopicsKey(group=group_id)), value)


def _subscriptions(group: CommittingGroup) -> Collection[str]:
    if group.is_empty:
        return ()
    return group.summary().topics if isinstance(group, ConsumerGroup) else group.topics or ()
