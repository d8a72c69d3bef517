"""Every kind of object store keeps the contract of ottla.common.runtime.objects.

tests/checks/buckets runs the same tests against real servers.
"""

import asyncio
import random
import time

import pytest

from ottla.common.runtime.objects import ObjectMissingError
from ottla.common.runtime.stores import open_store
from simulation.machines.store import SimulatedStore


@pytest.fixture(params=["directory", "simulated", "s3", "gs"])
def store(request, tmp_path):
    if request.param == "simulated":
        simulated = SimulatedStore()
        simulated.now_ms = int(time.time() * 1000) - simulated.wall_ms()
        opened = simulated.client()
    elif request.param == "directory":
        opened = open_store(tmp_path / "new" / "store")
    else:
        opened = open_store(request.getfixturevalue("bucket").url("a/b", scheme=request.param))
    yield opened
    opened.close()


async def names(store, directory=""):
    return [each.name for each in await store.list(directory)]


@pytest.mark.extended
@pytest.mark.parametrize("size", [0, 1, 15 << 20])
async def test_get_returns_what_was_put(store, size):
    content = random.Random(size).randbytes(size)
    await store.put("a/b.log", content)
    assert bytes(await store.get("a/b.log")) == content


async def test_pieces_are_joined(store):
    await store.put("pieces", [b"a", memoryview(b"-bc-")[1:3], bytearray(b"d")])
    await store.put("none", [])
    assert (await store.get("pieces"), await store.get("none")) == (b"abcd", b"")


async def test_put_replaces_an_object(store):
    await store.put("a", b"the first")
    await store.put("a", b"second")
    assert await store.get("a") == b"second"


async def test_get_of_a_missing_object_names_it(store):
    with pytest.raises(ObjectMissingError, match=r"a/b\.log is missing"):
        await store.get("a/b.log")


async def test_create_keeps_an_existing_object(store):
    assert await store.create("a/b", b"first")
    assert not await store.create("a/b", b"second")
    assert await store.get("a/b") == b"first"
    assert await names(store) == ["a/b"]


async def test_one_of_concurrent_creates_succeeds(store):
    # SeaweedFS may admit one writer per round of a growing backoff: four take 7 s, eight 26 s.
    created = await asyncio.gather(*(store.create("a", bytes([n])) for n in range(4)))
    assert created.count(True) == 1
    assert await store.get("a") == bytes([created.index(True)])


async def test_list_is_recursive_sorted_and_limited_to_its_directory(store):
    for name in ("a/z", "a/b/c", "a/b-c", "ab/c", "a.x"):
        await store.put(name, b"")
    assert await names(store, "a") == ["a/b-c", "a/b/c", "a/z"]
    assert await names(store) == ["a.x", "a/b-c", "a/b/c", "a/z", "ab/c"]
    assert await names(store, "a/z") == await names(store, "absent") == []


async def test_list_has_sizes_and_times(store):
    await store.put("a", b"12345")
    (listed,) = await store.list()
    assert listed.size_bytes == 5
    assert listed.modified_ms == pytest.approx(time.time() * 1000, abs=60_000)


async def test_children_are_one_level(store):
    for name in ("a/b/c", "a/b/d", "a/e", "f"):
        await store.put(name, b"")
    assert await store.children() == ["a/", "f"]
    assert await store.children("a") == ["b/", "e"]
    assert await store.children("absent") == []


async def test_delete_removes_only_the_named_objects_and_ignores_missing_ones(store):
    for name in ("a/b/c", "a/d", "e"):
        await store.put(name, b"")
    await store.delete(["a/b/c", "e", "absent/f"])
    await store.delete([])
    assert await names(store) == ["a/d"]


async def test_a_deleted_name_can_be_created_again(store):
    await store.create("a/b", b"first")
    await store.delete(["a/b"])
    assert await store.create("a/b", b"second")


async def test_an_empty_store_passes_the_check(store):
    await store.check()
    assert await store.list() == []
