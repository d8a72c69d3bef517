"""A bounded map keeps its bound and its order, and leaves no call running or unreported."""

import asyncio

import pytest

from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError
from simulation.loop import let_pass, now_ms
from tests.support.virtual_time import in_virtual_time


async def fail(error):
    raise error


@in_virtual_time
async def test_next_call_starts_when_one_ends_and_results_are_in_order():
    async def end_of(duration_ms):
        await let_pass(duration_ms)
        return now_ms()

    assert await for_each([9, 1, 2, 3], end_of, at_once=2) == [9, 1, 3, 6]


@pytest.mark.parametrize(
    ("error", "raised"), [(OttlaError, OttlaError), (KeyError, ExceptionGroup)]
)
@in_virtual_time
async def test_failure_stops_the_other_calls(error, raised):
    begun = []

    async def work(number):
        begun.append(number)
        await let_pass(1 + number)
        raise error

    with pytest.raises(raised):
        await for_each(range(9), work, at_once=3)

    assert (begun, now_ms()) == ([0, 1, 2], 1)


@in_virtual_time
async def test_bug_is_not_hidden_by_a_simultaneous_failure():
    with pytest.raises(ExceptionGroup):
        await for_each([OttlaError, KeyError], fail, at_once=2)


@in_virtual_time
async def test_cancelled_call_does_not_count_as_done():
    with pytest.raises(asyncio.CancelledError):
        await for_each([asyncio.CancelledError], fail, at_once=2)
