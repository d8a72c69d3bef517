"""Pages of topics: the list, and the Partitions and Settings tabs of one topic."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.copies import MirrorState, copy_health
from ottla.client.admin.emptying import allows_emptying
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.logs import Logs, records_of_topics, total_of
from ottla.client.admin.sizes import uploads_behind, with_sizes
from ottla.client.admin.values import PartitionDescription, TopicDescription
from ottla.common.config.protection import is_protected
from ottla.model.administration import (
    ConfigEntry,
    ConfigResource,
    ConfigSource,
)
from ottla.model.errors import OttlaError, TopicAuthorizationError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.replica_health import is_under_replicated, lagging_replicas, required_replicas
from ottla.model.wording import duration, named, plural
from ottla.tools.console.cluster_view import NO_CONTROLLER, TopicRow, has_controller, topic_row
from ottla.tools.console.page import Page, address
from ottla.tools.console.rates import Amount
from ottla.tools.console.setting_changes import change_setting, meaning_of
from ottla.tools.stakes.settings import is_inert

ROWS: Final = 100
PARTITIONS_SHOWN: Final = 500

COMMON: Final = frozenset(
    {
        *("cleanup.policy", "retention.ms", "retention.bytes", "max.topic.bytes"),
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
    "records": lambda each: (
        each.topic.records.records if each.topic.records else each.topic.offsets or 0
    ),
    "size": lambda each: (each.topic.amount or NOTHING).bytes,
    "rate": lambda each: (each.rate or NOTHING).records,
    "bytes": lambda each: (each.rate or NOTHING).bytes,
    "trouble": lambda each: (
        each.topic.offline,
        each.topic.under_replicated,
        each.topic.usage is not None and each.topic.usage.is_nearly_full,
        bool(each.topic.uploads_behind),
    ),
}
"""The sort keys. A leading ``-`` in the address reverses the order."""


async def topics_page(page: Page) -> Response:
    """List topics, those that match by name."""
    asked = {name: page.asked(name) for name in ("find", "internal", "sort")}
    viewer = await page.viewer()
    if page.asked("now"):
        viewer.topics.changed()
        return page.go_to("topics", **asked)
    sort = asked["sort"].removeprefix("-")
    column = COLUMNS.get(sort, COLUMNS["name"])
    admin, rates = viewer.admin, viewer.rates
    wanted = asked["find"].lower()
    found = [
        row
        for row in await viewer.topics.rows(admin)
        if wanted in row.name.lower() and (asked["internal"] or not row.is_internal)
    ]
    found.sort(key=lambda row: row.name)
    found.sort(
        key=lambda row: column(Listed(row, rates.of(row.name))),
        reverse=asked["sort"].startswith("-"),
    )
    skip = page.asked_number("skip", 0, most=len(found))
    is_outdated = await _lacks_controller(page)
    rows = [
        Listed(row._replace(is_outdated=is_outdated), rates.of(row.name))
        for row in found[skip : skip + ROWS]
    ]
    return await page.render(
        "topics.html",
        rows=rows,
        retention=await _retention(admin, [row.topic.name for row in rows]),
        count=len(found),
        read_at_ms=viewer.topics.read_at_ms,
        skip=skip,
        has_counts=viewer.topics.has_counts,
        pages=page.pages(("topics",), asked, skip=skip, rows=ROWS, count=len(found)),
        asked=asked,
        sort=asked["sort"] or "name",
        sorted_by=lambda key: address("topics", **{**asked, "sort": key}),
    )


async def _lacks_controller(page: Page) -> bool:
    """Return whether leaders and replicas may be outdated, and if so, put that on the page."""
    if await has_controller(await page.admin()):
        return False
    page.gaps.append(OttlaError(NO_CONTROLLER))
    return True


async def _settings(
    admin: Admin, names: Sequence[str], *, keys: Sequence[str] = ()
) -> Mapping[ConfigResource, Sequence[ConfigEntry]]:
    """Return the settings of the topics that exist and that the user may see."""
    topics = list(map(ConfigResource.topic, names))
    return await configs_of_existing(admin, topics, keys=keys, omitting=(TopicAuthorizationError,))


async def _retention(admin: Admin, names: Sequence[str]) -> Mapping[str, str]:
    """Describe the retention of each topic in a few words."""
    if not names:
        return {}
    found = await _settings(admin, names, keys=("cleanup.policy", "retention.ms", "key.ttl.ms"))
    texts = {}
    for resource, entries in found.items():
        values = {entry.key: entry.value for entry in entries}
        kept_ms = int(values.get("retention.ms") or -1)
        kept = duration(kept_ms) if kept_ms >= 0 else "forever"
        policy = values.get("cleanup.policy", "")
        if "compact" in policy:
            kept = "compacted" + (f", {kept}" if "delete" in policy else "")
        if (ttl_ms := int(values.get("key.ttl.ms") or -1)) > 0:
            kept = f"keys expire after {duration(ttl_ms)}"
        texts[resource.name] = kept
    return texts


async def summary_of(page: Page, topic: TopicDescription) -> TopicRow | None:
    """Return the figures above a topic's tabs; none for a refresh, which does not show them."""
    if page.is_refresh:
        return None
    admin = await page.admin()
    (sized,), counts = await asyncio.gather(
        with_sizes(admin, [topic]), records_of_topics(admin, [topic])
    )
    return topic_row(sized, counts[topic.name])._replace(is_outdated=await _lacks_controller(page))


