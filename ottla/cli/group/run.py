"""Implements the ``ottla group`` commands other than ``lag`` and ``reset-offsets``."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from typing import NamedTuple

from ottla.cli.admin_call import failing_if_incomplete, unless_missing, with_admin
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_facts, print_json, print_table
from ottla.cli.partitions_text import partitions_text
from ottla.cli.unchanged import check_unchanged
from ottla.client.admin.admin import Admin
from ottla.client.admin.groups import GroupDescription, GroupMemberDescription, check_no_members
from ottla.client.admin.lags import COORDINATOR_TIMEOUT_S, GroupLag, lags_of_groups
from ottla.client.errors import PartialFailureError
from ottla.model.administration import ConfigResource
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import missed_text
from ottla.model.wording import counted, named, plural
from ottla.tools.stakes.deletions import of_deleting_offsets, of_deleting_share_group
from ottla.tools.stakes.settings import changes_of, of_settings


def list_(
    connection: Connection, *, states: Sequence[str], types: Sequence[str], as_json: bool
) -> None:
    """List groups."""
    with failing_if_incomplete() as gap:
        groups = with_admin(
            connection,
            lambda admin: admin.list_groups(states=states, types=types, on_incomplete=gap),
        )
        if as_json:
            print_json([asdict(each) for each in groups])
        else:
            rows = [(each.group_id, each.type, each.state) for each in groups]
            print_table(("group", "protocol", "state"), rows)


def describe(connection: Connection, names: Sequence[str], *, as_json: bool) -> None:
    """Describe groups."""

    async def call(admin: Admin) -> list[tuple[GroupDescription, Mapping[TopicPartition, int]]]:
        groups = [await admin.describe_group(name) for name in names]
        lags: Mapping[str, object] = {}
        with suppress(OttlaError, TimeoutError):  # The members are shown without any leader, too.
            lags = await asyncio.wait_for(lags_of_groups(admin, names), COORDINATOR_TIMEOUT_S)
        return [
            (group, lag.missed if isinstance(lag := lags.get(name), GroupLag) else {})
            for name, group in zip(names, groups, strict=True)
        ]

    groups = with_admin(connection, call)
    if as_json:
        print_json(
            [_as_document(each) | {"missed_records": sum(its.values())} for each, its in groups]
        )
        return
    for index, (each, missed) in enumerate(groups):
        if index:
            print()
        print_facts(_facts(each) | ({"missed": missed_text(missed)} if missed else {}))
        if each.members:
            print_table(
                ("member", "client", "host", "reads"),
                [
                    (_name_of(member), member.client_id, member.client_host, _reads(member))
                    for member in each.members
                ],
            )


def alter(connection: Connection, name: str, configs: Mapping[str, str], *, yes: bool) -> None:
    """Change the settings of a group."""
    resource = ConfigResource.group(name)
    stakes = with_admin(connection, lambda admin: of_settings(admin, resource, configs))
    confirm_stakes(stakes, f"Alter group {name}?", yes=yes)
    with_admin(connection, lambda admin: admin.alter_configs({resource: changes_of(configs)}))
    print(f"altered group {name}")


class _Deletion(NamedTuple):
    stakes: Sequence[str]
    basis: Mapping[str, Mapping[TopicPartition, object]]
    """The committed offsets that are deleted, by group."""


def delete(connection: Connection, names: Sequence[str], *, if_exists: bool, yes: bool) -> None:
    """Confirm the loss of the groups' offsets, and delete the groups."""

    async def plan(names: Iterable[str], admin: Admin) -> _Deletion:
        stakes, offsets = [], {}
        for name in dict.fromkeys(names):
            with unless_missing(f"group {name}", GroupIdNotFoundError, if_exists=if_exists):
                group = await admin.describe_group(name)
                check_no_members("group", name, group.members, "deleting the group")
                is_share = group.type == "share"
                offsets[name] = {} if is_share else await admin.group_offsets(name)
                of_deleting = of_deleting_share_group if is_share else of_deleting_offsets
                stakes += await of_deleting(admin, name)
        return _Deletion(stakes, offsets)

    async def call(admin: Admin) -> None:
        for name in groups:
            with unless_missing(f"group {name}", GroupIdNotFoundError, if_exists=if_exists):
                await admin.delete_group(name)
                print(f"deleted group {name}")

    shown = with_admin(connection, partial(plan, names))
    groups = list(shown.basis)
    confirm_stakes(shown.stakes, f"Delete {plural(len(groups), 'group')} {named(groups)}?", yes=yes)
    check_unchanged(connection, shown, partial(plan, groups), yes=yes)
    with_admin(connection, call)


