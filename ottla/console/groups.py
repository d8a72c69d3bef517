"""Consumer groups: the list, and one with its members and lags."""

from __future__ import annotations

from typing import Final

from starlette.responses import Response

from ottla.console.groups_view import group_of, group_rows, total_lag
from ottla.console.lines import line_through
from ottla.console.page import Page, now_ms
from ottla.console.text import number

ROWS: Final = 50
PARTITIONS_SHOWN: Final = 500


async def groups_page(page: Page) -> Response:
    """List groups."""
    admin, wanted = await page.admin(), page.asked("find").lower()
    found = [group for group in await admin.list_groups() if wanted in group.group_id.lower()]
    skip = page.asked_number("skip", 0, most=len(found))
    return page.render(
        "groups.html",
        rows=await group_rows(admin, found[skip : skip + ROWS]),
        count=len(found),
        skip=skip,
        more=skip + ROWS if skip + ROWS < len(found) else None,
        find=page.asked("find"),
    )


async def group_page(page: Page) -> Response:
    """Show one group."""
    group, lags = await group_of(await page.admin(), page.path("group"))
    trends, now = page.clients.trends(page.user), now_ms()
    total = total_lag(lags)
    if total is not None:
        trends.add(group.group_id, now, {each.topic_partition: each.lag or 0 for each in lags})
    growth = trends.growth(group.group_id)
    oldest = min(
        (each for each in lags if each.lag),
        key=lambda each: each.written_at_ms or now,
        default=None,
    )
    return page.render(
        "group.html",
        group=group,
        lags=[(each, _trend(growth.get(each.topic_partition))) for each in lags[:PARTITIONS_SHOWN]],
        count=len(lags),
        total=total,
        oldest=oldest,
        trend=_trend(sum(growth.values()) if growth else None),
        line=line_through(trends.totals(group.group_id)),
        highest=max(trends.totals(group.group_id), default=0),
        topics=sorted({each.topic_partition.topic for each in lags}),
        done=page.asked("done"),
    )


def _trend(growth: float | None) -> str:
    """Return in some words how a lag changes, in records a second."""
    if growth is None:
        return "…"
    if abs(growth) < 1 / 2:
        return "steady"
    return f"{'grows' if growth > 0 else 'falls'} by {number(round(abs(growth)))}/s"
