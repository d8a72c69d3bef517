"""Which timestamps Produce accepts while the machine's clock and the cluster's time differ."""

import random

import pytest

from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import InvalidTimestampError
from tests.cluster.world import START_MS

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS


async def rejected(world, ages_ms):
    builder = BatchBuilder()
    for age_ms in ages_ms:
        builder.append(key=None, value=b"a", timestamp_ms=START_MS - age_ms)
    result = await world.append(bytes(builder.build()))
    return sorted(result.records) if isinstance(result, InvalidTimestampError) else []


@pytest.mark.parametrize("ahead_days", [-8, -1, 0, 1, 8])
async def test_record_is_rejected_only_if_neither_time_allows_it(world, ahead_days):
    await world.alter_topic("web", message_timestamp_before_max_ms=str(2 * DAY_MS))
    world.clock.machine_ahead_ms = ahead_ms = ahead_days * DAY_MS
    draw = random.Random(ahead_days)
    near_limits_ms = [
        limit_ms - shift_ms + beside_ms
        for limit_ms in (-HOUR_MS, 2 * DAY_MS)
        for shift_ms in (0, ahead_ms)
        for beside_ms in (-1, 0, 1)
    ]

    for _ in range(20):
        ages_ms = draw.choices(near_limits_ms, k=draw.randint(1, 4))
        assert await rejected(world, ages_ms) == [
            index
            for index, age_ms in enumerate(ages_ms)
            if not any(-HOUR_MS <= each <= 2 * DAY_MS for each in (age_ms, age_ms + ahead_ms))
        ]


async def test_broker_without_a_confirmed_time_rejects_no_record_of_a_batch(world):
    await world.alter_topic("web", message_timestamp_before_max_ms=str(DAY_MS))
    world.clock.is_confirmed = False

    assert (await rejected(world, [2 * DAY_MS, 0, -2 * DAY_MS]), world.log_end()) == ([], 3)