def delete_offsets(connection: Connection, name: str, topics: Sequence[str], *, yes: bool) -> None:
    """Confirm the loss of a group's committed offsets for some topics, and delete them."""

    async def plan(admin: Admin) -> _Deletion:
        read = (await admin.describe_group(name)).topics  # fails if the group does not exist
        offsets = await admin.group_offsets(name)
        committed = {each.topic for each in offsets}
        if missing := [topic for topic in topics if topic not in (*committed, *read)]:
            raise CommandError(
                f"group {name} has no committed offsets for topic {missing[0]} (nothing was "
                f"deleted); its topics are: {', '.join(sorted(committed)) or 'none'}"
            )
        deleted = {each: at for each, at in offsets.items() if each.topic in topics}
        return _Deletion(await of_deleting_offsets(admin, name, topics), {name: deleted})

    async def call(admin: Admin) -> None:
        for topic in dict.fromkeys(topics):
            partitions = [each for each in shown.basis[name] if each.topic == topic]
            await _delete_offsets_of_topic(admin, name, partitions or [TopicPartition(topic, 0)])
            print(f"deleted {counted(len(partitions), 'offset')} of group {name} for {topic}")

    shown = with_admin(connection, plan)
    confirm_stakes(shown.stakes, "Delete these offsets?", yes=yes)
    check_unchanged(connection, shown, plan, yes=yes)
    with_admin(connection, call)


async def _delete_offsets_of_topic(
    admin: Admin, name: str, partitions: Sequence[TopicPartition]
) -> None:
    try:
        await admin.delete_group_offsets(name, partitions)
    except PartialFailureError as error:
        # The reasons concern the topic, so every partition repeats the first one.
        raise next(iter(error.errors.values())) from None


def remove_members(connection: Connection, name: str, instance_ids: Sequence[str]) -> None:
    """Remove static members from a group."""
    wanted = list(dict.fromkeys(instance_ids))

    async def call(admin: Admin) -> None:
        members = (await admin.describe_group(name)).members
        static = sorted(member.instance_id for member in members if member.instance_id)
        if missing := [each for each in wanted if each not in static]:
            raise CommandError(
                f"group {name} has no static member {missing[0]!r} (nothing was removed); its "
                f"static members are: {', '.join(static) or 'none'}"
            )
        await admin.remove_group_members(name, wanted)

    with_admin(connection, call)
    for instance_id in wanted:
        print(f"removed member {instance_id} from group {name}")


def _facts(group: GroupDescription) -> dict[str, object]:
    return {
        "group": group.group_id,
        "protocol": group.type,
        "state": group.state,
        "assignor": group.assignor or "none",
        "coordinator": f"broker {group.coordinator_id}",
        "members": len(group.members),
    }


def _name_of(member: GroupMemberDescription) -> str:
    name = f"{member.instance_id} ({member.member_id})" if member.instance_id else member.member_id
    return f"{name} (classic)" if member.is_classic else name


def _reads(member: GroupMemberDescription) -> str:
    text = partitions_text(member.assignment) or "nothing"
    coming = member.target - member.assignment if member.target else frozenset()
    return f"{text} (soon: {partitions_text(coming)})" if coming else text


def _as_document(group: GroupDescription) -> dict[str, object]:
    document = asdict(group)
    for member, described in zip(document["members"], group.members, strict=True):
        for key in ("assignment", "target"):
            member[key] = [
                {"topic": topic, "partition": number}
                for topic, number in sorted(getattr(described, key))
            ]
    return document
