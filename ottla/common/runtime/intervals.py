"""Schedules periodic work at whole multiples of its interval.

Waking up costs an idle broker more than the work itself, especially in gRPC's threads. This way,
heartbeats with different intervals share their wake-ups.
"""

import asyncio
from typing import Final

_EARLY_SHARE: Final = 0.05
"""A timer may ring a little early; a beat that is as near as this has just been."""


def until_next_beat_s(interval_ms: int) -> float:
    """Return how long to wait on the running event loop: about ``interval_ms`` at most."""
    return beat_after_s(asyncio.get_running_loop().time(), interval_ms / 1000)


def beat_after_s(now_s: float, interval_s: float) -> float:
    """Return how long it is from ``now_s`` until the next beat."""
    early_s = _EARLY_SHARE * interval_s
    return interval_s - (now_s + early_s) % interval_s + early_s
