"""``ottla group lag``: prints what :mod:`ottla.client.admin.lags` measures."""

import time
from collections.abc import Sequence
from typing import NamedTuple

from ottla.cli.admin_call import failing_if_incomplete, with_admin
from ottla.cli.client_loop import in_words_of_the_command_line
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.client.admin import lags
from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupMemberDescription
from ottla.client.admin.lists import OnIncomplete
from ottla.client.admin.transactions import blocking_text, find_blocking, open_in
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.missed_records import missed_text
from ottla.model.wording import named


class PartitionRow(NamedTuple):
    """One partition of one group. The field names are the columns; ``None`` is unknown."""

    group: str
    topic: str
    partition: int
    committed: int | None
    end: int | None
    lag: int | None
    member: str
    seconds: int | None


class GroupRow(NamedTuple):
    """The sum of one group. The field names are the columns; ``None`` is unknown."""

    group: str
    state: str
    partitions: int | None
    lag: int | None


def of_groups(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Print every partition of some groups, then raise the error of the first that failed."""
    rows, errors = with_admin(connection, lambda admin: partition_rows(admin, names))
    if rows or not errors:
        _print(PartitionRow._fields, rows, as_json=as_json)
    if errors:
        raise CommandError(in_words_of_the_command_line(str(errors[0])))


def of_all(connection: Connection, *, as_json: bool) -> None:
    """Print the sum of each group."""
    with failing_if_incomplete() as gap:
        rows = with_admin(connection, lambda admin: group_rows(admin, gap))
        _print(GroupRow._fields, rows, as_json=as_json)


async def partition_rows(
    admin: Admin, names: Sequence[str]
) -> tuple[list[PartitionRow], list[OttlaError]]:
    """Return the rows of the groups that are available, and the errors of the others."""
    found = (await lags.lags_of_groups(admin, names)).values()
    groups = [each for each in found if not isinstance(each, OttlaError)]
    await _explain(admin, groups)
    now_ms = time.time() * 1000
    rows = [
        PartitionRow(
            group.group_id,
            *each.topic_partition,
            committed=each.committed,
            end=None if each.offsets is None else each.offsets.stop,
            lag=each.records,
            member="-" if (one := each.member) is None else _name_of(one),
            seconds=each.seconds(now_ms),
        )
        for group, partitions in groups
        for each in partitions
    ]
    return rows, [each for each in found if isinstance(each, OttlaError)]


async def group_rows(admin: Admin, on_incomplete: OnIncomplete = None) -> list[GroupRow]:
    """Return one row per group."""
    listed = await admin.list_groups(types=lags.CONSUMER_GROUP_TYPES, on_incomplete=on_incomplete)
    states = {each.group_id: each.state for each in listed}
    found = await lags.lags_of_groups(admin, list(states))
    await _explain(admin, [each for each in found.values() if not isinstance(each, OttlaError)])
    rows = []
    for name, lag in found.items():
        if not isinstance(lag, OttlaError):
            rows.append(GroupRow(name, states[name], len(lag.partitions), lag.records))
        elif not isinstance(lag, GroupIdNotFoundError):  # deleted since it was listed
            say(f"the lag of group {name} is unknown: {lag}")
            rows.append(GroupRow(name, states[name], None, None))
    return rows


def _name_of(member: GroupMemberDescription) -> str:
    return member.instance_id or member.client_id or member.member_id


async def _explain(admin: Admin, groups: Sequence[lags.GroupLag]) -> None:
    blocking = await find_blocking(admin, [each for lag in groups for each in lag.awaited])
    for lag in groups:
        name = lag.group.group_id
        if missing := lag.unavailable:
            partitions = named([each.topic_partition for each in missing])
            say(f"the lag of group {name} leaves out {partitions}: {missing[0].error}")
        if lag.group.has_hidden_topics:
            say(f"the lag of group {name} leaves out topics that you may not describe")
        if lag.blocked:
            what = blocking_text(open_in(blocking, lag.awaited))
            say(f"consumers of group {name} wait in {named(lag.blocked)} for {what}")
        if lag.missed:
            say(f"group {name} has missed {missed_text(lag.missed)}")
        if not lag.is_exact:
            say(f"the lag of group {name} is an upper bound: part of it is counted in offsets")


def _print(
    columns: Sequence[str], rows: Sequence[PartitionRow | GroupRow], *, as_json: bool
) -> None:
    if as_json:
        print_json([row._asdict() for row in rows])
    else:
        print_table(columns, [["-" if cell is None else cell for cell in row] for row in rows])
