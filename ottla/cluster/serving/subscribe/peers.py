"""Routes a subscription's calls to leaders and coordinators, and retries them through failovers."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import GroupsService
from ottla.cluster.serving.subscribe.calls import CALL_TIMEOUT_MS, Call, Link
from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.clock import Clock
from ottla.model.errors import (
    BrokerNotAvailableError,
    LeaderNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    StorageError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition

RETRY_BACKOFF_MIN_MS: Final = 20
RETRY_BACKOFF_MAX_MS: Final = 500
"""A new leader is found within this time after it is in the metadata."""

RETRIES_MAX_MS: Final = 30_000
"""How long a call is retried. That outlasts a failover, and ends before a member's session does."""


def new_backoff() -> Backoff:
    """Return the delays between the attempts of one operation."""
    return Backoff(RETRY_BACKOFF_MIN_MS, RETRY_BACKOFF_MAX_MS)


async def timed[T](link: Link, call: Call[T], timeout_ms: int = CALL_TIMEOUT_MS) -> T:
    """Make one attempt; raise :exc:`RequestTimedOutError` if there is no reply in time."""
    timeout_ms += call.wait_ms
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            return await link.call(call)
    except TimeoutError:
        raise RequestTimedOutError(
            f"a broker did not respond to {type(call).__name__} within {timeout_ms} ms; retry"
        ) from None


class Peers:
    """The brokers of the cluster, including this one."""

    def __init__(
        self,
        metadata: MetadataCache,
        groups: GroupsService,
        link_to: Callable[[BrokerId], Link],
        clock: Clock,
    ) -> None:
        """``link_to`` returns the open link, or a new one."""
        self.link_to: Final = link_to
        self._metadata = metadata
        self._groups = groups
        self._clock = clock

    def leader_of(self, topic_partition: TopicPartition) -> BrokerId:
        """Return a partition's leader; raise :exc:`LeaderNotAvailableError` if it has none."""
        partition = self._metadata.image.partition(topic_partition)
        if partition is None or partition.leader == NO_BROKER:
            raise LeaderNotAvailableError(f"{topic_partition} has no leader")
        return partition.leader

    def is_archive_failure(
        self, error: OttlaError, topic_partition: TopicPartition, offset: int = 0
    ) -> bool:
        """Return whether a read from ``offset`` may have failed in the partition's archive.

        Subscribers get such an error, because no other leader would do better.
        """
        if not isinstance(error, StorageError):
            return False
        partition = self._metadata.image.partition(topic_partition)
        archive = None if partition is None else partition.archive
        return archive is not None and not archive.is_empty and offset < archive.end_offset

    async def at_leader[T](self, topic_partition: TopicPartition, call: Call[T]) -> T:
        """Call a partition's leader; raises as :meth:`retried`."""
        return await self.retried(
            lambda: timed(self.link_to(self.leader_of(topic_partition)), call),
            f"the leader of {topic_partition}",
            is_final=lambda error: self.is_archive_failure(error, topic_partition),
        )

    async def at_coordinator[T](self, group_id: str, call: Call[T]) -> T:
        """Call a group's coordinator; raises as :meth:`retried`."""

        async def attempt() -> T:
            return await timed(self.link_to(await self._groups.coordinator_of(group_id)), call)

        return await self.retried(attempt, f"the coordinator of group {group_id!r}")

    async def retried[T](
        self,
        attempt: Callable[[], Awaitable[T]],
        target: str,
        *,
        is_final: Callable[[OttlaError], bool] = lambda _: False,
        deadline: Deadline | None = None,
    ) -> T:
        """Repeat after retriable errors; raise :exc:`BrokerNotAvailableError` if they persist.

        With a ``deadline``, raise the last error when there is no time for another attempt.
        """
        backoff: Backoff | None = None
        failing_since_ms = 0
        while True:
            began_ms = self._clock.now_ms()
            try:
                return await attempt()
            except OttlaError as error:
                if not error.retriable or is_final(error):
                    raise
                now_ms = self._clock.now_ms()
                has_waited = now_ms - began_ms > 2 * CALL_TIMEOUT_MS
                if backoff is None or has_waited:
                    backoff, failing_since_ms = new_backoff(), now_ms
                delay_ms = backoff.next_delay_ms()
                if deadline is not None and delay_ms >= deadline.left_ms:
                    raise
                if deadline is None and now_ms - failing_since_ms >= RETRIES_MAX_MS:
                    raise BrokerNotAvailableError(
                        f"{target} was unavailable for {RETRIES_MAX_MS} ms ({error}); subscribe "
                        "again"
                    ) from None
            await asyncio.sleep(delay_ms / 1000)
