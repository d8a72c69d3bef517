"""Keeps the decoding of many records from blocking the event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from typing import Final, TypeVar

from ottla.model.limits import KIB
from ottla.runtime.memory import decompression_slots

T = TypeVar("T")

INLINE_BYTES_MAX: Final = 64 * KIB
"""Decoding this much takes a millisecond or two, which is not worth a thread."""


async def decode_off_loop(
    size_bytes: int, work: Callable[[], T], threads: Executor | None = None
) -> T:
    """Run ``work`` on ``size_bytes`` of records: inline if they are few, otherwise on a thread.

    The thread is one of ``threads``, or of the event loop's default executor.
    """
    if size_bytes <= INLINE_BYTES_MAX:
        return work()

    def in_slot() -> T:
        with decompression_slots():
            return work()

    return await asyncio.get_running_loop().run_in_executor(threads, in_slot)
