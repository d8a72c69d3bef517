"""Topics: the list, one of them with its settings."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import PartitionDescription
from ottla.client.errors import PartialFailureError
from ottla.console.cluster_view import TopicRow, topic_row
from ottla.console.page import Page, address
from ottla.console.rates import Amount
from ottla.console.text import duration, size
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigOperation,
    ConfigResource,
    ConfigSource,
)
from ottla.model.errors import TopicAuthorizationError, UnknownTopicOrPartitionError
from ottla.model.ids import NO_BROKER

ROWS: Final = 100
PARTITIONS_SHOWN: Final = 500

COMMON: Final = frozenset(
    {
        *("cleanup.policy", "retention.ms", "retention.bytes"),
        *("min.insync.replicas", "max.message.bytes", "compression.type"),
    }
)
"""Settings that people change."""

NOTHING: Final = Amount(0, 0)


class Listed(NamedTuple):
    """A topic in the list."""

    topic: TopicRow
    rate: Amount | None
    """``None``: not known yet."""


COLUMNS: Final[Mapping[str, Callable[[Listed], Any]]] = {
    "name": lambda each: each.topic.name,
    "partitions": lambda each: each.topic.partitions,
    "replicas": lambda each: each.topic.replicas,
    "records": lambda each: each.topic.kept,
    "size": lambda each: each.topic.amount.bytes,
    "rate": lambda each: (each.rate or NOTHING).records,
    "bytes": lambda each: (each.rate or NOTHING).bytes,
    "trouble": lambda each: each.topic.troubles,
}
"""What topics are sorted by; with a ``-``, the largest first."""


async def topics_page(page: Page) -> Response:
    """List topics, those that match by name."""
    asked = {name: page.asked(name) for name in ("find", "internal", "sort")}
    if page.asked("now"):
        page.clients.topics(page.user).changed()
        return page.go_to("topics", **asked)
    sort = asked["sort"].removeprefix("-")
    column = COLUMNS.get(sort, COLUMNS["name"])
    admin, rates = await page.admin(), page.clients.rates(page.user)
    wanted = asked["find"].lower()
    found = [
        row
        for row in await page.clients.topics(page.user).rows(admin)
        if wanted in row.name.lower() and (asked["internal"] or not row.is_internal)
    ]
    found.sort(key=lambda row: row.name)
    found.sort(
        key=lambda row: column(Listed(row, rates.of(row.name))),
        reverse=asked["sort"].startswith("-"),
    )
    skip = page.asked_number("skip", 0, most=len(found))
    rows = [Listed(row, rates.of(row.name)) for row in found[skip : skip + ROWS]]
    return page.render(
        "topics.html",
        rows=rows,
        retention=await _retention(admin, [row.topic.name for row in rows]),
        count=len(found),
        read_at_ms=page.clients.topics(page.user).read_at_ms,
        skip=skip,
        pages=_pages(asked, skip, len(found)),
        asked=asked,
        sort=asked["sort"] or "name",
        sorted_by=lambda key: address("topics", **{**asked, "sort": key}),
    )


def _pages(asked: Mapping[str, str], skip: int, count: int) -> Sequence[tuple[str, str]]:
    """Return names and addresses of the pages before and after this one."""
    places = (("previous", skip - ROWS), ("next", skip + ROWS))
    return [
        (name, address("topics", **asked, skip=max(0, at)))
        for name, at in places
        if -ROWS < at < count and at != skip and (name == "next" or skip)
    ]


async def _settings(
    admin: Admin, names: Sequence[str], *, keys: Sequence[str] = ()
) -> Mapping[ConfigResource, Sequence[ConfigEntry]]:
    """Return those that the user may see, of the topics that are still there."""
    try:
        return await admin.describe_configs(map(ConfigResource.topic, names), keys=keys)
    except PartialFailureError as error:
        return dict(error.results)
    except (TopicAuthorizationError, UnknownTopicOrPartitionError):
        return {}


async def _retention(admin: Admin, names: Sequence[str]) -> Mapping[str, str]:
    """Return in some words what becomes of the records of each topic."""
    if not names:
        return {}
    found = await _settings(admin, names, keys=("cleanup.policy", "retention.ms"))
    texts = {}
    for resource, entries in found.items():
        values = {entry.key: entry.value for entry in entries}
        kept_ms = int(values.get("retention.ms") or -1)
        kept = duration(kept_ms).removesuffix(" 0 h") if kept_ms >= 0 else "for ever"
        policy = values.get("cleanup.policy", "")
        if "compact" in policy:
            kept = "last of each key" + (f", {kept}" if "delete" in policy else "")
        texts[resource.name] = kept
    return texts


async def topic_page(page: Page) -> Response:
    """Show one topic."""
    name, admin = page.path("topic"), await page.admin()
    topics, configs = await asyncio.gather(admin.describe_topics([name]), _settings(admin, [name]))
    (topic,) = await with_sizes(admin, topics)
    entries = sorted(
        configs.get(ConfigResource.topic(name), ()),
        key=lambda entry: (entry.source is not ConfigSource.DYNAMIC_TOPIC_CONFIG, entry.key),
    )
    least = next((int(each.value) for each in entries if each.key == "min.insync.replicas"), 1)
    return page.render(
        "topic.html",
        topic=topic,
        row=topic_row(topic),
        partitions=[
            (each, trouble_of(each, least)) for each in topic.partitions[:PARTITIONS_SHOWN]
        ],
        entries=[each for each in entries if _is_common(each)],
        more_entries=[each for each in entries if not _is_common(each)],
        meaning=_meaning,
        own=ConfigSource.DYNAMIC_TOPIC_CONFIG,
        done=page.asked("done"),
    )


def _is_common(entry: ConfigEntry) -> bool:
    return entry.source is ConfigSource.DYNAMIC_TOPIC_CONFIG or entry.key in COMMON


def _meaning(key: str, value: str) -> str:
    """Return a time or a size as people say it; empty for everything else."""
    if not value.isdecimal() or int(value) >= 1 << 62:
        return ""
    if key.endswith(".ms"):
        return duration(int(value)).removesuffix(" 0 h")
    return size(int(value)) if key.endswith(".bytes") else ""


def trouble_of(partition: PartitionDescription, least_in_sync: int) -> str:
    """Return what is wrong with a partition, and what that means; empty: nothing."""
    missing = [each for each in partition.replicas if each not in partition.in_sync_replicas]
    brokers = f"broker{'s' if len(missing) > 1 else ''} {', '.join(map(str, missing))}"
    if partition.leader == NO_BROKER:
        return "no leader: nothing can be read or written until one of its replicas is back"
    if len(partition.in_sync_replicas) < min(least_in_sync, len(partition.replicas)):
        return f"{brokers} not in sync: writes with acks=all are refused"
    if partition.adding_replicas or partition.removing_replicas:
        return f"moving to broker {', '.join(map(str, partition.adding_replicas))}".removesuffix(
            " to broker "
        )
    if missing:
        return f"{brokers} not in sync: catching up, or away"
    return ""


async def change_topic(page: Page) -> Response:
    """Set a setting, or take it back."""
    form, name, admin = await page.form(), page.path("topic"), await page.admin()
    key = form.get("key", "")
    operation = ConfigOperation.DELETE if form.get("reset") else ConfigOperation.SET
    change = ConfigChange(key, form.get("value", ""), operation)
    await admin.alter_configs({ConfigResource.topic(name): [change]})
    return page.go_to("topics", name, done=f"{key} is changed.")
