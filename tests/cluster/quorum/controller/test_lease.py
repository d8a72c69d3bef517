"""A broker without contact to the controller for its session does not answer for groups."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.coordination.coordinator.shard import GRACE_MS, STOOD_STILL_MS
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.cluster.quorum.controller.lease import ENDED_SESSION_MS, INTERRUPTION_MAX_MS, Lease
from ottla.coordinator.requests import ConsumerHeartbeat, ConsumerJoin
from ottla.model.errors import CoordinatorNotAvailableError
from ottla.model.ids import ControllerEpoch, MetadataOffset
from ottla.model.image import ClusterImage
from ottla.model.topic_names import CONSUMER_OFFSETS
from simulation.loop import let_pass
from tests.cluster.coordination.coordinator.group_world import GroupWorld
from tests.cluster.quorum.controller.controllers import Cluster, eventually, with_cluster
from tests.cluster.world import ME, UPTIME_MS, ManualClock, until

SESSION_MS = 1_000


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock()


@pytest.fixture
def metadata() -> MetadataCache:
    return MetadataCache(ClusterImage(cluster_id=""))


@pytest.fixture
def lease(clock: ManualClock, metadata: MetadataCache) -> Lease:
    return Lease(clock, metadata, duration_ms=SESSION_MS)


def answer(*, fenced: bool = False, offset: int = 0) -> SessionAnswer:
    return SessionAnswer(ControllerEpoch(1), MetadataOffset(offset), fenced)


def test_it_is_interrupted_only_for_a_while_after_it_was_lost(lease, clock):
    lease.renew(lease.now_ms(), answer())
    seen = []
    for passed_ms in (SESSION_MS - 1, 1, INTERRUPTION_MAX_MS - 1, 1):
        clock.passed_ms += passed_ms
        seen.append(lease.is_interrupted)
    assert seen == [False, True, True, False]


async def test_wait_during_an_interruption_ends_with_the_next_answer(lease, clock):
    lease.renew(lease.now_ms(), answer())
    clock.passed_ms += SESSION_MS
    waiting = asyncio.ensure_future(lease.wait_renewed())
    await asyncio.sleep(0)
    assert not waiting.done()
    lease.renew(lease.now_ms(), answer())
    await asyncio.wait_for(waiting, INTERRUPTION_MAX_MS / 2_000)


def test_it_is_not_held_before_an_answer(lease: Lease) -> None:
    assert not lease.is_held


def test_it_lasts_as_long_as_a_session_from_when_the_heartbeat_was_sent(
    lease: Lease, clock: ManualClock
) -> None:
    sent_ms = lease.now_ms()
    clock.passed_ms = 400
    lease.renew(sent_ms, answer())
    clock.passed_ms = 999
    assert lease.is_held
    clock.passed_ms = 1_000
    assert not lease.is_held


def test_an_answer_that_comes_late_does_not_shorten_it(lease: Lease, clock: ManualClock) -> None:
    lease.renew(UPTIME_MS + 500, answer())
    lease.renew(UPTIME_MS, answer())
    clock.passed_ms = 1_499
    assert lease.is_held


def test_a_broker_that_was_fenced_first_notices_who_leads_now(
    lease: Lease, metadata: MetadataCache
) -> None:
    lease.renew(UPTIME_MS, answer(fenced=True, offset=7))
    assert not lease.is_held
    metadata.publish(ClusterImage(cluster_id="", metadata_offset=MetadataOffset(7)))
    assert lease.is_held


def test_it_is_given_up_soon_after_the_session_has_ended(lease: Lease, clock: ManualClock) -> None:
    lease.renew(UPTIME_MS, answer())
    lease.session_ended()
    clock.passed_ms = ENDED_SESSION_MS
    assert not lease.is_held
    lease.renew(clock.now_ms(), answer())
    assert lease.is_held


def test_it_expires_before_the_broker_is_fenced_even_if_responses_are_slow() -> None:
    """The lease counts from when a heartbeat was sent, not from when its response arrived."""

    async def scenario(cluster: Cluster) -> None:
        await cluster.start(leader=0)
        cluster.network.response_delay_ms = 1_000
        await let_pass(5_000)
        assert cluster[1].lease.is_held

        cluster[1].freeze()
        await eventually(lambda: 1 in cluster[0].fenced, step_ms=10)

        assert not cluster[1].lease.is_held

    with_cluster(scenario)


def test_broker_gives_it_up_soon_after_its_connection_to_the_controller_broke() -> None:
    async def scenario(cluster: Cluster) -> None:
        await cluster.start(leader=0)
        await let_pass(1_000)
        assert cluster[1].lease.is_held

        cluster.kill(0)
        await let_pass(ENDED_SESSION_MS + 10)

        assert not cluster[1].lease.is_held

    with_cluster(scenario)


@pytest.fixture
async def groups() -> AsyncIterator[GroupWorld]:
    world = GroupWorld()
    await world.start()
    await world.create_offsets_topic()
    await world.led()
    yield world
    await world.stop()


async def test_no_client_gets_an_offset_that_may_be_old(groups: GroupWorld) -> None:
    await groups.commit(7)
    groups.lease.is_held = False
    with pytest.raises(CoordinatorNotAvailableError):
        await groups.committed()
    groups.lease.is_held = True
    assert await groups.committed() == 7


async def test_a_commit_goes_on_for_it_says_itself_whether_it_was_in_time(
    groups: GroupWorld,
) -> None:
    groups.lease.is_held = False
    await groups.commit(7)
    groups.lease.is_held = True
    assert await groups.committed() == 7


async def test_no_member_learns_that_it_still_is_one(groups: GroupWorld) -> None:
    groups.lease.is_held = False
    heartbeat = ConsumerHeartbeat(
        group_id="group", member_id="one", member_epoch=1, client_id="", client_host=""
    )
    with pytest.raises(CoordinatorNotAvailableError):
        await groups.groups.submit(heartbeat)


def heartbeat_in(epoch):
    return ConsumerHeartbeat(
        group_id="group", member_id="one", member_epoch=epoch, client_id="", client_host=""
    )


@pytest.mark.parametrize("epoch", [ConsumerJoin.LEAVE, ConsumerJoin.LEAVE_FOR_A_WHILE])
async def test_member_can_leave_without_the_lease(groups, epoch):
    groups.lease.is_held = False
    assert await groups.groups.submit(heartbeat_in(epoch))


async def test_heartbeat_waits_through_an_election(groups):
    groups.lease.interrupt()
    assert await groups.groups.coordinator_of("group") == ME
    beating = asyncio.ensure_future(groups.groups.submit(heartbeat_in(ConsumerJoin.JOIN)))
    await groups.commit(7)
    assert not beating.done()
    groups.lease.renew()
    assert await beating


async def test_no_client_is_sent_to_a_coordinator_that_may_have_been_replaced(
    groups: GroupWorld,
) -> None:
    assert await groups.groups.coordinator_of("group") == ME
    groups.lease.is_held = False
    with pytest.raises(CoordinatorNotAvailableError):
        await groups.groups.coordinator_of("group")


@pytest.mark.extended
async def test_sessions_do_not_end_while_no_request_was_answered(groups: GroupWorld) -> None:
    await groups.commit(7)
    first = groups.machine
    groups.lease.is_held = False
    first.expires_at_ms = groups.clock.wall_ms()
    (await groups.led()).tick()
    assert "tick" not in first.calls
    groups.lease.is_held = True
    await until(lambda: len(groups.machines) == 2)
    await groups.led()
    assert await groups.committed() == 7


async def test_a_broker_that_stood_still_reads_requests_before_it_ends_sessions(
    groups: GroupWorld,
) -> None:
    await groups.commit(7)
    machine = groups.machine
    machine.expires_at_ms = groups.clock.wall_ms() + 1
    await groups.committed()
    # Before the timer rings, it is much later.
    groups.clock.passed_ms += STOOD_STILL_MS + 100
    rung = machine.calls.count("FetchOffsets")
    await asyncio.sleep(0.05)
    assert "tick" not in machine.calls
    await groups.committed()
    assert machine.calls.count("FetchOffsets") == rung + 1
    groups.clock.passed_ms += GRACE_MS
    (await groups.led()).tick()
    assert machine.calls[-1] == "tick"


async def test_the_topic_of_groups_is_still_made_without_a_lease() -> None:
    world = GroupWorld()
    await world.start()
    world.lease.is_held = False
    with pytest.raises(CoordinatorNotAvailableError):
        await world.groups.coordinator_of("group")
    assert CONSUMER_OFFSETS in world.metadata.image.topics
    await world.stop()
