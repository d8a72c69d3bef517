"""Empties and deletes topics for the commands and the console, after these have shown a preview.

Each change names the id of the previewed topic, so it never affects a new topic of the same name.
"""

import asyncio
from collections.abc import Mapping
from contextlib import aclosing, suppress
from typing import Final, NamedTuple
from uuid import UUID

from ottla.client.admin.admin import Admin
from ottla.client.admin.cancelling import cancel_before_deletion
from ottla.client.admin.letter_topic import read_records
from ottla.client.admin.logs import CHANGE_RETRY_S, Count, Logs, total_of
from ottla.client.admin.protection import check_not_protected
from ottla.model.administration import ConfigResource
from ottla.model.errors import PolicyViolationError, TopicAuthorizationError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import replaced_topic_error
from ottla.model.wording import counted

REMAINING_S: Final = 3.0
"""The time for counting the older records that a deletion by time leaves."""

_RECORDS_PER_TURN: Final = 500


class Emptying(NamedTuple):
    """The records to delete. Records that are written after the planning are kept."""

    ends: Mapping[TopicPartition, int]
    """The new log start of each partition that changes."""
    deleted: Count
    topic_id: UUID
    remark: str = ""
    """Says that older records remain, or may."""


async def plan_emptying(admin: Admin, topic: str, *, before_ms: int | None = None) -> Emptying:
    """Plan to delete all records, or those before a time.

    Raises :exc:`PolicyViolationError` for a topic that is protected or only compacted, and the
    error of an unavailable partition.
    """
    (described,) = await admin.describe_topics([topic])
    logs = Logs(admin, [described], retry_s=CHANGE_RETRY_S)
    await check_not_protected(admin, topic, "emptied")
    if not allows_emptying(await cleanup_policy(admin, topic)):
        raise PolicyViolationError(
            f"topic {topic} is compacted, so it cannot be emptied; delete single keys with "
            "tombstones, or set its cleanup.policy to compact,delete first"
        )
    ranges = await logs.bounds(logs.partitions(topic))
    remark = ""
    if before_ms is not None:
        ends = await logs.offsets_at(ranges, before_ms)
        kept = {each: range(end, ranges[each].stop) for each, end in ends.items()}
        remark = await _remaining(admin, topic, kept, before_ms)
        ranges = {each: range(ranges[each].start, end) for each, end in ends.items()}
    count = total_of((await logs.count(ranges)).values())
    logs.check()
    ends = {each: offsets.stop for each, offsets in ranges.items() if offsets}
    return Emptying(ends, count, described.topic_id, remark)


async def _remaining(
    admin: Admin, topic: str, kept: Mapping[TopicPartition, range], before_ms: int
) -> str:
    """Count the older records that follow a newer one. A log can be cut only at its start."""
    older, examined, is_complete = 0, 0, False
    with suppress(TopicAuthorizationError, TimeoutError):
        async with asyncio.timeout(REMAINING_S):
            for each, offsets in kept.items():
                async with aclosing(read_records(admin, each, offsets.start, offsets.stop)) as read:
                    async for record in read:
                        older += record.timestamp_ms < before_ms
                        examined += 1
                        if not examined % _RECORDS_PER_TURN:
                            await asyncio.sleep(0)
        is_complete = True
    if is_complete and not older:
        return ""
    amount = f"{'' if is_complete else 'at least '}{counted(older, 'older record')}"
    what = f"keeps {amount}" if older else "may keep older records"
    return (
        f"topic {topic} {what}, because only the records before the first newer one of a partition "
        "can be deleted; 'ottla erase' removes records wherever they are"
    )


async def check_same_topic(admin: Admin, topic: str, topic_id: UUID) -> None:
    """Raise if the topic with this id has been deleted, whether or not another has its name."""
    (described,) = await admin.describe_topics([topic])
    if described.topic_id != topic_id:
        raise replaced_topic_error(topic)


async def empty_previewed(
    admin: Admin, topic: str, topic_id: UUID, ends: Mapping[TopicPartition, int]
) -> None:
    """Delete the records before ``ends``, after cancelling the tasks among them."""
    await check_same_topic(admin, topic, topic_id)
    await cancel_before_deletion(admin, topic, ends)
    await admin.delete_records(ends, topic_ids={topic: topic_id})


async def delete_previewed(admin: Admin, topic: str, topic_id: UUID) -> None:
    """Delete a topic, after cancelling its tasks."""
    await check_same_topic(admin, topic, topic_id)
    await cancel_before_deletion(admin, topic)
    await admin.delete_topics([topic], topic_ids={topic: topic_id})


def allows_emptying(policy: str) -> bool:
    """Return whether records can be deleted under a ``cleanup.policy``; empty means unknown."""
    return "delete" in policy or "compact" not in policy


async def cleanup_policy(admin: Admin, topic: str) -> str:
    """Return a topic's ``cleanup.policy``; empty if the user may not read its settings."""
    resource = ConfigResource.topic(topic)
    try:
        entries = (await admin.describe_configs([resource], keys=["cleanup.policy"]))[resource]
    except TopicAuthorizationError:
        return ""
    return entries[0].value if entries else ""
