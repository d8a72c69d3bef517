"""Measuring many lags leaves turns of the event loop to requests."""

import asyncio

from ottla.cluster.partitions.lag_meter import paced
from ottla.model.limits import LAGS_AT_ONCE_MAX


async def test_other_work_runs_after_a_bounded_number_of_lags():
    order = []
    asyncio.get_running_loop().call_soon(order.append, "request")

    async for number in paced(range(2 * LAGS_AT_ONCE_MAX)):
        order.append(number)  # noqa: PERF401

    assert order.index("request") == LAGS_AT_ONCE_MAX
