"""When clients retry: their backoff, which always has jitter, and the limits of one call."""

import asyncio
import math
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from ottla.common.runtime import backoff
from ottla.common.runtime.backoff import JITTER, backoff_delay_ms
from ottla.model.errors import OttlaError

__all__ = ["JITTER", "Backoff", "Retries", "backoff_delay_ms"]


@dataclass(slots=True)
class Backoff(backoff.Backoff):
    """The delays of one request that is being retried."""

    random_source: random.Random = field(default_factory=random.SystemRandom)


class _Timing(Protocol):
    """The part of ``Connections`` that tests and the simulation replace to control time."""

    def now_ms(self) -> float: ...

    def backoff(self) -> backoff.Backoff: ...


class Retries:
    """The deadline and the delays of one call. No delay ends after the deadline.

    Args:
        connections: has the clock and the backoff.
        timeout_ms: the time for all attempts.
        from_first_failure: that time begins only then, because an attempt may be long.
        patience_ms: returns how long a retriable error may last, if not until the deadline.
    """

    def __init__(
        self,
        connections: _Timing,
        timeout_ms: float,
        *,
        from_first_failure: bool = False,
        patience_ms: Callable[[OttlaError], float] = lambda _: math.inf,
    ) -> None:
        self._now_ms = connections.now_ms
        self._new_backoff = connections.backoff
        self._backoff: backoff.Backoff | None = None
        """Most calls succeed at once, and need none."""
        self._timeout_ms = timeout_ms
        self._began_ms = None if from_first_failure else self._now_ms()
        self._patience_ms = patience_ms
        self._failing_since_ms: dict[type[OttlaError], float] = {}

    @classmethod
    def polling(cls, connections: _Timing, duration_ms: float, *, interval_ms: float) -> Retries:
        """Return retries with a fixed delay, until an attempt has ended after ``duration_ms``."""
        retries = cls(connections, duration_ms + interval_ms)
        retries._backoff = backoff.Backoff(interval_ms, interval_ms)
        return retries

    @property
    def left_ms(self) -> float:
        """The time until the deadline."""
        elapsed_ms = 0 if self._began_ms is None else self._now_ms() - self._began_ms
        return self._timeout_ms - elapsed_ms

    async def wait(self, delay_max_ms: float = math.inf) -> bool:
        """Wait before the next attempt; return ``False`` at once if there is no time for one."""
        if self._began_ms is None:
            self._began_ms = self._now_ms()
        self._backoff = self._backoff or self._new_backoff()
        delay_ms = min(self._backoff.next_delay_ms(), delay_max_ms)
        if delay_ms > self.left_ms:
            return False
        await asyncio.sleep(delay_ms / 1000)
        return True

    async def wait_or_raise(self, *errors: OttlaError) -> None:
        """Wait after an attempt with these errors, or raise the one that ends the call."""
        now_ms = self._now_ms()
        self._failing_since_ms = {
            kind: self._failing_since_ms.get(kind, now_ms) for kind in map(type, errors)
        }

        def patience_left_ms(error: OttlaError) -> float:
            lasted_ms = now_ms - self._failing_since_ms[type(error)]
            return self._patience_ms(error) - lasted_ms if error.retriable else 0

        worst = min(errors, key=patience_left_ms)
        if patience_left_ms(worst) <= 0 or not await self.wait(patience_left_ms(worst)):
            raise worst
