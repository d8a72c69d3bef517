"""Creates, extends, empties and deletes topics, each after a page that asks for confirmation.

Each handler serves both the question and its confirmation (:mod:`ottla.tools.console.forms`). A
topic is emptied up to the offsets at which its records were counted.
"""

from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from ottla.client.admin.emptying import delete_previewed, empty_previewed, plan_emptying
from ottla.client.admin.logs import records_of_topics
from ottla.client.admin.protection import check_deletable
from ottla.client.admin.queue_state import scheduled_count
from ottla.client.admin.session import session_of
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import NewTopic
from ottla.common.config.quantities import setting_text_of
from ottla.model.errors import InvalidRequestError
from ottla.model.wording import as_size, counted, duration
from ottla.tools.console.cluster_view import topic_row
from ottla.tools.console.forms import Question
from ottla.tools.console.page import (
    Page,
    address,
    number_in,
    places_in,
    places_text,
    sentence_of,
    time_in,
    typed_by_user,
)
from ottla.tools.console.text import number
from ottla.tools.stakes.deletions import scheduled_text
from ottla.tools.stakes.partitions import of_more_partitions

_COMPACTED: Final = "Compaction keeps the latest record of each key."

_RETENTION_MS_MIN: Final = 60_000
"""A smaller number without a unit more likely means days or hours."""


async def create_topic(page: Page) -> Response:
    """Show what a new topic would be, and create it."""
    fields, admin = await page.form(), await page.admin()
    wanted = _new_topic(fields)
    (topic,) = await admin.create_topics([wanted], validate_only=True)
    retention = wanted.configs.get("retention.ms")
    is_compacted = bool(fields.get("compact"))
    kept = (
        "The brokers' default retention applies."
        if retention is None
        else "Records are never deleted."
        if retention == "-1"
        else f"Records are deleted after {duration(int(retention))}."
    )
    partitions = counted(topic.partitions, "partition")
    brokers = counted(topic.replication_factor, "broker")
    says = [
        f"The topic {topic.name} will have {partitions}, each on {brokers}.",
        *([_COMPACTED] if is_compacted else ()),
        *([kept] if not is_compacted or retention not in {None, "-1"} else ()),
    ]
    facts = [topic.name, topic.partitions, topic.replication_factor]
    await page.confirm(Question(f"Create {topic.name}", says, facts, back="/topics"))
    await admin.create_topics([wanted])
    (await page.viewer()).topics.changed()
    return page.go_to("topics", topic.name, done=f"Created the topic {topic.name}.")


async def enlarge_topic(page: Page) -> Response:
    """Show what more partitions would mean, and add them."""
    name, admin = page.path("topic"), await page.admin()
    total = number_in("partitions", (await page.form()).get("partitions", "").strip())
    (topic,) = await admin.describe_topics([name])
    stakes = await of_more_partitions(admin, name, total)
    says = [
        f"{name} will have {number(total)} partitions instead of {number(len(topic.partitions))}.",
        "Partitions cannot be removed later.",
        "Existing records stay where they are, so a key may map to another partition afterwards.",
        *map(sentence_of, stakes),
    ]
    facts = [topic.topic_id, len(topic.partitions), total]
    await page.confirm(
        Question(f"Add partitions to {name}", says, facts, back=address("topics", name))
    )
    await admin.create_partitions({name: total})
    (await page.viewer()).topics.changed()
    return page.go_to("topics", name, done=f"{name} now has {number(total)} partitions.")


async def empty_topic(page: Page) -> Response:
    """Count the records that would be deleted, and delete these."""
    name, form, admin = page.path("topic"), await page.form(), await page.admin()
    before = form.get("before", "").strip()
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    plan = await plan_emptying(admin, name, before_ms=time_in(before, now_ms) if before else None)
    if not plan.ends:
        empty = f"topic {name} has no records{f' before {before}' if before else ''}"
        raise InvalidRequestError(
            f"nothing can be deleted: {plan.remark}" if plan.remark else empty
        )
    remarks = [sentence_of(plan.remark)] if plan.remark else []
    says = [
        f"This permanently deletes {plan.deleted.text()} of {name}.",
        *remarks,
        "The topic, its settings, and records that are written from now on are kept.",
        "Disk space is freed in whole segments after file.delete.delay.ms (one minute by default).",
        "That of the newest segments is freed only after the next retention check.",
    ]
    ends = places_text({each.partition: end for each, end in plan.ends.items()})
    await page.confirm(
        Question(
            f"Empty {name}",
            says,
            facts=[plan.topic_id],
            back=address("topics", name),
            fields={"ends": ends},
            name=name,
        )
    )
    await empty_previewed(admin, name, plan.topic_id, places_in(form.get("ends", ""), name))
    (await page.viewer()).topics.changed()
    which = f" before {before}" if before else ""
    done = f"The records of {name}{which} were deleted."
    if remarks:
        done = f"The first records of {name} were deleted. {remarks[0]}"
    return page.go_to("topics", name, done=done)


async def delete_topic(page: Page) -> Response:
    """Show what would be lost, and delete the topic."""
    name, admin = page.path("topic"), await page.admin()
    await check_deletable(admin, name)
    (topic,) = await with_sizes(admin, await admin.describe_topics([name]))
    row = topic_row(topic, (await records_of_topics(admin, [topic]))[name])
    records = "all its records" if row.records is None else f"its {row.records.text()}"
    archived = f" local, {as_size(row.archived_bytes)} archived" if row.archived_bytes else ""
    size = "" if row.amount is None else f" ({as_size(row.amount.bytes)}{archived})"
    scheduled = scheduled_text(await scheduled_count(admin, name))
    says = [
        f"This permanently deletes the topic {name}, its settings and {records}{size}.",
        *([f"It also drops {scheduled}."] if scheduled else ()),
        "Applications that read or write it will get errors.",
        "Disk space is freed after file.delete.delay.ms (one minute by default).",
    ]
    await page.confirm(
        Question(f"Delete {name}", says, [topic.topic_id], back=address("topics", name), name=name)
    )
    await delete_previewed(admin, name, topic.topic_id)
    (await page.viewer()).topics.changed()
    return page.go_to("topics", done=f"Deleted the topic {name}.")


def _new_topic(fields: Mapping[str, str]) -> NewTopic:
    configs = {}
    retention = fields.get("retention", "").strip()
    if retention.isdecimal() and int(retention) < _RETENTION_MS_MIN:
        raise InvalidRequestError(f"retention {retention} has no unit; write it like 2 days or 12h")
    if retention:
        text = "-1" if retention.lower() == "forever" else retention
        with typed_by_user():
            configs["retention.ms"] = setting_text_of("retention.ms", text)
    if fields.get("compact"):
        expires = configs.get("retention.ms", "-1") != "-1"
        configs["cleanup.policy"] = "compact,delete" if expires else "compact"
    return NewTopic(
        fields.get("name", "").strip(),
        partitions=number_in("partitions", fields.get("partitions") or "0"),
        replication_factor=number_in("replicas", fields.get("replicas") or "0"),
        configs=configs,
    )
