"""Implements ``ottla erase status``: what is done, and what still has the records."""

import asyncio
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.output import print_facts, print_json, printable, say
from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import REPORTS_TOPIC, last_report
from ottla.client.admin.erasures import describe_holders
from ottla.client.admin.session import session_of
from ottla.common.config.topic_settings import MIRROR_SOURCE
from ottla.common.runtime.backoff import Backoff
from ottla.model.administration import ConfigResource
from ottla.model.erasure_requests import ErasureStatus, Holder, HolderKind
from ottla.model.errors import OttlaError
from ottla.model.wording import as_time, counted, named, plural
from ottla.tools.backup.erased_copies import HeldBackups, Locations

LISTED_MAX: Final = 20
"""Without ids, only so many of the completed erasures are shown."""

_PAUSE_MIN_MS: Final = 100
_PAUSE_MAX_MS: Final = 2_000


class MirroredTopic(NamedTuple):
    """A topic whose source may still have the records."""

    topic: str
    source: str


class Report(NamedTuple):
    """An erasure, with what stores its records until someone else removes them."""

    status: ErasureStatus
    backups: Sequence[HeldBackups]
    mirrors: Sequence[MirroredTopic] | None
    """``None`` if the user may not see the topics' settings."""
    cluster_id: str
    checked_at_ms: int


def show_status(
    connection: Connection,
    ids: Sequence[str],
    *,
    backups: Sequence[str],
    wait_ms: int,
    shows_all: bool,
    as_json: bool,
) -> bool:
    """Print the erasures; return whether all are done."""

    async def look(admin: Admin) -> bool:
        locations = await locations_of(admin, backups)
        statuses = await watch(admin, ids, wait_ms, attrgetter("is_done"), locations)
        older = [] if ids or shows_all else statuses[:-LISTED_MAX]
        hidden = {each.erasure_id for each in older if each.is_done}
        shown = [each for each in statuses if each.erasure_id not in hidden]
        print_reports(await reports_of(admin, shown, locations), as_json=as_json)
        _advise_on_copies(shown)
        if hidden:
            say(f"--all also shows {counted(len(hidden), 'older erasure')}, all done")
        if not statuses:
            say("there are no erasures of topics that you may describe")
        return all(each.is_done for each in statuses)

    return with_admin(connection, look)


def _advise_on_copies(statuses: Sequence[ErasureStatus]) -> None:
    """Say how the places outside the brokers that erasures wait for get them."""
    holders = [holder for each in statuses for holder in each.holders if holder.name]
    if any(each.kind is HolderKind.BACKUPS for each in holders):
        say(
            "backups get an erasure with their next backup, or when you run "
            f"`ottla erase status {statuses[-1].erasure_id} --backups DIR` with their present path"
        )
    if any(each.kind is not HolderKind.BACKUPS for each in holders):
        say("a loader or application confirms an erasure while it runs")
    if holders:
        say(
            "if the data of a place is permanently deleted, run "
            f"`ottla erase forget {shlex.quote(printable(holders[0].name))}`"
        )


async def locations_of(admin: Admin, backups: Sequence[str]) -> Locations:
    """Return the cluster's locations; raise if one in ``backups`` does not take its erasures."""
    locations = Locations(admin, (await admin.describe_cluster()).cluster_id)
    for path in backups:
        await locations.add(path)
    return locations


async def watch(
    admin: Admin,
    ids: Sequence[str],
    wait_ms: int,
    is_final: Callable[[ErasureStatus], bool],
    locations: Locations,
) -> list[ErasureStatus]:
    """Store the erasures with the backups; return the statuses when all are final, or in time."""
    loop = asyncio.get_running_loop()
    deadline_s, backoff = loop.time() + wait_ms / 1000, Backoff(_PAUSE_MIN_MS, _PAUSE_MAX_MS)
    while True:
        statuses = await admin.describe_erasures(ids)
        if await locations.store_erasures(statuses):
            statuses = await admin.describe_erasures(ids)
        if all(map(is_final, statuses)) or loop.time() >= deadline_s:
            return list(map(locations.explained, statuses))
        await backoff.pause()


async def reports_of(
    admin: Admin, statuses: Sequence[ErasureStatus], locations: Locations
) -> list[Report]:
    """Add the backups that store the records, and the sources of mirrors."""
    cluster_id = (await admin.describe_cluster()).cluster_id
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    existing, report = set(await admin.list_topics()), None
    with suppress(OttlaError):  # It only adds when the backups expire.
        report = await last_report(admin, cluster_id) if REPORTS_TOPIC in existing else None
    return [
        Report(status, backups, await _mirrors(admin, status, existing), cluster_id, now_ms)
        for status, backups in zip(statuses, await locations.held(statuses, report), strict=True)
    ]


