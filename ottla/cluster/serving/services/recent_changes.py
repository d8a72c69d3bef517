"""Records recent changes in the cluster, for operators.

Each broker compares the images that its metadata cache publishes, once per second or on request,
and keeps the differences in an operator's terms: a broker went down, new leaders, a changed
setting. Nothing runs while nothing changes. The history is kept in memory, from the broker's start.
"""

import asyncio
from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.ids import NO_BROKER, NO_METADATA
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from ottla.model.shared_map import changed_keys

RECENT_CHANGES_INTERVAL_MS: Final = 1_000
"""Metadata changes within this interval are recorded as one, because a broker failure moves the
leaders of thousands of partitions. With 10,000 topics, a comparison takes a millisecond.
"""

RECENT_CHANGES_MAX: Final = 200
"""Recent metadata changes that a broker keeps: days of a quiet cluster, or an hour of a troubled
one.
"""

RECENT_CHANGE_TOPICS_MAX: Final = 20
"""Topics that one recent change lists by name; the others are only counted."""

_Counted = dict[tuple[ChangeKind, int], Counter[str]]
"""Partitions by topic, by what happened to them and which broker it is about."""


class RecentChanges:
    """The history that one broker has seen. Used on its event loop."""

    def __init__(self, metadata: MetadataCache, wall_ms: Callable[[], int]) -> None:
        self._metadata = metadata
        self._wall_ms = wall_ms
        self._compared = metadata.image
        self._due: asyncio.TimerHandle | None = None
        self._changes: deque[RecentChange] = deque(maxlen=RECENT_CHANGES_MAX)
        metadata.subscribe(self._published)

    def list(self) -> Sequence[RecentChange]:
        """Return what changed, the newest first; also what changed a moment ago."""
        if self._due is not None:
            self._due.cancel()
            self._compare(self._wall_ms())
        return tuple(reversed(self._changes))

    def _published(self, image: ClusterImage) -> None:
        if self._compared.metadata_offset == NO_METADATA:
            self._compared = image  # what there was before this broker started is no news
        elif self._due is None:
            self._due = asyncio.get_running_loop().call_later(
                RECENT_CHANGES_INTERVAL_MS / 1000, self._compare, self._wall_ms()
            )

    def _compare(self, at_ms: int) -> None:
        self._due = None
        before, self._compared = self._compared, self._metadata.image
        self._changes.extend(changes_between(before, self._compared, at_ms))


def changes_between(
    before: ClusterImage, after: ClusterImage, at_ms: int
) -> Iterator[RecentChange]:
    """Yield what an operator calls a change, causes before what follows from them."""
    yield from _changes_of_brokers(before, after, at_ms)
    if before.broker_configs is not after.broker_configs:
        for broker_id in {**before.broker_configs, **after.broker_configs}:
            old, new = (image.broker_configs.get(broker_id, {}) for image in (before, after))
            for key in _changed_keys(old, new):
                whose = NO_BROKER if broker_id is None else broker_id
                # Values may be secret.
                yield RecentChange(at_ms, ChangeKind.BROKER_CONFIG, broker_id=whose, key=key)
    if before.topics is not after.topics:
        yield from _changes_of_topics(before.topics, after.topics, at_ms)


def _changes_of_brokers(
    before: ClusterImage, after: ClusterImage, at_ms: int
) -> Iterator[RecentChange]:
    if before.brokers is not after.brokers:
        for broker_id in sorted({**before.brokers, **after.brokers}):
            old, new = before.brokers.get(broker_id), after.brokers.get(broker_id)
            if new is not None and new.demotion != (None if old is None else old.demotion):
                kind = ChangeKind.BROKER_DEMOTED if new.demotion else ChangeKind.BROKER_REINSTATED
                yield RecentChange(at_ms, kind, broker_id=broker_id, demotion=new.demotion)
            served, serves = (one is not None and not one.fenced for one in (old, new))
            if new is None:
                kind = ChangeKind.BROKER_FORGOTTEN
            elif served and not serves:
                kind = ChangeKind.BROKER_WENT
            elif serves and (not served or (old and old.incarnation_id != new.incarnation_id)):
                kind = ChangeKind.BROKER_CAME
            else:
                continue
            yield RecentChange(at_ms, kind, broker_id=broker_id)
    if after.controller_id not in {before.controller_id, NO_BROKER}:
        yield RecentChange(at_ms, ChangeKind.CONTROLLER_ELECTED, broker_id=after.controller_id)


def _changes_of_topics(
    before: Mapping[str, TopicImage], after: Mapping[str, TopicImage], at_ms: int
) -> Iterator[RecentChange]:
    counted: _Counted = {}
    for name in changed_keys(before, after):
        old, topic = before.get(name), after.get(name)
        if topic is None:
            _count(counted, ChangeKind.TOPICS_DELETED, name, len(before[name].partitions))
            continue
        if old is None or old.topic_id != topic.topic_id:
            _count(counted, ChangeKind.TOPICS_CREATED, name, len(topic.partitions))
            continue
        for key in _changed_keys(old.configs, topic.configs):
            value = topic.configs.get(key)
            yield RecentChange(
                at_ms, ChangeKind.TOPIC_CONFIG, topics=((name, 0),), key=key, value=value
            )
        for was, now in zip(old.partitions, topic.partitions, strict=False):
            if was is not now:
                _count_partition(counted, name, was, now)
    for (kind, broker_id), topics in counted.items():
        named = tuple(topics.most_common(RECENT_CHANGE_TOPICS_MAX))
        yield RecentChange(
            at_ms, kind, broker_id=broker_id, topics=named, more_topics=len(topics) - len(named)
        )


def _count_partition(
    counted: _Counted, name: str, was: PartitionImage, now: PartitionImage
) -> None:
    if now.leader == NO_BROKER != was.leader:
        _count(counted, ChangeKind.LEADERS_LOST, name, 1, was.leader)
    elif now.leader != was.leader:
        _count(counted, ChangeKind.LEADERS_ELECTED, name, 1, now.leader)
    lacked, lacks = (len(one.in_sync_replicas) < len(one.replicas) for one in (was, now))
    if lacks and not lacked:
        _count(counted, ChangeKind.REPLICAS_LOST, name, 1)
    elif lacked and not lacks:
        _count(counted, ChangeKind.REPLICAS_RESTORED, name, 1)


def _count(
    counted: _Counted, kind: ChangeKind, name: str, partitions: int, broker_id: int = NO_BROKER
) -> None:
    counted.setdefault((kind, broker_id), Counter())[name] += partitions


def _changed_keys(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    return [key for key in sorted({**old, **new}) if old.get(key) != new.get(key)]
