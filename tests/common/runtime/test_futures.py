"""A future that fails when it is not awaited any more causes no complaint."""

import asyncio
import gc
from collections.abc import Callable

import pytest

from ottla.common.runtime.futures import may_go_unretrieved, shield


async def complaints(make: Callable[[asyncio.Future[None]], object]) -> int:
    heard: list[object] = []
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda _loop, context: heard.append(context))
    future = loop.create_future()
    make(future)
    future.set_exception(ValueError("too late"))
    await asyncio.sleep(0)
    del future
    gc.collect()
    return len(heard)


@pytest.mark.parametrize(("make", "count"), [(may_go_unretrieved, 0), (lambda future: None, 1)])
async def test_only_a_future_that_may_go_unheard_is_let_be(
    make: Callable[[asyncio.Future[None]], object], count: int
) -> None:
    assert await complaints(make) == count


async def test_shielded_work_that_fails_after_its_waiter_was_cancelled_logs_nothing():
    logged, loop = [], asyncio.get_running_loop()
    loop.set_exception_handler(lambda _loop, context: logged.append(context))
    work = loop.create_future()
    shield(work).cancel()
    await asyncio.sleep(0)

    work.set_exception(ValueError("handled by another waiter"))
    await asyncio.gather(work, return_exceptions=True)

    assert logged == []


@pytest.mark.parametrize(
    ("end", "outcome"),
    [
        (lambda work: work.set_result(7), int),
        (lambda work: work.set_exception(ValueError()), ValueError),
        (lambda work: work.cancel(), asyncio.CancelledError),
    ],
)
async def test_waiter_gets_the_outcome_of_shielded_work(end, outcome):
    work = asyncio.get_running_loop().create_future()
    waiter = shield(work)

    end(work)

    assert [type(each) for each in await asyncio.gather(waiter, return_exceptions=True)] == [
        outcome
    ]
