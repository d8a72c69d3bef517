"""Requests about a share group's progress, to its coordinator and to the leaders."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.client.admin.groups import GroupAdmin
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.session import AdminSession, Answers, results_of, session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.clock import monotonic_ms
from ottla.client.coordinators import GroupCoordinator
from ottla.client.rpc import call, error_from_message
from ottla.model.errors import LeaderNotAvailableError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.v1 import share_groups_pb2

RETRY_MS: Final = 1_500
"""Enough for an election; a report should not wait longer for one row."""

LEADER_TIMEOUT_MS: Final = 3_000
_RETRY_DELAY_S: Final = 0.1


class ShareGroupAdmin(TopicAdmin, GroupAdmin):
    """The methods of :class:`ottla.client.Admin` that the functions for queues are built on."""


@dataclass(frozen=True, slots=True)
class QueuePartition:
    """The unfinished records of a share group in one partition."""

    topic_partition: TopicPartition
    start_offset: int | None = None
    """All records before it are finished. ``None``: the partition is unavailable."""
    waiting: int = 0
    """Records that a member could receive now."""
    locked: int = 0
    retrying: int = 0
    """Records in their back-off."""
    archiving: int = 0
    """Failed records whose dead letter is not yet written."""
    archiving_error: str = ""
    """Why the last attempt to write a dead letter failed."""
    failed: int = 0
    """Records that were rejected or used up their attempts, since the last reset."""
    oldest_timestamp_ms: int | None = None
    """The timestamp of the oldest unfinished record."""
    error: str = ""
    """Why the partition is unavailable."""


async def started_partitions(session: AdminSession, group: str) -> list[TopicPartition]:
    """Return the partitions for which a share group has stored state."""
    response = await _coordinator(session, group).call(
        lambda broker: broker.share_groups.DescribeOffsets,
        share_groups_pb2.DescribeShareOffsetsRequest(group_id=group),
    )
    return [TopicPartition(each.topic, each.partition) for each in response.partitions]


async def alter_start_offsets(
    session: AdminSession, group: str, offsets: Mapping[TopicPartition, int]
) -> None:
    """See :meth:`ottla.client.Admin.reset_queue`."""
    request = share_groups_pb2.AlterShareOffsetsRequest(group_id=group)
    for (topic, number), offset in offsets.items():
        request.partitions.add(topic=topic, partition=number, start_offset=offset)
    response = await _coordinator(session, group).call(
        lambda broker: broker.share_groups.AlterOffsets, request
    )
    answers: Answers[None] = {
        str(TopicPartition(each.topic, each.partition)): error_from_message(each.error)
        if each.error.code
        else None
        for each in response.partitions
    }
    results_of(list(answers), answers)


async def describe_delivery(
    admin: TopicAdmin, group: str, topics: Iterable[str]
) -> list[QueuePartition]:
    """Return the partitions of those topics that exist and that the user may describe."""
    session = session_of(admin)
    deadline_ms = monotonic_ms() + RETRY_MS
    found: dict[TopicPartition, QueuePartition | OttlaError] = {}
    while True:
        by_leader: dict[int, list[TopicPartition]] = defaultdict(list)
        for topic in await describe_existing(admin, sorted(topics)):
            for each in topic.partitions:
                partition = TopicPartition(topic.name, each.partition)
                if not isinstance(found.get(partition), QueuePartition):
                    by_leader[each.leader].append(partition)
        requests = [
            _ask_leader(session, leader, group, its[start : start + PARTITIONS_PER_REQUEST_MAX])
            for leader, its in by_leader.items()
            for start in range(0, len(its), PARTITIONS_PER_REQUEST_MAX)
        ]
        for results in await asyncio.gather(*requests):
            found |= results
        may_pass = any(isinstance(each, OttlaError) and each.retriable for each in found.values())
        if not may_pass or monotonic_ms() >= deadline_ms:
            return [
                QueuePartition(each, error=str(row)) if isinstance(row, OttlaError) else row
                for each, row in sorted(found.items())
            ]
        await asyncio.sleep(_RETRY_DELAY_S)
        await session.metadata.renew()


async def _ask_leader(
    session: AdminSession, leader: int, group: str, partitions: Sequence[TopicPartition]
) -> Mapping[TopicPartition, QueuePartition | OttlaError]:
    address = session.metadata.snapshot.brokers.get(leader)
    if address is None:
        return {
            each: LeaderNotAvailableError(
                f"{each} has no leader; start a broker that has a replica of it"
            )
            for each in partitions
        }
    request = share_groups_pb2.DescribeDeliveryRequest(group_id=group)
    for topic, number in partitions:
        request.partitions.add(topic=topic, partition=number)
    try:
        response = await call(
            session.connections.to(address).share_groups.DescribeDelivery,
            request,
            address=address,
            timeout_ms=LEADER_TIMEOUT_MS,
        )
    except OttlaError as error:
        return dict.fromkeys(partitions, error)
    return {TopicPartition(each.topic, each.partition): _row(each) for each in response.partitions}


def _row(found: share_groups_pb2.DescribeDeliveryResponse.Partition) -> QueuePartition | OttlaError:
    if found.error.code:
        return error_from_message(found.error)
    return QueuePartition(
        TopicPartition(found.topic, found.partition),
        start_offset=found.start_offset,
        waiting=found.waiting,
        locked=found.locked,
        retrying=found.retrying,
        archiving=found.archiving,
        archiving_error=found.archiving_error,
        failed=found.dead,
        oldest_timestamp_ms=found.oldest_timestamp_ms if found.oldest_timestamp_ms >= 0 else None,
    )


def _coordinator(session: AdminSession, group: str) -> GroupCoordinator:
    return GroupCoordinator(group, session.connections, session.metadata, session.settings)
