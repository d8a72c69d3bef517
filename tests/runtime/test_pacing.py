"""A long loop leaves turns of the event loop to requests."""

import asyncio

from ottla.runtime.turns import paced


async def test_other_work_runs_after_a_bounded_number_of_items():
    order = []
    asyncio.get_running_loop().call_soon(order.append, "request")

    async for number in paced(range(10), 4):
        order.append(number)  # noqa: PERF401

    assert order.index("request") == 4
