"""A coordinator's internal topic, which is created when the first client needs it.

``__consumer_offsets`` stores groups, and ``__transaction_state`` stores transactions. Both are
compacted and never deleted by age or size, because a record is valid until it is overwritten.
Acknowledged records are synced on the in-sync replicas, regardless of the cluster's default for
other topics.

The replication factor is the number of brokers, up to the configured value; the controller adds
the others later (:mod:`ottla.controller.internal_topics`). So that a cluster that is just starting
has them from the first record, creation waits for voters that have not registered yet.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from types import MappingProxyType
from typing import Final, Protocol

from msgspec import Struct

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.internal_topics import usable_broker_count
from ottla.controller.requests import CreatedTopic, NewTopic
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    Result,
    TopicAlreadyExistsError,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_BATCH_BYTES_MAX
from ottla.model.topic_names import CONSUMER_OFFSETS

OFFSETS_TOPIC_CREATED = Event("groups.offsets_topic_created")
OFFSETS_TOPIC_NOT_CREATED = Event("groups.offsets_topic_not_created", Severity.WARNING)
TRANSACTION_TOPIC_CREATED = Event("transactions.topic_created")
TRANSACTION_TOPIC_NOT_CREATED = Event("transactions.topic_not_created", Severity.WARNING)

CREATE_TIMEOUT_MS: Final = 10_000
"""Less than any client waits for an answer."""

BROKERS_WAIT_MS: Final = 5_000
"""For voters that have not registered yet; a broker starts in less."""

_CONFIGS: Final[Mapping[str, str]] = MappingProxyType(
    {
        "cleanup.policy": "compact",
        "retention.ms": "-1",
        "retention.bytes": "-1",
        "compression.type": "producer",
        # What a single record may be is the coordinator's to say.
        "max.message.bytes": str(GROUP_BATCH_BYTES_MAX),
        "write.caching": "false",
    }
)


class CoordinatorTopicConfig(Struct, frozen=True, kw_only=True):
    """How the topic is made."""

    name: str = CONSUMER_OFFSETS
    first: str = "group"
    """What the first client needs it for."""
    partitions: int
    replication_factor: int
    """If there are so many brokers."""
    segment_bytes: int
    min_isr: int | None = None
    """If there are as many replicas as there should be; ``None``: as for other topics."""
    more_configs: Mapping[str, str] = {}
    voters: int = 1
    """How many brokers there will be at least, once all have started."""
    created: Event = OFFSETS_TOPIC_CREATED
    not_created: Event = OFFSETS_TOPIC_NOT_CREATED

    def configs(self, replicas: int) -> dict[str, str]:
        """Return the topic's settings, if it has as many replicas."""
        configs = {**_CONFIGS, **self.more_configs, "segment.bytes": str(self.segment_bytes)}
        if self.min_isr is not None:
            # With fewer replicas than wanted, one can still be missed.
            enough = self.min_isr if replicas >= self.replication_factor else replicas - 1
            configs["min.insync.replicas"] = str(max(1, min(self.min_isr, enough, replicas)))
        return configs


class TopicCreator(Protocol):
    """What is wanted of the service for topics."""

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        """Create each, and wait until it can be used."""


class CoordinatorTopic:
    """Makes the topic once."""

    def __init__(
        self, topics: TopicCreator, metadata: MetadataCache, config: CoordinatorTopicConfig
    ) -> None:
        self._topics = topics
        self._metadata = metadata
        self._config = config
        self._one_at_a_time = asyncio.Lock()
        self._failures = 0
        self._last_failure = ""

    async def ensure(self) -> ClusterImage:
        """Return an image that has the topic, after making it if need be.

        Raises :exc:`CoordinatorNotAvailableError` if that did not work.
        """
        failures = self._failures
        if self._config.name not in self._metadata.image.topics:
            async with self._one_at_a_time:
                if self._config.name not in self._metadata.image.topics:
                    if self._failures > failures:
                        # Requests that wait meanwhile do not try again one after another.
                        raise CoordinatorNotAvailableError(self._last_failure)
                    await self._create()
        return self._metadata.image

    async def _create(self) -> None:
        await self._wait_for_brokers()
        config = self._config
        replicas = min(config.replication_factor, max(1, usable_broker_count(self._metadata.image)))
        wanted = NewTopic(
            config.name,
            partitions=config.partitions,
            replication_factor=replicas,
            configs=config.configs(replicas),
        )
        try:
            (created,) = await self._topics.create_topics(
                [wanted], validate_only=False, timeout_ms=CREATE_TIMEOUT_MS
            )
            # Another broker may have been faster.
            if isinstance(created, OttlaError) and not isinstance(created, TopicAlreadyExistsError):
                raise created
            await self._metadata.wait_for(
                lambda image: config.name in image.topics,
                timeout_ms=CREATE_TIMEOUT_MS,
                what=f"the creation of {config.name}",
            )
        except OttlaError as error:
            emit(config.not_created, reason=str(error))
            self._failures += 1
            self._last_failure = (
                f"the first {config.first} needs the topic {config.name}, which could not be "
                f"created: {error}"
            )
            raise CoordinatorNotAvailableError(self._last_failure) from error
        if not isinstance(created, OttlaError):
            emit(
                config.created,
                partitions=created.partitions,
                replication_factor=created.replication_factor,
            )

    async def _wait_for_brokers(self) -> None:
        expected = min(self._config.replication_factor, self._config.voters)
        with suppress(RequestTimedOutError):
            await self._metadata.wait_for(
                lambda image: max(1, len(image.brokers)) >= expected,
                timeout_ms=BROKERS_WAIT_MS,
                what="the registration of the other brokers",
            )
