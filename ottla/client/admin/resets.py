"""Plans a reset of a group's offsets, for ``ottla group reset-offsets`` and the console.

A plan covers every selected partition or fails: a partial reset would be easy to overlook.
"""

from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple
from uuid import UUID

from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import (
    GroupDescription,
    check_moves,
    check_no_members,
)
from ottla.client.admin.lags import topics_of
from ottla.client.admin.logs import CHANGE_RETRY_S, Count, Logs, total_of
from ottla.model.errors import (
    GroupIdNotFoundError,
    InvalidRequestError,
    LeaderNotAvailableError,
    TopicAuthorizationError,
)
from ottla.model.ids import TopicPartition
from ottla.model.wording import named


class Target(NamedTuple):
    """Where a group is to resume."""

    kind: Literal["start", "end", "offset", "time", "shift"]
    value: int = 0
    """The offset, the time in milliseconds since 1970, or the number of offsets to shift by."""


class OffsetChange(NamedTuple):
    """The change of one partition."""

    topic_partition: TopicPartition
    committed: int | None
    new: int

    @property
    def difference(self) -> int | None:
        """The change in offsets; ``None`` if nothing was committed."""
        return None if self.committed is None else self.new - self.committed


class ResetPlan(NamedTuple):
    """The changes, and their effect. Without a commit, a group is at the start of the log."""

    changes: Sequence[OffsetChange]
    reread: Count
    skipped: Count
    topic_ids: Mapping[str, UUID]

    @property
    def basis(self) -> list[tuple[TopicPartition, UUID, int | None]]:
        """What a plan was made for. If another plan has a different basis, this one is outdated."""
        return [
            (each.topic_partition, self.topic_ids[each.topic_partition.topic], each.committed)
            for each in self.changes
        ]

    def effect(self) -> str:
        """Return the effect in a sentence; empty if no record is skipped or read again."""
        effects = [
            effect.format(count.text())
            for effect, count in (("read {} again", self.reread), ("skip {}", self.skipped))
            if count.records
        ]
        return f"The group will {' and '.join(effects)}." if effects else ""


async def idle_group(admin: Admin, group: str, action: str) -> GroupDescription | None:
    """Return the group, if it exists. Raise if it has members, which would commit over a reset."""
    try:
        described = await admin.describe_group(group)
    except GroupIdNotFoundError:
        return None
    if described.type == "share":
        raise InvalidRequestError(
            f"group {group} is a share group, which has no committed offsets; reset it with "
            "'ottla queue reset'"
        )
    check_no_members("group", group, described.members, action)
    return described


async def plan_reset(
    admin: Admin, group: str, target: Target, partitions: Sequence[TopicPartition] | None = None
) -> ResetPlan:
    """Plan a reset of ``partitions``, or of all partitions of the topics that the group reads.

    Offsets outside a log become its start or its end. Raises :exc:`NonEmptyGroupError`,
    :exc:`InvalidRequestError`, :exc:`PolicyViolationError`, and the error of an unavailable
    partition.
    """
    described = await idle_group(admin, group, "resetting offsets")
    committed = {each: at.offset for each, at in (await admin.group_offsets(group)).items() if at}
    if partitions is None and described is not None:
        if described.has_hidden_topics:
            raise TopicAuthorizationError(
                f"group {group} reads topics that you may not describe, so not all its offsets can "
                "be reset; specify a topic"
            )
        if target.kind != "shift" or target.value > 0:  # Nothing is read again without a commit.
            partitions = await partitions_of(admin, described)
    plan = await _plan(admin, committed, target, partitions)
    await check_moves(admin, group, {each.topic_partition: each.new for each in plan.changes})
    return plan


async def partitions_of(admin: Admin, group: GroupDescription) -> list[TopicPartition]:
    """Return the partitions that a group reads, as far as the user may describe them."""
    topics = sorted(topics_of(group, await admin.group_offsets(group.group_id)))
    logs = await Logs.of(admin, topics)
    return [each for topic in topics for each in logs.partitions(topic)]


async def plan_queue_reset(
    admin: Admin, name: str, target: Target, partitions: Sequence[TopicPartition] | None = None
) -> ResetPlan:
    """Plan a reset of a queue's start offsets, like :func:`plan_reset`."""
    queue = await admin.describe_queue(name)
    check_no_members("queue", name, queue.members, "resetting the queue")
    for each in queue.unavailable:
        if partitions is None or each.topic_partition in partitions:
            raise LeaderNotAvailableError(each.error)
    starts = {
        each.topic_partition: each.start_offset
        for each in queue.partitions
        if each.start_offset is not None
    }
    return await _plan(admin, starts, target, partitions)


async def _plan(
    admin: Admin,
    committed: Mapping[TopicPartition, int],
    target: Target,
    partitions: Sequence[TopicPartition] | None,
) -> ResetPlan:
    selected = sorted(committed if partitions is None else partitions)
    logs = await Logs.of(admin, (each.topic for each in selected), retry_s=CHANGE_RETRY_S)
    bounds = await logs.bounds(each for each in selected if each in logs)
    wanted = await _wanted(logs, bounds, committed, target)
    logs.check()
    changes = [
        OffsetChange(each, committed.get(each), _within(offset, bounds[each]))
        for each, offset in wanted.items()
    ]
    moves = {
        each.topic_partition: (_within(each.committed or 0, bounds[each.topic_partition]), each.new)
        for each in changes
    }
    reread = await logs.count({each: range(new, old) for each, (old, new) in moves.items()})
    skipped = await logs.count({each: range(old, new) for each, (old, new) in moves.items()})
    logs.check()
    return ResetPlan(changes, total_of(reread.values()), total_of(skipped.values()), logs.topic_ids)


async def _wanted(
    logs: Logs,
    bounds: Mapping[TopicPartition, range],
    committed: Mapping[TopicPartition, int],
    target: Target,
) -> Mapping[TopicPartition, int]:
    match target.kind:
        case "start":
            return {each: offsets.start for each, offsets in bounds.items()}
        case "end":
            return {each: offsets.stop for each, offsets in bounds.items()}
        case "offset":
            return dict.fromkeys(bounds, target.value)
        case "time":
            return await logs.offsets_at(bounds, target.value)
        case "shift":
            if target.value <= 0 and (missing := sorted(bounds.keys() - committed.keys())):
                raise InvalidRequestError(
                    f"cannot shift {named(missing)}: nothing is committed there; select only "
                    "partitions with a committed offset"
                )
            return {
                each: committed.get(each, at.start) + target.value for each, at in bounds.items()
            }


def _within(offset: int, offsets: range) -> int:
    return min(max(offset, offsets.start), offsets.stop)
