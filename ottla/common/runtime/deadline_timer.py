"""A timer for a deadline that is usually postponed, and so is rarely rescheduled."""

import asyncio
from collections.abc import Callable

from ottla.common.runtime.clock import Clock


class DeadlineTimer:
    """Rings at the earliest deadline that it was given; its owner then names the next."""

    __slots__ = ("_at_ms", "_clock", "_due", "_handle")

    def __init__(self, clock: Clock, due: Callable[[], None]) -> None:
        self._clock = clock
        self._due = due
        self._handle: asyncio.TimerHandle | None = None
        self._at_ms = 0

    def ring_by(self, deadline_ms: int | None) -> None:
        """Ring then, unless it does earlier; ``None`` changes nothing."""
        if deadline_ms is None or (self._handle is not None and self._at_ms <= deadline_ms):
            return
        self.stop()
        self._at_ms = deadline_ms
        delay_ms = max(1, deadline_ms - self._clock.now_ms())
        self._handle = asyncio.get_running_loop().call_later(delay_ms / 1000, self._ring)

    def stop(self) -> None:
        """Forget the deadline."""
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None

    def _ring(self) -> None:
        self._handle = None
        self._due()
