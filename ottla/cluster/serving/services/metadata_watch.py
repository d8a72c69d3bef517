"""Sends metadata changes to watching clients, promptly but rate-limited.

It is driven by the images that the metadata cache publishes, and is idle without them. A *round*
compares the newest image with the previous round's, once for all watches, and notes each watch's
changed topics. The first image after a quiet period starts a round at once, so that a new leader is
known as soon as it is elected; images that follow closely share one round.

::

    image ─► round ─► watch of client 1: topics a, c      (taken when the client can take more)
                  └─► watch of client 2: nothing of interest, not woken

A watch holds a set of names, never an image. So a slow client costs no more than its topic names,
and gets only the latest state.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import MetadataChange, TopicDescription
from ottla.cluster.serving.services.replica_description import WhyOffline, described_elsewhere
from ottla.common.config.contracts import contract_of
from ottla.common.config.quoted_keys import has_plain_keys
from ottla.common.config.topic_settings import QUOTED_KEYS
from ottla.model.errors import Result, UnknownTopicOrPartitionError
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from ottla.model.shared_map import changed_keys
from ottla.model.topic_names import INTERNAL_TOPICS

METADATA_WATCH_INTERVAL_MS: Final = 20
"""The minimum interval between two messages of one metadata watch. Clients need a new leader at
once, and fifty updates per second is enough for transient states.
"""

SizeLimit = Callable[[TopicImage, ClusterImage], int]
Describe = Callable[[ClusterImage, str], Result[TopicDescription]]


class MetadataWatches:
    """All watches of one broker. Made on the event loop that runs them."""

    def __init__(
        self,
        metadata: MetadataCache,
        why_offline: WhyOffline = lambda _partition: None,
        max_message_bytes: SizeLimit = lambda _topic, _image: 0,
    ) -> None:
        self._metadata = metadata
        self._describe: Describe = partial(_described, why_offline, max_message_bytes)
        self._watches: dict[_Watch, None] = {}
        """Ordered, so that a seed of the simulation wakes them in the same order."""
        self._compared = metadata.image
        """What the watches know of, but for what they have noted."""
        self._round: asyncio.TimerHandle | None = None
        self._last_round_s = float("-inf")
        metadata.subscribe(self._published)

    def __repr__(self) -> str:
        return f"<MetadataWatches {len(self._watches)} open>"

    async def watch(self, names: Sequence[str]) -> AsyncGenerator[MetadataChange]:
        """Yield the present state of the topics named, or of all, then every change; never ends."""
        if not self._watches:
            self._compared = self._metadata.image
        watch = _Watch(names, self._describe)
        self._watches[watch] = None
        try:
            image = self._metadata.image
            known = watch.names or _public(image)
            described = [(name, self._describe(image, name)) for name in known]
            yield MetadataChange(image, described, ())
            while True:
                await watch.woken.wait()
                yield watch.take(self._metadata.image)
        finally:
            del self._watches[watch]

    def _published(self, image: ClusterImage) -> None:
        del image
        if not self._watches or self._round is not None:
            return
        loop = asyncio.get_running_loop()
        next_s = self._last_round_s + METADATA_WATCH_INTERVAL_MS / 1000
        # Even a round that is due waits for its turn: the publisher is busy with the image.
        self._round = loop.call_at(max(next_s, loop.time()), self._run_round)

    def _run_round(self) -> None:
        self._round = None
        self._last_round_s = asyncio.get_running_loop().time()
        before, now = self._compared, self._metadata.image
        self._compared = now
        changed = _changed_topics(before, now)
        all_see = _shown(before) != _shown(now)
        if changed or all_see:
            for watch in self._watches:
                watch.note(changed, all_see=all_see)


class _Watch:
    """What one client does not know yet."""

    __slots__ = ("_changed", "_describe", "names", "woken")

    def __init__(self, names: Sequence[str], describe: Describe) -> None:
        self._describe = describe
        self.names = dict.fromkeys(names)
        self.woken = asyncio.Event()
        self._changed: set[str] = set()

    def note(self, changed: Collection[str], *, all_see: bool) -> None:
        of_interest = self._of_interest(changed)
        self._changed |= of_interest
        if of_interest or all_see:
            self.woken.set()

    def take(self, image: ClusterImage) -> MetadataChange:
        changed, self._changed = sorted(self._changed), set()
        self.woken.clear()
        present = [name for name in changed if name in image.topics]
        return MetadataChange(
            image,
            [(name, self._describe(image, name)) for name in present],
            tuple(name for name in changed if name not in image.topics),
        )

    def _of_interest(self, changed: Collection[str]) -> set[str]:
        if not self.names:
            return {name for name in changed if name not in INTERNAL_TOPICS}
        return {name for name in changed if name in self.names}


def _public(image: ClusterImage) -> Iterable[str]:
    return sorted(name for name in image.topics if name not in INTERNAL_TOPICS)


def _shown(image: ClusterImage) -> tuple[object, ...]:
    """Return what every watch gets."""
    return image.cluster_id, image.controller_id, image.brokers


def _changed_topics(before: ClusterImage, now: ClusterImage) -> set[str]:
    """Return the topics that are new, gone, or look different to a client."""
    names = set(changed_keys(before.topics, now.topics))
    subjects = changed_keys(before.registry.subjects, now.registry.subjects)
    names.update(name for each in subjects if (name := each.rpartition("-")[0]) in now.topics)
    return {
        name
        for name in names
        if name not in before.topics
        or name not in now.topics
        or not _look_alike(before.topics[name], now.topics[name])
        or contract_of(before, name) != contract_of(now, name)
    }


def _look_alike(old: TopicImage, new: TopicImage) -> bool:
    """Clients do not see the archive of a partition, which changes with every upload."""
    return _looks(old) == _looks(new) and all(
        one is other or replace(one, archive=other.archive) == other
        for one, other in zip(old.partitions, new.partitions, strict=True)
    )


def _looks(topic: TopicImage) -> tuple[object, ...]:
    shown = map(topic.configs.get, ("max.message.bytes", QUOTED_KEYS.key))
    return topic.topic_id, len(topic.partitions), *shown


def _described(
    why_offline: WhyOffline, max_message_bytes: SizeLimit, image: ClusterImage, name: str
) -> Result[TopicDescription]:
    """Describe a topic without figures of the moment, which are no change of the cluster."""
    topic = image.topics.get(name)
    if topic is None:
        return UnknownTopicOrPartitionError(f"there is no topic {name!r} yet")
    return TopicDescription(
        topic,
        name in INTERNAL_TOPICS,
        [
            described_elsewhere(topic, number, why_offline)
            for number in range(len(topic.partitions))
        ],
        max_message_bytes(topic, image),
        has_plain_keys(topic.configs, image.metadata_level),
        None if name in INTERNAL_TOPICS else contract_of(image, name),
    )
