"""Topics: has the controller change them, and waits until the change is usable.

The controller knows a new topic before it is writable: the brokers must apply it, create logs and
start leading. A client that creates a topic or adds partitions wants to use them, so the response
is sent when this broker knows a leader for every partition. A topic that takes longer than the
caller's timeout still exists, but its result is ``REQUEST_TIMED_OUT``.

The controller decides which changes are allowed and limits their size, except for the rule of
:mod:`.compacted_topics`.

Descriptions come from this broker's image and from its own logs; no other broker is asked.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionDescription, TopicDescription
from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.replicas.partitions.lag_meter import Lag, Position
from ottla.cluster.serving.services.compacted_topics import why_not_larger
from ottla.cluster.serving.services.replica_description import (
    ReplicaDescription,
    described_elsewhere,
)
from ottla.common.config.contracts import contract_of
from ottla.common.config.protection import check_deletion_enabled
from ottla.common.config.quoted_keys import has_plain_keys
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.computed import Computed
from ottla.controller.requests import (
    CreatedTopic,
    CreatePartitions,
    CreateTopics,
    DeleteTopics,
    NewPartitions,
    NewTopic,
    TopicResult,
)
from ottla.model.errors import (
    InvalidRequestError,
    InvalidTopicError,
    OttlaError,
    PolicyViolationError,
    RequestTimedOutError,
    Result,
    StorageError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, Offset, TopicId, TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.limits import (
    ADMIN_TIMEOUT_DEFAULT_MS,
    ADMIN_TIMEOUT_MAX_MS,
    PARTITIONS_PER_TOPIC_MAX,
    TOPICS_PER_REQUEST_MAX,
)
from ottla.model.shared_map import changed_keys
from ottla.model.topic_names import INTERNAL_TOPICS, check_topic_name

TOPICS_AT_ONCE: Final = 16


async def _measure_nothing(_: BrokerId, _positions: Sequence[Position]) -> Mapping[Position, Lag]:
    return {}


class BrokerTopicsService:
    """Creates, deletes, grows and describes topics."""

    def __init__(
        self,
        controller: ControllerClient,
        metadata: MetadataCache,
        hosted: ReplicaDescription,
        describe_deletion: Callable[[], Awaitable[None]] | None = None,
        *,
        broker_configs: Mapping[str, str] | None = None,
        measure: Measure = _measure_nothing,
    ) -> None:
        """``measure`` counts the records of partitions at their leaders."""
        self._measure = measure
        self._broker_configs = {} if broker_configs is None else broker_configs
        self._controller = controller
        self._metadata = metadata
        self._hosted = hosted
        self._describe_deletion = describe_deletion
        self._counted: Mapping[str, TopicImage] = {}
        self._replica_count = 0
        """The replicas of all partitions of the topics that were counted."""
        metadata.subscribe(self._count_replicas)

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        deadline = Deadline(_timeout(timeout_ms))
        refusal = self._why_nowhere() or self._why_too_many(sum(map(_replicas_at_least, topics)))
        if refusal is not None:
            return [refusal for _ in topics]
        created = await self._controller.submit(
            CreateTopics(topics=tuple(topics), validate_only=validate_only),
            timeout_ms=deadline.left_ms,
        )
        errors = await self._errors(created, deadline, validate_only=validate_only)
        return [error or topic for error, topic in zip(errors, created, strict=True)]

    async def delete_topics(
        self, topics: Sequence[str | TopicId], *, timeout_ms: int = 0
    ) -> list[Result[None]]:
        check_deletion_enabled(self._broker_configs)  # The controller's may differ.
        results = await self._controller.submit(
            DeleteTopics(
                names=tuple(topic for topic in topics if isinstance(topic, str)),
                topic_ids=tuple(topic for topic in topics if not isinstance(topic, str)),
            ),
            timeout_ms=_timeout(timeout_ms),
        )
        if self._describe_deletion is not None and any(each.error is None for each in results):
            await self._describe_deletion()
        by_name = len(topics) - sum(not isinstance(topic, str) for topic in topics)
        of_names, of_ids = iter(results[:by_name]), iter(results[by_name:])
        return [next(of_names if isinstance(topic, str) else of_ids).error for topic in topics]

    async def create_partitions(
        self, topics: Sequence[NewPartitions], *, validate_only: bool, timeout_ms: int = 0
    ) -> list[Result[None]]:
        deadline = Deadline(_timeout(timeout_ms))
        refusal = self._why_nowhere() or self._why_too_many(self._new_replicas(topics))
        if refusal is not None:
            return [refusal for _ in topics]
        check_topic_count(len(topics))
        image, configured = self._metadata.image, self._broker_configs
        why_not = partial(why_not_larger, image=image, configured=configured, measure=self._measure)
        refusals = await for_each(topics, why_not, at_once=TOPICS_AT_ONCE)
        allowed = tuple(each for each, why in zip(topics, refusals, strict=True) if why is None)
        results = await self._controller.submit(
            CreatePartitions(topics=allowed, validate_only=validate_only),
            timeout_ms=deadline.left_ms,
        )
        errors = iter(await self._errors(results, deadline, validate_only=validate_only))
        return [why or next(errors) for why in refusals]

    async def _errors(
        self,
        results: Sequence[CreatedTopic | TopicResult],
        deadline: Deadline,
        *,
        validate_only: bool,
    ) -> list[OttlaError | None]:
        """Wait until the new partitions have leaders; return each topic's error, if it has one."""
        if validate_only:
            return [result.error for result in results]
        late = await self._wait_led([each.name for each in results if each.error is None], deadline)
        return [
            each.error or (_late(each.name) if each.name in late else self._why_offline(each.name))
            for each in results
        ]

    def describe_topics(
        self, names: Sequence[str], *, include_internal: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        check_topic_count(len(names))
        image = self._metadata.image
        if not names:
            names = sorted(
                name for name in image.topics if include_internal or name not in INTERNAL_TOPICS
            )
        return [(name, self._describe(image, name)) for name in names]

    def _describe(self, image: ClusterImage, name: str) -> Result[TopicDescription]:
        topic = image.topics.get(name)
        if topic is None:
            return why_unknown(name)
        return TopicDescription(
            topic,
            name in INTERNAL_TOPICS,
            Computed(len(topic.partitions), partial(self._describe_partition, topic)),
            self._hosted.max_message_bytes(topic, image),
            has_plain_keys(topic.configs, image.metadata_level),
            None if name in INTERNAL_TOPICS else contract_of(image, name),
        )

    def _describe_partition(self, topic: TopicImage, partition: int) -> PartitionDescription:
        hosted = self._hosted.describe_partition(TopicPartition(topic.name, partition))
        image = topic.partitions[partition]
        if hosted is None:
            return described_elsewhere(topic, partition, self._hosted.why_offline)
        return PartitionDescription(
            partition,
            image,
            Offset(hosted.log_start_offset),
            Offset(hosted.high_watermark),
            hosted.size_bytes,
            archive=hosted.archive,
            size_limit=hosted.size_limit,
            mirror=hosted.mirror,
        )

    def _why_nowhere(self) -> StorageError | None:
        """Say why no new partition can be had anywhere; ``None`` if some broker may take it."""
        failure = self._hosted.directory_failure
        if failure is None or len(self._metadata.image.brokers) > 1:
            return None
        return StorageError(
            f"nothing was created, because the only broker's disk has failed: {failure}"
        )

    def _why_too_many(self, new: int) -> PolicyViolationError | None:
        """Say why so many new replicas cannot be had; ``None`` if there is room for them.

        Replicas are spread evenly, and brokers of one cluster have the same limits as a rule. Where
        that is not so, the broker that has no room says it when it is to make the log.
        """
        image = self._metadata.image
        brokers = max(1, len(image.brokers))
        most = brokers * self._hosted.partitions_max
        self._count_replicas(image)
        held = self._replica_count
        if held + new <= most:
            return None
        return PolicyViolationError(
            f"nothing was created: {new} more partition replicas would make {held + new}, but the "
            f"brokers ({brokers}) can hold only {most}; add a broker, delete topics, or raise the "
            "limit of open files (`ulimit -n`) if it is low"
        )

    def _count_replicas(self, image: ClusterImage) -> None:
        before, self._counted = self._counted, image.topics
        for name in changed_keys(before, image.topics):
            self._replica_count += _replicas(image.topics.get(name)) - _replicas(before.get(name))

    def _new_replicas(self, topics: Sequence[NewPartitions]) -> int:
        """Count the replicas that come when topics grow."""
        count = 0
        for wanted in topics:
            topic = self._metadata.image.topics.get(wanted.name)
            if topic is not None:
                new = min(wanted.partitions, PARTITIONS_PER_TOPIC_MAX) - len(topic.partitions)
                count += max(0, new) * len(topic.partitions[0].replicas)
        return count

    def _why_offline(self, name: str) -> StorageError | None:
        """Say why partitions of a topic cannot be used here; ``None`` if all can."""
        topic = self._metadata.image.topics.get(name)
        for number in range(0 if topic is None else len(topic.partitions)):
            reason = self._hosted.why_offline(TopicPartition(name, number))
            if reason is not None:
                return StorageError(
                    f"the change of topic {name!r} was made, but partition {number} is offline: "
                    f"{reason}"
                )
        return None

    async def _wait_led(self, names: Sequence[str], deadline: Deadline) -> frozenset[str]:
        """Wait until all partitions of these topics are led; return the topics that are late."""
        try:
            await self._metadata.wait_for(
                lambda image: all(_is_led(image, name) for name in names),
                timeout_ms=deadline.left_ms,
                what="the election of leaders",
            )
        except RequestTimedOutError:
            image = self._metadata.image
            return frozenset(name for name in names if not _is_led(image, name))
        return frozenset()


def check_topic_count(count: int) -> None:
    """Raise :exc:`InvalidRequestError` if a request names too many topics."""
    if count > TOPICS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {count} topics; specify at most {TOPICS_PER_REQUEST_MAX}"
        )


