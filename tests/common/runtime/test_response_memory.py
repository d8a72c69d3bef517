"""Responses together stay within their memory, and every reader gets its turn or an error."""

import asyncio

import pytest

from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.model.errors import ThrottlingQuotaExceededError


async def holding(memory: ResponseMemory, size_bytes: int) -> Reservation:
    reservation = memory.reservation()
    await reservation.wait(size_bytes)
    return reservation


async def queued(memory: ResponseMemory, size_bytes: int) -> asyncio.Task[Reservation]:
    task = asyncio.create_task(holding(memory, size_bytes))
    await asyncio.sleep(0)
    assert not task.done()
    return task


def test_each_response_takes_a_quarter_of_what_is_free() -> None:
    memory = ResponseMemory(1_600)

    assert [memory.reservation().take(10_000) for _ in range(3)] == [400, 300, 225]


def test_a_response_of_many_partitions_takes_no_more_than_one_of_a_single_partition() -> None:
    reservation = ResponseMemory(1_600).reservation()

    assert sum(reservation.take(150) for _ in range(10)) == 400


def test_any_number_of_responses_stays_within_the_memory() -> None:
    memory = ResponseMemory(1_600)
    for _ in range(1_000):
        memory.reservation(copies=2).take(10_000)

    assert 1_500 < memory.used_bytes <= 1_600


async def test_a_batch_larger_than_all_memory_is_read_alone() -> None:
    memory = ResponseMemory(800)
    first = await holding(memory, 5_000)
    second = await queued(memory, 5_000)

    first.release()
    await second

    assert memory.used_bytes == 5_000


async def test_readers_of_large_batches_do_not_delay_the_others() -> None:
    memory = ResponseMemory(800)
    await holding(memory, 5_000)
    waiting = await queued(memory, 5_000)

    assert memory.reservation().take(100) == 100
    waiting.cancel()


async def test_a_new_reader_does_not_overtake_one_that_waits() -> None:
    memory = ResponseMemory(800)
    for _ in range(8):
        await holding(memory, 90)
    waiting = await queued(memory, 100)

    assert memory.reservation().take(10) == 0
    waiting.cancel()


async def test_a_reader_that_gives_up_lets_the_next_one_in() -> None:
    memory = ResponseMemory(800)
    await holding(memory, 200)
    first, second = await queued(memory, 300), await queued(memory, 150)

    first.cancel()
    await second

    assert memory.used_bytes == 350


async def test_a_wait_ends_with_a_retriable_error() -> None:
    memory = ResponseMemory(800, wait_max_ms=1)
    await holding(memory, 400)

    with pytest.raises(ThrottlingQuotaExceededError, match="batch of 400 bytes"):
        await holding(memory, 400)


async def test_only_a_slow_client_whose_memory_is_awaited_is_disconnected() -> None:
    memory = ResponseMemory(800, response_time_min_ms=5)
    small, large = await holding(memory, 10), await holding(memory, 400)
    small.sending(small.release)
    large.sending(large.release)

    await holding(memory, 400)

    assert (small.held_bytes, large.held_bytes) == (10, 0)
