"""Authorizes the lists and changes of jobs.

Whoever may read a group and its topic can already acknowledge any record, and so may cancel it.
Scheduled records belong to their target, whichever groups read it. Changing them also needs the
rights with which a producer replaces or cancels one.
"""

from collections.abc import Sequence

from ottla.cluster.api.jobs import JobsService
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.ids import TopicPartition
from ottla.model.jobs import (
    DeliveryState,
    JobAction,
    JobRange,
    MinuteCounts,
    ScheduledChange,
    ScheduledPage,
)
from ottla.model.topic_names import SCHEDULED_RECORDS


class AuthorizedJobsService:
    """A ``JobsService`` for the groups and topics that the caller has rights on."""

    def __init__(self, inner: JobsService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer
        self.schedule_leader = inner.schedule_leader

    async def list_jobs(
        self, group_id: str, partition: TopicPartition, state: DeliveryState, first: int, limit: int
    ) -> list[JobRange]:
        self._check_group(Operation.DESCRIBE, group_id)
        self._check_topic(Operation.READ, partition.topic)
        return await self._inner.list_jobs(group_id, partition, state, first, limit)

    async def change_jobs(
        self,
        group_id: str,
        partition: TopicPartition,
        action: JobAction,
        offsets: Sequence[int],
        end_offset: int | None = None,
    ) -> int:
        self._check_group(Operation.READ, group_id)
        self._check_topic(Operation.READ, partition.topic)
        return await self._inner.change_jobs(group_id, partition, action, offsets, end_offset)

    async def history(self, group_id: str, topic: str) -> Sequence[MinuteCounts]:
        self._check_group(Operation.DESCRIBE, group_id)
        self._check_topic(Operation.DESCRIBE, topic)
        return await self._inner.history(group_id, topic)

    async def list_scheduled(
        self,
        topic: str,
        cursor: bytes,
        limit: int,
        ids: Sequence[bytes] = (),
        before_offset: int = 0,
    ) -> ScheduledPage:
        self._check_topic(Operation.READ if limit else Operation.DESCRIBE, topic)
        return await self._inner.list_scheduled(topic, cursor, limit, ids, before_offset)

    async def change_scheduled(
        self, topic: str, action: JobAction, ids: Sequence[bytes], before_offset: int
    ) -> ScheduledChange:
        self._check_topic(Operation.READ, topic)
        self._check_topic(Operation.WRITE, topic)
        self._check_topic(Operation.WRITE, SCHEDULED_RECORDS)
        return await self._inner.change_scheduled(topic, action, ids, before_offset)

    def _check_group(self, operation: Operation, group_id: str) -> None:
        self._authorizer.check(operation, Resource(ResourceType.GROUP, group_id))

    def _check_topic(self, operation: Operation, topic: str) -> None:
        self._authorizer.check(operation, Resource(ResourceType.TOPIC, topic))
