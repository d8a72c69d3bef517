"""With ``key.ttl.ms``, every kind of request sees a key expire on time, and permanently."""

import pytest

from ottla.cluster.replicas.partitions.settings import KEY_SWEEP_MIN_MS
from ottla.common.config.brokers.share_settings import KEEP_UNFINISHED
from ottla.model.errors import ConflictError
from ottla.model.keys import ABSENT
from tests.cluster.serving.keys.leading import KeyPair, request, started
from tests.cluster.world import OTHER, until

TTL_MS = 20
STAMPED = {"message_timestamp_type": "LogAppendTime"}


@pytest.fixture
async def pair():
    pair = KeyPair()
    yield pair
    await pair.stop()


@pytest.fixture
async def node(pair):
    node = await pair.open(key_ttl_ms=str(TTL_MS), **STAMPED)
    await node.put(b"a", b"1")
    return node


def pass_ms(node, time_ms):
    node.world.clock.passed_ms += time_ms


async def test_a_key_expires_exactly_at_its_ttl_although_others_are_written(node):
    pass_ms(node, TTL_MS - 1)
    await node.put(b"b", b"2")
    assert await node.get(b"a") == (0, b"1")
    pass_ms(node, 1)
    assert (await node.get(b"a"), await node.get(b"b")) == (None, (1, b"2"))


async def test_a_younger_key_that_was_read_does_not_keep_an_older_one(node):
    pass_ms(node, TTL_MS - 1)
    await node.put(b"b", b"2")
    await node.get(b"b")
    pass_ms(node, 1)
    assert await node.get(b"a") is None


async def test_an_expired_key_satisfies_only_the_condition_absent(node):
    pass_ms(node, TTL_MS)
    with pytest.raises(ConflictError, match="condition") as raised:
        await node.put(b"a", b"2", 0)
    assert raised.value.offset == ABSENT
    assert await node.put(b"a", b"2", ABSENT) == 1


async def test_a_write_renews_a_key_but_not_its_history(node):
    pass_ms(node, TTL_MS - 1)
    await node.put(b"a", b"2", 0)
    pass_ms(node, 1)
    assert await node.get(b"a") == (1, b"2")
    assert await node.history(b"a") == ([1], False)


async def test_a_listing_omits_expired_keys(node):
    pass_ms(node, TTL_MS - 1)
    await node.put(b"b", b"2")
    pass_ms(node, 1)
    assert await node.listed() == [b"b"]


async def test_a_wait_ends_when_its_key_expires_without_any_other_request(node):
    waiting = await started(node.wait({b"a": 0}))
    pass_ms(node, TTL_MS)
    assert await waiting == {b"a": None}


@pytest.mark.parametrize("timestamp_ms", [1, 2**50])
async def test_the_timestamp_of_a_producer_does_not_count(node, timestamp_ms):
    await node.append(request((b"b", b"2"), timestamp_ms=timestamp_ms), {})
    assert await node.get(b"b") == (1, b"2")
    pass_ms(node, TTL_MS)
    assert await node.get(b"b") is None


async def test_a_new_leader_whose_clock_is_behind_does_not_revive_a_key(pair, node):
    pass_ms(node, TTL_MS)
    assert await node.get(b"a") is None
    await pair.change(leader=OTHER)
    assert await pair.second.get(b"a") is None


@pytest.mark.parametrize("doubt", [{"is_confirmed": False}, {"jumped_by_ms": 10**9}])
async def test_no_key_expires_by_a_time_that_peers_have_not_confirmed(node, doubt):
    vars(node.world.clock).update(doubt, wall_set_by_ms=TTL_MS * ("is_confirmed" in doubt))
    assert await node.get(b"a") == (0, b"1")


async def test_reads_delete_no_unfinished_job_of_a_queue(pair, node):
    await pair.put(group_configs={"orders": {KEEP_UNFINISHED: "true"}})
    pass_ms(node, TTL_MS)
    assert await node.get(b"a") == (0, b"1")


@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_expired_records_leave_the_disk_without_any_request(pair, policy):
    node = await pair.open(key_ttl_ms=str(TTL_MS), cleanup_policy=policy, **STAMPED)
    await node.put(b"a", b"1")
    await until(lambda: node.partition.high_watermark == 1)
    await pair.one.maintenance.run_due()
    pass_ms(node, KEY_SWEEP_MIN_MS)
    await pair.one.maintenance.run_due()
    assert node.partition.log.size_bytes == 0
