"""Holds small requests back while more keep arriving, and releases them together as a *wave*.

gRPC accepts one call at a time, and the event loop does all other work between two of them. Without
a pause, each request would be forwarded and replicated alone, however many wait to be accepted.

Clients that wait for each response send their next requests together. So after a large wave, the
next one waits for its results, and is complete when as many requests have arrived again. Leaders
align the large waves of all brokers (:mod:`ottla.cluster.serving.forwarding.wave_barrier`). While a
wave is overdue, no other counts as large, so an unavailable partition delays the others only once.

With 64 waiting clients, waves give 1.5 to 1.8 times the rate of forwarding at once. With 16, they
cost 11 % (three brokers on two cores).
"""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec import Struct

from ottla.cluster.serving.forwarding.wave_barrier import WAVE_WAIT_MAX_MS

QUIET_MS: Final = 1
QUIET_ITERATIONS: Final = 8
"""A pause lasts this long, and then this many iterations of the event loop: about twice as many as
gRPC needs to accept a call. So it grows with the load, and stays short on an idle broker.
"""

PAUSES_MAX: Final = 16
"""Requests are released after a pause in which none arrived, or after this many."""

EXPECTED_PER_PAUSE: Final = 3
"""For this many expected requests that have not arrived, one more pause may pass without any."""

LARGE_WAVE_MIN: Final = 8
"""With fewer requests, a broker is not busy enough to trade latency for larger rounds."""

FLIGHT_MAX_MS: Final = 2 * WAVE_WAIT_MAX_MS
"""A large wave is overdue after this time, which includes its wait at the leaders, or after twice
the time to its first result.
"""

_FLIGHT_MAX_S: Final = FLIGHT_MAX_MS / 1000


class Wave(Struct, eq=False):
    """Requests that were released together."""

    size: int
    is_large: bool
    released_s: float
    finished: int = 0


class Gathering:
    """Collects a broker's small requests into waves."""

    def __init__(self, quiet_ms: int) -> None:
        self._quiet_s = quiet_ms / 1000
        self._held: list[asyncio.Future[Wave]] = []
        self._held_before = 0
        self._expected = 0
        self._pauses = 0
        self._quiet_pauses = 0
        self._in_flight: Wave | None = None
        """The last large wave, until all its requests have finished."""
        self._is_awaited = False
        """Whether the next wave waits for that one."""
        self._next_step: asyncio.Handle | None = None

    @property
    def is_active(self) -> bool:
        """Whether a wave is being gathered, or the last one is awaited."""
        return self._next_step is not None

    def hold(self) -> asyncio.Future[Wave]:
        """Return a future that completes together with those of the other requests.

        When the request has finished, for whatever reason, pass the future to :meth:`finished`.
        """
        loop = asyncio.get_running_loop()
        self._held.append(released := loop.create_future())
        if self._next_step is None:
            self._pause()
        elif len(self._held) == self._expected and not self._is_awaited:
            # Not at once, or this request would continue ahead of the others, and be sent alone.
            self._continue_with(loop.call_soon(self._release))
        return released

    def finished(self, released: asyncio.Future[Wave]) -> None:
        """Note that a request has its result, or was cancelled."""
        if released.cancelled() or (wave := released.result()) is not self._in_flight:
            return
        wave.finished += 1
        if self._is_awaited and wave.finished == 1:
            self._expected = len(self._held) + wave.size
            loop = asyncio.get_running_loop()
            overdue_s = wave.released_s + min(2 * (loop.time() - wave.released_s), _FLIGHT_MAX_S)
            self._continue_with(loop.call_at(overdue_s, self._pause))
        if wave.finished == wave.size:
            self._in_flight = None
            if self._is_awaited:
                self._pause()

    def _continue_with(self, step: asyncio.Handle) -> None:
        if self._next_step is not None:
            self._next_step.cancel()
        self._next_step = step

    def _pause(self) -> None:
        self._is_awaited = False
        self._pauses += 1
        self._held_before = len(self._held)
        loop = asyncio.get_running_loop()
        self._continue_with(loop.call_later(self._quiet_s, self._iterate, QUIET_ITERATIONS))

    def _iterate(self, left: int) -> None:
        if left:
            self._next_step = asyncio.get_running_loop().call_soon(self._iterate, left - 1)
            return
        count = len(self._held)
        self._quiet_pauses = 0 if count > self._held_before else self._quiet_pauses + 1
        tolerated = max(0, self._expected - count) // EXPECTED_PER_PAUSE
        if self._quiet_pauses <= tolerated and self._pauses < PAUSES_MAX:
            self._pause()
        else:
            self._release()

    def _release(self) -> None:
        loop = asyncio.get_running_loop()
        held = [released for released in self._held if not released.cancelled()]
        self._held, self._next_step = [], None
        self._expected = self._pauses = self._quiet_pauses = 0
        wave = Wave(len(held), len(held) >= LARGE_WAVE_MIN and self._in_flight is None, loop.time())
        if wave.is_large:
            self._in_flight, self._is_awaited = wave, True
            self._next_step = loop.call_later(_FLIGHT_MAX_S, self._pause)
        for released in held:
            released.set_result(wave)
