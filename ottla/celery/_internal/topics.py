"""Finds and creates the topics of one layout, and counts the messages of its queues."""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, Literal
from uuid import UUID

from ottla.celery._internal.names import Layout, Stream
from ottla.celery._internal.options import warn_once
from ottla.client.admin.cluster import wait_for_any_topic
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.queue_creation import DENIED, ensure_queue, own_configs
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import QueuePartition, ShareGroupAdmin, describe_delivery
from ottla.client.admin.topic_creation import ensure_topic
from ottla.client.admin.values import NewTopic
from ottla.client.offset_lookup import LATEST
from ottla.client.settings import ProducerSettings
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import (
    InvalidTopicError,
    LeaderNotAvailableError,
    OttlaError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import BATCH_BYTES_MAX

_WAIT_MAX_S: Final = 60
"""A watch need not report a topic that becomes visible because the user gains a right."""

_SIZE_LIMIT: Final = "max.message.bytes"
_QUEUE_CONFIGS: Final = {_SIZE_LIMIT: str(BATCH_BYTES_MAX)}
"""A task's arguments can be any result, or all those of a chord."""

_STREAM_CONFIGS: Final = {
    "retention.ms": "600000",  # readers start at the end, so this only has to bridge an outage
    "segment.ms": "600000",
    "max.message.bytes": str(16 * 1024 * 1024),  # results, and replies that list tasks
}
_BINDINGS_CONFIGS: Final = {"cleanup.policy": "compact", "segment.bytes": str(1024 * 1024)}


class Topics:
    """Finds and creates the topics of one layout. It belongs to the running event loop."""

    def __init__(self, admin: ShareGroupAdmin, settings: ProducerSettings, layout: Layout) -> None:
        self._admin = admin
        self._settings = settings
        self._layout = layout
        self._of_queue: dict[tuple[str, int], str] = {}
        self._shared: set[str] = set()
        self._creating = asyncio.Lock()

    async def of_queue(self, queue: str, step: int = 0) -> str:
        """Return the topic of a priority step, after creating its queue if that is allowed."""
        if (queue, step) not in self._of_queue:
            first = await self.of_queue(queue) if step else None
            async with self._creating:
                if (queue, step) not in self._of_queue:
                    self._of_queue[queue, step] = await self._find(queue, step, first)
        return self._of_queue[queue, step]

    async def existing(self, queue: str, steps: Iterable[int] | None = None) -> dict[int, str]:
        """Return the topics of those priority steps that exist, and that the user may describe."""
        steps = self._layout.steps if steps is None else steps
        wanted = [(step, name) for step in steps for name in self._layout.topics(queue, step)]
        found = await describe_existing(self._admin, [name for _, name in wanted])
        names = {topic.name for topic in found}
        return {step: name for step, name in reversed(wanted) if name in names}

    async def wait_for_any(self, steps: Iterable[tuple[str, int]]) -> None:
        """Return when one of these queues' priority steps may exist."""
        names = {name for queue, step in steps for name in self._layout.topics(queue, step)}
        with suppress(OttlaError, TimeoutError):
            async with asyncio.timeout(_WAIT_MAX_S):
                await wait_for_any_topic(session_of(self._admin), names)

    async def partitions(self, topics: Iterable[str]) -> list[QueuePartition]:
        """Return the delivery state of queues; raise unless it is complete."""
        described = (describe_delivery(self._admin, topic, [topic]) for topic in topics)
        found = [each for some in await asyncio.gather(*described) for each in some]
        for each in found:
            if each.error:
                raise LeaderNotAvailableError(
                    f"the messages in {each.topic_partition} cannot be counted: {each.error}"
                )
        return found

    async def allow_large_tasks(self, topic: str) -> bool:
        """Give an existing queue the size limit of a new one; return whether it has that.

        A limit that is set for the topic itself is an operator's choice, and stays.
        """
        resource, wanted = ConfigResource.topic(topic), _QUEUE_CONFIGS[_SIZE_LIMIT]
        with suppress(*DENIED):
            if (own := (await own_configs(self._admin, resource)).get(_SIZE_LIMIT)) is not None:
                return own == wanted
            await self._admin.alter_configs({resource: [ConfigChange(_SIZE_LIMIT, wanted)]})
            return True
        return False

    async def shared(self, purpose: Stream | Literal["bindings"]) -> TopicPartition:
        """Return the partition of a shared topic, after creating it if that is allowed."""
        name = self._layout.shared_topic(purpose)
        if name not in self._shared:
            await self.ensure_shared(purpose)
            self._shared.add(name)
        return TopicPartition(name, 0)

    async def ensure_shared(self, purpose: Stream | Literal["bindings"]) -> UUID | None:
        """Return the current id of a shared topic, or create the topic."""
        configs = _BINDINGS_CONFIGS if purpose == "bindings" else _STREAM_CONFIGS
        topic = NewTopic(self._layout.shared_topic(purpose), 1, configs=configs)
        may_create = self._settings.allow_auto_create_topics
        return await ensure_topic(self._admin, topic, may_create=may_create)

    async def end_of(self, purpose: Stream | Literal["bindings"]) -> int:
        """Return the end offset of a shared topic."""
        partition = await self.shared(purpose)
        try:
            return (await self._admin.list_offsets({partition: LATEST}))[partition].offset
        except UnknownTopicOrPartitionError:
            self._shared.discard(partition.topic)  # it was deleted; a retry creates it again
            raise

    async def _find(self, queue: str, step: int, first: str | None) -> str:
        """``first`` is the topic of step 0, which takes the tasks of a step that has no queue."""
        found = (await self.existing(queue, [step])).get(step)
        names = [found] if found else self._layout.topics(queue, step)
        reason = "allow_auto_create_topics is False"
        if self._settings.allow_auto_create_topics:
            try:
                return await self._create(names)
            except DENIED as error:
                if first is None:
                    raise
                reason = str(error)
        if found or first is None:
            return names[0]
        warn_once(
            f"tasks of queue {queue} are sent without their priority, because queue {names[0]} "
            f"cannot be created ({reason}); ask an administrator to create it"
        )
        return first

    async def _create(self, names: list[str]) -> str:
        for name in names[:-1]:
            with suppress(InvalidTopicError):  # it collides with another topic
                await ensure_queue(self._admin, name, _QUEUE_CONFIGS)
                return name
        await ensure_queue(self._admin, names[-1], _QUEUE_CONFIGS)
        return names[-1]
