"""Pages of consumer groups: the list, the groups of one topic, and one group with its lags.

A short list is measured for every page. A long one is sorted and filtered by the last run of the
checks, which covers all groups, and only the rows that are shown are measured again.
"""

import math
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from starlette.responses import Response

from ottla.client.admin.groups import GroupListing
from ottla.client.admin.history import lag_history
from ottla.client.admin.lags import (
    CONSUMER_GROUP_TYPES,
    GroupLag,
    PartitionLag,
    lag_of_group,
    lags_of_groups,
)
from ottla.client.admin.pages import PAGE_ITEMS
from ottla.client.admin.transactions import find_blocking
from ottla.model.errors import GroupIdNotFoundError, OttlaError
from ottla.model.replacing import replace
from ottla.tools.console.charts import chart
from ottla.tools.console.group_rows import STATUSES, GroupRow, failed_row, group_row, sorted_rows
from ottla.tools.console.next_records import next_records
from ottla.tools.console.page import Page, address, now_ms
from ottla.tools.console.text import number
from ottla.tools.console.topics import summary_of
from ottla.tools.health.group_watch import likeliest_trouble_first

ROWS: Final = 50
PARTITIONS_SHOWN: Final = 500


class _Survey(NamedTuple):
    """The rows of all listed groups."""

    rows: list[GroupRow]
    checked_at_ms: int | None = None
    """When the checks ran that some rows come from."""
    unchecked: int = 0
    """Groups that have no status yet."""


async def groups_page(page: Page) -> Response:
    """List groups, those that need attention first."""
    if name := page.request.query_params.get("name"):  # a name that a path cannot hold
        return await _group_page(page, name)
    asked = {name: page.asked(name) for name in ("find", "status", "sort")}
    listed = await _listed(page)
    survey = await _survey(page, listed)
    rows = sorted_rows(survey.rows, asked["sort"])
    statuses = Counter(row.status for row in rows)
    rows = [row for row in rows if asked["status"] in ("", row.status)]
    skip = page.asked_number("skip", 0, most=len(rows))
    shown = rows[skip : skip + ROWS]
    names = {row.name for row in shown}
    late = await _measured(page, [each for each in listed[PAGE_ITEMS:] if each.group_id in names])
    measured = {row.name: row for row in late}
    return await page.render(
        "groups.html",
        rows=[measured.get(row.name, row) for row in shown],
        count=len(rows),
        survey=survey,
        statuses=[(each, statuses[each]) for each in STATUSES if statuses[each]],
        skip=skip,
        pages=page.pages(("groups",), asked, skip=skip, rows=ROWS, count=len(rows)),
        asked=asked,
        sort=asked["sort"] or "status",
        sorted_by=lambda key: address("groups", **{**asked, "sort": key}),
    )


async def topic_groups_page(page: Page) -> Response:
    """List the groups that read a topic, with their lag in that topic."""
    topic, admin = page.path("topic"), await page.admin()
    (described,) = await admin.describe_topics([topic])
    survey = await _survey(page, await _listed(page))
    rows = []
    for row in survey.rows:
        if row.lag is not None and topic in row.topics:
            its = [each for each in row.lag.partitions if each.topic_partition.topic == topic]
            lag = GroupLag(replace(row.lag.group, has_hidden_topics=False), its)
            rows.append(row._replace(lag=lag, seconds=lag.seconds(row.measured_at_ms)))
    skip, asked = page.asked_number("skip", 0, most=len(rows)), {"sort": page.asked("sort")}
    path = ("topics", topic, "groups")
    return await page.render(
        "topic_groups.html",
        topic=topic,
        summary=await summary_of(page, described),
        rows=sorted_rows(rows, asked["sort"])[skip : skip + ROWS],
        count=len(rows),
        skip=skip,
        pages=page.pages(path, asked, skip=skip, rows=ROWS, count=len(rows)),
        survey=survey,
        unmeasured=sum(row.lag is None for row in survey.rows) - survey.unchecked,
        sort=page.asked("sort") or "status",
        sorted_by=lambda key: address(*path, sort=key),
    )


