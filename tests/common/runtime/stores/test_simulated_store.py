"""The simulated store has the faults of a real one, and calls end at their deadlines."""

import threading

import pytest

from ottla.common.runtime.objects import ObjectDeniedError, StoreUnavailableError
from ottla.common.runtime.threaded_store import ThreadedStore
from simulation.loop import now_ms, run_in_virtual_time
from simulation.machines.store import SimulatedStore, StoreFaults
from simulation.world import World


def test_a_write_whose_response_is_lost_has_happened():
    store = SimulatedStore()
    store.faults = StoreFaults(loses_response=1)
    with pytest.raises(StoreUnavailableError):
        store.put("a", b"1")
    assert store.objects == {"a": b"1"}


def test_single_objects_can_be_lost_damaged_and_denied():
    store = SimulatedStore()
    for name in "abcd":
        store.put(name, b"123")
    store.lose("a")
    store.damage("b")
    store.deny("c")
    assert store.children() == ["b", "c", "d"]
    assert (store.get("b"), store.get("d")) == (b"1\xcd3", b"123")
    with pytest.raises(ObjectDeniedError):
        store.get("c")


def test_a_late_write_happens_after_its_failure():
    world = World(0)
    store = SimulatedStore.of(world)
    store.faults = StoreFaults(completes_late=1)
    with pytest.raises(StoreUnavailableError):
        store.put("a", b"1")
    assert (store.objects, store.late_writes) == ({}, 1)
    world.run_until(10_000)
    assert (store.objects, store.late_writes) == ({"a": b"1"}, 0)


def test_a_hanging_call_ends_at_its_deadline():
    async def scenario():
        store = SimulatedStore()
        store.faults = StoreFaults(hangs=1)
        with pytest.raises(StoreUnavailableError, match="did not respond within 3 s"):
            await store.client().get("a", timeout_ms=3_000)
        return now_ms()

    assert run_in_virtual_time(scenario()) == 3_000


async def test_a_blocked_thread_delays_neither_its_deadline_nor_other_calls():
    simulated, released = SimulatedStore(), threading.Event()
    simulated.before_call = lambda kind, _name: kind == "get" and released.wait()
    store = ThreadedStore(simulated)
    with pytest.raises(StoreUnavailableError, match="did not respond"):
        await store.get("a", timeout_ms=10)
    assert await store.create("b", b"1")
    released.set()
    store.close()
