"""What makes, enlarges, empties and deletes a topic: first a page that says what would happen.

Such a page is asked for, and changes nothing. Its button sends what it says, and no more: offsets
to delete up to are those of the moment when the records were counted.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from starlette.responses import Response

from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import NewTopic
from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.config.points_in_time import timestamp_of
from ottla.console.cluster_view import topic_row
from ottla.console.page import Page, now_ms, number_in, places_in, places_text
from ottla.console.text import duration, number, size
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition

_COMPACTED: Final = "Of each key, the last record stays."


async def ask_to_create(page: Page) -> Response:
    """Show what a new topic would be."""
    fields = {
        name: page.asked(name)
        for name in ("name", "partitions", "replicas", "retention", "compact")
    }
    wanted = _new_topic(fields)
    (topic,) = await (await page.admin()).create_topics([wanted], validate_only=True)
    retention = wanted.configs.get("retention.ms")
    kept = (
        "Records are kept as long as the brokers say."
        if retention is None
        else "Records are never deleted."
        if retention == "-1"
        else f"Records are deleted after {duration(int(retention)).removesuffix(' 0 h')}."
    )
    return _ask(
        page,
        title=f"Create {topic.name}",
        says=[
            (
                f"The topic {topic.name} gets {_count(topic.partitions, 'partition')}, each on "
                f"{_count(topic.replication_factor, 'broker')}."
            ),
            _COMPACTED if fields["compact"] else kept,
        ],
        action="/topics",
        fields=fields,
        back="/topics",
    )


async def create_topic(page: Page) -> Response:
    """Create one."""
    topic = _new_topic(await page.form())
    await (await page.admin()).create_topics([topic])
    page.clients.topics(page.user).changed()
    return page.go_to("topics", topic.name, done="Created.")


async def ask_to_enlarge(page: Page) -> Response:
    """Show what more partitions would mean."""
    name, admin = page.path("topic"), await page.admin()
    total = number_in("partitions", page.asked("partitions"))
    (topic,) = await admin.describe_topics([name])
    await admin.create_partitions({name: total}, validate_only=True)
    return _ask(
        page,
        title=f"Enlarge {name}",
        says=[
            (
                f"{name} gets {_count(total - len(topic.partitions), 'partition')} more: "
                f"{number(total)} instead of {number(len(topic.partitions))}. There is no way back."
            ),
            (
                "Records stay where they are. From then on, records of a key may come into another "
                "partition than those before them."
            ),
        ],
        action=f"/topics/{name}/enlarge",
        fields={"partitions": str(total)},
        back=f"/topics/{name}",
    )


async def enlarge_topic(page: Page) -> Response:
    """Add partitions."""
    name, form = page.path("topic"), await page.form()
    total = number_in("partitions", form.get("partitions", ""))
    await (await page.admin()).create_partitions({name: total})
    page.clients.topics(page.user).changed()
    return page.go_to("topics", name, done=f"There are {number(total)} partitions now.")


async def ask_to_empty(page: Page) -> Response:
    """Count the records that would go."""
    name, before, admin = page.path("topic"), page.asked("before"), await page.admin()
    (topic,) = await admin.describe_topics([name])
    partitions = [TopicPartition(name, each.partition) for each in topic.partitions]
    starts = await admin.list_offsets(dict.fromkeys(partitions, EARLIEST))
    ends = await admin.list_offsets(dict.fromkeys(partitions, LATEST))
    if before:
        try:
            timestamp_ms = timestamp_of(before, now_ms=now_ms())
        except ValueError as error:
            raise InvalidRequestError(str(error)) from None
        later = await admin.list_offsets(dict.fromkeys(partitions, timestamp_ms))
        ends |= {each: found for each, found in later.items() if found.offset >= 0}
    ends_at = {
        each: found.offset for each, found in ends.items() if found.offset > starts[each].offset
    }
    count = sum(end - starts[each].offset for each, end in ends_at.items())
    if not count:
        raise InvalidRequestError(f"{name} has no records {'from before then' if before else ''}")
    return _ask(
        page,
        title=f"Empty {name}",
        says=[
            (
                f"On all brokers, {_count(count, 'record')} of {name} "
                f"{'are' if count > 1 else 'is'} deleted, and there is no way back."
            ),
            "What is written meanwhile stays, and so do the topic and its settings.",
            (
                "Disk space comes back in whole segments, after file.delete.delay.ms (a minute by "
                "default); that of the newest ones after the next check of retention."
            ),
        ],
        action=f"/topics/{name}/empty",
        fields={"ends": places_text({each.partition: end for each, end in ends_at.items()})},
        back=f"/topics/{name}",
        name=name,
    )


async def empty_topic(page: Page) -> Response:
    """Delete records, if the name was typed."""
    form, name = await page.form(), page.path("topic")
    _check_name(form, name, "empty")
    await (await page.admin()).delete_records(places_in(form.get("ends", ""), name))
    page.clients.topics(page.user).changed()
    return page.go_to("topics", name, done="The records are deleted.")


async def ask_to_delete(page: Page) -> Response:
    """Show what would be lost."""
    name, admin = page.path("topic"), await page.admin()
    (topic,) = await with_sizes(admin, await admin.describe_topics([name]))
    row = topic_row(topic)
    return _ask(
        page,
        title=f"Delete {name}",
        says=[
            (
                f"The topic {name}, its settings and its {_count(row.kept, 'record')} "
                f"({size(row.amount.bytes)}) are deleted on all brokers, and there is no way back."
            ),
            "Applications that read or write it get an error from then on.",
            "Disk space comes back after file.delete.delay.ms (a minute by default).",
        ],
        action=f"/topics/{name}/delete",
        fields={},
        back=f"/topics/{name}",
        name=name,
    )


async def delete_topic(page: Page) -> Response:
    """Delete one, if its name was typed."""
    form, name = await page.form(), page.path("topic")
    _check_name(form, name, "delete")
    await (await page.admin()).delete_topics([name])
    page.clients.topics(page.user).changed()
    return page.go_to("topics")


def _ask(
    page: Page,
    *,
    title: str,
    says: Sequence[str],
    action: str,
    fields: Mapping[str, str],
    back: str,
    name: str = "",
) -> Response:
    """Show what would happen, with a button that does it; ``name`` has to be typed first."""
    return page.render(
        "ask.html", title=title, says=says, action=action, fields=fields, back=back, name=name
    )


def _new_topic(fields: Mapping[str, str]) -> NewTopic:
    configs = {}
    if retention := fields.get("retention", "").strip():
        configs["retention.ms"] = retention
    if fields.get("compact"):
        configs["cleanup.policy"] = "compact"
    return NewTopic(
        fields.get("name", "").strip(),
        partitions=number_in("partitions", fields.get("partitions") or "0"),
        replication_factor=number_in("replicas", fields.get("replicas") or "0"),
        configs=configs,
    )


def _check_name(form: Mapping[str, str], name: str, what: str) -> None:
    if form.get("confirm", "").strip() != name:
        raise InvalidRequestError(f"to {what} {name}, type its name")


def _count(count: int, what: str) -> str:
    return f"{number(count)} {what}{'' if count == 1 else 's'}"
