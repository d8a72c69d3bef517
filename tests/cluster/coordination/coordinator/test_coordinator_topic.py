"""The topic for groups is created once; if that fails, all waiting requests fail at once."""

import asyncio
from collections.abc import Sequence

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.coordination.coordinator.coordinator_topic import (
    CoordinatorTopic,
    CoordinatorTopicConfig,
)
from ottla.controller.requests import CreatedTopic, NewTopic
from ottla.model.errors import CoordinatorNotAvailableError, NotControllerError, Result
from ottla.model.image import ClusterImage

CONFIG = CoordinatorTopicConfig(partitions=1, replication_factor=1, segment_bytes=1 << 20)


class NoController:
    """Refuses when a test wants it."""

    def __init__(self) -> None:
        self.requested = 0
        self.refuses = asyncio.Event()

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        del validate_only, timeout_ms
        self.requested += 1
        await self.refuses.wait()
        return [NotControllerError("there is no controller") for _ in topics]


async def test_those_who_wait_together_fail_together() -> None:
    controller = NoController()
    topic = CoordinatorTopic(controller, MetadataCache(ClusterImage(cluster_id="c")), CONFIG)
    waiting = [asyncio.ensure_future(topic.ensure()) for _ in range(10)]
    await asyncio.sleep(0)

    controller.refuses.set()
    results = await asyncio.gather(*waiting, return_exceptions=True)

    assert [type(result) for result in results] == [CoordinatorNotAvailableError] * 10
    assert controller.requested == 1


async def test_caller_after_a_failure_tries_again() -> None:
    controller = NoController()
    controller.refuses.set()
    topic = CoordinatorTopic(controller, MetadataCache(ClusterImage(cluster_id="c")), CONFIG)

    for _ in range(2):
        await asyncio.gather(topic.ensure(), return_exceptions=True)

    assert controller.requested == 2
