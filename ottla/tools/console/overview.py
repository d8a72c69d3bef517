"""The first page: findings of ``ottla doctor``, traffic, brokers, groups and recent changes."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from starlette.responses import Response

from ottla.client.admin.admin import Admin
from ottla.client.admin.history import traffic_history
from ottla.client.admin.servers import servers_of
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER
from ottla.model.replacing import replace
from ottla.model.wording import as_size
from ottla.tools.console.charts import Series, chart, rates
from ottla.tools.console.cluster_view import (
    NO_CONTROLLER,
    BrokerRow,
    brokers_of,
    by_server,
    has_controller,
)
from ottla.tools.console.happenings import Happening, happenings
from ottla.tools.console.page import Page, now_ms
from ottla.tools.health.finding import Severity

HAPPENINGS_SHOWN: Final = 8
BUSIEST_SHOWN: Final = 5


async def overview_page(page: Page) -> Response:
    """Show the cluster."""
    viewer = await page.viewer()
    admin = viewer.admin
    cluster = await admin.describe_cluster()
    if not await has_controller(admin):
        cluster = replace(cluster, controller_id=NO_BROKER)
        page.gaps.append(OttlaError(NO_CONTROLLER))
    brokers = await brokers_of(admin, cluster)
    state = (
        cluster.controller_id,
        cluster.under_replicated_partitions,
        cluster.offline_partitions,
        tuple(row.state for row in brokers),
    )
    (checked, is_checking), traffic, changes = await asyncio.gather(
        viewer.checkup.result(state, is_refresh=page.is_refresh),
        _traffic(admin, brokers),
        _happenings(admin, brokers),
    )
    findings = checked.findings if checked else ()
    response = await page.render(
        "overview.html",
        cluster=cluster,
        servers=by_server(brokers),
        checked=checked,
        is_checking=is_checking,
        problems=[each for each in findings if each.severity is not Severity.NOTE],
        notes=[each for each in findings if each.severity is Severity.NOTE],
        traffic={name: series[-1][1] if series else None for name, series in traffic.items()},
        traffic_chart=chart(traffic, lambda value: f"{as_size(value).replace('.0 ', ' ')}/s"),
        busiest=viewer.rates.highest(BUSIEST_SHOWN),
        happenings=changes and changes[:HAPPENINGS_SHOWN],
        is_hidden=any(row.is_hidden for row in brokers),
    )
    viewer.topics.keep_current(admin)
    return response


async def _traffic(admin: Admin, brokers: Sequence[BrokerRow]) -> Mapping[str, Series]:
    """Return the bytes per second that clients have fetched and produced on all brokers."""

    async def history(broker_id: int) -> list[tuple[int, int, int]]:
        try:
            return await traffic_history(admin, broker_id)
        except OttlaError:  # it has just stopped
            return []

    histories = await asyncio.gather(
        *(history(row.address.broker_id) for row in brokers if row.description is not None)
    )
    return {
        name: rates([[(sample[0], sample[column]) for sample in each] for each in histories])
        for name, column in (("out", 2), ("in", 1))
    }


async def _happenings(admin: Admin, brokers: Sequence[BrokerRow]) -> list[Happening] | None:
    """Ask the broker that has been running longest; ``None`` if it does not respond."""
    serving = [row for row in brokers if row.state not in {"not serving", "no response"}]
    if not serving:
        return None
    oldest = min(
        serving,
        key=lambda row: now_ms() if row.description is None else row.description.started_at_ms,
    )
    try:
        changes = await admin.list_recent_changes(oldest.address.broker_id)
    except OttlaError:  # it has just stopped
        return None
    return happenings(changes, servers_of(row.address for row in brokers))
