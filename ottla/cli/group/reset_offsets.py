"""``ottla group reset-offsets``: prints the plan, asks for confirmation, and commits."""

from collections.abc import Sequence
from typing import NamedTuple

from ottla.cli.admin_call import with_admin
from ottla.cli.arguments import AtTime, Beginning, End
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.cli.unchanged import check_unchanged
from ottla.client.admin.admin import Admin
from ottla.client.admin.resets import ResetPlan, Target, plan_reset
from ottla.client.admin.session import session_of
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX


class ToOffset(NamedTuple):
    """At an offset."""

    offset: int


class Shift(NamedTuple):
    """A number of offsets from the committed one; negative moves back."""

    offsets: int


Goal = Beginning | End | ToOffset | AtTime | Shift


class Change(NamedTuple):
    """One partition; the field names are the columns."""

    topic: str
    partition: int
    committed: int | None
    new: int
    difference: int | None


def reset(
    connection: Connection,
    name: str,
    *,
    topics: Sequence[str],
    goal: Goal,
    dry_run: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Show what would change, ask, and commit."""
    planned = with_admin(connection, lambda admin: plan(admin, name, topics, goal))
    changes = [
        Change(*each.topic_partition, each.committed, each.new, each.difference)
        for each in planned.changes
    ]
    if not changes:
        raise CommandError(f"group {name} has no committed offsets; specify a topic with --topic")
    if as_json:
        print_json([change._asdict() for change in changes])
    else:
        print_table(
            Change._fields,
            [["-" if cell is None else cell for cell in change] for change in changes],
        )
    if not as_json and (effect := planned.effect()):
        say(effect)
    if dry_run:
        return
    what = "this offset" if len(changes) == 1 else f"these {len(changes)} offsets"
    if any(each.new != each.committed for each in changes):
        confirm(f"Commit {what} for group {name}?", yes=yes)
        check_unchanged(connection, planned, lambda to: plan(to, name, topics, goal), yes=yes)
    offsets = {TopicPartition(each.topic, each.partition): each.new for each in changes}
    with_admin(connection, lambda admin: admin.alter_group_offsets(name, offsets))
    if not as_json:
        print(f"reset the offsets of group {name}")


async def plan(admin: Admin, name: str, topics: Sequence[str], goal: Goal) -> ResetPlan:
    """Plan the reset that the options describe. Raises as :func:`named` and ``plan_reset``."""
    partitions = await named(admin, topics) if topics else None
    return await plan_reset(admin, name, await target_of(admin, goal), partitions)


async def target_of(admin: Admin, goal: Goal) -> Target:
    """Return the target that an option describes."""
    match goal:
        case Beginning():
            return Target("start")
        case End():
            return Target("end")
        case ToOffset(offset):
            return Target("offset", offset)
        case AtTime(timestamp_ms, ago_ms):
            if ago_ms is not None:
                timestamp_ms = goal.earliest_ms(await session_of(admin).metadata.brokers_time_ms())
            return Target("time", timestamp_ms)
        case Shift(offsets):
            return Target("shift", offsets)


async def named(admin: Admin, topics: Sequence[str]) -> list[TopicPartition]:
    """Return the partitions that ``TOPIC`` or ``TOPIC:0,3-5`` mean, sorted.

    Raises :exc:`CommandError` for another form, and for a partition that does not exist.
    """
    partitions: set[TopicPartition] = set()
    for text in topics:
        topic, colon, numbers = text.partition(":")
        (described,) = await admin.describe_topics([topic])
        present = range(len(described.partitions))
        wanted = _numbers(numbers, text) if colon else present
        for number in wanted:
            if number not in present:
                raise CommandError(
                    f"--topic {text!r}: {topic} has no partition {number}; it has {len(present)}, "
                    "from 0 on"
                )
            partitions.add(TopicPartition(topic, number))
    return sorted(partitions)


def _numbers(numbers: str, text: str) -> list[int]:
    found: list[int] = []
    for piece in numbers.split(","):
        first, dash, last = piece.partition("-")
        if not (first.isdecimal() and (last.isdecimal() or not dash)):
            raise CommandError(f"--topic {text!r} is not TOPIC:P,P-P, such as web:0,3-5")
        least, most = int(first), int(last or first)
        if most - least >= PARTITIONS_PER_REQUEST_MAX:
            raise CommandError(f"--topic {text!r} names too many partitions at once")
        found.extend(range(least, most + 1))
    return found
