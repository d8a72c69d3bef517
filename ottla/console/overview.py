"""The first page: is the cluster well, what goes in and out, how full are the disks, what happened.

It asks for figures of brokers, which cost little. Topics, of which there may be thousands, are
asked for while something is wrong, and now and then for the busiest.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.values import ClusterDescription
from ottla.console.cluster_view import BrokerRow, brokers_of
from ottla.console.happenings import Happening, happenings
from ottla.console.lines import line_through
from ottla.console.page import Page, now_ms
from ottla.console.troubles import Trouble, troubles_of
from ottla.model.errors import OttlaError

HAPPENINGS_SHOWN: Final = 14
BUSIEST_SHOWN: Final = 8


async def overview_page(page: Page) -> Response:
    """Show the cluster."""
    admin, rates = await page.admin(), page.clients.rates(page.user)
    cluster = await admin.describe_cluster()
    brokers = await brokers_of(admin, cluster)
    described = {
        row.address.broker_id: row.description for row in brokers if row.description is not None
    }
    rates.traffic.add(
        now_ms(),
        {number: (each.produced_bytes, each.fetched_bytes) for number, each in described.items()},
    )
    history = rates.traffic.history
    highest = max((max(each) for each in history), default=0)
    response = page.render(
        "overview.html",
        cluster=cluster,
        brokers=brokers,
        troubles=await _troubles(admin, cluster, brokers),
        traffic=history[-1] if history else None,
        highest=highest,
        lines=[line_through([each[way] for each in history], highest) for way in (0, 1)],
        busiest=rates.highest(BUSIEST_SHOWN),
        happenings=(await _happenings(admin, brokers))[:HAPPENINGS_SHOWN],
    )
    page.clients.topics(page.user).keep_current(admin)
    return response


async def _troubles(
    admin: Admin, cluster: ClusterDescription, brokers: Sequence[BrokerRow]
) -> list[Trouble]:
    described = [row.description for row in brokers if row.description is not None]
    suffers = cluster.under_replicated_partitions or cluster.offline_partitions
    topics = await admin.describe_topics(include_internal=True) if suffers else ()
    return troubles_of(cluster, described, topics)


async def _happenings(admin: Admin, brokers: Sequence[BrokerRow]) -> list[Happening]:
    """Ask the broker that remembers the longest time."""
    serving = [row for row in brokers if row.state != "not serving"]
    if not serving:
        return []
    oldest = min(
        serving,
        key=lambda row: now_ms() if row.description is None else row.description.started_at_ms,
    )
    try:
        return happenings(await admin.list_recent_changes(oldest.address.broker_id))
    except OttlaError:  # of an earlier version, or just gone
        return []
