"""Exponential backoff with an upper bound.

With a source of random numbers, a jitter of 20 % keeps those that failed together from retrying
together, as in KIP-580. Without one the delays are exact, so a simulation is repeatable.
"""

import asyncio
import random
from dataclasses import dataclass
from typing import Final

JITTER: Final = 0.2

_DOUBLINGS_MAX: Final = 30
"""More than any upper bound needs; failures themselves are counted without a limit."""


@dataclass(slots=True)
class Backoff:
    """The delays of one operation that is being retried."""

    initial_ms: float
    """The delay before the first retry."""

    max_ms: float
    """The longest delay, jitter included."""

    random_source: random.Random | None = None

    failures: int = 0
    """The number of failures since the last success."""

    def next_delay_ms(self) -> float:
        """Count one more failure and return how long to wait because of it."""
        delay_ms = backoff_delay_ms(self.failures, self.initial_ms, self.max_ms, self.random_source)
        self.failures += 1
        return delay_ms

    async def pause(self) -> None:
        """Count one more failure and wait before the next attempt."""
        await asyncio.sleep(self.next_delay_ms() / 1000)

    def succeeded(self) -> None:
        """Start again from the first delay."""
        self.failures = 0


def backoff_delay_ms(
    failures: int, initial_ms: float, max_ms: float, random_source: random.Random | None = None
) -> float:
    """Return the delay after ``failures`` earlier failures in a row, in milliseconds."""
    delay_ms = initial_ms * 2.0 ** min(failures, _DOUBLINGS_MAX)
    if random_source is not None:
        delay_ms *= 1 - JITTER + 2 * JITTER * random_source.random()
    return min(float(max_ms), delay_ms)
