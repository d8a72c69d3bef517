"""Decides when Python runs a full garbage collection.

By default it does so when the objects that survived two young collections reach a quarter of the
old ones, even if they have since been freed. The objects of a request for thousands of partitions
live just that long. So a broker with many partitions would pause every few requests, for tenths of
a second, and find nothing. Here a full collection runs when there really *are* a quarter more
objects.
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
