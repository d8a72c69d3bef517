"""Checks requests about jobs, and passes them to the delivery service or to the scheduler."""

import asyncio
from collections.abc import Sequence, Sized
from typing import Final

from ottla.cluster.coordination.delivery import jobs as delivered
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.coordination.scheduling import jobs as scheduled
from ottla.cluster.coordination.scheduling.scheduler import Scheduler
from ottla.cluster.quorum.controller.catch_up import ATTEMPT_TIMEOUT_MS, MetadataCatchUp
from ottla.common.config.protection import check_unprotected
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.jobs import (
    JOBS_PER_REQUEST_MAX,
    DeliveryState,
    JobAction,
    JobRange,
    MinuteCounts,
    ScheduledChange,
    ScheduledPage,
)
from ottla.model.topic_names import SCHEDULED_RECORDS, check_topic_name

SCANS_AT_ONCE: Final = 4
"""Each holds a copy of its target's entries: 8 bytes per pending record."""


class BrokerJobsService:
    """See :class:`ottla.cluster.api.jobs.JobsService`."""

    def __init__(
        self, delivery: BrokerDeliveryService, scheduler: Scheduler, catch_up: MetadataCatchUp
    ) -> None:
        self._delivery = delivery
        self._scheduler = scheduler
        self._catch_up = catch_up
        self._metadata = delivery.context.metadata
        self._scans = asyncio.Semaphore(SCANS_AT_ONCE)

    async def list_jobs(
        self, group_id: str, partition: TopicPartition, state: DeliveryState, first: int, limit: int
    ) -> list[JobRange]:
        _check_limit(limit)
        loaded = self._delivery.load(group_id, partition)
        return await delivered.list_jobs(loaded, state, first, limit)

    async def change_jobs(
        self,
        group_id: str,
        partition: TopicPartition,
        action: JobAction,
        offsets: Sequence[int],
        end_offset: int | None = None,
    ) -> int:
        _check_selection(action, offsets)
        self._check_protection(partition.topic, action)
        loaded = self._delivery.load(group_id, partition)
        return await delivered.change_jobs(loaded, action, offsets, end_offset)

    async def history(self, group_id: str, topic: str) -> Sequence[MinuteCounts]:
        return self._delivery.history(group_id, topic)

    async def list_scheduled(
        self,
        topic: str,
        cursor: bytes,
        limit: int,
        ids: Sequence[bytes] = (),
        before_offset: int = 0,
    ) -> ScheduledPage:
        check_topic_name(topic)
        _check_limit(limit)
        _check_count(ids)
        if SCHEDULED_RECORDS not in self._metadata.image.topics:
            return ScheduledPage()
        schedule = await self._scheduler.loaded()
        if not limit:
            return ScheduledPage(
                schedule.timetable.pending_of(topic), end_offset=schedule.log.end_offset
            )
        async with self._scans:
            return await scheduled.list_scheduled(
                schedule, topic, cursor, limit, ids, before_offset=before_offset
            )

    async def change_scheduled(
        self, topic: str, action: JobAction, ids: Sequence[bytes], before_offset: int
    ) -> ScheduledChange:
        check_topic_name(topic)
        _check_selection(action, ids)
        self._check_protection(topic, action)
        if SCHEDULED_RECORDS not in self._metadata.image.topics:
            await self._catch_up.wait(ATTEMPT_TIMEOUT_MS)  # It may have just been created.
        if SCHEDULED_RECORDS not in self._metadata.image.topics:
            return ScheduledChange()
        schedule = await self._scheduler.loaded()
        async with self._scans:
            return await scheduled.change_scheduled(schedule, topic, action, ids, before_offset)

    def schedule_leader(self) -> int:
        topic = self._metadata.image.topics.get(SCHEDULED_RECORDS)
        return NO_BROKER if topic is None else topic.partitions[0].leader

    def _check_protection(self, name: str, action: JobAction) -> None:
        if action is JobAction.PURGE and (topic := self._metadata.image.topics.get(name)):
            check_unprotected(name, topic.configs, "purged")


def _check_limit(limit: int) -> None:
    if not 0 <= limit <= JOBS_PER_REQUEST_MAX:
        raise InvalidRequestError(f"limit is {limit}; specify at most {JOBS_PER_REQUEST_MAX}")


def _check_selection(action: JobAction, jobs: Sized) -> None:
    if action is JobAction.PURGE and len(jobs):
        raise InvalidRequestError("a purge applies to all jobs; to select some, cancel them")
    _check_count(jobs)


def _check_count(jobs: Sized) -> None:
    if len(jobs) > JOBS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request names {len(jobs)} jobs; specify at most {JOBS_PER_REQUEST_MAX}"
        )
