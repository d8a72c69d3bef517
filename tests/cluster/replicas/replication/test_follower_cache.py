"""A follower keeps only its newest records in the page cache, unless they will be read."""

import asyncio

import pytest

from ottla.model.limits import FOLLOWER_CACHED_BYTES, MIB
from tests.cluster.replicas.replication.copying import Pair
from tests.support.batches import batch

BATCHES = 2 * FOLLOWER_CACHED_BYTES // MIB


@pytest.fixture
async def pair():
    pair = Pair()
    await pair.start()
    yield pair
    await pair.stop()


async def filled(pair):
    """Return for each of the two whether its first and its last batch are in the page cache."""
    for _ in range(BATCHES):
        await pair.one.appended(batch(bytes(1_000_000)), name="orders")
    await pair.copied()
    await asyncio.wrap_future(pair.two.log_thread.submit(lambda: None))
    logs = [world.partition("orders").log for world in (pair.one, pair.two)]
    return [
        [
            log.read(offset, max_bytes=1, end_offset=BATCHES, cached_only=True) is not None
            for offset in (0, BATCHES - 1)
        ]
        for log in logs
    ]


@pytest.mark.parametrize("segment_bytes", [2 * MIB, 1024 * MIB])
async def test_follower_gives_back_old_records_and_the_leader_does_not(pair, segment_bytes):
    await pair.put_orders(segment_bytes=str(segment_bytes))

    assert await filled(pair) == [[True, True], [False, True]]


@pytest.mark.extended
async def test_follower_that_consumers_read_from_keeps_all(pair):
    await pair.put_orders()
    pair.two.partition("orders").following.serve_readers()

    assert await filled(pair) == [[True, True], [True, True]]
