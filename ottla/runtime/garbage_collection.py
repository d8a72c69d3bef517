"""When Python goes through all objects to find garbage.

By itself it does when a quarter more have outlived two small collections, whether they are still
there or not. What a request for thousands of partitions makes lives that long, and is gone soon
after. So a broker with many partitions would stand still every few requests, for tenths of a second
and to find nothing. Here the rule is the one that is meant: when there *are* a quarter more.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Mapping
from typing import Final

_GROWTH: Final = 1.25
_OLDEST: Final = 2
_NEVER: Final = 2**31 - 1


def collect_all_only_after_growth() -> None:
    """Apply that to this process, from now on. Small collections stay as they are."""
    youngest, middle, oldest = gc.get_threshold()
    # Always 0 with an allocator that does not count; then Python's own rule holds.
    blocks_max = _GROWTH * sys.getallocatedblocks()

    def collected(phase: str, info: Mapping[str, int]) -> None:
        nonlocal blocks_max
        if phase == "stop" and info["generation"]:
            blocks = sys.getallocatedblocks()
            if info["generation"] == _OLDEST:
                blocks_max = _GROWTH * blocks
            gc.set_threshold(youngest, middle, oldest if blocks >= blocks_max else _NEVER)

    gc.callbacks.append(collected)
