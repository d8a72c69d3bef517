"""A leader releases the waves of all busy brokers together, and bounds what waiting costs."""

import asyncio

from ottla.cluster.serving.forwarding.wave_barrier import (
    RECENT_MS,
    TIMED_OUT_BURST_MS,
    TIMED_OUT_SHARE,
    WAVE_WAIT_MAX_MS,
    WaveBarrier,
)
from ottla.simulation.loop import let_pass, now_ms, run_in_virtual_time


def after_waves_of_two_brokers(test):
    async def scenario():
        barrier = WaveBarrier()
        await asyncio.gather(barrier.hold(1), barrier.hold(2))
        await test(barrier)

    return lambda: run_in_virtual_time(scenario())


async def waited_ms(barrier, source, *, after_ms):
    await let_pass(after_ms)
    began_ms = now_ms()
    await barrier.hold(source)
    return now_ms() - began_ms


@after_waves_of_two_brokers
async def test_wave_waits_for_that_of_the_other_broker(barrier):
    waves = waited_ms(barrier, 1, after_ms=20), waited_ms(barrier, 2, after_ms=27)
    assert await asyncio.gather(*waves) == [7, 0]


@after_waves_of_two_brokers
async def test_wave_waits_no_longer_than_its_broker_took_to_send_it(barrier):
    assert await waited_ms(barrier, 1, after_ms=4) == 4


@after_waves_of_two_brokers
async def test_wait_of_a_slow_broker_is_bounded(barrier):
    assert await waited_ms(barrier, 1, after_ms=3 * WAVE_WAIT_MAX_MS) == WAVE_WAIT_MAX_MS


@after_waves_of_two_brokers
async def test_broker_that_stopped_sending_is_no_longer_awaited(barrier):
    assert await waited_ms(barrier, 1, after_ms=RECENT_MS + 1) == 0


@after_waves_of_two_brokers
async def test_cancelled_run_does_not_affect_the_others(barrier):
    await let_pass(10)
    barrier.hold(1).cancel()
    assert await waited_ms(barrier, 2, after_ms=0) == 0


@after_waves_of_two_brokers
async def test_broker_with_a_slower_rhythm_costs_a_fast_one_a_bounded_share_of_its_time(barrier):
    async def send_slowly():
        while True:
            await waited_ms(barrier, 2, after_ms=100)

    slow, total_ms = asyncio.create_task(send_slowly()), 0
    for _ in range(1_000):
        total_ms += await waited_ms(barrier, 1, after_ms=5)
    slow.cancel()
    # The waits that the slow broker's waves end count, too.
    assert 0 < total_ms < TIMED_OUT_BURST_MS + 1.5 * now_ms() / TIMED_OUT_SHARE
