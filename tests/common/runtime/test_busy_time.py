"""Only the steps of an awaitable count, not its waits; all else is as with ``await``."""

import asyncio
import time

import pytest

from ottla.common.runtime.busy_time import measured


async def test_waits_do_not_count() -> None:
    spent: list[float] = []
    waited_s: list[float] = []

    async def wait() -> None:
        since_s = time.perf_counter()
        await asyncio.sleep(0.01)
        waited_s.append(time.perf_counter() - since_s)

    async def work() -> str:
        until_s = time.perf_counter() + 0.002
        while time.perf_counter() < until_s:
            pass
        await asyncio.create_task(wait())
        return "done"

    began_s = time.perf_counter()
    assert await measured(work(), spent.append) == "done"

    assert len(spent) == 2
    assert 0.002 <= sum(spent) / 1e6 <= time.perf_counter() - began_s - sum(waited_s)


async def test_error_comes_out() -> None:
    async def fail() -> None:
        await asyncio.sleep(0)
        raise ValueError("no")

    with pytest.raises(ValueError, match="no"):
        await measured(fail(), lambda _: None)


async def test_cancelled_awaitable_can_clean_up() -> None:
    cleaned = []

    async def wait() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned.append(True)

    async def run() -> None:
        await measured(wait(), lambda _: None)

    task = asyncio.create_task(run())
    await asyncio.sleep(0)
    task.cancel()

    with pytest.raises(asyncio.CancelledError):
        await task
    assert cleaned
