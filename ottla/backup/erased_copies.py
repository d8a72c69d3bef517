"""Finds what still has an erasure's records outside the cluster: backups, and mirrors' sources.

It reads no chunk, so it names every backup that *may* have the records.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from ottla.backup.erasures import stored_erasures
from ottla.backup.store import BackupStore, open_backups
from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import REPORTS_TOPIC, BackupReport, last_report
from ottla.config.topic_settings import MIRROR_SOURCE
from ottla.model.administration import ConfigResource


@dataclass(frozen=True, slots=True, kw_only=True)
class HeldBackups:
    """The backups in one location that may have erased records."""

    location: str
    """Empty if a report does not name it."""
    numbers: tuple[int, ...] = ()
    """Empty if only the report of continuous backups is known."""
    newest_ms: int
    """The time of the last one, or an upper bound of it."""
    expires_ms: int | None
    """When pruning removes the last one; ``None`` if no period is known."""
    knows_erasure: bool
    """Whether a restore from this location applies the erasure."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MirroredTopic:
    """A topic whose source still has the records."""

    topic: str
    source: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Copies:
    """What an erasure does not change."""

    backups: tuple[HeldBackups, ...] = ()
    mirrors: tuple[MirroredTopic, ...] = ()


async def copies_of(
    admin: Admin,
    *,
    erasure_id: str,
    topics: Collection[str],
    requested_at_ms: int,
    locations: Sequence[str] = (),
) -> Copies:
    """Search ``locations``, and the report of continuous backups; raises :exc:`OttlaError`."""
    existing = set(await admin.list_topics())
    report = None
    if REPORTS_TOPIC in existing:
        report = await last_report(admin, (await admin.describe_cluster()).cluster_id)
    stores = [await asyncio.to_thread(open_backups, each, read_only=True) for each in locations]
    found = [await asyncio.to_thread(held_in, it, erasure_id, topics, report) for it in stores]
    if report is not None and all(each.location != report.location for each in stores):
        found.append(reported(report, requested_at_ms))
    mirrors = await _mirrors(admin, sorted(existing.intersection(topics)))
    return Copies(backups=tuple(filter(None, found)), mirrors=mirrors)


def held_in(
    store: BackupStore, erasure_id: str, topics: Collection[str], report: BackupReport | None = None
) -> HeldBackups | None:
    """Return the backups that have records of ``topics``, and have not applied an erasure."""
    known = [each.erasure_id for each in stored_erasures(store)]
    number = known.index(erasure_id) if erasure_id in known else len(known)
    times_ms = {
        manifest.number: manifest.time_ms
        for manifest in store.newest_first()
        if any(
            partition.erasures_applied <= number and any(each.records for each in partition.chunks)
            for topic in manifest.topics
            if topic.name in topics
            for partition in topic.partitions
        )
    }
    if not times_ms:
        return None
    keep_ms = report.keep_ms if report and report.location == store.location else None
    newest_ms = max(times_ms.values())
    return HeldBackups(
        location=store.location,
        numbers=tuple(sorted(times_ms)),
        newest_ms=newest_ms,
        expires_ms=None if keep_ms is None else newest_ms + keep_ms,
        knows_erasure=erasure_id in known,
    )


def reported(report: BackupReport, requested_at_ms: int) -> HeldBackups | None:
    """Return what a report tells of the backups from before a request."""
    if not report.has_backup or (report.oldest_ms or 0) > requested_at_ms:
        return None
    newest_ms = min(report.time_ms, requested_at_ms)
    return HeldBackups(
        location=report.location,
        newest_ms=newest_ms,
        expires_ms=None if report.keep_ms is None else newest_ms + report.keep_ms,
        knows_erasure=report.time_ms > requested_at_ms,
    )


async def _mirrors(admin: Admin, topics: Sequence[str]) -> tuple[MirroredTopic, ...]:
    resources = {name: ConfigResource.topic(name) for name in topics}
    if not resources:
        return ()
    described = await admin.describe_configs(list(resources.values()), keys=[MIRROR_SOURCE.key])
    return tuple(
        MirroredTopic(topic=name, source=entry.value)
        for name, resource in resources.items()
        for entry in described[resource]
        if entry.value
    )
