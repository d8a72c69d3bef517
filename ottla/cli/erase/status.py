"""Implements ``ottla erase status``: what is done, and what still has the records."""

from __future__ import annotations

import asyncio
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.backup.erased_copies import Copies, HeldBackups, copies_of
from ottla.backup.store import open_backups
from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_facts, print_json, printable, say
from ottla.client.admin.admin import Admin
from ottla.client.admin.erasures import describe_holders
from ottla.client.admin.session import session_of
from ottla.model.erasure_requests import ErasureStatus, Holder
from ottla.model.errors import OttlaError
from ottla.model.wording import as_time, counted, named, plural
from ottla.runtime.backoff import Backoff

LISTED_MAX: Final = 20
"""Without ids, only so many of the completed erasures are shown."""

_PAUSE_MIN_MS: Final = 100
_PAUSE_MAX_MS: Final = 2_000


class Report(NamedTuple):
    """An erasure with its copies outside the cluster."""

    status: ErasureStatus
    copies: Copies | None
    problem: str
    """Why the copies are unknown."""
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
        statuses = await watch(admin, ids, wait_ms, attrgetter("is_done"))
        older = [] if ids or shows_all else statuses[:-LISTED_MAX]
        hidden = {each.erasure_id for each in older if each.is_done}
        shown = [each for each in statuses if each.erasure_id not in hidden]
        print_reports(await reports_of(admin, shown, backups), as_json=as_json)
        _advise_on_copies(shown)
        if hidden:
            say(f"--all also shows {counted(len(hidden), 'older erasure')}, all done")
        if not statuses:
            say("there are no erasures of topics that you may describe")
        return all(each.is_done for each in statuses)

    check_locations(backups)
    return with_admin(connection, look)


def _advise_on_copies(statuses: Sequence[ErasureStatus]) -> None:
    names = dict.fromkeys(holder.name for each in statuses for holder in each.holders)
    if name := next(filter(None, names), None):
        say(
            "a loader or application confirms an erasure while it runs. If the data of a place is "
            f"permanently deleted, run `ottla erase forget {shlex.quote(printable(name))}`"
        )


def check_locations(backups: Sequence[str]) -> None:
    """A mistyped location would pass for one whose backups have none of the records."""
    for location in backups:
        store = open_backups(location, read_only=True)
        if next(store.newest_first(), None) is None:
            raise CommandError(f"{store.location} has no backups; check the value of --backups")


async def watch(
    admin: Admin, ids: Sequence[str], wait_ms: int, is_final: Callable[[ErasureStatus], bool]
) -> list[ErasureStatus]:
    """Return the statuses when all are final, or the time is over."""
    loop = asyncio.get_running_loop()
    deadline_s, backoff = loop.time() + wait_ms / 1000, Backoff(_PAUSE_MIN_MS, _PAUSE_MAX_MS)
    while True:
        statuses = await admin.describe_erasures(ids)
        if all(map(is_final, statuses)) or loop.time() >= deadline_s:
            return statuses
        await backoff.pause()


async def reports_of(
    admin: Admin, statuses: Sequence[ErasureStatus], backups: Sequence[str]
) -> list[Report]:
    """Add backups and mirrors. Raises if a location that the user has named cannot be read."""
    cluster_id = (await admin.describe_cluster()).cluster_id
    now_ms = await session_of(admin).metadata.brokers_time_ms()
    reports = []
    for status in statuses:
        try:
            copies = await copies_of(
                admin,
                erasure_id=status.erasure_id,
                topics=[topic.name for topic in status.topics],
                requested_at_ms=status.requested_at_ms,
                locations=backups,
            )
        except OttlaError as error:
            if backups:
                raise
            reports.append(Report(status, None, str(error), cluster_id, now_ms))
        else:
            reports.append(Report(status, copies, "", cluster_id, now_ms))
    return reports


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
    status, copies = report.status, report.copies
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
    if copies is None:
        yield "backups, mirrors", f"unknown: {report.problem}"
    else:
        none = "none found with the records; --backups searches a location"
        yield "backups", "; ".join(map(_backups_text, copies.backups)) or none
        yield "mirrors", _mirrors_text(copies) or "no topic is a mirror's copy"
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
    text += f" in {held.location}" if held.location else ""
    text += ", until pruned" if held.expires_ms is None else f", until {as_time(held.expires_ms)}"
    if not held.knows_erasure:
        text += " (before the next backup there, a restore would bring the records back)"
    return text


def _mirrors_text(copies: Copies) -> str:
    topics = defaultdict(list)
    for each in copies.mirrors:
        topics[each.source].append(each.topic)
    return "; ".join(
        f"the source {source} of {named(names)} may still have the records"
        for source, names in topics.items()
    )


def _holder_document(holder: Holder) -> dict[str, object]:
    return {**asdict(holder), "kind": holder.kind.name.lower()}


def _document(report: Report) -> dict[str, object]:
    status, copies = report.status, report.copies
    return {
        **asdict(status),
        "topics": [{**asdict(each), "topic_id": str(each.topic_id)} for each in status.topics],
        "holders": list(map(_holder_document, status.holders)),
        "confirmed_by": list(map(_holder_document, status.confirmed_by)),
        "backups": None if copies is None else [asdict(each) for each in copies.backups],
        "mirrors": None if copies is None else [asdict(each) for each in copies.mirrors],
        "cluster_id": report.cluster_id,
        "checked_at_ms": report.checked_at_ms,
    }
