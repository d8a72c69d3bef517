"""The command line, the console, ``ottla doctor`` and ``/metrics`` report the same figures."""

import asyncio
import re

import pytest

from ottla.cli.group.lag import group_rows, partition_rows
from ottla.client import Admin, Consumer
from ottla.client.admin.history import lag_history
from ottla.client.admin.logs import Logs
from ottla.common.metrics.history import LAG_INTERVAL_MS
from ottla.model.ids import TopicPartition
from ottla.tools.health.collect import Collector
from ottla.tools.health.group_watch import GroupWatch
from tests.integration.access.secured_broker import GROUP, PASSWORD, TOPIC, USER, rule

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


async def reported_lags(site, group):
    """Return the lag in every place that shows it, and whether doctor reports a backlog."""
    (row,), _ = await partition_rows(site.admin, [group])
    total = next(each for each in await group_rows(site.admin) if each.group == group)
    page = re.search(r"records behind (\d+)", await site.text(f"/groups/{group}"))
    note = r"(?:Missed records: up to \d+\. )?+"
    listed = re.search(rf"{group} {note}\D+ (\d+)", await site.text("/groups"))
    metric = re.search(rf'ottla_group_lag_records{{group="{group}".*}} (\S+)', await site.metrics())
    facts = await Collector(site.admin, watch=GroupWatch()).collect()
    lags = {row.lag, total.lag, int(page[1]), int(listed[1]), float(metric[1])}
    return lags, group in facts.backlogs


@pytest.mark.parametrize(
    ("outcomes", "committed", "deleted", "lag"),
    [
        ((True,), 2, 0, 0),
        ((True, False), 2, 0, 0),
        ((True, False, True), 1, 0, 3),
        ((True, True), 0, 4, 1),
        ((True,), 0, 3, 0),
    ],
    ids=["marker", "aborted", "mixed", "partly deleted", "deleted"],
)
async def test_lag_counts_only_records_everywhere(site, outcomes, committed, deleted, lag):
    topic = await site.transactions(*outcomes)
    await site.admin.alter_group_offsets(topic, {TopicPartition(topic, 0): committed})
    await site.admin.delete_records({TopicPartition(topic, 0): deleted})

    assert await reported_lags(site, topic) == ({lag}, lag > 0)


async def test_member_that_never_committed_has_all_records_as_lag_everywhere(site):
    topic = await site.transactions(True, True)  # noqa: FBT003
    options = {"group_id": topic, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    async with Consumer(topic, bootstrap_servers=site.address, **options) as consumer:
        await anext(consumer)

        assert await reported_lags(site, topic) == ({4}, True)
        consumer.rewind()


async def test_size_emptying_and_resets_count_only_records(site):
    topic = await site.transactions(True, False, True)  # noqa: FBT003
    await site.admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 0})

    assert f"{topic} healthy 1 1 4 " in await site.text("/topics")
    assert "deletes 4 records" in await site.text(f"/topics/{topic}/empty")
    assert "its 4 records" in await site.text(f"/topics/{topic}/delete")
    assert "skip 4 records" in await site.text("/reset-group", group=topic, to="end")


@pytest.mark.parametrize(
    ("with_aborted", "offsets"), [(False, [7, 6, 1, 0, 0]), (True, [7, 6, 4, 3, 1])]
)
async def test_last_records_are_records(site, with_aborted, offsets):
    topic = await site.transactions(True, False, True)  # noqa: FBT003
    logs, partition = await Logs.of(site.admin, [topic]), TopicPartition(topic, 0)
    bounds = await logs.bounds([partition])

    for count, expected in enumerate(offsets, 1):
        start = (await logs.last_records(bounds, count, with_aborted=with_aborted))[partition]
        found = await logs.count({partition: range(start, 9)}, with_aborted=with_aborted)
        assert found[partition].first_offset == expected


async def test_group_that_the_user_may_not_describe_costs_only_its_row(site):
    await site.admin.alter_group_offsets("secret", {TopicPartition(await site.topic(), 0): 0})
    await site.set_rules(*map(rule, ("describe cluster", "describe group", "describe topic")))

    async with Admin(site.address, username=USER, password=PASSWORD) as admin:
        lags = {row.group: row.lag for row in await group_rows(admin)}

    assert (lags[GROUP], lags["secret"]) == (1, None)


async def test_lag_history_has_only_the_topics_that_the_user_may_describe(site):
    group, hidden = f"{GROUP}-history", await site.transactions(True)  # noqa: FBT003
    await site.admin.alter_group_offsets(
        group, {TopicPartition(each, 0): 0 for each in (TOPIC, hidden)}
    )
    await site.set_rules(rule("describe group"), rule("describe topic"))
    async with asyncio.timeout(LAG_INTERVAL_MS / 1000 + 15):
        while not (history := await lag_history(site.admin, group)):  # noqa: ASYNC110
            await asyncio.sleep(0.5)

    async with Admin(site.address, username=USER, password=PASSWORD) as admin:
        assert (history[0][1], (await lag_history(admin, group))[0][1]) == (3, 1)