async def group_page(page: Page) -> Response:
    """Show one group."""
    return await _group_page(page, page.path("group"))


async def _group_page(page: Page, name: str) -> Response:
    admin, viewer = await page.admin(), await page.viewer()
    try:
        lag = await lag_of_group(admin, name)
    except GroupIdNotFoundError:
        if (await admin.describe_group(name)).type != "share":
            raise
        return page.go_to("queues", name)
    history = await lag_history(admin, name)
    now = now_ms()
    viewer.trends.add(lag, now)
    growth = viewer.trends.growth(name)
    partitions = lag.partitions
    if len(partitions) > PARTITIONS_SHOWN:
        partitions = sorted(partitions, key=_urgency)[:PARTITIONS_SHOWN]
    offsets = {
        each.topic_partition: each.oldest_offset
        for each in sorted(partitions, key=_urgency)
        if each.oldest_offset is not None and not each.is_blocked
    }
    present = [] if lag.records is None else [(0, lag.records)]
    return await page.render(
        "group.html",
        group=lag.group,
        lag=lag,
        records=await next_records(page, offsets),
        blocking=await find_blocking(admin, lag.awaited),
        row=group_row(lag, viewer.watch.observe(lag, now), now),
        partitions=[(each, _trend(growth.get(each.topic_partition))) for each in partitions],
        trend=_trend(sum(growth.values()) if growth else None),
        lag_chart=chart({"in": [*history, *present]}, number),
    )


def _urgency(partition: PartitionLag) -> tuple[bool, bool, float]:
    """Unavailable partitions come first, then those with losses, then those that waited longest."""
    oldest_ms = (partition.oldest_ms or 0) if partition.records else math.inf
    return partition.error is None, not partition.missed, oldest_ms


async def _listed(page: Page) -> list[GroupListing]:
    """Return the groups that match the search."""
    wanted = page.asked("find").lower()
    admin = await page.admin()
    listed = await admin.list_groups(types=CONSUMER_GROUP_TYPES, on_incomplete=page.gaps.append)
    return likeliest_trouble_first(each for each in listed if wanted in each.group_id.lower())


async def _survey(page: Page, listed: Sequence[GroupListing]) -> _Survey:
    rows = await _measured(page, listed[:PAGE_ITEMS])
    if not (others := listed[PAGE_ITEMS:]):
        return _Survey(rows)
    checked = await (await page.viewer()).checkup.latest(is_refresh=page.is_refresh)
    known = {row.name: row for row in checked.groups} if checked else {}
    errors = checked.group_errors if checked else {}
    unchecked = 0
    for each in others:
        if (name := each.group_id) in known:
            rows.append(known[name])
        elif name in errors:
            rows.append(failed_row(name, each.state, errors[name]))
        else:
            rows.append(GroupRow(name, each.state))
            unchecked += 1
    return _Survey(rows, checked.at_ms if checked else None, unchecked)


async def _measured(page: Page, listed: Sequence[GroupListing]) -> list[GroupRow]:
    viewer = await page.viewer()
    lags = await lags_of_groups(viewer.admin, [each.group_id for each in listed])
    rows, now = [], now_ms()
    for each in listed:
        lag = lags[each.group_id]
        if not isinstance(lag, OttlaError):
            rows.append(group_row(lag, viewer.watch.observe(lag, now), now))
        elif not isinstance(lag, GroupIdNotFoundError):  # deleted since it was listed
            rows.append(failed_row(each.group_id, each.state, lag))
    return rows


def _trend(growth: float | None) -> str:
    """Describe how a lag changes, given in records per second."""
    if growth is None:
        return "…"
    if abs(growth) < 1 / 2:
        return "steady"
    return f"{'growing' if growth > 0 else 'falling'} by {number(round(abs(growth)))}/s"
