"""Authorizes the delivery of records to share groups: READ on the group and on each topic."""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from ottla.cluster.api.share import (
    AcquireLimits,
    DeliveryDescription,
    DeliveryService,
    PartitionAcknowledged,
    PartitionAcquired,
    PartitionToAcknowledge,
    PartitionToShare,
    ShareSession,
)
from ottla.cluster.serving.access.authorizer import Authorizer, allowed, merged
from ottla.common.runtime.response_memory import Reservation
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace


class AuthorizedDeliveryService:
    """A ``DeliveryService`` for the groups and topics that the caller may read, or describe."""

    def __init__(self, inner: DeliveryService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    def check_group(self, group_id: str) -> None:
        self._authorizer.check(Operation.READ, Resource(ResourceType.GROUP, group_id))
        self._inner.check_group(group_id)

    def open_session(
        self, group_id: str, member_id: str, *, defaults: Mapping[str, str] | None = None
    ) -> ShareSession:
        group = Resource(ResourceType.GROUP, group_id)
        self._authorizer.check(Operation.READ, group)
        session = self._inner.open_session(group_id, member_id, defaults=defaults)
        return AuthorizedShareSession(session, self._authorizer, group)

    async def describe(
        self, group_id: str, partitions: Sequence[TopicPartition]
    ) -> list[Result[DeliveryDescription]]:
        self._authorizer.check(Operation.DESCRIBE, Resource(ResourceType.GROUP, group_id))
        refusals = self._authorizer.refusals(Operation.DESCRIBE, partitions)
        return merged(refusals, await self._inner.describe(group_id, allowed(refusals, partitions)))


class AuthorizedShareSession:
    """A ``ShareSession`` that checks the rules for every acknowledgement and every delivery.

    Records that the caller may no longer have are given back without counting an attempt.
    """

    def __init__(self, inner: ShareSession, authorizer: Authorizer, group: Resource) -> None:
        self._inner = inner
        self._authorizer = authorizer
        self._group = group
        self.drop = inner.drop
        self.count_inactive = inner.count_inactive
        self.limit_records_held = inner.limit_records_held
        self.extend_locks = inner.extend_locks
        self.close = inner.close

    @property
    def lock_duration_ms(self) -> int:
        return self._inner.lock_duration_ms

    @property
    def delivery_count_limit(self) -> int:
        return self._inner.delivery_count_limit

    def update(
        self, added: Sequence[PartitionToShare], removed: Sequence[TopicPartition] = ()
    ) -> None:
        self._check_group()
        permitted = [each for each in added if not self._drop_if_denied(each.topic_partition)]
        self._inner.update(permitted, removed)

    def acknowledge(
        self, partitions: Sequence[PartitionToAcknowledge]
    ) -> asyncio.Future[list[PartitionAcknowledged]]:
        self._check_group()
        return self._inner.acknowledge(
            [
                each if refusal is None else replace(each, refusal=refusal)
                for each in partitions
                for refusal in (self._drop_if_denied(each.topic_partition),)
            ]
        )

    async def acquire(
        self,
        limits: AcquireLimits,
        *,
        reservation: Reservation | None = None,
        waited: Callable[[float], None] = lambda _seconds: None,
    ) -> list[PartitionAcquired]:
        self._check_group()
        results = await self._inner.acquire(limits, reservation=reservation, waited=waited)
        self._check_group()
        return [
            each
            for each in results
            if each.error is not None or not self._drop_if_denied(each.topic_partition)
        ]

    def _check_group(self) -> None:
        if (refusal := self._authorizer.refusal(Operation.READ, self._group)) is not None:
            self._inner.close(counts_as_attempt=False)
            raise refusal

    def _drop_if_denied(self, topic_partition: TopicPartition) -> OttlaError | None:
        refusal = self._authorizer.refusal_of_topic(Operation.READ, topic_partition.topic)
        if refusal is not None:
            self._inner.drop(topic_partition, refusal)
        return refusal
