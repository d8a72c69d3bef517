"""A session follows changes of its partitions at once, and checks what it acknowledges."""

import asyncio

import pytest

from ottla.cluster.api.share import AcquireLimits, PartitionToAcknowledge, PartitionToShare
from ottla.model.errors import (
    InvalidRecordStateError,
    InvalidRequestError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType, Reclaim
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.sharing import JOBS
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import (
    SECOND,
    WAITS,
    fetching,
    in_timed_world,
    ms_until,
    outcome,
    rest,
    taken,
)

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
REFUSAL = PolicyViolationError("no")


def acknowledging(member, *ranges):
    return member.session.acknowledge([PartitionToAcknowledge(JOBS, ranges)])


# --- Partitions ---


@in_timed_world
async def test_unknown_partition_does_not_keep_later_ones_from_being_added(world):
    await world.send(jobs(1))

    member = await world.join(TopicPartition("jobs", 9), JOBS)

    assert await taken(member) == [(0, 1, 1), UnknownTopicOrPartitionError]


@in_timed_world
async def test_dropped_partition_that_is_added_again_has_no_error_and_lost_no_attempt(world):
    holder = await world.holder(jobs(1))
    holder.session.drop(JOBS, REFUSAL)

    holder.session.update([PartitionToShare(JOBS)])

    assert await outcome(await fetching(holder)) == [(0, 1, 1)]


@in_timed_world
async def test_added_partition_ends_the_wait_of_a_fetch_which_is_reported_in_seconds(world):
    await world.send(jobs(1), 1)
    session, waits_s = (await world.join()).session, []
    limits = AcquireLimits(max_wait_ms=60_000, max_records=1, max_bytes=1)
    fetch = asyncio.create_task(session.acquire(limits, waited=waits_s.append))
    await let_pass(1_500)

    session.update([PartitionToShare(SECOND)])

    assert (await outcome(fetch), sum(waits_s)) == ([(0, 1, 1)], 1.5)


@in_timed_world
async def test_partition_whose_state_is_unread_delivers_and_holds_nothing(world):
    await world.send(jobs(1))
    world.store.is_open.clear()
    fetch = await fetching(member := world.member())

    assert isinstance(await member.acknowledge(0, 1, ACCEPT), InvalidRecordStateError)
    member.session.update((), [JOBS])
    world.store.is_open.set()
    assert (await outcome(fetch), world.store.only.has_started) == (WAITS, False)


@in_timed_world
async def test_closed_session_loads_no_partition_and_reports_no_earlier_error(world):
    member = await world.join()
    member.session.drop(JOBS, REFUSAL)

    member.session.close()
    member.session.update([PartitionToShare(SECOND)])

    assert len(world.delivery.partitions()) == 1
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), InvalidRecordStateError)


@pytest.mark.parametrize(
    ("is_expected_back", "records", "waits"), [(True, 1, True), (True, 0, False), (False, 1, False)]
)
@in_timed_world
async def test_delivery_waits_only_for_a_member_that_is_expected_back_and_held_records(
    world, is_expected_back, records, waits
):
    holder = await world.holder(jobs(1), records=records)

    holder.session.close(is_expected_back=is_expected_back)

    assert (await taken(await world.join(name="other")) == []) is waits


# --- Fetching ---


@in_timed_world
async def test_fetch_for_no_records_waits_its_time(world):
    await world.send(jobs(1))

    fetch = await fetching(await world.join(), 0, wait_ms=100)

    assert await ms_until(fetch) == pytest.approx(100, abs=1)


@in_timed_world
async def test_stopping_broker_delivers_nothing(world):
    await world.send(jobs(1))
    member = await world.join()

    world.gate.close()

    assert await outcome(await fetching(member)) == []


@in_timed_world
async def test_member_that_arrives_during_a_read_waits_for_its_turn(world):
    await world.send(jobs(2))
    world.reader.hold(0)
    fetches = await world.fetches(2, records=1)

    world.reader.release()

    assert [await outcome(each) for each in fetches] == [[(0, 1, 1)], [(1, 2, 1)]]
    assert world.reader.places == [(JOBS, 0)]


@in_timed_world
async def test_turn_of_a_cancelled_fetch_passes_on(world):
    holder = await world.holder(jobs(1))
    cancelled, waiting = await world.fetches(2)

    holder.begin(0, 1, RETURN)
    cancelled.cancel()

    assert await outcome(waiting) == [(0, 1, 1)]


@pytest.mark.parametrize("end", ["accepted", "expired", "dropped"])
@in_timed_world
async def test_end_of_a_suspect_lets_its_member_have_that_of_another_partition(world, end):
    await world.configure(share__delivery__count__limit=2, share__record__lock__duration__ms=100)
    await world.send(jobs(1), 1)
    await world.send(jobs(1))
    await taken(crashed := await world.join(JOBS, SECOND))
    crashed.session.close()
    await taken(member := await world.join(JOBS, SECOND))
    fetch = await fetching(member)
    assert await outcome(fetch) == WAITS

    if end == "accepted":
        member.begin(0, 1, ACCEPT)
    elif end == "expired":
        await let_pass(101)
    else:
        member.session.drop(JOBS, REFUSAL)

    assert (await outcome(fetch))[0] == (0, 1, 2)
    assert fetch.result()[0].topic_partition == SECOND


# --- Acknowledging ---


@in_timed_world
async def test_one_invalid_or_forbidden_range_rejects_those_of_its_partition(world):
    await world.configure(share__renew__acknowledge__enable="false")
    holder = await world.holder(jobs(2))

    for second in (Acknowledgement(0, 2, ACCEPT), Acknowledgement(1, 2, RENEW)):
        (result,) = await acknowledging(holder, Acknowledgement(0, 1, ACCEPT), second)
        assert (type(result.error), holder.session.records) == (InvalidRequestError, 2)


@in_timed_world
async def test_confirmation_waits_for_the_store_unless_all_ranges_only_change_locks(world):
    holder = await world.holder(jobs(4))
    world.store.is_open.clear()
    renewed = Acknowledgement(0, 1, RENEW)

    pending = [
        acknowledging(holder, renewed, Acknowledgement(offset, offset + 1, kind))
        for offset, kind in enumerate((RETURN, REJECT), 1)
    ]

    assert [each.done() for each in pending] == [True, False]


@pytest.mark.extended
@in_timed_world
async def test_request_with_any_reclaim_waits_for_the_state(world):
    await world.holder(jobs(2))
    await world.bounce_leader()
    reclaim = Reclaim(world.partition("jobs").topic_id.bytes, 0, 1)
    ranges = Acknowledgement(0, 1, ACCEPT, reclaim=reclaim), Acknowledgement(1, 2, GAP)

    (result,) = await acknowledging(world.member(), *ranges)

    await rest()
    assert (result.error, world.store.only.state().start_offset) == (None, 1)
