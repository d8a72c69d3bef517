"""Finds the topic of a publish request, with the caller's rights, and creates it if allowed."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from ottla.cluster.api.access import AccessService
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.services import ClusterService
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.config.contracts import contract_of
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.contract import Contract
from ottla.model.errors import (
    InvalidTopicError,
    OttlaError,
    RequestTimedOutError,
    UnknownTopicOrPartitionError,
)
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.topic_names import INTERNAL_TOPICS, SCHEDULED_RECORDS, check_topic_name

METADATA_WAIT_MS: Final = 500
"""How long a request waits for a topic or partition that another broker may already know."""


class Targets:
    """Resolves the topics of requests, and caches their settings until the next image."""

    def __init__(
        self,
        metadata: MetadataCache,
        access: AccessService,
        cluster: ClusterService,
        settings_of: Callable[[Mapping[str, str], ClusterImage], PartitionSettings],
    ) -> None:
        """``access`` and ``cluster`` apply the caller's rights."""
        self._metadata = metadata
        self._access = access
        self._cluster = cluster
        self._settings_of = settings_of
        self._settings: dict[str, PartitionSettings] = {}
        self._contracts: dict[str, Contract] = {}
        metadata.subscribe(lambda _: self._settings.clear())
        metadata.subscribe(lambda _: self._contracts.clear())

    async def find(self, publication: Publication) -> tuple[TopicImage, PartitionSettings]:
        """Return the topic, which has the partitions that the request names, and its settings."""
        name = publication.topic
        self._access.check(Operation.WRITE, Resource(ResourceType.TOPIC, name))
        if name in INTERNAL_TOPICS:
            raise InvalidTopicError(f"{name} is an internal topic; only brokers write to it")
        needed = max(publication.partition_count, (publication.partition or 0) + 1)
        if _partition_count(self._metadata.image, name) < needed:
            await self._wait_for_partitions(name, needed)
        topic = self._metadata.image.topics[name]
        return topic, self.settings(topic)

    async def find_scheduled_records(self) -> tuple[TopicImage, PartitionSettings]:
        """Return the topic of the scheduled records and its settings; it is created if needed."""
        if not self.exists(SCHEDULED_RECORDS):
            await self._wait_for_partitions(SCHEDULED_RECORDS, 1)
        topic = self._metadata.image.topics[SCHEDULED_RECORDS]
        return topic, self.settings(topic)

    def exists(self, name: str) -> bool:
        """Return whether this broker knows a topic; raises if the caller may not write to it."""
        self._access.check(Operation.WRITE, Resource(ResourceType.TOPIC, name))
        return name in self._metadata.image.topics

    def settings(self, topic: TopicImage) -> PartitionSettings:
        """Return the settings of a topic of the current image."""
        if topic.name not in self._settings:
            self._settings[topic.name] = self._settings_of(topic.configs, self._metadata.image)
        return self._settings[topic.name]

    def contract(self, name: str) -> Contract:
        """Return the stored contract of a topic of the current image."""
        if name not in self._contracts:
            self._contracts[name] = contract_of(self._metadata.image, name)
        return self._contracts[name]

    def check_record(self, topic: str, record: RecordToPublish) -> None:
        """Raise if the record's headers need a right that the caller lacks."""
        self._access.check_record(topic, record.headers)

    async def _wait_for_partitions(self, name: str, needed: int) -> None:
        check_topic_name(name)
        ((_, found),) = await self._cluster.find_topics([name], allow_auto_creation=True)
        if isinstance(found, OttlaError) and not isinstance(found, UnknownTopicOrPartitionError):
            raise found
        with suppress(RequestTimedOutError):
            await self._metadata.wait_for(
                lambda image: _partition_count(image, name) >= needed,
                timeout_ms=METADATA_WAIT_MS,
                what=f"topic {name}",
            )
        count = _partition_count(self._metadata.image, name)
        if not count:
            raise UnknownTopicOrPartitionError(f"topic {name} does not exist; create it first")
        if count < needed:
            raise UnknownTopicOrPartitionError(
                f"topic {name} has {count} partitions, but the request needs {needed}; check "
                "partition and partition_count"
            )


def _partition_count(image: ClusterImage, name: str) -> int:
    topic = image.topics.get(name)
    return 0 if topic is None else len(topic.partitions)
