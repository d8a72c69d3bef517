"""Calls the leader of a partition, and follows it through changes of leadership."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from typing import Any, Final, TypeVar

from ottla.client.addresses import Address
from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.client.backoff import Backoff
from ottla.client.clock import monotonic_ms
from ottla.client.metadata import UNKNOWN_TOPIC_WAIT_MS
from ottla.model.errors import LeaderNotAvailableError, OttlaError, UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition

PARTITIONS_AT_ONCE: Final = 4
"""Partitions that are copied concurrently. Each holds a few responses or chunks in memory."""

T = TypeVar("T")


class Leaders:
    """The leaders of the partitions of one cluster."""

    def __init__(self, admin: Admin) -> None:
        self.session: Final = session_of(admin)
        self._admin = admin
        self._by_topic: dict[str, Sequence[int]] = {}

    async def call(self, partition: TopicPartition, call: Callable[[Address], Awaitable[T]]) -> T:
        """Run ``call`` with the leader's address; retry until the client's request timeout."""
        settings = self.session.settings
        backoff = Backoff(settings.retry_backoff_ms, settings.retry_backoff_max_ms)
        failing_since_ms: float | None = None
        while True:
            try:
                return await call(await self._address(partition))
            except OttlaError as error:
                failing_since_ms = failing_since_ms or monotonic_ms()
                is_unknown = isinstance(error, UnknownTopicOrPartitionError)
                patience_ms = UNKNOWN_TOPIC_WAIT_MS if is_unknown else settings.request_timeout_ms
                if not error.retriable or monotonic_ms() - failing_since_ms >= patience_ms:
                    raise
            await asyncio.sleep(backoff.next_delay_ms() / 1000)
            self._by_topic.pop(partition.topic, None)
            await self.session.metadata.renew()

    async def _address(self, partition: TopicPartition) -> Address:
        leaders = self._by_topic.get(partition.topic)
        if leaders is None:
            (topic,) = await self._admin.describe_topics([partition.topic])
            leaders = self._by_topic[topic.name] = [each.leader for each in topic.partitions]
        if partition.partition >= len(leaders):
            raise UnknownTopicOrPartitionError(f"{partition} does not exist")
        address = self.session.metadata.snapshot.brokers.get(leaders[partition.partition])
        if address is None:
            raise LeaderNotAvailableError(
                f"{partition} has no leader; start a broker that has a replica of it"
            )
        return address


async def for_each(items: Iterable[T], work: Callable[[T], Coroutine[Any, Any, None]]) -> None:
    """Work on a few items at a time, in order. The first error cancels the rest and is raised."""
    left = iter(items)

    async def worker() -> None:
        for item in left:
            await work(item)

    try:
        async with asyncio.TaskGroup() as workers:
            for _ in range(PARTITIONS_AT_ONCE):
                workers.create_task(worker())
    except ExceptionGroup as errors:
        if all(isinstance(error, OttlaError) for error in errors.exceptions):
            raise errors.exceptions[0] from None
        raise
