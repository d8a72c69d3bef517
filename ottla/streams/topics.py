"""The topics that an application creates: those it names, and those that Quix Streams adds."""

import logging
import threading
import time
from base64 import b64decode
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any, Final

from confluent_kafka import KafkaError, KafkaException, TopicCollection
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from quixstreams.models import Topic, TopicAdmin, TopicConfig, TopicManager
from quixstreams.models.topics.exceptions import TopicNotFoundError

from ottla.model.limits import BATCH_BYTES_MAX

_log = logging.getLogger(__name__)

_AS_THE_CLUSTER_DOES: Final = -1
"""The number of partitions or copies that a broker's settings say."""

_LOOK_EVERY_S: Final = 0.2

LAG_MAX_MS: Final = 7 * 86_400_000
"""How long an application keeps deleted values if its topics set no shorter limit."""

_LAG: Final = "max.compaction.lag.ms"
_MIN_LAG: Final = "min.compaction.lag.ms"


def has_rows(topic: Topic) -> bool:
    """Return whether a topic is compacted, so that the latest record of each key counts."""
    return "compact" in topic.broker_config.extra_config.get("cleanup.policy", "")


def compaction_lag_ms(topics: Iterable[Topic], at_most_ms: int = LAG_MAX_MS) -> int:
    """Return how soon the strictest of these topics loses a replaced or deleted value."""
    lags = [int(each.broker_config.extra_config[_LAG]) for each in topics if has_rows(each)]
    return min([at_most_ms, *lags])


def cleaning_interval_s(lag_ms: int) -> float:
    """Return how often to look for values that must be gone after this time."""
    return min(max(lag_ms / 2000, 1.0), 3600.0)


def is_purged(config: TopicConfig, lag_ms: int) -> bool:
    """Return whether retention alone would keep the records of a repartition topic too long."""
    return not 0 <= int(config.extra_config.get("retention.ms", 0)) <= lag_ms


@contextmanager
def deserializing_through(wrapper: Callable[..., Any], topics: Sequence[Topic]) -> Iterator[None]:
    """Have the topics call ``wrapper`` with their own deserializer and each message."""
    deserializers = [topic.row_deserialize for topic in topics]
    for topic in topics:
        topic.row_deserialize = partial(wrapper, topic.row_deserialize)
    try:
        yield
    finally:
        for topic, deserialize in zip(topics, deserializers, strict=True):
            topic.row_deserialize = deserialize


class AdminOfEachThread(TopicAdmin, threading.local):
    """Replaces its client at each use. If threads shared one, that would cancel their requests."""

    def __init__(self, shared: TopicAdmin) -> None:
        self._config = shared._config

    @property
    def admin_client(self) -> AdminClient:
        """Quix Streams keeps a client that has had an error, which may wait for a dead broker."""
        self._inner_admin = None
        return super().admin_client


class ClusterTopics(TopicManager):
    """Creates topics with as many copies as the cluster gives others."""

    default_num_partitions = _AS_THE_CLUSTER_DOES
    default_replication_factor = _AS_THE_CLUSTER_DOES
    _extra_config_imports = frozenset(
        {*TopicManager._extra_config_imports, _MIN_LAG, _LAG, "delete.retention.ms", "segment.ms"}
    )

    @property
    def lag_ms(self) -> int:
        """How long internal topics and state may keep a deleted value."""
        return compaction_lag_ms(self.topics.values())

    def repartition_topic(self, *args: Any, config: TopicConfig, **others: Any) -> Topic:
        """Return the topic between two steps."""
        limits = self._limits_of_repartition(config)
        return super().repartition_topic(*args, config=_copied(config, limits), **others)

    def changelog_topic(self, *args: Any, config: TopicConfig, **others: Any) -> Topic:
        """Return the topic with the changes of a state."""
        limits = self._limits_of_changelog()
        return super().changelog_topic(*args, config=_copied(config, limits), **others)

    def ids_of(self, names: Iterable[str], timeout_s: float | None = None) -> dict[str, bytes]:
        """Return the ids of those of the topics that exist."""
        admin, ids = self._admin.admin_client, {}
        topics = TopicCollection(list(names))
        asked = admin.describe_topics(topics, request_timeout=timeout_s or self._timeout)
        for name, response in asked.items():
            try:
                ids[name] = b64decode(f"{response.result().topic_id}==", b"-_")
            except KafkaException as error:
                if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                    raise
        return ids

    def tighten_internal_topics(self) -> None:
        """Pass the limit on to internal topics that were created before it was set."""
        for topic in self.changelog_topics_list:
            self._lower(topic, self._limits_of_changelog())
        for topic in self.repartition_topics.values():
            self._lower(topic, self._limits_of_repartition(topic.broker_config))

    def _limits_of_changelog(self) -> dict[str, int]:
        """The minimum comes first, because brokers reject a maximum below it."""
        return {_MIN_LAG: 0, _LAG: self.lag_ms}

    def _limits_of_repartition(self, config: TopicConfig) -> dict[str, int]:
        """Purging removes only whole segments, so those must end in time."""
        return {"segment.ms": self.lag_ms} if is_purged(config, self.lag_ms) else {}

    def _lower(self, topic: Topic, limits: Mapping[str, int]) -> None:
        for name, limit in limits.items():
            if int(topic.broker_config.extra_config[name]) <= limit:
                continue
            entry = ConfigEntry(name, str(limit), incremental_operation=AlterConfigOpType.SET)
            change = ConfigResource("topic", topic.name, incremental_configs=[entry])
            admin = self._admin.admin_client
            try:
                admin.incremental_alter_configs([change])[change].result(self._timeout)
            except KafkaException as error:
                if error.args[0].code() != KafkaError.TOPIC_AUTHORIZATION_FAILED:
                    raise
                _log.warning(
                    "topic %s keeps deleted values too long; set its %s to %d, or allow the "
                    "application's user to alter its configs",
                    *(topic.name, name, limit),
                )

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
        name, create_config=_copied(TopicConfig(1, _AS_THE_CLUSTER_DOES, settings), {})
    )


def _copied(config: TopicConfig, limits: Mapping[str, int]) -> TopicConfig:
    """Return the settings of an internal topic, which must take whatever passes through it."""
    settings = {"max.message.bytes": str(BATCH_BYTES_MAX), **config.extra_config}
    settings |= {name: str(limit) for name, limit in limits.items()}
    return replace(config, replication_factor=_AS_THE_CLUSTER_DOES, extra_config=settings)
