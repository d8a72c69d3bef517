"""Purges a queue: of all its jobs, or of those that a preview has counted."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple

from ottla.client.admin.cancelling import cancellation, change_partition
from ottla.client.admin.job_requests import purge_scheduled, schedule_end
from ottla.client.admin.protection import check_not_protected
from ottla.client.admin.queue_state import (
    SCHEDULED_TIMEOUT_S,
    QueueDescription,
    describe_queue,
    members_and_partitions,
)
from ottla.client.admin.session import session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.v1 import share_groups_pb2 as pb


class PurgeScope(NamedTuple):
    """The jobs that a purge cancels. ``None`` means all, because they could not be counted."""

    ends: Mapping[TopicPartition, int | None]
    """The offset from which each partition keeps its jobs. Other partitions keep all."""
    schedule_end: int | None
    """The same for the scheduled jobs; 0 keeps all."""


async def preview_purge(admin: ShareGroupAdmin, name: str) -> tuple[QueueDescription, PurgeScope]:
    """Return a queue, and the scope of a purge that cancels only the jobs that it counts."""
    await members_and_partitions(admin, name)  # raises if the topic is hidden from the user
    queue, end = await describe_queue(admin, name), None
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(SCHEDULED_TIMEOUT_S):
            count, at = (
                await schedule_end(session_of(admin), name) if name in queue.topics else (0, 0)
            )
            queue, end = replace(queue, scheduled=count), (at or None) if count else 0
    ends = {each.topic_partition: each.end_offset for each in queue.partitions}
    return queue, PurgeScope(ends, end)


async def purge(admin: ShareGroupAdmin, name: str, scope: PurgeScope | None = None) -> int:
    """See :meth:`ottla.client.Admin.purge_queue`."""
    _, partitions = await members_and_partitions(admin, name)
    ends, before = scope or PurgeScope(dict.fromkeys(partitions), None)
    for topic in sorted({each.topic for each in partitions}):
        await check_not_protected(admin, topic, "purged")
    count, has_schedule = 0, before != 0 and any(each.topic == name for each in partitions)
    async with cancellation(admin, name, f"queue {name} was purged") as run:
        if has_schedule and not await run.scheduled(before_offset=before or 0):
            count = await purge_scheduled(session_of(admin), name, before or 0)
        for each in partitions:
            if each in ends and not await run.all(each, ends[each]):
                count += await change_partition(
                    admin, name, each, pb.JOB_ACTION_PURGE, (), end_offset=ends[each]
                )
    return count + run.count
