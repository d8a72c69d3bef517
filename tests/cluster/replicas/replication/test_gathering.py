"""Appends share a message while the follower is busy with the last one, and only so long."""

import asyncio

from ottla.cluster.replicas.replication.send_queue import GATHER_MS_MAX
from tests.cluster.replicas.replication.following import turns
from tests.support.batches import batch

FIRST = batch(b"first")


async def sent_one(leading):
    follower = leading.follower()
    follower.begin(0)
    follower.say(credit_bytes=8 << 20)
    await follower.heard(lambda: follower.entries)
    leading.begin(("orders", 0, FIRST), acks=1)
    await follower.has(1)
    return follower


async def test_follower_that_does_not_acknowledge_is_sent_more_after_a_moment(leading):
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    follower = await sent_one(leading)

    leading.begin(("orders", 0, batch()), acks=1)
    await follower.has(2)

    assert loop.time() - began_s >= (GATHER_MS_MAX - 1) / 1000


async def test_follower_that_has_acknowledged_is_sent_the_next_append_at_once(leading):
    follower = await sent_one(leading)
    follower.acknowledge(1)

    leading.begin(("orders", 0, batch()), acks=1)
    await turns()

    assert len([each for each in follower.entries if each.records]) == 2


async def test_acknowledgement_releases_the_append_that_waits_for_it(leading):
    follower = await sent_one(leading)
    leading.begin(("orders", 0, batch()), acks=1)
    await turns()

    follower.acknowledge(1)
    await turns()

    assert follower.end_offset() == 2
