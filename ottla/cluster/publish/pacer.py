"""Bounds the work that all publishers together do in one iteration of the event loop.

Work is counted in *units*, not in time, so that the simulation stays deterministic. A unit is the
handling of one small record, about a microsecond or two. Work beyond the bound waits in order, so
every other client is served between two portions of it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final

UNITS_PER_ITERATION: Final = 500
"""About a millisecond. The last piece of work in an iteration may exceed it."""


class Pacer:
    """Shares a broker's units of work per iteration among its publishers."""

    def __init__(self) -> None:
        self._spent = 0
        self._waiting: deque[Callable[[], int]] = deque()
        self._is_scheduled = False

    def call_soon(self, work: Callable[[], int]) -> None:
        """Run ``work`` in a later iteration that has units left; it returns the units it used."""
        self._waiting.append(work)
        self._schedule()

    async def take(self, units: int) -> None:
        """Wait until ``units`` of work may be done."""
        if self._spent < UNITS_PER_ITERATION:
            self._spent += units
            self._schedule()
            return
        granted = asyncio.get_running_loop().create_future()

        def grant() -> int:
            if granted.cancelled():
                return 0
            granted.set_result(None)
            return units

        self.call_soon(grant)
        await granted

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._next_iteration)

    def _next_iteration(self) -> None:
        self._is_scheduled, self._spent = False, 0
        while self._waiting and self._spent < UNITS_PER_ITERATION:
            self._spent += self._waiting.popleft()()
        if self._spent or self._waiting:
            self._schedule()
