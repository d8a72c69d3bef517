"""A leader proposes a follower as indexing until its key index has caught up, within a limit."""

import pytest

from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from tests.cluster.serving.keys.leading import LAG_OFFSETS, KeyPair, request
from tests.cluster.world import ME, OTHER, until


@pytest.fixture
async def pair():
    pair = KeyPair()
    await pair.open(min_insync_replicas="1")
    yield pair
    await pair.stop()


async def next_proposal(pair):
    """Return its members and those that are indexing, after committing it."""
    proposals = []
    pair.one.propose_isr = lambda _, effect: proposals.append(effect)
    await until(lambda: proposals)
    isr = tuple(member.broker_id for member in proposals[0].members)
    await pair.change(leader=ME, in_sync_replicas=isr, indexing_replicas=(*proposals[0].indexing,))
    return isr, proposals[0].indexing


async def rejoin(pair):
    await pair.two.disconnect()
    await pair.change(in_sync_replicas=(ME,))
    await pair.first.put(b"a", b"1")
    pair.two.connected.set()
    return await next_proposal(pair)


@pytest.mark.extended
async def test_a_follower_joins_at_once_and_is_indexing_until_it_has_indexed_its_log(pair):
    assert await rejoin(pair) == ((ME, OTHER), {OTHER})
    await pair.second.indexes.of(pair.second.partition).reach(1)
    assert await next_proposal(pair) == ((ME, OTHER), set())


async def test_an_index_that_does_not_catch_up_is_awaited_for_a_limited_time(pair):
    await rejoin(pair)
    following = pair.second.partition.following
    assert pair.second.indexes.is_behind(following)
    pair.two.clock.passed_ms += KeyIndexSizes().behind_max_ms
    assert not pair.second.indexes.is_behind(following)


async def test_a_follower_in_sync_is_indexing_only_if_it_lags_by_more_than_a_burst(pair):
    following = pair.second.partition.following
    for count, is_behind in (2 * LAG_OFFSETS, False), (1, True):
        await pair.first.append(request(*[(b"a", b"")] * count), {})
        following.settle()
        assert pair.second.indexes.is_behind(following) is is_behind


async def test_asking_whether_an_index_is_behind_does_not_make_a_transaction_stable(pair):
    node, partition = pair.first, pair.first.partition
    node.write(b"a", b"1", transaction=7)
    await node.put(b"b", b"2")
    await pair.two.disconnect()
    node.end(7)

    node.indexes.of(partition).check_is_behind(is_in_sync=True)

    assert partition.log.last_stable_offset(partition.high_watermark) == 0
