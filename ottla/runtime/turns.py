"""Shares the event loop between work on single records and everything else.

Such work runs in short *turns*, one at a time and in the order of arrival. After a turn, the rest
of the loop gets as much time as the turn took, unless it runs out of work earlier. So the turns
take at most half of a busy loop, all of an idle one, and delay another request by one turn.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from typing import Final, TypeVar

T = TypeVar("T")

IDLE_ITERATION_S: Final = 100e-6
"""An iteration of the event loop that is shorter than this had no request to serve."""


class Turns:
    """Used on one event loop."""

    def __init__(self, stopwatch: Callable[[], float]) -> None:
        """``stopwatch`` counts seconds."""
        self._stopwatch = stopwatch
        self._lock = asyncio.Lock()

    async def take(self) -> None:
        """Wait for a turn, which lasts until the task next yields to the event loop."""
        await self._lock.acquire()
        asyncio.get_running_loop().call_soon(self._end, self._stopwatch())

    def _end(self, began_s: float) -> None:
        now_s = self._stopwatch()
        self._rest(began_s, until_s=now_s + (now_s - began_s))

    def _rest(self, since_s: float, until_s: float) -> None:
        now_s = self._stopwatch()
        if now_s >= until_s or now_s - since_s < IDLE_ITERATION_S:
            self._lock.release()
        else:
            asyncio.get_running_loop().call_soon(self._rest, now_s, until_s)


async def paced(items: Iterable[T], per_turn: int) -> AsyncIterator[T]:
    """Yield the items, and let other tasks run after each ``per_turn`` of them."""
    for count, item in enumerate(items, 1):
        yield item
        if count % per_turn == 0:
            await asyncio.sleep(0)
