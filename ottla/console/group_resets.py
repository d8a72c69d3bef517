"""Moves a group: first a table of what would change, then exactly that is committed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.config.points_in_time import timestamp_of
from ottla.console.page import Page, now_ms, number_in
from ottla.model.errors import GroupIdNotFoundError, InvalidRequestError, NonEmptyGroupError
from ottla.model.ids import TopicPartition

ROWS: Final = 500
"""Of the table; all are committed."""

WAYS: Final = ("start", "end", "time", "offset", "shift")


class Change(NamedTuple):
    """What would become of a partition."""

    topic_partition: TopicPartition
    now: int | None
    """``None``: nothing is committed."""
    then: int

    @property
    def difference(self) -> int | None:
        """Return how far it moves; negative: records are read again."""
        return None if self.now is None else self.then - self.now


async def ask_to_reset(page: Page) -> Response:
    """Show what would change."""
    group, admin = page.asked("group"), await page.admin()
    way, value, topic = page.asked("to"), page.asked("value"), page.asked("topic")
    await _check_members(admin, group)
    committed = await admin.group_offsets(group)
    names = [topic] if topic else sorted({each.topic for each in committed})
    partitions = [
        TopicPartition(described.name, each.partition)
        for described in await admin.describe_topics(names)
        for each in described.partitions
        if topic or TopicPartition(described.name, each.partition) in committed
    ]
    if not partitions:
        raise InvalidRequestError(f"{group} has committed nothing that could be changed")
    if page.asked("partition"):
        number = number_in("partition", page.asked("partition"))
        partitions = [each for each in partitions if each.partition == number]
        if not partitions:
            raise InvalidRequestError(f"{group} reads no partition {number} of {', '.join(names)}")
    changes = await _changes(admin, partitions, committed, way, value)
    return page.render(
        "reset.html",
        group=group,
        changes=changes[:ROWS],
        count=len(changes),
        again=sum(-min(0, each.difference or 0) for each in changes),
        skipped=sum(max(0, each.difference or 0) for each in changes),
        offsets=",".join(
            f"{each.topic_partition.topic}:{each.topic_partition.partition}:{each.then}"
            for each in changes
        ),
    )


async def reset_group(page: Page) -> Response:
    """Commit what was shown."""
    form, admin = await page.form(), await page.admin()
    group = form.get("group", "")
    await _check_members(admin, group)
    places = [part.split(":") for part in form.get("offsets", "").split(",") if part]
    if not places or any(len(place) != len(("topic", "partition", "offset")) for place in places):
        raise InvalidRequestError("offsets are written topic:partition:offset, with commas")
    await admin.alter_group_offsets(
        group,
        {
            TopicPartition(topic, number_in("a partition", number)): number_in("an offset", offset)
            for topic, number, offset in places
        },
    )
    return page.go_to("groups", group, done="The group goes on at these offsets.")


async def _check_members(admin: Admin, group: str) -> None:
    """Refuse to move a group under its members; they would not notice, and commit over it."""
    try:
        members = (await admin.describe_group(group)).members
    except GroupIdNotFoundError:
        return
    if members:
        names = ", ".join(f"{each.client_id} at {each.client_host}" for each in members[:3])
        raise NonEmptyGroupError(
            f"{group} cannot be moved while it has members ({len(members)}: {names}), which would "
            "not notice: stop them first"
        )


async def _changes(
    admin: Admin,
    partitions: Sequence[TopicPartition],
    committed: Mapping[TopicPartition, OffsetAndMetadata | None],
    way: str,
    value: str,
) -> list[Change]:
    firsts = await admin.list_offsets(dict.fromkeys(partitions, EARLIEST))
    ends = await admin.list_offsets(dict.fromkeys(partitions, LATEST))
    now = {
        each: None if (found := committed.get(each)) is None else found.offset
        for each in partitions
    }
    if way == "start":
        wanted = {each: found.offset for each, found in firsts.items()}
    elif way == "end":
        wanted = {each: found.offset for each, found in ends.items()}
    elif way == "offset":
        wanted = dict.fromkeys(partitions, number_in("offset", value))
    elif way == "shift":
        shift = number_in("shift", value.lstrip("+-")) * (-1 if value.startswith("-") else 1)
        wanted = {each: at + shift for each, at in now.items() if at is not None}
    elif way == "time":
        try:
            timestamp_ms = timestamp_of(value, now_ms=now_ms())
        except ValueError as error:
            raise InvalidRequestError(str(error)) from None
        found_at = await admin.list_offsets(dict.fromkeys(partitions, timestamp_ms))
        wanted = {
            each: found.offset if found.offset >= 0 else ends[each].offset
            for each, found in found_at.items()
        }
    else:
        raise InvalidRequestError(f"to is {way!r}; it takes one of {', '.join(WAYS)}")
    return [
        Change(each, now[each], min(max(at, firsts[each].offset), ends[each].offset))
        for each, at in sorted(wanted.items())
    ]
