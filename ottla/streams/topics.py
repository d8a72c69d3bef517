"""The topics that an application creates: those it names, and those that Quix Streams adds."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any, Final

from quixstreams.models import Topic, TopicConfig, TopicManager
from quixstreams.models.topics.exceptions import TopicNotFoundError

from ottla.model.limits import BATCH_BYTES_MAX

_AS_THE_CLUSTER_DOES: Final = -1
"""The number of partitions or copies that a broker's settings say."""

_LOOK_EVERY_S: Final = 0.2


class ClusterTopics(TopicManager):
    """Creates topics with as many copies as the cluster gives others."""

    default_num_partitions = _AS_THE_CLUSTER_DOES
    default_replication_factor = _AS_THE_CLUSTER_DOES

    def repartition_topic(self, *args: Any, config: TopicConfig, **others: Any) -> Topic:
        """Return the topic between two steps."""
        return super().repartition_topic(*args, config=_copied(config), **others)

    def changelog_topic(self, *args: Any, config: TopicConfig, **others: Any) -> Topic:
        """Return the topic with the changes of a state."""
        return super().changelog_topic(*args, config=_copied(config), **others)

    def _get_or_create_broker_topic(self, topic: Topic) -> Topic:
        """Also wait until the broker that is asked knows a topic that was just made."""
        deadline_s = time.monotonic() + self._create_timeout
        while True:
            try:
                return super()._get_or_create_broker_topic(topic)
            except TopicNotFoundError:
                if not self._auto_create_topics or time.monotonic() > deadline_s:
                    raise
                time.sleep(_LOOK_EVERY_S)


def with_key_index(config: TopicConfig | None) -> TopicConfig:
    """Return the settings of a topic with a key index; it is compacted unless they differ."""
    config = config or TopicConfig(_AS_THE_CLUSTER_DOES, _AS_THE_CLUSTER_DOES)
    settings = {"cleanup.policy": "compact", **config.extra_config, "key.index": "true"}
    return replace(config, extra_config=settings)


def own_topic(manager: TopicManager, purpose: str, *, is_compacted: bool = False) -> Topic:
    """Return the topic ``PURPOSE__GROUP``, which has one partition."""
    name = f"{purpose}__{manager._consumer_group}"
    settings = {"cleanup.policy": "compact"} if is_compacted else {}
    return manager.topics.get(name) or manager.topic(
        name, create_config=_copied(TopicConfig(1, _AS_THE_CLUSTER_DOES, settings))
    )


def _copied(config: TopicConfig) -> TopicConfig:
    """Return the settings of an internal topic, which must take whatever passes through it."""
    settings = {"max.message.bytes": str(BATCH_BYTES_MAX), **config.extra_config}
    return replace(config, replication_factor=_AS_THE_CLUSTER_DOES, extra_config=settings)
