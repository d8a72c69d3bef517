"""A dynamic member keeps one call open at its coordinator, if that knows the call."""

import pytest

from ottla.coordinator.requests import ConnectionClosed, ConnectionOpened, ConsumerHeartbeat
from ottla.model.errors import UnsupportedVersionError
from tests.client.consumer.test_consumer import WEB_0, fill
from tests.client.consumer.test_groups import member, reads
from tests.support.polling import until


def tracked(cluster, kind):
    return [each for each in cluster.groups.tracked if isinstance(each, kind)]


async def test_member_leaves_before_its_call_ends(cluster):
    seen_at_leave = []

    def took(request):
        if isinstance(request, ConsumerHeartbeat) and request.member_epoch < 0:
            seen_at_leave.append(tracked(cluster, ConnectionClosed))

    cluster.groups.took = took
    async with member(cluster, "web"):
        await until(lambda: cluster.groups.tracked)

    await until(lambda: tracked(cluster, ConnectionClosed))
    assert seen_at_leave == [[]]


async def test_static_member_makes_no_call(cluster):
    async with member(cluster, "web", group_instance_id="a") as consumer:
        await reads(consumer, {WEB_0})

    assert not cluster.groups.tracked


@pytest.mark.extended
async def test_member_calls_the_next_coordinator(trio):
    async with member(trio, "web"):
        await until(lambda: trio.groups.tracked)

        trio.groups.move(to=2)

        await until(lambda: len(tracked(trio, ConnectionOpened)) == 2)


async def test_member_that_rejoins_calls_with_its_new_id(cluster):
    async with member(cluster, "web"):
        await until(lambda: cluster.groups.tracked)

        cluster.groups.expire_members()

        await until(lambda: len({each.member_id for each in cluster.groups.tracked}) == 2)


async def test_member_reads_from_a_broker_without_the_call(cluster):
    cluster.groups.tracking_error = UnsupportedVersionError("no such method")
    await fill(cluster, 1)
    async with member(cluster, "web") as consumer:
        await until(lambda: cluster.groups.tracked)

        assert (await consumer.getone()).offset == 0
