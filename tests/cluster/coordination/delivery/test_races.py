"""What a partition does when a reset, an election or a failure meets a call to its store."""

import asyncio

import pytest

from ottla.cluster.coordination.delivery.description import sample_delivery
from ottla.cluster.coordination.delivery.service import IDLE_STATE_MS
from ottla.cluster.replicas.partitions.lag_meter import LagMeter
from ottla.model.errors import (
    FencedStateEpochError,
    InvalidRequestError,
    NotLeaderOrFollowerError,
    OffsetNotAvailableError,
    RequestTimedOutError,
)
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, settle
from tests.cluster.coordination.delivery.test_hand_over import change_leader
from tests.cluster.coordination.delivery.test_sessions import SECOND, jobs
from tests.cluster.coordination.delivery.test_troubles import holding
from tests.cluster.world import ME, OTHER

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType


@pytest.mark.parametrize(
    "error", [FencedStateEpochError, RequestTimedOutError, NotLeaderOrFollowerError]
)
async def test_acknowledgement_that_waits_for_the_next_write_shares_the_failure_of_this_one(
    sharing, error
):
    member = await holding(sharing, 2)
    sharing.store.is_open.clear()
    pending = [member.begin(0, 1, ACCEPT)]
    await settle()
    pending.append(member.begin(1, 2, ACCEPT))
    if error is FencedStateEpochError:
        sharing.store.only.reset(next(sharing.store.epochs), 0, 0)
    elif error is RequestTimedOutError:
        sharing.store.failures = [False]
    else:
        await sharing.move_leader(OTHER)

    sharing.store.is_open.set()

    assert [type(result.error) for (result,) in await asyncio.gather(*pending)] == [error] * 2


async def test_member_that_is_not_verified_yet_gets_neither_records_nor_the_turn(sharing):
    holder = await holding(sharing, 1, 1)
    sharing.store.is_open.clear()
    new = sharing.member()
    first, second = await new.wait(), await holder.wait()

    await sharing.send(jobs(1))

    assert (await second, first.done()) == ([(1, 2, 1)], False)
    first.cancel()


async def test_state_of_an_earlier_leadership_is_closed_and_leaves_the_metrics(sharing):
    await holding(sharing)
    (old,) = sharing.delivery.partitions()
    await sharing.move_leader(OTHER)
    await sharing.move_leader(ME)
    meter = LagMeter(sharing.replicas.by_topic_id, sharing.clock)

    with pytest.raises(NotLeaderOrFollowerError):
        await old.state.wait_stored()
    assert (old.deliverable_end(), old.state.is_current, sharing.cache.size_bytes) == (
        None,
        False,
        0,
    )
    assert (await sample_delivery([old], meter, sessions=0)).left_out == 1
    assert sharing.delivery.partition(GROUP, JOBS) is None


async def test_partition_that_ends_while_it_is_measured_leaves_the_metrics(sharing):
    await holding(sharing)
    (partition,) = sharing.delivery.partitions()

    class Meter(LagMeter):
        async def measure(self, positions):
            partition.end(NotLeaderOrFollowerError())
            return await super().measure(positions)

    meter = Meter(sharing.replicas.by_topic_id, sharing.clock)

    assert (await sample_delivery([partition], meter, sessions=0)).partitions == []


async def test_deferred_acknowledgement_is_checked_again_when_it_is_applied(sharing):
    reclaim = await change_leader(sharing)
    sharing.store.is_open.clear()
    pending = sharing.member(name="holder").begin(0, 2, RENEW, reclaim=reclaim)
    await sharing.configure(share__renew__acknowledge__enable="false")

    sharing.store.is_open.set()

    assert isinstance((await pending)[0].error, InvalidRequestError)


async def test_failed_write_pauses_further_calls_and_keeps_the_state_loaded(sharing):
    member = await holding(sharing, 2)
    sharing.store.failures = [False]
    await member.acknowledge(0, 1, ACCEPT)
    sharing.store.writes.clear()

    member.session.close()
    sharing.clock.passed_ms += IDLE_STATE_MS
    sharing.delivery.sweep()
    await settle()

    assert (sharing.store.writes, len(sharing.delivery.partitions())) == ([], 1)


async def test_changes_of_all_partitions_of_a_group_share_a_write_with_rising_sequences(sharing):
    member = sharing.member(JOBS, SECOND)
    for number in (0, 1):
        await sharing.send(jobs(1), number)
        await member.take()
    before = {write.partition: write.sequence for each in sharing.store.writes for write in each}

    await asyncio.gather(member.begin(0, 1, ACCEPT), member.begin(0, 1, ACCEPT, SECOND))

    assert [each.sequence - before[each.partition] for each in sharing.store.writes[-1]] == [1, 1]


async def test_removed_partition_is_left_with_its_last_record(sharing):
    member = await holding(sharing)
    (partition,) = sharing.delivery.partitions()
    member.session.update((), [JOBS])
    assert member.session in partition.members

    await member.acknowledge(0, 1, RETURN)

    assert not partition.has_readers


async def test_waiting_members_share_new_and_returned_records_rounded_up(sharing):
    holder = await holding(sharing, 2, 5)
    await holder.take()
    waiting = [await sharing.member().wait() for _ in range(2)]

    holder.begin(0, 5, RETURN)

    assert [await each for each in waiting] == [[(0, 3, 1)], [(3, 5, 1)]]


async def test_description_fails_with_the_error_of_its_search_for_offsets(sharing):
    await holding(sharing)

    await sharing.lose_high_watermark()

    assert isinstance(await sharing.described(), OffsetNotAvailableError)
