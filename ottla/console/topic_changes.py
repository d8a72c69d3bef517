"""Creates, extends, empties and deletes topics, each after a page that asks for confirmation.

The confirmation page changes nothing, and its button sends exactly what the page describes: a topic
is emptied up to the offsets at which its records were counted.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from ottla.client.admin.cancelling import cancel_before_deletion
from ottla.client.admin.consequences import of_altering
from ottla.client.admin.emptying import plan_emptying
from ottla.client.admin.logs import records_of_topics
from ottla.client.admin.protection import check_deletable
from ottla.client.admin.queue_state import scheduled_count
from ottla.client.admin.session import session_of
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import NewTopic
from ottla.console.cluster_view import topic_row
from ottla.console.page import Page, number_in, places_in, places_text, sentence_of, time_in
from ottla.console.text import number
from ottla.model.errors import InvalidRequestError
from ottla.model.wording import as_size, counted, duration

_COMPACTED: Final = "Compaction keeps the latest record of each key."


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
        "The brokers' default retention applies."
        if retention is None
        else "Records are never deleted."
        if retention == "-1"
        else f"Records are deleted after {duration(int(retention))}."
    )
    return await page.ask(
        f"Create {topic.name}",
        [
            (
                f"The topic {topic.name} will have {counted(topic.partitions, 'partition')}, "
                "each on "
                f"{counted(topic.replication_factor, 'broker')}."
            ),
            _COMPACTED if fields["compact"] else kept,
        ],
        action="/topics",
        fields=fields,
        back="/topics",
    )


async def create_topic(page: Page) -> Response:
    """Create a topic."""
    topic = _new_topic(await page.form())
    await (await page.admin()).create_topics([topic])
    (await page.viewer()).topics.changed()
    return page.go_to("topics", topic.name, done="Created.")


async def ask_to_enlarge(page: Page) -> Response:
    """Show what more partitions would mean."""
    name, admin = page.path("topic"), await page.admin()
    total = number_in("partitions", page.asked("partitions"))
    (topic,) = await admin.describe_topics([name])
    await admin.create_partitions({name: total}, validate_only=True)
    warnings = await of_altering(admin, name, partitions=total, configs={}, deleted_configs=())
    return await page.ask(
        f"Add partitions to {name}",
        [
            (
                f"{name} will have {number(total)} partitions instead of "
                f"{number(len(topic.partitions))}. Partitions cannot be removed later."
            ),
            (
                "Existing records stay where they are, so a key may map to another partition "
                "afterwards."
            ),
            *map(sentence_of, warnings),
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
    (await page.viewer()).topics.changed()
    return page.go_to("topics", name, done=f"There are {number(total)} partitions now.")


async def ask_to_empty(page: Page) -> Response:
    """Count the records that would be deleted."""
    name, before, admin = page.path("topic"), page.asked("before"), await page.admin()
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    plan = await plan_emptying(admin, name, before_ms=time_in(before, now_ms) if before else None)
    if not plan.ends:
        raise InvalidRequestError(f"{name} has no records{f' before {before}' if before else ''}")
    return await page.ask(
        f"Empty {name}",
        [
            f"This permanently deletes {plan.deleted.text()} of {name}.",
            "The topic, its settings, and records that are written from now on are kept.",
            (
                "Disk space is freed in whole segments after file.delete.delay.ms (one minute by "
                "default); that of the newest segments only after the next retention check."
            ),
        ],
        action=f"/topics/{name}/empty",
        fields={"ends": places_text({each.partition: end for each, end in plan.ends.items()})},
        back=f"/topics/{name}",
        name=name,
    )


async def empty_topic(page: Page) -> Response:
    """Delete records, if the name was typed."""
    form, name = await page.form(), page.path("topic")
    _check_name(form, name, "empty")
    admin, ends = await page.admin(), places_in(form.get("ends", ""), name)
    await cancel_before_deletion(admin, name, ends)
    await admin.delete_records(ends)
    (await page.viewer()).topics.changed()
    return page.go_to("topics", name, done="The records were deleted.")


async def ask_to_delete(page: Page) -> Response:
    """Show what would be lost."""
    name, admin = page.path("topic"), await page.admin()
    await check_deletable(admin, name)
    (topic,) = await with_sizes(admin, await admin.describe_topics([name]))
    row = topic_row(topic, (await records_of_topics(admin, [topic]))[name])
    records = "all its records" if row.records is None else f"its {row.records.text()}"
    archived = f" local, {as_size(row.archived_bytes)} archived" if row.archived_bytes else ""
    scheduled = await scheduled_count(admin, name)
    return await page.ask(
        f"Delete {name}",
        [
            (
                f"This permanently deletes the topic {name}, its settings and {records} "
                f"({as_size(row.amount.bytes)}{archived})."
            ),
            *(
                [f"Its {counted(scheduled, 'scheduled record')} will be dropped."]
                if scheduled
                else ()
            ),
            "Applications that read or write it will get errors.",
            "Disk space is freed after file.delete.delay.ms (one minute by default).",
        ],
        action=f"/topics/{name}/delete",
        fields={},
        back=f"/topics/{name}",
        name=name,
    )


async def delete_topic(page: Page) -> Response:
    """Delete a topic, if its name was typed."""
    form, name = await page.form(), page.path("topic")
    _check_name(form, name, "delete")
    await cancel_before_deletion(admin := await page.admin(), name)
    await admin.delete_topics([name])
    (await page.viewer()).topics.changed()
    return page.go_to("topics")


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
