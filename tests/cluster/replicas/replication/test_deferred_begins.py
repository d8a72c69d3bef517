"""A leader that lags behind the metadata defers a follower's requests, for a bounded time."""

import asyncio

import pytest

from ottla.cluster.replicas.replication.follower_stream import (
    DEFERRED_MS,
    FollowerStream,
)
from ottla.cluster.replicas.replication.throttle import ByteRate
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import InvalidRequestError, UnknownTopicIdError
from ottla.model.limits import LOGS_PER_DIRECTORY_MAX
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import FollowPartition, FollowRequest, FollowResponse
from simulation.loop import let_pass, now_ms, run_in_virtual_time
from tests.cluster.replicas.replication.calls import End
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import OTHER


def begin(*handles):
    return FollowRequest(begin=[FollowPartition(handle=n, topic_id=bytes(16)) for n in handles])


def rejections(*steps):
    """Sends each request after its pause; returns when each handle was rejected."""
    rejected_ms = {}

    def find(topic_id, number):
        raise UnknownTopicIdError("the metadata has not arrived")

    def hear(response):
        for entry in FollowResponse.FromString(response).partitions:
            rejected_ms[entry.handle] = now_ms()

    async def say(call):
        for pause_ms, request in steps:
            await let_pass(pause_ms)
            call.arrive(request.SerializeToString())
        await let_pass(10 * DEFERRED_MS)
        call.arrive(None)

    async def serve():
        stream = FollowerStream(
            IsrMember(OTHER, 1),
            call := End(hear),
            find=find,
            is_ahead=lambda *_: True,
            clock=SystemClock(),
            readers=None,
            catch_up_rate=ByteRate(),
            rounds=Rounds(instruments=None),
        )
        await asyncio.gather(stream.run(FollowRequest()), say(call))

    run_in_virtual_time(serve())
    return rejected_ms


def test_each_request_is_rejected_after_its_own_wait():
    rejected_ms = rejections((0, begin(1)), (125, begin(2)), (125, begin(3)))

    assert rejected_ms == {1: DEFERRED_MS, 2: DEFERRED_MS + 125, 3: DEFERRED_MS + 250}


def test_request_that_the_follower_ended_is_not_answered():
    assert rejections((0, begin(1, 2)), (125, FollowRequest(end=[1]))) == {2: DEFERRED_MS}


@pytest.mark.extended
def test_number_of_deferred_requests_is_bounded():
    with pytest.raises(InvalidRequestError, match="more partitions"):
        rejections((0, begin(*range(LOGS_PER_DIRECTORY_MAX + 1))))


async def test_heartbeat_for_many_partitions_does_not_delay_the_next_message(leading):
    count = 100
    await leading.delete_topic("orders")
    await leading.put_orders(partitions=count)
    follower = leading.follower()
    follower.begin(*range(count))

    follower.say(alive=True)
    follower.say(credit_bytes=-1)
    await turns()

    assert follower.call.done()
    assert isinstance(follower.call.exception(), InvalidRequestError)
