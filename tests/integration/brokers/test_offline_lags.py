"""A partition without a leader affects only its own row, and is reported alike everywhere."""

import asyncio
import re

import pytest

from ottla.cli.group.lag import partition_rows
from ottla.client import Admin, NewTopic, Producer, TopicPartition
from ottla.testing.sandbox import OttlaCluster
from ottla.tools.health.checks import examine
from ottla.tools.health.collect import Collector
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(180)]


async def test_healthy_partitions_are_shown_beside_an_offline_one():
    async with OttlaCluster(3) as cluster, Admin(cluster.brokers[0].grpc) as admin:
        await admin.create_topics([NewTopic("web", 3, replication_factor=1)])
        async with Producer(cluster.grpc) as producer:
            for number in range(3):
                await producer.send_and_wait("web", b"greeting", partition=number)
        await admin.alter_group_offsets("g", {TopicPartition("web", each): 0 for each in range(3)})
        cluster.brokers[2].kill()
        while not (described := await admin.describe_cluster()).offline_partitions:  # noqa: ASYNC110
            await asyncio.sleep(0.1)

        rows, _ = await partition_rows(admin, ["g"])
        findings = " ".join(each.problem for each in examine(await Collector(admin).collect()))
        pages = {
            path: (await asyncio.to_thread(Browser(cluster.brokers[0].http).get, path)).text
            for path in ("/", "/groups/g", "/topics/web/records", "/topics/web/partitions")
        }
        metrics = [
            (await asyncio.to_thread(Browser(each.http).get, "/metrics")).raw
            for each in cluster.brokers[:2]
        ]

    assert sorted(str(row.lag) for row in rows) == ["1", "1", "None"]
    assert "records behind 2+" in pages["/groups/g"]
    assert pages["/topics/web/records"].count("greeting") == 2
    assert pages["/topics/web/partitions"].count("healthy") == 2
    under_replicated = described.under_replicated_partitions
    for text in (findings, pages["/"]):
        assert "1 partition is offline" in text
        assert re.search(r"(\d+) partitions? \w+ under-replicated", text)[1] == str(
            under_replicated
        )
    series = re.findall(r"^ottla_partitions_under_replicated (\S+)", "".join(metrics), re.MULTILINE)
    assert sum(map(float, series)) == under_replicated
