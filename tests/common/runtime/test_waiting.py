"""Timed waits end with their event or their time, and delays without jitter are exact."""

import asyncio

import pytest

from ottla.common.runtime.backoff import Backoff
from ottla.common.runtime.waiting import wait_for_event
from simulation.loop import run_in_virtual_time


@pytest.mark.parametrize(
    ("set_after_s", "timeout_ms", "expected"),
    [(1, 2_000, (True, 1)), (3, 2_000, (False, 2)), (3_600, None, (True, 3_600))],
)
def test_a_wait_ends_with_the_event_or_the_timeout(set_after_s, timeout_ms, expected):
    async def wait():
        event, loop = asyncio.Event(), asyncio.get_running_loop()
        began_s = loop.time()
        loop.call_later(set_after_s, event.set)
        return await wait_for_event(event, timeout_ms), round(loop.time() - began_s)

    assert run_in_virtual_time(wait()) == expected


def test_delays_without_jitter_double_exactly_up_to_their_bound():
    backoff = Backoff(20, 100)

    assert [backoff.next_delay_ms() for _ in range(5)] == [20, 40, 80, 100, 100]
