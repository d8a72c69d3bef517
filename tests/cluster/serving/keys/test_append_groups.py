"""Concurrent appends share their steps, and end as they would alone."""

import asyncio

import pytest

from ottla.cluster.serving.keys.append_groups import MEMBERS_MAX
from ottla.model.errors import ConflictError, MessageTooLargeError, RequestTimedOutError
from ottla.model.keys import ABSENT
from tests.cluster.serving.keys.leading import KeyPair, request, started
from tests.cluster.world import OTHER, until


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


async def busy(pair, **configs):
    """Return the leader, at which another call is in progress."""
    node = await pair.open(**configs)
    waiting = await started(node.wait({b"never": ABSENT}))
    waiting.add_done_callback(lambda done: done.cancelled() or done.exception())
    return node


async def outcomes(*appends):
    found = await asyncio.gather(*appends, return_exceptions=True)
    return [type(each) if isinstance(each, Exception) else each for each in found]


@pytest.mark.extended
@pytest.mark.parametrize("configs", [{}, {"compression_type": "zstd"}])
async def test_each_append_of_several_groups_gets_the_offsets_of_its_own_records(pair, configs):
    node = await busy(pair, **configs)
    keys = [b"%d" % each for each in range(2 * MEMBERS_MAX + 1)]
    sent = [request((key, b"first"), (key, bytes(500) + key)) for key in keys]

    results = await outcomes(*map(node.append, sent, [{key: ABSENT} for key in keys], strict=False))

    for key, (offset, _) in zip(keys, results, strict=True):
        assert await node.get(key) == (offset + 1, bytes(500) + key)


async def test_a_condition_sees_what_an_earlier_append_of_its_group_writes(pair):
    node = await busy(pair)
    key = bytes(100)  # which a scan replaces with a digest

    assert await outcomes(
        node.append(request((b"a", b"1"), (key, b"1")), {}),
        node.put(key, b"2", ABSENT),
        node.put(b"a", b"3", 0),
    ) == [(0, False), ConflictError, 2]


async def test_two_attempts_in_one_group_are_appended_once(pair):
    node, sent = await busy(pair), request((b"a", b"1"))

    assert await outcomes(node.append(sent, {}), node.append(sent, {})) == [(0, False), (0, True)]
    assert await outcomes(node.append(sent, {}), node.put(b"b", b"")) == [(0, True), 1]


async def test_a_rejected_append_does_not_fail_the_others(pair):
    node = await busy(pair, max_message_bytes="200")

    assert await outcomes(node.put(b"a", bytes(300)), node.put(b"b", b"")) == [
        MessageTooLargeError,
        0,
    ]


async def test_a_key_in_an_open_transaction_delays_the_others_only_briefly(pair):
    node = await busy(pair)
    node.write(b"a", b"1", transaction=7)
    blocked = asyncio.ensure_future(node.put(b"a", b"2", ABSENT))

    assert await outcomes(node.put(b"b", b"3", ABSENT)) == [1]
    node.end(7, aborted=True)
    assert await blocked == 3


@pytest.mark.extended
async def test_the_outcome_of_each_append_is_unknown_if_the_leadership_ends_before_the_commit(pair):
    node = await busy(pair)
    pair.pipe.delivers.clear()
    appends = await started(outcomes(node.put(b"a", b"1", ABSENT), node.put(b"b", b"2", ABSENT)))
    await until(lambda: pair.one.log_end("orders") == 2)
    await pair.change(leader=OTHER)

    assert await appends == [RequestTimedOutError, RequestTimedOutError]
