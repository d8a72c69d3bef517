"""A topic of results keeps every record for its lifetime, and never loses retention."""

import math
import random

import pytest

from ottla.client.result_topic import RETENTION_MIN_MS, ResultTopic
from ottla.client.settings import DAY_MS, ConnectionSettings

LIFETIMES_MS = (1, RETENTION_MIN_MS, DAY_MS, 7 * DAY_MS, 7 * DAY_MS + 1, 30 * DAY_MS, math.inf)


def retention_ms(cluster):
    text = cluster.configs["TOPIC", "results"]["retention.ms"]
    return math.inf if text == "-1" else int(text)


@pytest.mark.parametrize("seed", range(8))
async def test_retention_is_the_longest_that_an_operator_or_any_writer_has_needed(cluster, seed):
    chance = random.Random(seed)
    needed_ms = [RETENTION_MIN_MS, 10 * DAY_MS, math.inf, math.inf][seed % 4]
    cluster.create("results")
    cluster.configs["TOPIC", "results"] = {
        "key.index": "true",
        "retention.ms": "-1" if math.isinf(needed_ms) else str(needed_ms),
    }
    settings = ConnectionSettings(bootstrap_servers=cluster.bootstrap)
    applications = [ResultTopic("results", settings, 10_000, may_create=True) for _ in range(3)]

    async def write(_keys):
        return retention_ms(cluster)

    try:
        for step in range(len(LIFETIMES_MS) + 3):
            kept_ms = chance.choice(LIFETIMES_MS[: step + 1])
            needed_ms = max(needed_ms, kept_ms)

            assert await chance.choice(applications).write(write, 10_000, kept_ms) == needed_ms
    finally:
        for each in applications:
            await each.stop()
