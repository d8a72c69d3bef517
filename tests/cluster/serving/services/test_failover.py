"""A client that asks for metadata when a leader dies is named the next one."""

import asyncio
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.services.failover import NOTICING_BURST, STILL_LISTED_MS, Failover
from ottla.model.image import ClusterImage, TopicImage
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import ME, OTHER, ManualClock, broker, partition, until


def image(leader, *, fenced=False, isr=None):
    part = partition((ME, OTHER), leader=leader, isr=isr)
    topic = TopicImage(topic_id=UUID(int=1), name="web", partitions=(part,), configs={})
    brokers = {ME: broker(ME), OTHER: broker(OTHER, fenced=fenced)}
    return ClusterImage(cluster_id="c", brokers=brokers, topics={"web": topic})


class Follower:
    def __init__(self, first):
        self.metadata = MetadataCache(first)
        self.clock = ManualClock()
        self.lost_ago_s = 0
        self.was_asked = False
        self.failover = Failover(
            self.metadata, broker_id=ME, lost_leaders=self._lost, wall_ms=self.clock.wall_ms
        )

    def _lost(self):
        self.was_asked = True
        return {OTHER: asyncio.get_running_loop().time() - self.lost_ago_s}

    async def ask(self):
        asking = asyncio.create_task(self.failover.wait_for_elections(["web", "unknown"]))
        await until(lambda: self.was_asked or asking.done())
        await turns()
        return asking


async def test_answer_waits_for_the_election():
    follower = Follower(image(OTHER))
    asking = await follower.ask()
    assert not asking.done()

    follower.metadata.publish(image(ME))
    await turns()

    assert asking.done()


async def test_answer_comes_though_the_leader_is_not_replaced():
    follower = Follower(image(OTHER))
    follower.lost_ago_s = 0.7

    await asyncio.wait_for(await follower.ask(), 30)


async def test_link_that_broke_long_ago_holds_nobody_up():
    follower = Follower(image(OTHER))
    follower.lost_ago_s = 1

    assert (await follower.ask()).done()


@pytest.mark.parametrize("first", [image(ME), image(OTHER, isr=[OTHER])])
async def test_nothing_is_waited_for_where_no_election_can_come(first):
    follower = Follower(first)

    assert (await follower.ask()).done()


async def is_answered_at_once(follower):
    asking = asyncio.create_task(follower.failover.wait_for_elections(["web"]))
    for _ in range(3):
        await asyncio.sleep(0)
    is_done = asking.done()
    await asking
    return is_done


async def test_request_just_after_another_still_waits_for_news_of_the_leader():
    follower = Follower(image(OTHER))
    follower.lost_ago_s = 1

    assert [await is_answered_at_once(follower) for _ in range(3)] == [False] * 3


@pytest.mark.extended
async def test_client_that_asks_all_the_time_is_mostly_answered_at_once():
    follower = Follower(image(OTHER))
    follower.lost_ago_s = 1

    at_once = [await is_answered_at_once(follower) for _ in range(25 * NOTICING_BURST)]

    assert sum(at_once) > len(at_once) / 2


def test_fenced_broker_is_listed_for_a_moment_whatever_else_changes():
    follower = Follower(image(OTHER))
    listed = []
    for passed_ms in (0, STILL_LISTED_MS - 1, 1):
        follower.clock.passed_ms += passed_ms
        follower.metadata.publish(image(ME, fenced=True))
        listed.append([each.broker_id for each in follower.failover.just_fenced()])

    assert listed == [[OTHER], [OTHER], []]


def test_broker_that_serves_again_is_not_listed_twice():
    follower = Follower(image(OTHER))
    follower.metadata.publish(image(ME, fenced=True))

    follower.metadata.publish(image(ME))

    assert follower.failover.just_fenced() == []
