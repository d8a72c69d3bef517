"""Which topics were created and deleted recently.

All shards of a broker share one history, because they see the same images. They may see an image at
different times, or skip it, so reporting a change again or late has no effect.
"""

from collections import OrderedDict
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.shared_map import changed_keys
from ottla.model.topic_names import INTERNAL_TOPICS

NEW_TOPICS_REMEMBERED_MS: Final = 60 * 60_000
"""How long a coordinator treats a topic as new. Members of classic groups that subscribe by pattern
have found it by then: by default they refresh every five minutes.
"""

NEW_TOPICS_REMEMBERED_MAX: Final = 10_000
"""New topics that a broker remembers: about 2 MB."""

DELETED_TOPICS_REMEMBERED_MAX: Final = 1_000
"""The most recently deleted topics, whose late commits a broker recognizes: at most 700 kB."""


class _Deleted(NamedTuple):
    topic_id: TopicId
    creation_number: int


class TopicHistory:
    """The recent changes of topics that a broker's shards have seen."""

    def __init__(self) -> None:
        """Begin without any."""
        self._before: Mapping[str, TopicImage] = {}
        self._after: Mapping[str, TopicImage] = {}
        self._new: Mapping[str, range] = {}
        self._created_ms: OrderedDict[TopicId, int] = OrderedDict()
        self._deleted: OrderedDict[str, _Deleted] = OrderedDict()

    def note_growth(
        self, before: ClusterImage, after: ClusterImage, now_ms: int
    ) -> Mapping[str, range]:
        """Return, by topic, the numbers of the partitions that only the later image has."""
        if before.topics is not self._before or after.topics is not self._after:
            self._before, self._after = before.topics, after.topics
            self._new = dict(_new_partitions(before.topics, after.topics))
            for name, numbers in self._new.items():
                if numbers.start == 0:
                    self._note_creation(after.topics[name].topic_id, now_ms)
        return self._new

    def _note_creation(self, topic_id: TopicId, now_ms: int) -> None:
        created_ms = self._created_ms
        created_ms.setdefault(topic_id, now_ms)
        while (
            len(created_ms) > NEW_TOPICS_REMEMBERED_MAX
            or now_ms - next(iter(created_ms.values()), now_ms) > NEW_TOPICS_REMEMBERED_MS
        ):
            created_ms.popitem(last=False)

    def note_deletion(self, name: str, topic: TopicImage) -> None:
        """Remember the id of a deleted topic, unless a later topic of its name was deleted too."""
        self._created_ms.pop(topic.topic_id, None)
        number, last = creation_number(topic), self._deleted.get(name)
        if last is None or last.creation_number <= number:
            self._deleted[name] = _Deleted(topic.topic_id, number)
            self._deleted.move_to_end(name)
            if len(self._deleted) > DELETED_TOPICS_REMEMBERED_MAX:
                self._deleted.popitem(last=False)

    def created_ms(self, topic_id: TopicId) -> int | None:
        """Return when a recent topic appeared, if this broker was a coordinator then."""
        return self._created_ms.get(topic_id)

    def deleted_id(self, name: str) -> TopicId | None:
        """Return the id of the last deleted topic of this name."""
        deleted = self._deleted.get(name)
        return None if deleted is None else deleted.topic_id


def creation_number(topic: TopicImage) -> int:
    """Return the place of a topic in the order of creation."""
    return topic.partitions[0].creation_number if topic.partitions else 0


def _new_partitions(
    before: Mapping[str, TopicImage], after: Mapping[str, TopicImage]
) -> Iterator[tuple[str, range]]:
    for name in changed_keys(before, after):
        old, topic = before.get(name), after.get(name)
        if topic is None or name in INTERNAL_TOPICS:
            continue
        is_same = old is not None and old.topic_id == topic.topic_id
        known = len(old.partitions) if old is not None and is_same else 0
        if len(topic.partitions) > known:
            yield name, range(known, len(topic.partitions))
