"""Counts the records that risks affect, and words the stakes."""

from collections.abc import Mapping, Sequence
from math import ceil
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import configs_or_errors
from ottla.client.admin.logs import Count, Logs, total_of
from ottla.client.admin.session import session_of
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import PartitionDescription, TopicDescription
from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.wording import counted, named, plural
from ottla.tools.stakes.topic_risks import Risk

SOON_MS: Final = 300_000
"""Records that expire within this time count as deleted. Brokers check retention this often."""


async def stakes_of(admin: Admin, risks: Mapping[Risk, Sequence[TopicDescription]]) -> list[str]:
    """Return a sentence for each risk that affects records of its topics, or may do so."""
    stakes = []
    for risk, topics in risks.items():
        counts = await _affected(admin, risk, topics)
        unknown = [name for name, count in counts.items() if count is None]
        known = {name: count for name, count in counts.items() if count and count.records}
        parts = [f"an unknown number of records of {_topics(unknown)}"] if unknown else []
        if known:
            total = total_of(known.values())
            is_estimate = risk.records == "beyond size"
            amount = f"about {counted(total.records, 'record')}" if is_estimate else total.text()
            parts.insert(0, f"{amount} of {_topics(list(known))}")
        if parts:
            kept = await _kept_jobs(admin, risk, [*known, *unknown])
            stakes.append(risk.text.format(" and ".join(parts)) + kept)
    return stakes


def _topics(names: Sequence[str]) -> str:
    return f"{plural(len(names), 'topic')} {named(names)}"


async def _affected(
    admin: Admin, risk: Risk, topics: Sequence[TopicDescription]
) -> dict[str, Count | None]:
    """Count by topic; ``None`` if a partition is unavailable."""
    logs = Logs(admin, topics)
    ranges = await logs.bounds(each for topic in topics for each in logs.partitions(topic.name))
    if risk.records == "older":
        now_ms = await session_of(admin).metadata.brokers_time_ms()
        ends = await logs.offsets_at(ranges, max(0, now_ms + SOON_MS - risk.limit))
        ranges = {each: range(ranges[each].start, end) for each, end in ends.items()}
    elif risk.records != "all":
        sized = {
            TopicPartition(topic.name, each.partition): each
            for topic in await with_sizes(admin, topics)
            for each in topic.partitions
            if each.size_bytes >= 0
        }
        ranges = {
            each: _oldest(risk, sized[each], offsets)
            for each, offsets in ranges.items()
            if each in sized
        }
    return await logs.count_by_topic(ranges)


def _oldest(risk: Risk, partition: PartitionDescription, offsets: range) -> range:
    """Return the offsets that only the archive has, or an estimate of those beyond a size."""
    archive = partition.archive
    if risk.records == "archived":
        return range(offsets.start, archive.local_start_offset if archive else offsets.start)
    size_bytes = partition.size_bytes
    if archive and archive.end_offset > offsets.start:  # Local segments may be archived too.
        only_there = max(0, archive.local_start_offset - offsets.start)
        size_bytes += archive.archived_bytes * only_there // (archive.end_offset - offsets.start)
    excess_bytes = max(0, size_bytes - risk.limit)
    return offsets[: ceil(len(offsets) * excess_bytes / max(1, size_bytes))]


async def _kept_jobs(admin: Admin, risk: Risk, names: Sequence[str]) -> str:
    """Return the end of a sentence about retention, if it does not apply to all records."""
    if not risk.text.startswith("retention."):
        return ""
    groups = [ConfigResource.group(name) for name in names]
    queues = [
        group.name
        for group, found in (await configs_or_errors(admin, groups, keys=[KEEP_UNFINISHED])).items()
        if not isinstance(found, OttlaError) and any(each.value == "true" for each in found)
    ]
    if not queues:
        return ""
    return f", except for the unfinished jobs of {plural(len(queues), 'queue')} {named(queues)}"
