"""Sends a request to one broker after another, without cancelling the earlier attempts.

A broker that hangs must leave time for the others. But if each attempt had only a share of the
time, all would fail when all brokers are slow, or when there are many.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from ottla.client.addresses import Address
from ottla.client.errors import NoResponseError
from ottla.model.errors import OttlaError


async def hedge(
    addresses: Sequence[Address],
    attempt: Callable[[Address], Coroutine[Any, Any, None]],
    *,
    delay_ms: float,
) -> dict[Address, OttlaError]:
    """Return nothing when an attempt succeeds; if the last one fails, the error of each address.

    The next attempt starts when the previous one has failed, or has run for ``delay_ms``. An
    attempt needs its own timeout.
    """
    loop = asyncio.get_running_loop()
    tasks: dict[Address, asyncio.Task[OttlaError | None]] = {}

    async def error_of(address: Address) -> OttlaError | None:
        try:
            await attempt(address)
        except OttlaError as error:
            return error
        return None

    try:
        for address in addresses:
            latest = tasks[address] = asyncio.create_task(error_of(address))
            next_s = None if address == addresses[-1] else loop.time() + delay_ms / 1000
            while not latest.done():
                ended, _ = await asyncio.wait(
                    [each for each in tasks.values() if not each.done()],
                    timeout=next_s and next_s - loop.time(),
                    return_when=asyncio.FIRST_COMPLETED,
                )
                if any(each.result() is None for each in ended):
                    return {}
                if not ended:
                    break
        return {address: _error(address, task) for address, task in tasks.items()}
    finally:
        for task in tasks.values():
            task.cancel()
        await asyncio.gather(*tasks.values(), return_exceptions=True)


def _error(address: Address, task: asyncio.Task[OttlaError | None]) -> OttlaError:
    error = task.result() if task.done() else None
    return error or NoResponseError(f"{address} did not respond in time")
