"""The service loads, bounds, sweeps and frees its state, and stops with its tasks."""

import asyncio
import gc
import weakref

import pytest

from ottla.cluster.coordination.delivery.jobs import change_jobs
from ottla.cluster.coordination.delivery.retention import VERIFICATION_TIMEOUT_MS, QueueRetention
from ottla.cluster.coordination.delivery.service import (
    IDLE_STATE_MS,
    SHARE_PARTITIONS_MAX,
    SWEEP_INTERVAL_MS,
    BrokerDeliveryService,
)
from ottla.model.errors import (
    BrokerNotAvailableError,
    LeaderNotAvailableError,
    NotLeaderOrFollowerError,
    ShareSessionLimitReachedError,
    StorageError,
)
from ottla.model.ids import TopicPartition
from ottla.model.jobs import JobAction
from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType, Reclaim
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, Member
from tests.cluster.coordination.delivery.test_dead_letters import SETTINGS
from tests.cluster.coordination.delivery.test_operators import sampled
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import (
    SECOND,
    abort_marker,
    fetching,
    in_timed_world,
    in_transaction,
    ms_until,
    rest,
    taken,
)
from tests.cluster.world import OTHER, START_MS, partition

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType


def loaded(world):
    return [each.topic_partition for each in world.delivery.partitions()]


async def another_service(world):
    """Return a service that the test may stop, and its task."""
    service = BrokerDeliveryService(world.delivery.context, world.gate)
    running = asyncio.create_task(service.run())
    await rest()
    return service, running


# --- Loading and sweeping ---


@pytest.mark.parametrize("is_stopping", [False, True])
@in_timed_world
async def test_idle_state_is_dropped_periodically_unless_the_broker_stops(world, is_stopping):
    await world.join()
    await let_pass(SWEEP_INTERVAL_MS)
    world.delivery.load(GROUP, SECOND)
    if is_stopping:
        world.gate.close()

    await let_pass(IDLE_STATE_MS - 1)
    assert loaded(world) == [JOBS, SECOND]
    await let_pass(2)
    assert loaded(world) == [JOBS, SECOND][: 1 + is_stopping]


@in_timed_world
async def test_sweep_stores_that_deleted_records_are_finished(world):
    await world.send(jobs(2))
    await world.join()
    await world.offsets.delete_records([(JOBS, 1)])

    await let_pass(SWEEP_INTERVAL_MS + 1)

    assert world.store.only.state().start_offset == 1


@in_timed_world
async def test_queue_with_other_settings_too_is_loaded_where_it_is_hosted(world):
    topic = world.image.topics["jobs"]
    elsewhere = partition((OTHER,), leader=OTHER)
    await world.put_topic(replace(topic, partitions=(*topic.partitions, elsewhere)))
    await world.configure("jobs", consumer__session__timeout__ms=50_000)

    world.delivery.sweep()

    assert loaded(world) == [JOBS, SECOND]


@in_timed_world
async def test_settings_apply_and_revert_while_any_partition_of_the_group_is_loaded(world):
    await world.delivery.describe(GROUP, [JOBS, SECOND])
    await world.move_leader(OTHER)
    world.delivery.sweep()
    (shared,) = world.delivery.partitions()

    await world.configure(share__delivery__count__limit=9)
    assert shared.group.settings.delivery_count_limit == 9
    await world.publish(group_configs={})
    assert shared.group.settings.delivery_count_limit == 5


@pytest.mark.parametrize("occasion", ["sweep", "description", "load"])
@in_timed_world
async def test_group_without_sessions_and_partitions_is_forgotten_with_its_defaults(
    world, occasion
):
    delivery = world.delivery
    session = delivery.open_session(GROUP, "a", defaults={"share.delivery.count.limit": "9"})
    assert session.delivery_count_limit == 9
    world.shared()
    session.close()
    await world.move_leader(OTHER)

    if occasion == "sweep":
        delivery.sweep()
    elif occasion == "description":
        await world.described()
    else:
        with pytest.raises(NotLeaderOrFollowerError):
            world.shared()

    assert delivery.open_session(GROUP, "b").delivery_count_limit == 5


