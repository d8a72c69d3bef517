"""A response waits for its minimum exactly while it holds every readable record, and has room."""

import asyncio
from random import Random

import pytest

from ottla.cluster.api.services import FetchFailed, FetchLimits, PartitionFetched
from tests.cluster.serving.services.test_fetch import at, fetch, wait_until_waiting
from tests.cluster.serving.services.test_fetch_stream import PLENTY, Reader
from tests.cluster.world import World, until
from tests.support.batches import batch

WAIT_MS = 60_000
SEEDS = range(30)


class Case:
    """Limits, and the batches of two partitions and an idle one, in several segments."""

    def __init__(self, seed: int) -> None:
        random = Random(seed)
        self.batches = [
            [batch(bytes(random.randrange(900))) for _ in range(random.randint(least, 5))]
            for least in (1, 0)
        ]
        self.sizes = [sum(map(len, batches)) for batches in self.batches]

        def limit(size_bytes: int) -> int:
            return random.choice([max(1, size_bytes - 1), size_bytes + 1, 100_000, 100_000])

        self.total_bytes = sum(self.sizes)
        self.partitions = [
            at(0, name="logs", number=number, max_bytes=limit(size_bytes))
            for number, size_bytes in enumerate([*self.sizes, 0])
        ]
        self.max_bytes, self.credit_bytes = limit(self.total_bytes), limit(self.total_bytes)
        self.min_bytes = random.choice([self.total_bytes, self.total_bytes + 1, 1_000_000])

    async def write(self, world: World) -> None:
        await world.create_topic("logs", partitions=3)
        for number, batches in enumerate(self.batches):
            for each in batches:
                await world.appended(each, name="logs", number=number)
                if len(each) % 2:
                    log = world.logs.logs[self.partitions[number].topic_partition]
                    log.roll(now_ms=world.clock.wall_ms())

    async def check(self, world: World, response: asyncio.Task, *, has_room: bool = True) -> None:
        """Let the wait time expire if the response waits, and judge that by what it then holds."""
        await until(lambda: response.done() or len(world.waiters.reads))
        has_waited = not response.done()
        world.clock.passed_ms += WAIT_MS
        world.waiters.reads.expire_due()
        size_bytes = sum(len(part.records) for part in await response)
        is_small = size_bytes < min(self.min_bytes, self.max_bytes)
        assert has_waited == (size_bytes == self.total_bytes and is_small and has_room)


@pytest.mark.parametrize("seed", SEEDS)
async def test_fetch_waits_only_if_no_limit_holds_a_batch_back(world: World, seed: int) -> None:
    case = Case(seed)
    await case.write(world)
    limits = FetchLimits(max_wait_ms=WAIT_MS, min_bytes=case.min_bytes, max_bytes=case.max_bytes)

    await case.check(world, asyncio.create_task(world.fetch.fetch(case.partitions, limits)))


@pytest.mark.parametrize("seed", SEEDS)
async def test_stream_waits_only_if_no_limit_holds_a_batch_back(world: World, seed: int) -> None:
    case = Case(seed)
    await case.write(world)
    reader = Reader(world, max_wait_ms=WAIT_MS, min_bytes=case.min_bytes, max_bytes=case.max_bytes)
    reader.stream.grant(case.credit_bytes)
    reader.stream.add(case.partitions)

    has_credit = case.credit_bytes > case.total_bytes
    await case.check(world, asyncio.create_task(reader.next()), has_room=has_credit)
    await reader.close()


async def test_record_for_a_full_partition_ends_the_wait(world: World) -> None:
    one = batch(bytes(1_000))
    await world.appended(one)
    partitions = at(0, max_bytes=len(one)), at(0, number=1)
    poll = asyncio.create_task(fetch(world, *partitions, max_wait_ms=WAIT_MS, min_bytes=100_000))
    await wait_until_waiting(world)

    await world.appended(one)

    full, _ = await asyncio.wait_for(poll, 10)
    assert isinstance(full, PartitionFetched)
    assert (len(full.records), full.high_watermark) == (len(one), 2)


async def test_stream_reports_a_failure_at_once_also_before_records(world: World) -> None:
    await world.appended()
    reader = Reader(world, max_wait_ms=WAIT_MS, min_bytes=100_000)
    reader.stream.grant(PLENTY)

    reader.stream.add([at(0, name="unknown"), at(0)])

    assert [type(part) for part in await reader.next()] == [FetchFailed, PartitionFetched]
    await reader.close()
