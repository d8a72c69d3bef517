"""Runs many calls side by side, and reports their first error."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from ottla.model.errors import OttlaError


async def for_each[T, R](
    items: Iterable[T], call: Callable[[T], Awaitable[R]], *, at_once: int
) -> list[R]:
    """Start the calls in order, and return their results in order.

    A failure cancels the other calls, and waits for them. Then the first :exc:`OttlaError` is
    raised, unless there are other exceptions: those are bugs, and are raised as a group.
    """
    assert at_once > 0, at_once
    results: dict[int, R] = {}
    listed = list(items)
    pending = enumerate(listed)

    async def work() -> None:
        for index, item in pending:
            results[index] = await call(item)

    try:
        async with asyncio.TaskGroup() as tasks:
            workers = [tasks.create_task(work()) for _ in listed[:at_once]]
    except* OttlaError as errors:
        failure = errors.exceptions[0]
    else:
        for worker in workers:
            worker.result()  # the group ignores a call that was cancelled, as by a closed channel
        return [results[index] for index in range(len(listed))]
    raise failure


async def finish_all[R](calls: Iterable[Awaitable[R]]) -> list[R]:
    """Wait for all calls, so that none takes effect later; then raise the first error."""
    results: list[R] = []
    for result in await asyncio.gather(*calls, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
        results.append(result)
    return results