@pytest.mark.extended
@in_timed_world
async def test_loaded_partitions_are_bounded(world):
    await world.create_topic("wide", partitions=20)
    wide = [TopicPartition("wide", number) for number in range(20)]
    service = BrokerDeliveryService(world.delivery.context, world.gate)
    for number in range(SHARE_PARTITIONS_MAX // len(wide)):
        for each in wide:
            service.load(f"{number}", each)

    with pytest.raises(ShareSessionLimitReachedError, match=f"{SHARE_PARTITIONS_MAX} partitions"):
        service.load(GROUP, JOBS)


@pytest.mark.extended
@in_timed_world
async def test_state_that_has_ended_is_freed_with_its_timers_and_tasks(world):
    await world.configure(**SETTINGS)
    holder = await world.holder(jobs(3))
    world.store.failures = [False]
    await holder.acknowledge(0, 1, REJECT)
    fetch, shared = await fetching(holder), weakref.ref(world.shared())
    holder.begin(1, 2, ACCEPT, may_linger=True)

    world.shared().end(NotLeaderOrFollowerError())
    await fetch
    await rest()

    gc.collect()
    assert (shared(), world.cache.size_bytes) == (None, 0)


@pytest.mark.parametrize("first_use", ["acknowledgement", "lookup", "delivery"])
@in_timed_world
async def test_state_of_a_partition_that_goes_offline_ends_without_new_metadata(world, first_use):
    holder = await world.holder(jobs(2), records=1)
    shared = world.shared()

    world.partition("jobs").resign(StorageError("the log is damaged"))

    if first_use == "acknowledgement":
        assert isinstance(await holder.acknowledge(0, 1, RENEW), NotLeaderOrFollowerError)
    elif first_use == "lookup":
        assert world.delivery.partition(GROUP, JOBS) is None
    else:
        assert shared.deliverable_end() is None


# --- Stopping ---


@in_timed_world
async def test_failure_of_a_background_task_stops_the_service_at_once(world):
    service, running = await another_service(world)
    world.store.before_write = lambda: 1 / 0

    Member(service.open_session(GROUP, "member"), [JOBS])
    await rest()

    assert isinstance(running.exception(), ZeroDivisionError)


@in_timed_world
async def test_stopping_service_fails_a_waiting_reclaim_and_cancels_its_calls(world):
    tasks = asyncio.all_tasks()
    service, running = await another_service(world)
    world.store.is_open.clear()
    member = Member(service.open_session(GROUP, "member"), [JOBS])
    pending = member.begin(0, 1, RENEW, reclaim=Reclaim(b"", 0, 1))
    await rest()

    running.cancel()
    await rest()

    assert isinstance(pending.result()[0].error, BrokerNotAvailableError)
    assert asyncio.all_tasks() == tasks


@in_timed_world
async def test_retention_waits_a_limited_time_for_the_coordinator(world):
    await world.configure("jobs", **{KEEP_UNFINISHED: "true"})
    world.store.is_open.clear()
    world.delivery.sweep()

    retention = QueueRetention(world.delivery, world.ask_coordinator)
    assert await ms_until(retention.refresh()) == VERIFICATION_TIMEOUT_MS


# --- Operators ---


@in_timed_world
async def test_change_of_jobs_gives_up_on_a_state_that_is_reset_again_and_again(world):
    world.store.delay_ms = 1
    world.store.before_write = lambda: world.store.only.reset(next(world.store.epochs), -1, 0)

    with pytest.raises(LeaderNotAvailableError, match="jobs-0 is loading"):
        await change_jobs(world.shared(), JobAction.PURGE, ())


@in_timed_world
async def test_change_of_jobs_fails_if_the_leader_changes_while_it_waits(world):
    world.store.is_open.clear()
    changing = asyncio.create_task(change_jobs(world.shared(), JobAction.PURGE, ()))
    await rest()

    await world.move_leader(OTHER)

    with pytest.raises(NotLeaderOrFollowerError):
        await changing


@in_timed_world
async def test_job_that_is_run_now_is_delivered_without_waiting_for_its_write(world):
    holder = await world.holder(jobs(1))
    await holder.acknowledge(0, 1, RELEASE, retry_after_ms=60_000)
    fetch, world.store.delay_ms = await fetching(holder), 10

    changing = asyncio.create_task(change_jobs(world.shared(), JobAction.RUN_NOW, [0]))

    assert (await ms_until(fetch), await ms_until(changing)) == (10, 10)


@in_timed_world
async def test_purge_of_a_marker_counts_no_job(world):
    await world.append_unchecked(abort_marker())

    assert await change_jobs(world.shared(), JobAction.PURGE, ()) == 0


@in_timed_world
async def test_purge_counts_no_job_that_was_deleted_while_it_ran(world):
    holder = await world.holder(jobs(2))
    await world.offsets.delete_records([(JOBS, 1)])
    await holder.acknowledge(0, 2, RENEW)
    await holder.acknowledge(0, 2, RETURN)

    assert await change_jobs(world.shared(), JobAction.PURGE, ()) == 1


@pytest.mark.parametrize(
    ("isolation", "age_ms"), [("read_uncommitted", 1_000), ("read_committed", 0)]
)
@in_timed_world
async def test_oldest_job_is_an_aborted_one_only_if_those_are_delivered(world, isolation, age_ms):
    await world.configure(share__isolation__level=isolation)
    older = in_transaction(timestamp_ms=START_MS - 1_000)
    await world.append_unchecked(older, abort_marker(), jobs(1))
    await world.join()

    assert (await world.described()).oldest_timestamp_ms == START_MS - age_ms


@in_timed_world
async def test_metrics_count_acknowledgements_by_their_type_and_expired_locks(world):
    await world.configure(share__record__lock__duration__ms=10)
    holder = await world.holder(jobs(3))
    holder.begin(0, 1, ACCEPT)
    await let_pass(11)

    (sample,) = (await sampled(world)).partitions

    assert (sample.acknowledged["accept"], sample.expired_locks) == (1, 2)
    assert await taken(holder) == [(1, 3, 2)]
