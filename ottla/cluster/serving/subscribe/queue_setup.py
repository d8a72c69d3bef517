"""Makes the share group of a subscription a queue, with the caller's rights.

The group gets the same settings and dead-letter topic as one that a worker creates, except that
the subscription may choose the start and the isolation level. A group that has a setting for dead
letters keeps its settings. A queue holds back the retention of each topic that it subscribes to.

A caller without the rights cannot subscribe, because its failed records would be dropped.
"""

from typing import Final

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import Services, TopicsService
from ottla.cluster.api.subscribe import Start, SubscribeRequest
from ottla.common.config.brokers.share_settings import allows_dead_letters
from ottla.controller.requests import NewTopic
from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from ottla.model.errors import (
    InvalidConfigError,
    OttlaError,
    TopicAlreadyExistsError,
)
from ottla.model.image import TopicImage
from ottla.model.metadata_levels import HELD_TOPICS_LEVEL
from ottla.model.queues import (
    COPY_RECORD,
    DEAD_LETTER_DEFAULTS,
    DEAD_LETTER_PREFIX,
    DEAD_LETTER_TOPIC,
    GROUP_DEFAULTS,
    HELD_TOPICS,
    ISOLATION_LEVEL,
    KEEP_UNFINISHED,
    OFFSET_RESET,
    QUEUE_MARKERS,
    hold_denied,
    lacks_hold,
)

SETUP_TIMEOUT_MS: Final = 10_000
"""For creating the dead-letter topic; it outlasts the election of a controller."""


class QueueSetup:
    """See the module."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata
        self.services: Services
        """Those that apply the caller's rights; set when they exist."""

    async def ensure(self, request: SubscribeRequest, topic: TopicImage, caller: Caller) -> int:
        """Return the metadata offset that a leader needs for the group."""
        group = request.group
        if not self._is_set_up(group):
            token = CALLER.set(caller)
            try:
                await self._set_up(request, topic)
            except OttlaError as error:
                if error.retriable:
                    raise
                raise type(error)(
                    f"share group {group[:100]!r} has no dead-letter topic, and this subscription "
                    f"could not create one ({error}); ask an administrator to create the queue, or "
                    f"to set {DEAD_LETTER_TOPIC} for the group (an empty value drops failed jobs)"
                ) from error
            finally:
                CALLER.reset(token)
        if self._lacks_hold(group, topic.name):
            await self._hold(group, topic.name, caller)
        return self._metadata.image.metadata_offset

    def _lacks_hold(self, group: str, topic: str) -> bool:
        image = self._metadata.image
        own = image.group_configs.get(group, {})
        is_queue = own.keys() >= QUEUE_MARKERS
        return (
            is_queue and image.metadata_level >= HELD_TOPICS_LEVEL and lacks_hold(group, own, topic)
        )

    async def _hold(self, group: str, topic: str, caller: Caller) -> None:
        change, token = ConfigChange(HELD_TOPICS, topic, ConfigOperation.APPEND), CALLER.set(caller)
        try:
            (error,) = await self.services.configs.alter_configs(
                [(ConfigResource.group(group), [change])], validate_only=False
            )
        finally:
            CALLER.reset(token)
        if error is not None:
            raise error if error.retriable else type(error)(hold_denied(group, topic, error))

    def _is_set_up(self, group: str) -> bool:
        own = self._metadata.image.group_configs.get(group, {})
        return DEAD_LETTER_TOPIC in own or COPY_RECORD in own

    async def _set_up(self, request: SubscribeRequest, topic: TopicImage) -> None:
        group = request.group
        letters = DEAD_LETTER_PREFIX + group
        image = self._metadata.image
        wanted = {**GROUP_DEFAULTS, DEAD_LETTER_TOPIC: letters}
        if request.start is Start.LATEST:
            wanted[OFFSET_RESET] = "latest"
        if request.read_uncommitted:
            wanted[ISOLATION_LEVEL] = "read_uncommitted"
        if group == topic.name:
            wanted[KEEP_UNFINISHED] = "true"
        own = image.group_configs.get(group, {})
        settings = {key: value for key, value in wanted.items() if key not in own}
        await self._alter(group, settings, validate_only=True)
        if letters not in image.topics:
            replicas = len(topic.partitions[0].replicas)
            await create_dead_letter_topic(
                self.services.topics, letters, replication_factor=replicas
            )
        elif not allows_dead_letters(image.topics[letters].configs):
            raise InvalidConfigError(f"topic {letters!r} exists, and does not accept dead letters")
        await self._alter(group, settings)
        await self._metadata.wait_for(
            lambda _: self._is_set_up(group),
            timeout_ms=SETUP_TIMEOUT_MS,
            what="the group's settings",
        )

    async def _alter(
        self, group: str, settings: dict[str, str], *, validate_only: bool = False
    ) -> None:
        changes = [ConfigChange(key, value) for key, value in settings.items()]
        (error,) = await self.services.configs.alter_configs(
            [(ConfigResource.group(group), changes)], validate_only=validate_only
        )
        if error is not None:
            raise error


async def create_dead_letter_topic(
    topics: TopicsService, name: str, *, replication_factor: int | None
) -> None:
    """Create a topic for dead letters, unless one of that name exists."""
    (result,) = await topics.create_topics(
        [NewTopic(name, 1, replication_factor, DEAD_LETTER_DEFAULTS)],
        validate_only=False,
        timeout_ms=SETUP_TIMEOUT_MS,
    )
    if isinstance(result, OttlaError) and not isinstance(result, TopicAlreadyExistsError):
        raise result
