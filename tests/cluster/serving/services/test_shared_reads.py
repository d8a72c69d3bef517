"""Consumers at one offset share a read within their own limits; old records are bulk work."""

import asyncio

from ottla.cluster.api.services import FetchLimits
from ottla.common.record.batch import split_batches
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.common.runtime.scheduler import Work, running_scheduler
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from tests.cluster.serving.services.test_fetch import at, bases, fetch, fetched
from tests.support.batches import batch

AT_ONCE = FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=0)


async def read(session, **limits):
    (result,) = await session.fetch(replace(AT_ONCE, **limits))
    return result


async def waiting_at_start(world, count=2):
    sessions = [world.fetch.open_session() for _ in range(count)]
    for session in sessions:
        session.update([at(0)])
        await read(session)
    return sessions


async def test_consumers_at_one_offset_get_one_result_and_each_reserves_memory(world):
    sessions, memory = await waiting_at_start(world), ResponseMemory(MIB)
    await world.appended()

    first, second = [await read(each, reservation=memory.reservation()) for each in sessions]

    assert first is second
    assert memory.used_bytes == 2 * len(batch())


async def test_nothing_is_kept_for_a_lone_consumer(world):
    (session,) = await waiting_at_start(world, 1)
    await world.appended()

    assert (await read(session)).encodings is None


async def test_each_consumer_gets_as_much_as_its_own_limit_allows(world):
    small, large = await waiting_at_start(world)
    await world.appended(batch() * 2)

    turns = ((small, len(batch())), (large, 0), (small, len(batch())))

    assert [bases(await read(each, max_bytes=size)) for each, size in turns] == [[0], [0, 1], [0]]


async def test_later_consumer_also_gets_later_records(world):
    early, late = await waiting_at_start(world)
    await world.appended()
    await read(early)

    await world.appended()

    assert bases(await read(late)) == [0, 1]


async def unverified_history(world, count):
    """An append that is too large for the tail leaves no verified runs."""
    world.partition().append(split_batches(batch(bytes(100)) * count), acks=1)
    await world.flushed()


async def test_many_small_batches_are_read_whole_in_several_bulk_turns(world):
    await unverified_history(world, 1_500)

    assert bases(await fetched(world, at(0))) == list(range(1_500))
    assert running_scheduler().lanes[Work.BULK].turns >= 3


async def test_read_in_several_turns_keeps_to_the_limit(world):
    await unverified_history(world, 1_500)

    result = await fetched(world, at(0, max_bytes=len(batch(bytes(100))) * 900 + 70))

    assert bases(result) == list(range(900))


async def test_read_in_several_turns_ends_when_the_partition_is_lost(world):
    await unverified_history(world, 1_500)
    reading = asyncio.create_task(fetch(world, at(0)))
    await asyncio.sleep(0)

    world.partition().resign(NotLeaderOrFollowerError("moved"))

    assert (await reading)[0].next_offset < 1_500


async def test_only_a_consumer_that_lags_far_takes_a_bulk_turn(world):
    (session,) = await waiting_at_start(world, 1)
    await world.appended(batch() + batch(*[b""] * 2_000))
    bulk = running_scheduler().lanes[Work.BULK]
    await read(session, max_bytes=1)
    before = bulk.turns

    for offset in (1, 2_000):
        session.update([at(offset)])
        await read(session)
        await asyncio.sleep(0)
        assert bulk.turns == before + 1
