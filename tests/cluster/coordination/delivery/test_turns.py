"""Waiting members are woken in turn, and exactly when their leader may deliver to them."""

import pytest

from ottla.cluster.coordination.delivery.partition import (
    LEADERSHIP_CHECK_INTERVAL_MS,
    RECLAIM_WAIT_MAX_MS,
    WITHOUT_LEASE_MAX_MS,
)
from ottla.model.errors import GroupIdNotFoundError, InvalidRecordStateError
from ottla.model.share_delivery import AcknowledgeType, Reclaim
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.sharing import JOBS
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import (
    SECOND,
    WAITS,
    fetching,
    in_timed_world,
    in_transaction,
    ms_until,
    outcome,
    rest,
    taken,
)
from tests.cluster.world import ME

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType


# --- Shares ---


@pytest.mark.parametrize(
    ("is_strict", "expected"), [(True, [[(0, 1, 1)], [(1, 2, 1)]]), (False, [[(0, 2, 1)], WAITS])]
)
@in_timed_world
async def test_only_strict_fetches_share_records_with_waiting_members(world, is_strict, expected):
    holder = await world.holder(jobs(1), jobs(1))
    fetches = await world.fetches(2, is_strict=is_strict)

    holder.begin(0, 2, RETURN)

    assert [await outcome(each) for each in fetches] == expected


@in_timed_world
async def test_fetch_takes_its_share_of_each_partition(world):
    holder = await world.holder(jobs(4))
    first, second = await world.fetches(2, JOBS, SECOND)
    world.has_lease = False
    holder.begin(0, 4, RETURN)
    await world.send(jobs(4), 1)

    world.has_lease = True
    await world.configure()

    assert await outcome(first) == [(0, 2, 1), (0, 2, 1)]
    assert await outcome(second) == [(2, 4, 1), (2, 4, 1)]


@in_timed_world
async def test_member_that_does_not_fetch_loses_its_place_and_gets_no_share(world):
    await taken(await world.join())
    (fetch,) = await world.fetches(1)

    await world.send(jobs(4))

    assert await outcome(fetch) == [(0, 4, 1)]


@in_timed_world
async def test_second_member_reads_nothing_while_the_first_has_the_turn(world):
    first, second = await world.fetches(2)
    world.reader.hold(0)
    await world.send(jobs(1))

    await world.configure()
    await rest()
    world.reader.release()

    assert [await outcome(each) for each in (first, second)] == [[(0, 1, 1)], WAITS]
    assert world.reader.places == [(JOBS, 0)]


@pytest.mark.parametrize("has_turn", [True, False])
@pytest.mark.parametrize("leaving", ["closes", "removes it"])
@in_timed_world
async def test_member_that_leaves_gives_up_its_turn_or_its_place(world, leaving, has_turn):
    holder = await world.holder(jobs(2), records=1)
    await fetching(member := await world.holder())
    (waiting,) = await world.fetches(1)
    if has_turn:
        holder.begin(0, 1, RETURN)

    if leaving == "closes":
        member.session.close()
    else:
        member.session.update((), [JOBS])
    if not has_turn:
        holder.begin(0, 1, RETURN)

    assert await outcome(waiting) == [(0, 1, 1), (1, 2, 2)][: 1 + (leaving == "closes")]


@in_timed_world
async def test_last_attempt_is_not_starved_by_a_busy_partition(world):
    await world.configure(share__delivery__count__limit=2)
    await world.send(jobs(1), 1)
    await taken(crashed := await world.join(SECOND))
    crashed.session.close()
    member, outcomes = await world.join(JOBS, SECOND), []

    for _ in range(2):
        await world.send(jobs(2))
        outcomes.append(await taken(member))

    assert outcomes == [[(0, 2, 1)], [(0, 1, 2)]]


@in_timed_world
async def test_member_with_a_suspect_is_woken_for_new_records_but_not_for_another_suspect(world):
    await world.configure(share__delivery__count__limit=2)
    (await world.holder(jobs(2))).session.close()
    fetch = await fetching(member := await world.holder())
    assert await outcome(fetch) == WAITS

    await world.send(jobs(1))

    assert await outcome(fetch) == [(2, 3, 1)]
    fetch = await fetching(member)
    member.begin(0, 1, ACCEPT)
    assert await outcome(fetch) == [(1, 2, 2)]


@pytest.mark.parametrize(
    ("isolation", "expected"), [("read_uncommitted", [(0, 1, 1)]), ("read_committed", WAITS)]
)
@in_timed_world
async def test_open_transaction_wakes_a_member_only_if_it_may_read_it(world, isolation, expected):
    await world.configure(share__isolation__level=isolation)
    (fetch,) = await world.fetches(1)

    await world.append_unchecked(in_transaction())

    assert await outcome(fetch) == expected


@in_timed_world
async def test_members_wait_while_the_start_of_their_group_is_looked_up(world):
    await world.configure(share__auto__offset__reset="by_duration:PT1H")
    await world.send(jobs(2))
    world.store.is_open.clear()
    members = [world.member() for _ in range(2)]
    world.readers.hold()
    world.store.is_open.set()
    await rest()
    fetches = [await fetching(each) for each in members]

    world.readers.release()

    assert [await outcome(each) for each in fetches] == [[(0, 1, 1)], [(1, 2, 1)]]


