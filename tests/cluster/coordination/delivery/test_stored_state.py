"""A partition calls its coordinator only when it must, and trusts only what that has confirmed."""

import pytest

from ottla.cluster.coordination.delivery.stored_state import STORE_LINGER_MS, STORE_RETRY_MS
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    NotLeaderOrFollowerError,
    RequestTimedOutError,
)
from ottla.model.share_delivery import AcknowledgeType
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.sharing import JOBS
from tests.cluster.coordination.delivery.test_operators import sampled
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import in_timed_world, ms_until, outcome, rest
from tests.cluster.world import ME
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
AWAY = CoordinatorNotAvailableError("away")


# --- The start ---


@in_timed_world
async def test_start_is_the_first_record_within_the_duration_or_else_the_end(world):
    await world.send(batch(timestamp_ms=0))

    for reset, offset in (("latest", 1), ("by_duration:P1D", 1), ("by_duration:P999999D", 0)):
        await world.configure(share__auto__offset__reset=reset)
        assert (await world.described()).start_offset == offset


@in_timed_world
async def test_failed_lookup_of_the_start_is_retried_after_a_pause(world):
    await world.configure(share__auto__offset__reset="by_duration:P1D")
    await world.lose_high_watermark()
    (fetch,) = await world.fetches(1)

    await world.change_partition(*JOBS, in_sync_replicas=(ME,))

    assert (await ms_until(fetch), await outcome(fetch)) == (STORE_RETRY_MS, [(0, 1, 1)])


@in_timed_world
async def test_group_that_does_not_exist_has_metrics_and_is_no_failure(world, caplog):
    await world.described("none")

    assert (len((await sampled(world)).partitions), caplog.messages) == (1, [])


@in_timed_world
async def test_only_confirmed_progress_counts_as_finished_or_appears_in_the_metrics(world):
    async def known():
        return state.finished_before, state.is_current, len((await sampled(world)).partitions)

    state = world.shared().state
    assert await known() == (0, False, 0)
    for _ in range(2):
        await state.wait_stored()
        assert await known() == (0, False, 1)
    holder = await world.holder(jobs(3))
    await holder.acknowledge(0, 2, ACCEPT)
    assert await known() == (2, True, 1)
    holder.session.close()
    world.store.reset(1)
    world.store.delay_ms = 10
    await let_pass(15)
    assert await known() == (0, False, 0)
    await let_pass(10)
    assert await known() == (1, True, 1)


# --- Calls ---


@pytest.mark.parametrize(("start_offset", "calls"), [(1, ["read"]), (9, ["read", "write"])])
@in_timed_world
async def test_new_leader_sends_its_epochs_and_writes_only_a_corrected_state(
    world, start_offset, calls
):
    await world.holder(jobs(2))
    await world.bounce_leader()
    world.store.only.reset(next(world.store.epochs), start_offset, 2)
    world.store.calls.clear()

    await world.join()

    assert [kind for kind, _ in world.store.calls] == calls
    assert list(world.store.reads[-1].history) == [(0, 0), (2, 2)]


@in_timed_world
async def test_request_without_a_change_or_a_caller_makes_no_call(world):
    await world.holder(jobs(1))
    world.store.calls.clear()

    world.shared().state.request()
    await rest()

    assert world.store.calls == []


@in_timed_world
async def test_request_during_a_read_that_fails_shares_its_failure_and_its_pause(world):
    world.store.delay_ms, world.store.read_failures = 10, [AWAY]
    state, outcomes = world.shared().state, []

    for _ in range(2):
        state.request(outcomes.append)
        await let_pass(1)
    await let_pass(1_000)

    assert list(map(type, outcomes)) == [RequestTimedOutError] * 2
    assert world.store.calls == [("read", 0), ("read", 10 + STORE_RETRY_MS)]


@in_timed_world
async def test_lingering_write_is_due_after_its_interval_and_delays_no_later_change(world):
    await world.configure(share__record__lock__duration__ms=200)
    holder = await world.holder(jobs(2))
    world.store.calls.clear()
    await let_pass(10)

    holder.begin(0, 1, ACCEPT, may_linger=True)
    await let_pass(1_000)

    assert world.store.calls == [("write", STORE_LINGER_MS), ("write", 200)]


@in_timed_world
async def test_first_acknowledgement_at_a_new_leader_does_not_linger(world):
    await world.holder(jobs(1))
    await world.bounce_leader()
    holder = await world.holder()

    assert await ms_until(holder.begin(0, 1, ACCEPT, may_linger=True)) == 0


@in_timed_world
async def test_state_is_not_settled_while_a_caller_waits_or_after_a_failed_write(world):
    await world.holder(jobs(1))
    state, world.store.failures = world.shared().state, [False]
    assert state.is_settled

    state.request(lambda _: None)
    assert not state.is_settled
    await rest()
    assert not state.is_settled

    await let_pass(STORE_RETRY_MS + 1)
    assert state.is_settled


@pytest.mark.parametrize("call", ["read", "write"])
@in_timed_world
async def test_closed_state_fails_all_callers_and_ignores_the_result_of_its_last_call(
    world, call, caplog
):
    await world.holder(jobs(1))
    if call == "read":
        await world.bounce_leader()
    state, outcomes = world.shared().state, []
    world.store.delay_ms, world.store.failures = 10, [False]
    for _ in range(2):
        state.request(outcomes.append)
        await rest()

    await world.bounce_leader()
    state.request(outcomes.append)

    assert list(map(type, outcomes)) == [NotLeaderOrFollowerError] * 3
    await let_pass(1_000)
    assert (state.machine, "share.state_unavailable" in caplog.messages) == (None, False)
