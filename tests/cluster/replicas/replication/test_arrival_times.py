"""A replica that copies old records learns when they have arrived at the leader."""

from tests.cluster.replicas.replication.test_compacted_replicas import (
    come_back,
    leave,
    log_of,
    pair,  # noqa: F401
    record,
    write,
)

HOUR_MS = 3_600_000


async def check_retention(world):
    world.clock.passed_ms += HOUR_MS
    await world.maintenance.run_due()


async def test_follower_that_catches_up_adopts_the_arrival_times_of_its_leader(pair):  # noqa: F811
    await leave(pair)
    arrived_ms = pair.one.clock.wall_ms()
    await write(pair, record(b"a", b"1"))
    await check_retention(pair.one)
    await check_retention(pair.two)

    await come_back(pair)
    await check_retention(pair.two)

    assert log_of(pair.two).arrivals.marks == [(1, arrived_ms)]
