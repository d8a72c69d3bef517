"""Plans the deletion of a topic's records, for ``ottla topic empty`` and the console."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import CHANGE_RETRY_S, Count, Logs, total_of
from ottla.client.admin.protection import check_not_protected
from ottla.config.topic_setting import split_list
from ottla.config.topic_settings import TOPIC_SETTINGS
from ottla.model.administration import ConfigResource
from ottla.model.errors import PolicyViolationError, TopicAuthorizationError
from ottla.model.ids import TopicPartition

RETENTION_SETTINGS: Final = ("cleanup.policy", "retention.ms", "retention.bytes")


class Emptying(NamedTuple):
    """The records to delete. Records that are written after the planning are kept."""

    ends: Mapping[TopicPartition, int]
    """The new log start of each partition that changes."""
    deleted: Count


async def plan_emptying(admin: Admin, topic: str, *, before_ms: int | None = None) -> Emptying:
    """Plan to delete all records, or those before a time.

    Raises :exc:`PolicyViolationError` for a topic that is protected or only compacted, and the
    error of an unavailable partition.
    """
    logs = Logs(admin, await admin.describe_topics([topic]), retry_s=CHANGE_RETRY_S)
    await check_not_protected(admin, topic, "emptied")
    if not allows_emptying(await cleanup_policy(admin, topic)):
        raise PolicyViolationError(
            f"topic {topic} is compacted, so it cannot be emptied; delete single keys with "
            "tombstones, or set its cleanup.policy to compact,delete first"
        )
    ranges = await logs.bounds(logs.partitions(topic))
    if before_ms is not None:
        ends = await logs.offsets_at(ranges, before_ms)
        ranges = {each: range(ranges[each].start, end) for each, end in ends.items()}
    count = total_of((await logs.count(ranges)).values())
    logs.check()
    return Emptying({each: offsets.stop for each, offsets in ranges.items() if offsets}, count)


def allows_emptying(policy: str) -> bool:
    """Return whether records can be deleted under a ``cleanup.policy``; empty means unknown."""
    return "delete" in policy or "compact" not in policy


def retention_limit(settings: Mapping[str, str], key: str) -> int:
    """Return a topic's limit of retention, or else the default one; -1 if there is none."""
    policy, limit = (
        settings.get(each, TOPIC_SETTINGS[each].default) for each in ("cleanup.policy", key)
    )
    return int(limit) if "delete" in split_list(policy) else -1


async def cleanup_policy(admin: Admin, topic: str) -> str:
    """Return a topic's ``cleanup.policy``; empty if the user may not read its settings."""
    resource = ConfigResource.topic(topic)
    try:
        entries = (await admin.describe_configs([resource], keys=["cleanup.policy"]))[resource]
    except TopicAuthorizationError:
        return ""
    return entries[0].value if entries else ""
