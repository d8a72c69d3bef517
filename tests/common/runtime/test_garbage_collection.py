"""A collection visits few objects, however many there are, and garbage does not accumulate."""

import asyncio
import gc
import subprocess
import sys
from contextlib import suppress

import pytest

from ottla.common.runtime.garbage_collection import (
    OLD_OBJECTS_MAX,
    REQUEST_GARBAGE_BYTES,
    RequestGarbage,
    collect_after_growth,
    has_three_generations,
)
from tests.support.virtual_time import in_virtual_time

pytestmark = pytest.mark.skipif(
    (3, 14) <= sys.version_info < (3, 14, 5) or "t" in sys.abiflags,
    reason="this Python's collector does not have three generations",
)

BEGIN = """
import gc, sys
from ottla.common.runtime.garbage_collection import PATIENCE_CHECKS, FullCollections
from ottla.common.runtime.garbage_collection import freeze_survivors

class Cycle:
    __slots__ = ("itself",)

    def __init__(self):
        self.itself = self

def cycles(count):
    return [Cycle() for _ in range(count)]

def count_visited(phase, info):
    if phase == "start" and info["generation"] == 2:
        visited.append(len(gc.get_objects()))

visited = []
gc.collect()
freeze_survivors()
gc.collect()
full = FullCollections(lambda: False)
gc.callbacks.append(count_visited)

def check(times):
    for _ in range(times):
        full.collect_if_due()
"""

# The young generations hold about 24,000 objects, and a collection may start one cycle late.
VISITED_MAX = OLD_OBJECTS_MAX + 50_000


def printed(program):
    return float(subprocess.check_output([sys.executable, "-c", BEGIN + program], timeout=50))


class Collector:
    """This Python's collector; subclasses change what others do differently."""

    def __getattr__(self, name):
        return getattr(gc, name)


class WithoutThirdThreshold(Collector):
    def get_threshold(self):
        return *gc.get_threshold()[:2], 0


class WithoutMiddleGeneration(Collector):
    def collect(self, generation):
        return gc.collect(max(generation, 1))


class WithOneGeneration(Collector):
    def get_objects(self, generation):
        return gc.get_objects()


class WithTwoThresholds(Collector):
    def get_threshold(self):
        return gc.get_threshold()[:2]


@pytest.mark.parametrize("kind", [Collector, *Collector.__subclasses__()])
def test_only_a_collector_with_three_generations_passes_the_trial(kind):
    thresholds = gc.get_threshold()
    has_passed = has_three_generations(kind())
    gc.set_threshold(*thresholds)

    assert has_passed == (kind is Collector)


def test_collector_that_fails_the_trial_gets_no_hook_and_no_full_collection():
    program = """
import asyncio, gc
from ottla.common.runtime.garbage_collection import collect_after_growth, freeze_survivors

async def grow():
    task = asyncio.ensure_future(collect_after_growth())
    await asyncio.sleep(1)
    kept = [object() for _ in range(100_000)]
    await asyncio.sleep(3600)
    task.cancel()

gc.callbacks.append(lambda phase, info: gc.freeze())  # no survivor reaches the next generation
freeze_survivors()
full_collections = gc.get_stats()[2]["collections"]
gc.disable()
in_virtual_time(grow)()
print(len(gc.callbacks), gc.get_stats()[2]["collections"] - full_collections)
"""
    command = [
        sys.executable,
        "-c",
        "from tests.support.virtual_time import in_virtual_time" + program,
    ]

    assert subprocess.check_output(command, timeout=50).split() == [b"1", b"0"]


@pytest.mark.extended
def test_new_replicas_and_large_requests_cause_no_long_collection():
    program = """
replicas = cycles(300_000)
for _ in range(10):
    request = [[] for _ in range(30_000)]
    check(1)
print(max(visited))
"""
    assert printed(program) < VISITED_MAX


@pytest.mark.extended
def test_collections_are_short_again_after_a_full_one():
    program = """
groups = cycles(600_000)
check(PATIENCE_CHECKS)
assert max(visited) > 600_000
visited.clear()
replicas = cycles(200_000)
print(max(visited))
"""
    assert printed(program) < VISITED_MAX


@pytest.mark.parametrize(
    ("used_bytes", "found", "expected"),
    [(10**9, 0, 1), (10**9, 30, 10), (0, 0, 10)],
    ids=["no garbage", "garbage", "memory is unknown"],
)
def test_large_requests_cause_collections_while_they_may_leave_garbage(used_bytes, found, expected):
    collections = []
    garbage = RequestGarbage(lambda: used_bytes, lambda: collections.append(1) or found)

    for _ in range(40):
        garbage.count(REQUEST_GARBAGE_BYTES // 4)

    assert len(collections) == expected


@pytest.mark.extended
def test_wave_that_passes_causes_no_full_collection():
    program = """
for _ in range(3):
    wave = [object() for _ in range(5 * sys.getallocatedblocks())]
    check(PATIENCE_CHECKS - 1)
    del wave
    check(1)
print(len(visited))
"""
    assert printed(program) == 0


def test_a_little_frozen_garbage_is_freed_by_one_late_collection():
    program = """
before = sys.getallocatedblocks()
topics = cycles(before // 30)
gc.freeze()
del topics
collected_at = []
for number in range(1, 100):
    visited.clear()
    check(1)
    collected_at += [number] * bool(visited)
assert collected_at == [PATIENCE_CHECKS], collected_at
print(sys.getallocatedblocks() / before)
"""
    assert printed(program) < 1.01


@pytest.mark.extended
def test_frozen_garbage_does_not_accumulate_while_memory_is_short():
    program = """
groups = cycles(200_000)
full = FullCollections(lambda: True)
before, most = sys.getallocatedblocks(), 0
for _ in range(25):
    connections = cycles(30_000)
    most = max(most, sys.getallocatedblocks())
    check(1)
print(most / before)
"""
    assert printed(program) < 2  # without full collections, over 3


@in_virtual_time
async def test_freed_memory_is_returned_once_per_minute():
    loop, returned_s = asyncio.get_running_loop(), []
    began_s = loop.time()

    with suppress(TimeoutError):
        async with asyncio.timeout(150):
            await collect_after_growth(lambda: returned_s.append(loop.time() - began_s))

    assert returned_s == pytest.approx([60, 120])


@pytest.mark.extended
def test_other_threads_may_finish_their_tuples_at_any_step_of_a_collection():
    """Python cannot resize a tuple to which a list of all objects refers."""
    program = """
import threading
from concurrent.futures import ThreadPoolExecutor

def items(may_finish):
    has_begun.release()
    may_finish.wait()
    yield 1

def switch_threads(*_):
    if waiting:
        may_finish, built = waiting.pop()
        may_finish.set()
        built.exception()

gc.callbacks.remove(count_visited)
has_begun, events = threading.Semaphore(0), [threading.Event() for _ in range(30)]
pool = ThreadPoolExecutor(len(events))
tuples = [pool.submit(tuple, items(each)) for each in events]
for _ in events:
    has_begun.acquire()
waiting = list(zip(events, tuples))
sys.setprofile(switch_threads)
gc.collect(1)
sys.setprofile(None)
assert waiting
while waiting:
    switch_threads()
print(sum(each.exception() is not None for each in tuples))
"""
    assert printed(program) == 0
