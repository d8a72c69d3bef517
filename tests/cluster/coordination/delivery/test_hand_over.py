"""Members keep their records at a new leader, and while they cannot renew their locks."""

import pytest

from ottla.cluster.coordination.delivery.partition import RECLAIM_WAIT_MAX_MS
from ottla.model.errors import InvalidRecordStateError
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType, Reclaim
from tests.cluster.world import ME, OTHER
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType


async def change_leader(sharing, members=("holder",)):
    """Let a member hold the first two of three records; return how it can reclaim them."""
    await sharing.send(batch(b"a", b"b"))
    await sharing.member(name="holder").take()
    await sharing.send(batch(b"c"))
    hosted = sharing.partition("jobs")
    reclaim = Reclaim(hosted.topic_id.bytes, hosted.leader.leader_epoch, 1)
    sharing.store.members = members
    await sharing.move_leader(OTHER)
    await sharing.move_leader(ME)
    return reclaim


@pytest.mark.parametrize("kind", [RENEW, ACCEPT])
async def test_new_leader_delivers_the_rest_once_the_members_have_reclaimed_theirs(sharing, kind):
    reclaim = await change_leader(sharing)
    waiting = await sharing.member().wait()
    assert not waiting.done()

    assert await sharing.member(name="holder").acknowledge(0, 2, kind, reclaim=reclaim) is None
    assert await waiting == [(2, 3, 1)]


async def test_reclaimed_failure_counts_as_an_attempt(sharing):
    reclaim = await change_leader(sharing)
    holder = sharing.member(name="holder")

    assert await holder.acknowledge(0, 2, RELEASE, reclaim=reclaim, retry_after_ms=0) is None
    assert (await holder.take())[0] == (0, 2, 2)


async def test_member_that_comes_too_late_has_lost_its_records(sharing):
    reclaim = await change_leader(sharing, ("holder",))
    waiting = await sharing.member().wait()
    assert not waiting.done()
    sharing.clock.passed_ms += RECLAIM_WAIT_MAX_MS
    await sharing.configure()

    assert (await waiting)[0][0] == 0
    error = await sharing.member(name="holder").acknowledge(0, 2, ACCEPT, reclaim=reclaim)
    assert isinstance(error, InvalidRecordStateError)


@pytest.mark.parametrize("other", [{"topic_id": bytes(16)}, {"leader_epoch": 99}])
async def test_other_records_at_the_same_offsets_are_not_accepted(sharing, other):
    reclaim = replace(await change_leader(sharing), **other)
    holder = sharing.member(name="holder")

    error = await holder.acknowledge(0, 2, ACCEPT, reclaim=reclaim)
    assert isinstance(error, InvalidRecordStateError)
    assert (await holder.take())[0][0] == 0


@pytest.mark.extended
@pytest.mark.parametrize(("may_renew", "locked"), [("true", 1), ("false", 0)])
async def test_lock_outlasts_its_duration_by_the_grace_if_it_may_be_renewed(
    sharing, may_renew, locked
):
    await sharing.configure(
        share__record__lock__duration__ms=5, share__renew__acknowledge__enable=may_renew
    )
    for grace_ms in (60_000, 0):
        await sharing.send(batch(b"job"))
        member = sharing.member()
        member.session.extend_locks(grace_ms)
        await member.take()

    sharing.clock.passed_ms += 59_000
    assert (await sharing.described_when(lambda each: each.locked < 2)).locked == locked
    sharing.clock.passed_ms += 1_005
    await sharing.described_when(lambda each: not each.locked)