# --- Resets ---


@in_timed_world
async def test_reset_frees_the_slots_of_a_waiting_member_and_skips_deleted_records(world):
    await world.send(jobs(4))
    await world.offsets.delete_records([(JOBS, 1)])
    holder = await world.holder(records=2)
    holder.session.limit_records_held(2)
    fetch = await fetching(holder)

    world.store.reset(0)

    assert (await world.described()).start_offset == 1
    assert await outcome(fetch) == [(1, 3, 1)]


@in_timed_world
async def test_description_begins_after_deleted_records_also_after_a_reset(world):
    await world.send(jobs(3))
    await world.join()
    await world.bounce_leader()
    await world.offsets.delete_records([(JOBS, 1)])
    world.store.delay_ms = 1

    assert (await world.described()).start_offset == 1
    for reset_offset, start_offset in ((0, 1), (2, 2)):
        await let_pass(10)
        world.store.only.reset(next(world.store.epochs), reset_offset, 2)
        assert (await world.described()).start_offset == start_offset


@in_timed_world
async def test_waiting_member_learns_that_its_group_was_deleted(world):
    fetch = await fetching(holder := await world.holder(jobs(1)))
    world.store.groups.clear()
    world.store.reset(0)

    await holder.acknowledge(0, 1, ACCEPT)

    assert await outcome(fetch) == [GroupIdNotFoundError]


# --- Leadership ---


@in_timed_world
async def test_leader_without_a_lease_checks_at_intervals_and_then_sends_members_away(world):
    member = await world.join()
    await let_pass(10)
    world.has_lease = False
    world.lease_checks_ms.clear()

    assert await ms_until(fetch := await fetching(member)) == WITHOUT_LEASE_MAX_MS

    assert f"for {WITHOUT_LEASE_MAX_MS} ms" in str(fetch.result()[0].error)
    assert sorted(world.lease_checks_ms)[1] == 10 + LEADERSHIP_CHECK_INTERVAL_MS


@in_timed_world
async def test_lease_that_returns_just_in_time_starts_the_time_without_one_again(world):
    await world.send(jobs(2))
    member = await world.join()
    await let_pass(10)

    for offset in range(2):
        world.has_lease = False
        fetch = await fetching(member, 1)
        await let_pass(WITHOUT_LEASE_MAX_MS - 1)
        world.has_lease = True

        assert (await ms_until(fetch), await outcome(fetch)) == (1, [(offset, offset + 1, 1)])


@in_timed_world
async def test_lock_expires_without_a_lease_and_its_attempt_is_stored(world):
    await world.configure(share__record__lock__duration__ms=100)
    holder = await world.holder(jobs(2), records=1)
    world.has_lease = False

    await let_pass(101)

    assert holder.session.records == 0
    assert [each.delivery_count for each in world.store.only.state().ranges] == [1]


@in_timed_world
async def test_new_leader_delivers_nothing_until_it_knows_the_high_watermark(world):
    await world.holder(jobs(1))
    await world.lose_high_watermark()
    (fetch,) = await world.fetches(1)
    await let_pass(2 * LEADERSHIP_CHECK_INTERVAL_MS - 1)
    assert await outcome(fetch) == WAITS
    assert world.lease_checks_ms == {0, LEADERSHIP_CHECK_INTERVAL_MS}

    await world.change_partition(*JOBS, in_sync_replicas=(ME,))

    assert await outcome(fetch) == [(0, 2, 1)]


@pytest.mark.parametrize("lock_ms", [1_000, 30_000])
@in_timed_world
async def test_new_leader_waits_for_an_absent_member_once_and_no_longer_than_a_lock(world, lock_ms):
    await world.configure(share__record__lock__duration__ms=lock_ms)
    await world.holder(jobs(1))
    await let_pass(10)
    world.store.members = ("absent",)
    await world.bounce_leader()
    member = await world.join()

    assert await ms_until(await fetching(member)) == min(lock_ms, RECLAIM_WAIT_MAX_MS)

    member.session.close(counts_as_attempt=False, is_expected_back=True)
    assert await taken(await world.join()) == [(0, 1, 1)]


@in_timed_world
async def test_records_can_be_reclaimed_up_to_the_end_of_their_epoch_and_of_the_log(world):
    await world.holder(jobs(2))
    await world.bounce_leader()
    await world.send(jobs(2))
    holder, topic_id = await world.join(), world.partition("jobs").topic_id.bytes

    errors = [
        await holder.acknowledge(first, end, RENEW, reclaim=Reclaim(topic_id, epoch, 1))
        for first, end, epoch in ((0, 3, 0), (1, 3, 2), (2, 5, 2), (0, 2, 0), (2, 4, 2))
    ]

    assert list(map(type, errors)) == [InvalidRecordStateError] * 3 + [type(None)] * 2
