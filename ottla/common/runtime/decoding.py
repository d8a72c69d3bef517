"""Keeps the decoding of many records from blocking the event loop."""

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import Executor
from enum import Enum
from typing import Final

from ottla.common.runtime.memory import decompression_slots, memory_budget
from ottla.common.runtime.scheduler import Work, give_way
from ottla.model.limits import KIB

INLINE_BYTES_MAX: Final = 64 * KIB
"""Decoding this much takes a millisecond or two, which is not worth a thread."""

STEP_BYTES: Final = 2 * KIB
"""At most some fifty records."""

_SMALL_STEPS_MAX: Final = INLINE_BYTES_MAX // STEP_BYTES


async def decode_off_loop[T](
    size_bytes: int, work: Callable[[], T], threads: Executor | None = None
) -> T:
    """Run ``work`` on ``size_bytes`` of records: inline if they are few, otherwise on a thread.

    The thread is one of ``threads``, or of the event loop's default executor.
    """
    if size_bytes <= INLINE_BYTES_MAX:
        return work()
    return await decode_on_thread(work, threads)


async def decode_on_thread[T](work: Callable[[], T], threads: Executor | None = None) -> T:
    """Run ``work`` on a thread, within the limit of concurrent decompressions."""

    def in_slot() -> T:
        with decompression_slots():
            return work()

    return await asyncio.get_running_loop().run_in_executor(threads, in_slot)


class Pause(Enum):
    """What a decoding yields between its results."""

    STEP = "step"
    """After each :data:`STEP_BYTES` of records."""
    BEFORE_DECOMPRESSION = "before decompression"
    """The next step decompresses a large batch, which does not hold the interpreter's lock."""


class SlicedDecoding:
    """Decodes on the event loop, in slices. Few large decodings run at once, to bound memory."""

    def __init__(self) -> None:
        self._large = asyncio.Semaphore(memory_budget().decompressions)

    async def next_result[T](self, steps: Iterator[T | Pause], size_bytes: int) -> T | None:
        """Return the next result from ``size_bytes`` of batches; ``None`` after the last."""
        step: T | Pause | None = Pause.STEP
        small_steps = _SMALL_STEPS_MAX if size_bytes <= INLINE_BYTES_MAX else 0
        while step is Pause.STEP and small_steps:
            await give_way(Work.READ)
            step, small_steps = next(steps, None), small_steps - 1
        if not isinstance(step, Pause):
            return step
        async with self._large:
            while isinstance(step, Pause):
                if step is Pause.STEP:
                    await give_way()
                    step = next(steps, None)
                else:
                    step = await decode_on_thread(lambda: next(steps, None))
        return step
