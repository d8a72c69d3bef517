"""Keeps the pauses of Python's garbage collector short, however many objects a broker has.

A full collection stops the process while it visits every object: 0.25 s with 5,000 partitions.
Nearly all of these live for days, and nearly everything else is freed by reference counting. So the
oldest generation is collected whenever it reaches a fixed size, and its survivors are *frozen*,
which exempts them from further collections.

A frozen object is still freed with its last reference, unless it is part of a cycle. Clients'
connections, calls, partitions, subscriptions and former coordinators leave none with their state
(:mod:`ottla.common.runtime.weak_calls`). Links between brokers and a queue's partitions do. So a
full collection runs when the process has stayed larger than after the previous one for half an
hour. A wave of clients or topics causes none.

The collector counts objects, not bytes. But a rejected request usually ends in a cycle, because its
error refers to the frames that hold the error, and a few such objects keep megabytes alive. So
large requests also start collections (:class:`RequestGarbage`).

All this needs a collector with three generations. Any other is left alone, such as the incremental
one of Python 3.14.0 to 3.14.4, or that of a free-threaded build.

The C allocator returns only the end of its heap to the kernel. Freed pages in between would stay
resident, and add up over hours, so they are returned once per minute.
"""

import asyncio
import gc
import sys
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Final

from ottla.common.runtime.memory import memory_budget, memory_used_bytes, return_freed_memory
from ottla.model.limits import MIB

OLD_OBJECTS_MAX: Final = 4_000
"""Collecting that many takes about a millisecond."""

YOUNG_OBJECTS_MAX: Final = 4_000
"""More than the requests of a busy round hold. With Python's 700, a broker would collect in nearly
every round, find nothing, and age those requests into the generations that cost more."""

_YOUNG_COLLECTIONS_MAX: Final = 1
"""The threshold of the middle generation, which then has at most twice as many objects."""

REQUEST_GARBAGE_BYTES: Final = 16 * MIB
"""Bytes of large requests between two measurements, and the growth that starts collections."""

CHECK_INTERVAL_S: Final = 60
PATIENCE_CHECKS: Final = 30
"""Consecutive checks that must find growth."""

_GROWTH: Final = 1.02
_URGENT_GROWTH: Final = 1.5
"""Needs no patience if over half of the memory limit is in use."""

_OLDEST: Final = 2
_NEVER: Final = 2**31 - 1
_PROBES: Final = 200
"""Far more objects than anything else creates during the trial of a collector."""


def has_three_generations(collector: ModuleType = gc) -> bool:
    """Try whether objects age one generation at a time, and the oldest has its own threshold."""
    try:
        youngest, middle, oldest = collector.get_threshold()
        collector.set_threshold(youngest, middle, _NEVER)
        has_threshold = collector.get_threshold() == (youngest, middle, _NEVER)
        collector.set_threshold(youngest, middle, oldest)
        collector.collect(1)  # empties both young generations
        probes: list[list[None]] = [[] for _ in range(_PROBES)]
        collector.collect(0)
        return has_threshold and _count(0, collector) < len(probes) <= _count(1, collector)
    except AttributeError, TypeError, ValueError:  # its interface differs too
        return False


def freeze_survivors() -> None:
    """Apply that to this process, from now on. It must also run :func:`collect_after_growth`."""
    if not sys.getallocatedblocks():
        return  # this allocator does not count, so growth would go unnoticed
    if not has_three_generations():
        return
    young = YOUNG_OBJECTS_MAX, _YOUNG_COLLECTIONS_MAX

    def collected(phase: str, info: Mapping[str, int]) -> None:
        if phase != "stop" or not info["generation"]:
            return
        old = _count(_OLDEST)
        # A few survivors stay unfrozen, so a small broker never needs a full collection.
        if info["generation"] == _OLDEST and old >= OLD_OBJECTS_MAX // 2:
            gc.freeze()
            old = 0
        gc.set_threshold(*young, 0 if old >= OLD_OBJECTS_MAX else _NEVER)

    gc.set_threshold(*young)
    gc.callbacks.append(collected)
    _request_garbage.append(RequestGarbage())


def _count(generation: int, collector: ModuleType = gc) -> int:
    """Count a generation in one step, during which no other thread can run.

    The list of its objects may refer to a tuple that another thread is still building, and Python
    raises :exc:`SystemError` if it has to resize such a tuple. ``len(gc.get_objects())`` would let
    that thread run between the two calls.
    """
    return sum(map(len, map(collector.get_objects, [generation])))


class RequestGarbage:
    """Frees the cycles that hold large requests. Requests that leave none cost no collection."""

    def __init__(
        self,
        used_bytes: Callable[[], int] = memory_used_bytes,
        collect: Callable[[], int] = gc.collect,
    ) -> None:
        self._used_bytes = used_bytes
        self._collect = collect
        self._requested_bytes = 0
        self._clean_bytes = 0
        """The least memory in use since a collection last found nothing."""

    def count(self, size_bytes: int) -> None:
        """Count a large request that arrives, and collect if the process has grown."""
        self._requested_bytes += size_bytes
        if self._requested_bytes < REQUEST_GARBAGE_BYTES:
            return
        self._requested_bytes = 0
        used_bytes = self._used_bytes()
        self._clean_bytes = min(self._clean_bytes, used_bytes)
        # The allocator keeps freed memory, where new garbage would not show as growth.
        may_have_grown = not used_bytes or used_bytes > self._clean_bytes + REQUEST_GARBAGE_BYTES
        if may_have_grown and not self._collect():
            self._clean_bytes = used_bytes


_request_garbage: Final[list[RequestGarbage]] = []
"""Empty unless survivors are frozen, because only then is a collection short."""


def count_large_request(size_bytes: int) -> None:
    """Count a large request that arrives, and collect garbage if the process has grown."""
    for each in _request_garbage:
        each.count(size_bytes)


def _is_memory_short() -> bool:
    return 2 * memory_used_bytes() > memory_budget().limit_bytes


class FullCollections:
    """Frees the cycles among frozen objects."""

    def __init__(self, is_memory_short: Callable[[], bool] = _is_memory_short) -> None:
        self._is_memory_short = is_memory_short
        self._grown_checks = 0
        self._blocks = sys.getallocatedblocks()

    def collect_if_due(self) -> None:
        """Run a full collection if the number of allocations has grown, and that lasts."""
        growth = sys.getallocatedblocks() / self._blocks
        self._grown_checks = self._grown_checks + 1 if growth > _GROWTH else 0
        is_urgent = growth > _URGENT_GROWTH and self._is_memory_short()
        if is_urgent or self._grown_checks >= PATIENCE_CHECKS:
            gc.unfreeze()
            gc.collect()
            # Python postpones a collection in proportion to the survivors of the previous one.
            gc.collect()
            self._grown_checks, self._blocks = 0, sys.getallocatedblocks()


async def collect_after_growth(trim: Callable[[], None] = return_freed_memory) -> None:
    """Run full collections and return freed memory until cancelled, once the broker has started."""
    collections = FullCollections()
    while True:
        await asyncio.sleep(CHECK_INTERVAL_S)
        if _request_garbage:  # otherwise no survivor is frozen, and Python finds the cycles itself
            collections.collect_if_due()
        trim()
