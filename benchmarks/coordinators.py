"""How soon does a new coordinator answer that has many offsets to read?

Three brokers and groups that have committed 200,000 offsets between them, all in one partition of
``__consumer_offsets``. The coordinator is killed; what counts is the time from then to the first
answer of the next one, and of that the time since it leads the partition. Then the broker is
started again, and everything is in sync before the next round.
"""

import asyncio
import time
from pathlib import Path
from typing import Final

import uvloop

from benchmarks.report import Figure
from ottla.client import Admin
from ottla.client.admin.values import NewTopic
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.testing.cluster_processes import ClusterProcesses

GOAL_S: Final = 1.0
ROUNDS: Final = 5
GROUPS: Final = 200
PARTITIONS: Final = 1_000
COMMITS: Final = 5
"""Of each offset; only the last one counts."""
HEALED_TIMEOUT_S: Final = 60.0


def measure(directory: Path) -> list[Figure]:
    """Kill one coordinator after another."""
    environment = {"OTTLA_OFFSETS_TOPIC_NUM_PARTITIONS": "1"}
    with ClusterProcesses(
        data_directory=directory / "coordinators", environment=environment
    ) as cluster:
        lost_s, led_s = uvloop.run(_measure(cluster))
    name = f"{GROUPS * PARTITIONS:,} offsets: kill -9 of their coordinator, until the next answers"
    return [
        Figure(name=name, unit="s", rounds=lost_s, lower_is_better=True),
        Figure(
            name="... since it leads the partition",
            unit="s",
            rounds=led_s,
            goal=GOAL_S,
            lower_is_better=True,
        ),
    ]


async def _measure(cluster: ClusterProcesses) -> tuple[list[float], list[float]]:
    async with Admin(bootstrap_servers=cluster.bootstrap, request_timeout_ms=30_000) as admin:
        await admin.create_topics([NewTopic("table", partitions=PARTITIONS, replication_factor=1)])
        offsets = {TopicPartition("table", number): 0 for number in range(PARTITIONS)}
        for _ in range(COMMITS):
            for number in range(GROUPS):
                await admin.alter_group_offsets(f"group-{number}", offsets)
        rounds = [await _round(cluster, admin) for _ in range(ROUNDS)]
    return [lost_s for lost_s, _ in rounds], [led_s for _, led_s in rounds]


async def _round(cluster: ClusterProcesses, admin: Admin) -> tuple[float, float]:
    victim = await _coordinator(admin)
    killed_s = time.monotonic()
    await asyncio.to_thread(cluster.brokers[victim].kill)
    leads = asyncio.create_task(_time_of_election(admin, victim))
    while True:
        try:
            found = await admin.group_offsets("group-0", [TopicPartition("table", 0)])
        except OttlaError:
            await asyncio.sleep(0.01)
        else:
            break
    answered_s = time.monotonic()
    assert found[TopicPartition("table", 0)] is not None
    led_s = await leads
    await asyncio.to_thread(cluster.brokers[victim].start)
    return answered_s - killed_s, max(0.0, answered_s - led_s)


async def _coordinator(admin: Admin) -> int:
    """Wait until all replicas are in sync; return who leads the partition."""
    async with asyncio.timeout(HEALED_TIMEOUT_S):
        while True:
            (topic,) = await admin.describe_topics([CONSUMER_OFFSETS])
            (part,) = topic.partitions
            if part.leader >= 0 and set(part.in_sync_replicas) == set(part.replicas):
                return part.leader
            await asyncio.sleep(0.1)


async def _time_of_election(admin: Admin, victim: int) -> float:
    while True:
        try:
            (topic,) = await admin.describe_topics([CONSUMER_OFFSETS])
        except OttlaError:
            await asyncio.sleep(0.005)
        else:
            if topic.partitions[0].leader not in (victim, -1):
                return time.monotonic()
            await asyncio.sleep(0.005)