async def _mirrors(
    admin: Admin, status: ErasureStatus, existing: set[str]
) -> list[MirroredTopic] | None:
    names = sorted(existing.intersection(topic.name for topic in status.topics))
    resources = list(map(ConfigResource.topic, names))
    try:
        found = await admin.describe_configs(resources, keys=[MIRROR_SOURCE.key]) if names else {}
    except OttlaError:
        return None
    return [
        MirroredTopic(it.name, entry.value) for it in found for entry in found[it] if entry.value
    ]


def print_reports(reports: Sequence[Report], *, as_json: bool) -> None:
    """Print one JSON array, or the facts of each erasure."""
    if as_json:
        print_json([_document(each) for each in reports])
        return
    for number, report in enumerate(reports):
        if number:
            print()
        print_facts({name: printable(text) for name, text in _facts(report)})


def _facts(report: Report) -> Iterator[tuple[str, str]]:
    status, mirrors = report.status, report.mirrors
    yield "erasure", status.erasure_id
    yield "state", "done" if status.is_done else "not done"
    yield "requested", f"{as_time(status.requested_at_ms)} by {status.user}"
    yield "topics", ", ".join(dict.fromkeys(topic.name for topic in status.topics))
    yield "selection", ", ".join(_conditions(status))
    yield "records", "not counted" if status.records is None else f"{status.records:,}"
    if status.holders:
        yield "still held by", "; ".join(describe_holders(status.holders))
    brokers = ["all brokers"] * all(each.name for each in status.holders)
    if confirmed := [*brokers, *describe_holders(status.confirmed_by)]:
        yield "confirmed by", "; ".join(confirmed)
    none = "none that the cluster knows has the records; --backups adds a location"
    yield "backups", "; ".join(map(_backups_text, report.backups)) or none
    yield "mirrors", "unknown" if mirrors is None else _mirrors_text(mirrors)
    readers = status.readers
    yield "read by groups", "unknown" if readers is None else ", ".join(readers) or "none"


def _conditions(status: ErasureStatus) -> Iterator[str]:
    if status.key_count:
        yield counted(status.key_count, "stored key")
    for each in status.topics:
        if each.path:
            yield f"{counted(each.count, 'value')} of {each.path} in {each.name}"
    if status.from_ms is not None:
        yield f"from {as_time(status.from_ms)}"
    if status.until_ms is not None:
        yield f"until {as_time(status.until_ms - 1)}"
    has_contents = any(each.count for each in status.topics)
    has_others = has_contents or (status.from_ms, status.until_ms) != (None, None)
    ranges = [each for topic in status.topics for each in topic.offsets]
    if not has_others or any(each.start_offset for each in ranges):
        texts = [f"{it.partition}:{it.start_offset}-{(it.end_offset or 0) - 1}" for it in ranges]
        yield f"offsets {named(texts)}"


def _backups_text(held: HeldBackups) -> str:
    which = f"{plural(len(held.numbers), 'backup')} {named(held.numbers)}"
    text = f"{which if held.numbers else 'backups'} up to {as_time(held.newest_ms)}"
    until = "pruned" if held.expires_ms is None else as_time(held.expires_ms)
    return f"{text} in {held.location}, until {until}"


def _mirrors_text(mirrors: Sequence[MirroredTopic]) -> str:
    if not mirrors:
        return "no topic is a mirror's copy"
    topics = defaultdict(list)
    for each in mirrors:
        topics[each.source].append(each.topic)
    return "; ".join(
        f"the source {source} of {named(names)} may still have the records"
        for source, names in topics.items()
    )


def _holder_document(holder: Holder) -> dict[str, object]:
    return {**asdict(holder), "kind": holder.kind.name.lower()}


def _document(report: Report) -> dict[str, object]:
    status, mirrors = report.status, report.mirrors
    return {
        **asdict(status),
        "topics": [{**asdict(each), "topic_id": str(each.topic_id)} for each in status.topics],
        "holders": list(map(_holder_document, status.holders)),
        "confirmed_by": list(map(_holder_document, status.confirmed_by)),
        "backups": [asdict(each) for each in report.backups],
        "mirrors": None if mirrors is None else [each._asdict() for each in mirrors],
        "cluster_id": report.cluster_id,
        "checked_at_ms": report.checked_at_ms,
    }
