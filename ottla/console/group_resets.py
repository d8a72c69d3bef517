"""Resets a group's offsets: a preview first, then a commit of exactly the previewed offsets."""

from __future__ import annotations

from typing import Final

from starlette.responses import Response

from ottla.client.admin.resets import Target, check_no_members, plan_reset
from ottla.client.admin.session import session_of
from ottla.console.page import Page, number_in, time_in
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition

ROWS: Final = 500
"""The preview shows this many; all changes are committed."""


async def ask_to_reset(page: Page) -> Response:
    """Show the preview."""
    group, admin = page.request.query_params.get("group", ""), await page.admin()
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    target, partitions = _target(page.asked("to"), page.asked("value"), now_ms), None
    if name := page.asked("topic"):
        (topic,) = await admin.describe_topics([name])
        partitions = [TopicPartition(name, each.partition) for each in topic.partitions]
    if page.asked("partition"):
        number = number_in("partition", page.asked("partition"))
        candidates = partitions or await admin.group_offsets(group)
        partitions = [each for each in candidates if each.partition == number]
        if not partitions:
            raise InvalidRequestError(f"group {group} reads no partition {number}")
    plan = await plan_reset(admin, group, target, partitions)
    if not plan.changes:
        raise InvalidRequestError(f"group {group} has no committed offsets; specify a topic")
    return await page.render(
        "reset.html",
        group=group,
        changes=plan.changes[:ROWS],
        count=len(plan.changes),
        effect=plan.effect(),
        offsets=",".join(
            f"{each.topic_partition.topic}:{each.topic_partition.partition}:{each.new}"
            for each in plan.changes
        ),
    )


async def reset_group(page: Page) -> Response:
    """Commit the previewed offsets."""
    form, admin = await page.form(), await page.admin()
    group = form.get("group", "")
    await check_no_members(admin, group)
    places = [part.split(":") for part in form.get("offsets", "").split(",") if part]
    if not places or any(len(place) != len(("topic", "partition", "offset")) for place in places):
        raise InvalidRequestError(
            "offsets must be a comma-separated list of topic:partition:offset"
        )
    await admin.alter_group_offsets(
        group,
        {
            TopicPartition(topic, number_in("partition", number)): number_in("offset", offset)
            for topic, number, offset in places
        },
    )
    return page.go_to("groups", group, done="The offsets were reset.")


def _target(kind: str, value: str, now_ms: int) -> Target:
    match kind:
        case "start" | "end" | "skip":
            return Target(kind)
        case "offset":
            return Target(kind, number_in("offset", value))
        case "time":
            return Target(kind, time_in(value, now_ms))
        case "shift":
            sign = -1 if value.startswith("-") else 1
            return Target(kind, sign * number_in("shift", value.lstrip("+-")))
        case _:
            raise InvalidRequestError(
                f"to is {kind!r}; use start, end, time, offset, shift or skip"
            )
