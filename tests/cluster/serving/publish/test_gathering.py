"""Clients that wait for their results stay in one wave, and a slow request delays others little."""

import asyncio

from ottla.cluster.serving.forwarding.wave_barrier import WaveBarrier
from ottla.cluster.serving.publish.gathering import (
    FLIGHT_MAX_MS,
    LARGE_WAVE_MIN,
    PAUSES_MAX,
    QUIET_MS,
    Gathering,
)
from ottla.simulation.loop import let_pass, now_ms, run_in_virtual_time


def in_virtual_time(test):
    return lambda: run_in_virtual_time(test(Gathering(QUIET_MS)))


async def request(gathering, commit_ms):
    """Return the request's wave, and how long it was held."""
    began_ms, released = now_ms(), gathering.hold()
    try:
        wave, held_ms = await released, now_ms() - began_ms
        await let_pass(commit_ms)
    finally:
        gathering.finished(released)
    return wave, held_ms


def begin(gathering, commits_ms):
    return [asyncio.create_task(request(gathering, each)) for each in commits_ms]


@in_virtual_time
async def test_clients_whose_results_come_at_different_times_stay_in_one_wave(gathering):
    async def client(commit_ms):
        return [(await request(gathering, commit_ms))[0].size for _ in range(3)]

    sizes = await asyncio.gather(*map(client, [20, 25, 30] * LARGE_WAVE_MIN))
    assert {size for each in sizes for size in each} == {3 * LARGE_WAVE_MIN}


@in_virtual_time
async def test_wave_is_released_without_a_pause_when_all_clients_are_back(gathering):
    await asyncio.gather(*begin(gathering, [5] * LARGE_WAVE_MIN))
    results = await asyncio.gather(*begin(gathering, [5] * LARGE_WAVE_MIN))
    assert {held_ms for _, held_ms in results} == {0}


@in_virtual_time
async def test_small_wave_is_not_awaited(gathering):
    begin(gathering, [1_000] * (LARGE_WAVE_MIN - 1))
    await let_pass(2 * QUIET_MS + 1)
    assert not gathering.is_active


@in_virtual_time
async def test_gathering_ends_when_the_clients_do_not_return(gathering):
    await asyncio.gather(*begin(gathering, [5] * 1_000))
    await let_pass(PAUSES_MAX * QUIET_MS + 1)
    assert not gathering.is_active


@in_virtual_time
async def test_slow_request_is_awaited_only_as_long_as_the_first_result_took(gathering):
    _, *fast = begin(gathering, [1_000] + [5] * LARGE_WAVE_MIN)
    await asyncio.gather(*fast)
    _, held_ms = await request(gathering, 5)
    assert 5 <= held_ms <= 5 + PAUSES_MAX * QUIET_MS


@in_virtual_time
async def test_wave_without_any_result_delays_others_only_once(gathering):
    begin(gathering, [10_000] * LARGE_WAVE_MIN)
    await let_pass(5)
    _, first_ms = await request(gathering, 5)
    begin(gathering, [10_000] * LARGE_WAVE_MIN)
    await let_pass(5)
    _, second_ms = await request(gathering, 5)
    assert second_ms <= 2 * QUIET_MS < first_ms <= FLIGHT_MAX_MS


@in_virtual_time
async def test_request_that_is_cancelled_while_held_is_not_awaited(gathering):
    cancelled, *others = begin(gathering, [5] * (LARGE_WAVE_MIN + 1))
    await asyncio.sleep(0)
    cancelled.cancel()
    await asyncio.gather(*others)
    wave, _ = await begin(gathering, [5] * LARGE_WAVE_MIN)[0]
    assert wave.is_large


def test_brokers_that_begin_at_different_times_end_up_in_one_round():
    async def client(gathering, barrier, broker):
        appends_ms = []
        await let_pass(7 * broker)
        for _ in range(10):
            await (released := gathering.hold())
            await barrier.hold(broker)
            appends_ms.append(now_ms())
            await let_pass(20)
            gathering.finished(released)
        return min(each for each in appends_ms if each > 100)

    async def brokers():
        barrier, gatherings = WaveBarrier(), [Gathering(QUIET_MS) for _ in range(3)]
        clients = list(enumerate(gatherings)) * LARGE_WAVE_MIN
        return await asyncio.gather(*(client(each, barrier, broker) for broker, each in clients))

    assert len(set(run_in_virtual_time(brokers()))) == 1