async def topic_page(page: Page) -> Response:
    """Show the settings of a topic, and the forms that change it."""
    name, admin = page.path("topic"), await page.admin()
    (topic,), configs = await asyncio.gather(
        admin.describe_topics([name]), _settings(admin, [name])
    )
    entries = sorted(
        configs.get(ConfigResource.topic(name), ()),
        key=lambda entry: (entry.source is not ConfigSource.DYNAMIC_TOPIC_CONFIG, entry.key),
    )
    return await page.render(
        "topic.html",
        topic=name,
        summary=await summary_of(page, topic),
        topic_id=topic.topic_id.hex,
        partitions=len(topic.partitions),
        is_protected=is_protected({each.key: each.value for each in entries}),
        can_empty=allows_emptying(
            next((e.value for e in entries if e.key == "cleanup.policy"), "")
        ),
        entries=[each for each in entries if _is_common(each)],
        more_entries=[each for each in entries if not _is_common(each)],
        meaning=meaning_of,
        is_inert=is_inert,
        own=ConfigSource.DYNAMIC_TOPIC_CONFIG,
    )


async def partitions_page(page: Page) -> Response:
    """Show the partitions of a topic; of many, those with a problem first."""
    name, admin = page.path("topic"), await page.admin()
    topics, configs = await asyncio.gather(
        admin.describe_topics([name]), _settings(admin, [name], keys=["min.insync.replicas"])
    )
    (topic,) = await with_sizes(admin, topics)
    least = next((int(each.value) for each in configs.get(ConfigResource.topic(name), ())), 1)
    rows = [(each, *status_of(each, least)) for each in topic.partitions]
    is_outdated = await _lacks_controller(page)
    if len(rows) > PARTITIONS_SHOWN:
        rows = sorted(rows, key=lambda row: row[1] == "ok")[:PARTITIONS_SHOWN]
    logs = Logs(admin, [topic])
    bounds = await logs.bounds(TopicPartition(name, each.partition) for each, *_ in rows)
    counts = await logs.count(bounds)
    is_counted = len(counts) == len(topic.partitions)
    summary = topic_row(topic, total_of(counts.values()) if is_counted else None)
    return await page.render(
        "topic_partitions.html",
        topic=name,
        summary=summary._replace(is_outdated=is_outdated),
        rows=rows,
        counts={each.partition: count for each, count in counts.items()},
        count=len(topic.partitions),
        uploads_behind=uploads_behind(topic),
    )


def _is_common(entry: ConfigEntry) -> bool:
    return entry.source is ConfigSource.DYNAMIC_TOPIC_CONFIG or entry.key in COMMON


def status_of(partition: PartitionDescription, least_in_sync: int) -> tuple[str, str, str]:
    """Return the level of a partition's badge, its text, and an explanation."""
    lagging = lagging_replicas(required_replicas(partition), partition.in_sync_replicas)
    not_in_sync = f"{plural(len(lagging), 'broker')} {named(lagging)} not in sync"
    if partition.leader == NO_BROKER:
        return "bad", "offline", "no leader: it cannot be read or written until a replica is back"
    if len(partition.in_sync_replicas) < min(least_in_sync, len(required_replicas(partition))):
        return "bad", "under-replicated", f"{not_in_sync}: writes with acks=all are rejected"
    if partition.size_limit is not None and partition.size_limit.used_ratio >= 1:
        return "bad", "full", "producers are rejected"
    if is_under_replicated(partition):
        return "warn", "under-replicated", not_in_sync
    return _background_status(partition)


def _background_status(partition: PartitionDescription) -> tuple[str, str, str]:
    """Return the badge of a partition that serves clients normally."""
    health = copy_health({partition.partition: partition.mirror} if partition.mirror else {})
    if health and health.state is not MirrorState.COPYING:
        return "bad" if health.state.is_failure else "warn", health.state.value, health.detail
    if partition.archive is not None and partition.archive.is_behind:
        return "warn", "archiving behind", partition.archive.backlog
    if partition.adding_replicas or partition.removing_replicas:
        adding = partition.adding_replicas
        return "warn", "reassigning", f"to broker {named(adding)}" if adding else ""
    return "ok", "healthy", ""


async def change_topic(page: Page) -> Response:
    """Change a setting, or reset it to its default."""
    topic = await page.shown_topic()
    resource, back = ConfigResource.topic(topic.name), address("topics", topic.name)
    done = await change_setting(page, resource, back=back, facts=[topic.topic_id])
    return page.go_to("topics", topic.name, done=done)
