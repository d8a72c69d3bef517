"""Requests about a share group's progress, to its coordinator and to the leaders."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.groups import GroupAdmin
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.session import AdminSession, Answers, results_of, session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.backoff import Retries
from ottla.client.routing import ask_leaders, no_leader
from ottla.client.rpc import error_from_message
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.v1 import share_groups_pb2

RETRY_MS: Final = 1_500
"""Enough for an election; a report should not wait longer for one row."""

LEADER_TIMEOUT_MS: Final = 3_000
_RETRY_DELAY_MS: Final = 100

_Entry = share_groups_pb2.DescribeDeliveryResponse.Partition


class ShareGroupAdmin(GroupAdmin):
    """The methods of :class:`ottla.client.Admin` that the functions for queues are built on."""


@dataclass(frozen=True, slots=True, kw_only=True)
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
    blocked: int = 0
    """Records that wait for an earlier transaction to end, and are not counted as waiting."""
    end_offset: int | None = None
    """The other counts end before this offset."""


async def start_offsets(session: AdminSession, group: str) -> dict[TopicPartition, int]:
    """Return a share group's start offset in each partition for which it has stored state."""
    response = await session.group_coordinator(group).call(
        lambda broker: broker.share_groups.DescribeOffsets,
        share_groups_pb2.DescribeShareOffsetsRequest(group_id=group),
    )
    return {TopicPartition(p.topic, p.partition): p.start_offset for p in response.partitions}


async def alter_start_offsets(
    session: AdminSession, group: str, offsets: Mapping[TopicPartition, int]
) -> None:
    """See :meth:`ottla.client.Admin.reset_queue`."""
    request = share_groups_pb2.AlterShareOffsetsRequest(group_id=group)
    for (topic, number), offset in offsets.items():
        request.partitions.add(topic=topic, partition=number, start_offset=offset)
    response = await session.group_coordinator(group).call(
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
    retries = Retries.polling(session.connections, RETRY_MS, interval_ms=_RETRY_DELAY_MS)
    rows: dict[TopicPartition, QueuePartition] = {}
    errors: dict[TopicPartition, OttlaError] = {}
    while True:
        # A partition keeps its error if the next broker does not have the topic yet.
        leaders: dict[TopicPartition, Result[Address]] = dict(errors)
        for topic in await describe_existing(admin, sorted(topics)):
            for described in topic.partitions:
                if (partition := TopicPartition(topic.name, described.partition)) not in rows:
                    address = session.metadata.snapshot.brokers.get(described.leader)
                    leaders[partition] = address or no_leader(partition)
        entries, errors = await ask_leaders(leaders, partial(_ask_leader, session, group))
        rows |= {each: _row(entry) for each, entry in entries.items()}
        if not any(error.retriable for error in errors.values()) or not await retries.wait():
            rows |= {
                each: QueuePartition(topic_partition=each, error=str(error))
                for each, error in errors.items()
            }
            return [rows[each] for each in sorted(rows)]
        await session.metadata.renew()


async def _ask_leader(
    session: AdminSession, group: str, address: Address, partitions: Sequence[TopicPartition]
) -> Sequence[_Entry]:
    request = share_groups_pb2.DescribeDeliveryRequest(group_id=group)
    for topic, number in partitions:
        request.partitions.add(topic=topic, partition=number)
    response = await session.call_at(
        address, lambda to: to.share_groups.DescribeDelivery, request, timeout_ms=LEADER_TIMEOUT_MS
    )
    return response.partitions


def _row(found: _Entry) -> QueuePartition:
    return QueuePartition(
        topic_partition=TopicPartition(found.topic, found.partition),
        start_offset=found.start_offset,
        waiting=found.waiting,
        locked=found.locked,
        retrying=found.retrying,
        archiving=found.archiving,
        archiving_error=found.archiving_error,
        failed=found.dead,
        blocked=found.blocked,
        end_offset=found.end_offset if found.HasField("end_offset") else None,
        oldest_timestamp_ms=found.oldest_timestamp_ms if found.oldest_timestamp_ms >= 0 else None,
    )
