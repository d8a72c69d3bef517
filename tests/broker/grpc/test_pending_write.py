"""A write without a task reports its end once, whether it waits, fails or ends at once."""

import asyncio

import grpc
import pytest

from ottla.broker.grpc.pending_operation import PendingWrite


@pytest.mark.parametrize("error", [None, grpc.aio.InternalError()])
@pytest.mark.parametrize("waits", [0, 1, 2])
async def test_end_is_reported_after_the_last_wait(waits, error):
    futures = [asyncio.get_running_loop().create_future() for _ in range(waits)]
    ends = []

    async def write():
        for future in futures:
            await future
        if error is not None:
            raise error

    PendingWrite(write(), ends.append).begin()
    for future in futures:
        assert ends == []
        future.set_result(None)
        await asyncio.sleep(0)

    assert ends == [error]
