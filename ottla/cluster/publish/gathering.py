"""Holds small requests back while more keep arriving, so that they share rounds.

gRPC accepts one call at a time, and the event loop does all other work between two of them. Without
a pause, each request would be forwarded and replicated alone, however many wait to be accepted.
"""

from __future__ import annotations

import asyncio
from typing import Final

QUIET_MS: Final = 1
QUIET_ITERATIONS: Final = 8
"""A pause lasts this long, and then this many iterations of the event loop: about twice as many as
gRPC needs to accept a call. So it grows with the load, and stays short on an idle broker.
"""

PAUSES_MAX: Final = 12
"""Requests are released after a pause in which none arrived, or after this many."""


class Gathering:
    """One for a broker."""

    def __init__(self, quiet_ms: int) -> None:
        self._quiet_s = quiet_ms / 1000
        self._held: list[asyncio.Future[None]] = []
        self._held_before = 0
        self._pauses = 0

    def hold(self) -> asyncio.Future[None]:
        """Return a future that completes together with those of the other requests."""
        self._held.append(released := asyncio.get_running_loop().create_future())
        if not self._pauses:
            self._pause()
        return released

    def _pause(self) -> None:
        self._pauses += 1
        self._held_before = len(self._held)
        asyncio.get_running_loop().call_later(self._quiet_s, self._iterate, QUIET_ITERATIONS)

    def _iterate(self, left: int) -> None:
        if left:
            asyncio.get_running_loop().call_soon(self._iterate, left - 1)
        elif len(self._held) > self._held_before and self._pauses < PAUSES_MAX:
            self._pause()
        else:
            held, self._held, self._pauses = self._held, [], 0
            for released in held:
                if not released.cancelled():
                    released.set_result(None)
