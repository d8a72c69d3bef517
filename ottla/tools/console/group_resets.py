"""Resets a group's offsets, or skips a record: a preview first, then exactly what it showed."""

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.resets import Target, partitions_of, plan_reset
from ottla.client.admin.session import session_of
from ottla.client.admin.skipping import plan_skip, skip
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from ottla.model.wording import named
from ottla.tools.console.forms import Question
from ottla.tools.console.next_records import NextRecord
from ottla.tools.console.page import Page, address, number_in, time_in

ROWS: Final = 500
"""The preview shows this many; all changes are committed."""

_WITHOUT_VALUE: Final = {"start": "the earliest offset", "end": "the latest offset"}


async def reset_group(page: Page) -> Response:
    """Show the preview; commit its offsets if the group has not moved since."""
    form, admin = await page.form(), await page.admin()
    group, to = form.get("group", ""), form.get("to", "")
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    target = _target(to, form.get("value", "").strip(), now_ms)
    plan = await plan_reset(admin, group, target, await _selected(admin, group, form))
    if not plan.changes:
        raise InvalidRequestError(f"group {group} has no committed offsets; specify a topic")
    await page.confirm(
        Question(
            "Reset offsets",
            [
                f"The consumers of group {group} resume at the new offsets when they start.",
                plan.effect() or "No record is skipped or read again.",
            ],
            facts=[group, plan.basis],
            back=address("groups", group),
            fields={"offsets": offsets_text({it.topic_partition: it.new for it in plan.changes})},
            is_dangerous=True,
            template="reset.html",
            values={"changes": plan.changes[:ROWS], "count": len(plan.changes)},
        )
    )
    offsets = offsets_in(form.get("offsets", ""))
    if offsets.keys() != {each.topic_partition for each in plan.changes}:
        raise InvalidRequestError("offsets must name the partitions of the preview")
    await admin.alter_group_offsets(group, offsets)
    (await page.viewer()).trends.forget(group)
    done = f"The offsets of group {group} were reset in {named(list(offsets))}."
    return page.go_to("groups", group, done=done)


async def skip_record(page: Page) -> Response:
    """Show the record that the user names; skip it if the group has not moved since."""
    form, admin = await page.form(), await page.admin()
    group = form.get("group", "")
    number = number_in("partition", form.get("partition", "").strip())
    partition = TopicPartition(form.get("topic", "").strip(), number)
    offset = number_in("offset", form.get("offset", "").strip())
    plan = await plan_skip(admin, group, partition, offset)
    (decoded,) = await (await page.decoding()).decode_list([plan.record])
    await page.confirm(
        Question(
            "Skip this record",
            plan.effect(),
            facts=[plan.basis],
            back=address("groups", group),
            is_dangerous=True,
            template="skip.html",
            values={"partition": partition, "found": NextRecord(plan.record, decoded)},
        )
    )
    await skip(admin, plan)
    (await page.viewer()).trends.forget(group)
    return page.go_to("groups", group, done=f"Group {group} skips {plan.place}.")


def offsets_text(offsets: Mapping[TopicPartition, int | None]) -> str:
    """Return what :func:`offsets_in` reads; it leaves out the offsets that are unknown."""
    known = ((*each, offset) for each, offset in offsets.items() if offset is not None)
    return ",".join(":".join(map(str, place)) for place in known)


def offsets_in(text: str) -> dict[TopicPartition, int]:
    """Read the offsets of a preview; raises :exc:`InvalidRequestError`."""
    places = [part.split(":") for part in text.split(",") if part]
    if any(len(place) != len(("topic", "partition", "offset")) for place in places):
        raise InvalidRequestError(
            "offsets must be a comma-separated list of topic:partition:offset"
        )
    return {
        TopicPartition(topic, number_in("partition", number)): number_in("offset", offset)
        for topic, number, offset in places
    }


async def _selected(
    admin: Admin, group: str, form: Mapping[str, str]
) -> list[TopicPartition] | None:
    """Return the partitions that the form names; ``None`` for all."""
    partitions = None
    if name := form.get("topic", "").strip():
        (topic,) = await admin.describe_topics([name])
        partitions = [TopicPartition(name, each.partition) for each in topic.partitions]
    if given := form.get("partition", "").strip():
        number = number_in("partition", given)
        candidates = partitions or await partitions_of(admin, await admin.describe_group(group))
        partitions = [each for each in candidates if each.partition == number]
        if not partitions:
            raise InvalidRequestError(f"group {group} reads no partition {number}")
    return partitions


def _target(kind: str, value: str, now_ms: int) -> Target:
    if value and kind in _WITHOUT_VALUE:
        raise InvalidRequestError(
            f"the value {value!r} does not apply to {_WITHOUT_VALUE[kind]}; clear it, or choose a "
            "time, an offset or the current offset plus N"
        )
    match kind:
        case "start" | "end":
            return Target(kind)
        case "offset":
            return Target(kind, number_in("offset", value))
        case "time":
            return Target(kind, time_in(value, now_ms))
        case "shift":
            sign = -1 if value.startswith("-") else 1
            return Target(kind, sign * number_in("shift", value.lstrip("+-")))
        case _:
            raise InvalidRequestError(f"to is {kind!r}; use start, end, time, offset or shift")