def _timeout(timeout_ms: int) -> int:
    """Return how long to wait, which is the default for 0."""
    if not 0 <= timeout_ms <= ADMIN_TIMEOUT_MAX_MS:
        raise InvalidRequestError(
            f"a timeout of {timeout_ms} ms is out of range; use 0 to {ADMIN_TIMEOUT_MAX_MS}"
        )
    return timeout_ms or ADMIN_TIMEOUT_DEFAULT_MS


def _is_led(image: ClusterImage, name: str) -> bool:
    # A topic that was deleted meanwhile is nothing to wait for.
    topic = image.topics.get(name)
    return topic is None or all(part.leader != NO_BROKER for part in topic.partitions)


def _late(name: str) -> RequestTimedOutError:
    return RequestTimedOutError(
        f"the change of topic {name!r} was made, but some of its partitions did not get a leader "
        "in time; describe the topic to see which"
    )


def why_unknown(name: str) -> InvalidTopicError | UnknownTopicOrPartitionError:
    """Return why there is no topic of this name: there is none yet, or there can be none."""
    try:
        check_topic_name(name)
    except InvalidTopicError as error:
        return error
    return UnknownTopicOrPartitionError(
        f"there is no topic {name!r}; `ottla topic list` shows the existing topics"
    )


def _replicas(topic: TopicImage | None) -> int:
    return 0 if topic is None else sum(len(partition.replicas) for partition in topic.partitions)


def _replicas_at_least(topic: NewTopic) -> int:
    """Count the replicas of a new topic, as far as the request has their number."""
    if topic.assignments:
        return sum(map(len, topic.assignments))
    partitions = min(topic.partitions or 1, PARTITIONS_PER_TOPIC_MAX)
    return max(1, partitions) * max(1, topic.replication_factor or 1)
