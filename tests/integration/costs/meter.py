"""Counts the lines that each function of a broker executes, and the bytes that it allocates.

Lines show a loop in Python, and bytes show a copy or a sort in C. A search in C that allocates
nothing is not seen. All threads that start while the meter is installed count too.
"""

import asyncio
import gc
import sys
import threading
import time
import tracemalloc
from collections import Counter
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

import ottla

ROOT = Path(ottla.__file__).parent
NOT_OF_THE_BROKER = ("client", "simulation", "testing")
REPETITIONS_MAX = 5
ALLOCATION_BYTES_MIN = 2048
"""In one line. Many smaller allocations take many lines."""
PERIODIC = {
    "Maintenance.run",
    "Compactor.run",
    "ProducerEviction.run",
    "BrokerDeliveryService.run",
    "BrokerSampler.keep_history",
    "FollowerStream._fetched_all",
    "Logins.run",
    "CoordinatorShards.run",
    "LoadMeter.run",
    "DiskProbe.write",
    "Prober.run",
    "Prober.report",
    "Prober._measure",
    "Prober._measure_disk",
    "LinkProbes.probe",
    "ProbesServicer.ProbeLink",
}
"""These run by the clock, and would fall into most attempts on a slow machine."""
GIVE_TURNS = ("common/runtime/scheduler.py", "common/runtime/fair_queue.py")
"""The scheduler also resumes periodic tasks, so only the functions that it calls are counted."""


class Cost(NamedTuple):
    """By the name of a function."""

    lines: Counter
    allocated_bytes: Counter

    def __and__(self, other):
        return Cost(self.lines & other.lines, self.allocated_bytes & other.allocated_bytes)

    def __sub__(self, other):
        return Cost(self.lines - other.lines, self.allocated_bytes - other.allocated_bytes)

    def __or__(self, other):
        return Cost(self.lines | other.lines, self.allocated_bytes | other.allocated_bytes)


@cache
def _module_of(filename):
    path = Path(filename)
    if not path.is_relative_to(ROOT) or path.relative_to(ROOT).parts[0] in NOT_OF_THE_BROKER:
        return None
    return str(path.relative_to(ROOT))


def _is_periodic(frame):
    while frame is not None and frame.f_code.co_qualname not in PERIODIC:
        frame = frame.f_back
    return frame is not None


def _by_name(counts):
    named = Counter()
    for code, count in counts.items():
        named[f"{_module_of(code.co_filename)}:{code.co_qualname}"] += count
    return Counter({name: n for name, n in named.items() if not name.startswith(GIVE_TURNS)})


class Meter:
    def __init__(self):
        self._is_counting = False

    @contextmanager
    def installed(self):
        earlier = threading.gettrace()
        threading.settrace(self._on_call)
        try:
            yield self
        finally:
            threading.settrace(earlier)

    async def cost_of(self, work):
        self._lines, self._bytes = Counter(), Counter()
        self._running, self._last_thread, self._used_bytes = {}, None, 0
        earlier = sys.gettrace()
        gc.disable()
        tracemalloc.start()
        self._is_counting = True
        sys.settrace(self._on_call)
        try:
            await work
        finally:
            sys.settrace(earlier)
            self._is_counting = False
            tracemalloc.stop()
            gc.enable()
        return Cost(_by_name(self._lines.copy()), _by_name(self._bytes.copy()))

    def _on_call(self, frame, _event, _argument):
        if not self._is_counting or not _module_of(frame.f_code.co_filename):
            return None
        if _is_periodic(frame):
            self._running[threading.get_ident()] = None  # or its caller would get its bytes
            return None
        return self._on_line

    def _on_line(self, frame, event, _argument):
        if not self._is_counting:
            return
        _, peak_bytes = tracemalloc.get_traced_memory()
        thread, allocated_bytes = threading.get_ident(), peak_bytes - self._used_bytes
        if allocated_bytes >= ALLOCATION_BYTES_MIN:
            # After a switch of threads, either may have allocated them.
            for each in {thread, self._last_thread}:
                if (running := self._running.get(each)) is not None:
                    self._bytes[running] += allocated_bytes
        if event == "return":
            frame = frame.f_back
            is_ours = frame is not None and _module_of(frame.f_code.co_filename)
            self._running[thread] = frame.f_code if is_ours else None
        else:
            self._running[thread] = frame.f_code
            self._lines[frame.f_code] += 1
        self._last_thread, self._used_bytes = thread, tracemalloc.get_traced_memory()[0]
        tracemalloc.reset_peak()


def growth(usual, large, added):
    """Return the functions that take half a line, or most of a pointer, for each thing added."""
    lines = large.lines - usual.lines
    allocated = large.allocated_bytes - usual.allocated_bytes
    bytes_max = max(6 * added, 6000)  # more than a page of the journal
    return [
        *(f"{name}: {count} lines" for name, count in lines.items() if count > added / 2),
        *(f"{name}: {count} bytes" for name, count in allocated.items() if count > bytes_max),
    ]


async def growing_costs(meter, uses, *, add, before_each, counts):
    """Return, by use, the functions whose cost grows when ``add`` adds things by their numbers.

    Timers add to some attempts, so a function's lowest cost counts, if it is above the usual ones.
    Frequent timers add to all of them, so repetitions subtract an idle period of the same length.
    """

    async def attempt(use):
        await before_each()
        return await meter.cost_of(use())

    async def attempt_without_timers(use):
        began_s = time.monotonic()
        cost = await attempt(use)
        return cost - await attempt(partial(asyncio.sleep, time.monotonic() - began_s))

    usual_count, large_count = counts
    usual, found = {}, {}
    await add(range(usual_count))
    for name, use in uses.items():
        await use()
        usual[name] = await attempt(use) | await attempt(use)
    await add(range(usual_count, large_count))
    for name, use in uses.items():
        large = await attempt(use)
        for _ in range(REPETITIONS_MAX):
            if growth(usual[name], large, large_count - usual_count):
                large &= await attempt_without_timers(use)
        if grown := growth(usual[name], large, large_count - usual_count):
            found[name] = grown
    return found
