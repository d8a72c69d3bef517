"""A leader lists each current key once, in bounded pages; a wait may follow a deletion."""

import asyncio

import pytest

from ottla.model.errors import NotLeaderOrFollowerError, PolicyViolationError
from ottla.storage.keys.listing import STEP_ENTRIES
from tests.cluster.serving.keys.leading import KeyPair, request, started
from tests.cluster.world import OTHER

KEYS = sorted(b"key%d" % number for number in range(30))


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


@pytest.fixture
async def node(pair):
    node = await pair.open()
    await node.append(request(*((key, b"1") for key in KEYS)), {})
    return node


@pytest.mark.parametrize("bounds", [{}, {"limit": 1}, {"limit": 7}, {"work_ms": 0}])
async def test_pages_have_each_key_with_a_value_once(node, bounds):
    await node.append(request((KEYS[0], None), (KEYS[1], b"2"), (b"", b"")), {})
    assert await node.listed(**bounds) == [b"", *KEYS[1:]]


@pytest.mark.parametrize("bounds", [{"limit": 1}, {"max_bytes": 1}, {"limit": 1, "work_ms": 0}])
async def test_a_page_ends_at_each_bound(node, bounds):
    keys, end = await node.page(**bounds)
    assert (len(keys), end is None) == (1, False)


async def test_keys_that_exceed_the_memory_of_a_page_are_all_listed(pair):
    node, keys = await pair.open(), [b"%04d" % number * 1_000 for number in range(300)]
    for first in range(0, len(keys), 100):
        await node.append(request(*((key, b"") for key in keys[first : first + 100])), {})
    assert await node.listed(limit=1_000) == keys


async def test_a_key_with_a_long_history_is_listed_by_its_last_record(node):
    for key, last in ((b"kept", b"1"), (b"deleted", None)):
        await node.append(request(*[(key, b"0")] * (STEP_ENTRIES + 1), (key, last)), {})
    assert await node.listed() == [b"kept", *KEYS]


async def test_a_listing_continues_at_a_new_leader_while_all_keys_are_rewritten(pair, node):
    first, end = await node.page(limit=10)
    await node.append(request(*((key, b"2") for key in KEYS)), {})
    await pair.change(leader=OTHER)
    assert sorted([*first, *await pair.second.listed(end)]) == KEYS


async def test_a_deposed_leader_lists_nothing(pair, node):
    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,), to=(pair.two,))
    listing = await started(node.page())
    await pair.put(to=(pair.one,))
    with pytest.raises(NotLeaderOrFollowerError):
        await listing


async def test_a_listing_omits_the_keys_of_an_aborted_transaction(node):
    node.write(b"aborted", b"1", transaction=7)
    listing = await started(node.listed())
    node.end(7, aborted=True)
    assert await listing == KEYS


async def test_a_wait_after_a_deletion_ends_only_with_a_later_record(node):
    deleted = await node.put(KEYS[0], None)
    assert await node.wait({KEYS[0]: deleted - 1}, wait_ms=1) == {KEYS[0]: None}
    assert await node.wait({KEYS[0]: deleted}, wait_ms=1) == {}
    waiting = asyncio.ensure_future(node.wait({KEYS[0]: deleted}))
    await node.put(KEYS[0], None)
    assert await waiting == {KEYS[0]: None}


async def test_a_wait_finds_a_deletion_that_the_index_of_a_table_has_dropped(pair):
    node = await pair.open(cleanup_policy="compact")
    index = node.indexes.of(node.partition)
    for value in (b"1", None):
        await index.reach(await node.put(b"a", value) + 1)
        await index.flush()
    await index.merge()
    await pair.change(leader_epoch=5)  # which empties the tail
    assert await node.wait({b"a": 0}, wait_ms=1) == {b"a": None}
    assert await node.wait({b"a": 1}, wait_ms=1) == {}


async def test_a_leader_gives_no_history_once_its_topic_is_compacted(pair, node):
    await pair.put_orders(key_index="true", cleanup_policy="compact")
    with pytest.raises(PolicyViolationError, match="no history"):
        await node.history(KEYS[0])
