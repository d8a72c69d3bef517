"""Operators list, change and count jobs, and the service keeps only the state that it needs."""

import pytest

from ottla.cluster.api.share import DeliveryDescription
from ottla.cluster.coordination.delivery.description import SHARE_SERIES_ID_MAX, sample_delivery
from ottla.cluster.coordination.delivery.jobs import change_jobs, list_jobs
from ottla.cluster.coordination.delivery.service import IDLE_STATE_MS
from ottla.cluster.replicas.partitions.lag_meter import LagMeter
from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.errors import (
    BrokerNotAvailableError,
    GroupIdNotFoundError,
    InvalidGroupIdError,
    InvalidRequestError,
    LeaderNotAvailableError,
    RequestTimedOutError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.jobs import DeliveryState, JobAction, JobRange
from ottla.model.limits import GROUP_STRING_BYTES_MAX
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, settle
from tests.cluster.coordination.delivery.test_dead_letters import ENABLED, SETTINGS
from tests.cluster.coordination.delivery.test_sessions import SECOND, append_unchecked, jobs
from tests.cluster.world import OTHER, START_MS
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
WAITING, RUNNING, RETRYING = DeliveryState
MINUTE = 60_000


async def busy(sharing):
    """Of ten jobs, 0 is finished, 1 runs, 2 and 3 retry, 4 is returned, and the others are new."""
    await sharing.send(batch(timestamp_ms=START_MS - 9_000))
    await sharing.send(jobs(4, timestamp_ms=START_MS - 5_000))
    await sharing.send(jobs(5))
    member = sharing.member()
    await member.take(5)
    member.begin(4, 5, RETURN)
    member.begin(0, 1, ACCEPT)
    await member.acknowledge(2, 4, RELEASE, retry_after_ms=MINUTE)
    return member


def partition_of(sharing, group_id=GROUP):
    return sharing.delivery.load(group_id, JOBS)


async def offsets_in(sharing, state, first=0, limit=9):
    ranges = await list_jobs(partition_of(sharing), state, first, limit)
    return [n for each in ranges for n in range(each.first_offset, each.end_offset)]


async def sampled(sharing, **bounds):
    meter = LagMeter(sharing.replicas.by_topic_id, sharing.clock)
    return await sample_delivery(sharing.delivery.partitions(), meter, sessions=0, **bounds)


async def test_jobs_are_listed_by_their_state_with_times_of_the_wall_clock(sharing):
    await busy(sharing)

    assert [await list_jobs(partition_of(sharing), state, 0, 9) for state in DeliveryState] == [
        [JobRange(4, 5), JobRange(5, 10)],
        [JobRange(1, 2, 1, "member", START_MS)],
        [JobRange(2, 4, 1, due_ms=START_MS + MINUTE)],
    ]
    assert await offsets_in(sharing, WAITING, 0, 1) == [4]
    assert await offsets_in(sharing, WAITING, 8) == [8, 9]
    assert await list_jobs(partition_of(sharing), WAITING, 10, 9) == []


@pytest.mark.parametrize(
    ("action", "count", "waiting", "retrying"),
    [
        (JobAction.CANCEL, 3, [5, 6, 7, 8], [3]),
        (JobAction.RUN_NOW, 1, [2, *range(4, 10)], [3]),
        (JobAction.PURGE, 8, [], []),
    ],
)
async def test_change_of_jobs_is_stored_counted_and_spares_running_ones(
    sharing, action, count, waiting, retrying
):
    await busy(sharing)
    stored = sharing.store.only.state()

    assert await change_jobs(partition_of(sharing), action, [0, 1, 2, 4, 9, 10]) == count

    assert sharing.store.only.state() != stored
    assert [await offsets_in(sharing, state) for state in DeliveryState] == [waiting, [1], retrying]


async def test_change_starts_the_group_also_after_a_reset_and_leaves_no_session(sharing):
    await sharing.send(jobs(3))
    await sharing.offsets.delete_records([(JOBS, 1)])
    for _ in range(2):
        assert await change_jobs(partition_of(sharing), JobAction.PURGE, ()) == 2
        assert await change_jobs(partition_of(sharing), JobAction.PURGE, ()) == 0
        sharing.store.only.reset(next(sharing.store.epochs), 0, 0)

    sharing.clock.passed_ms += IDLE_STATE_MS
    sharing.delivery.sweep()

    assert sharing.delivery.partitions() == []


@pytest.mark.parametrize(("isolation", "count"), [("read_committed", 1), ("read_uncommitted", 3)])
async def test_counts_have_no_markers_and_aborted_jobs_only_if_they_are_delivered(
    sharing, isolation, count
):
    await sharing.configure(share__isolation__level=isolation)
    producer = {"producer_id": 7, "producer_epoch": 0}
    marker = marker_batch(MarkerRecord(True, 0), **producer, timestamp_ms=START_MS)  # noqa: FBT003
    sent = jobs(2, sequence=0, transactional=True, **producer) + jobs(1)
    await append_unchecked(sharing, *split_batches(sent), marker)

    assert (await sharing.described()).waiting == count
    assert await change_jobs(partition_of(sharing), JobAction.PURGE, ()) == count


async def test_jobs_are_not_changed_without_a_lease_or_a_group(sharing):
    sharing.has_lease = False

    with pytest.raises(LeaderNotAvailableError, match="cannot deliver records yet"):
        await change_jobs(partition_of(sharing), JobAction.PURGE, ())
    with pytest.raises(GroupIdNotFoundError):
        await change_jobs(partition_of(sharing, "none"), JobAction.PURGE, ())


async def test_state_that_cannot_be_verified_is_not_shown(sharing):
    await busy(sharing)
    sharing.store.failures = [False]
    listing = list_jobs(partition_of(sharing), WAITING, 0, 9)
    with pytest.raises(RequestTimedOutError):
        await listing
    await sharing.described()
    sharing.store.failures = [False]

    found = await sharing.delivery.describe(GROUP, [TopicPartition("jobs", 9), JOBS])

    assert list(map(type, found)) == [UnknownTopicOrPartitionError, RequestTimedOutError]


async def test_description_and_metrics_count_each_state(sharing):
    await sharing.configure(**SETTINGS)
    member = await busy(sharing)
    await member.take(4)
    await member.acknowledge(4, 7, REJECT)

    described = await sharing.described_when(lambda each: each.archiving_error)
    (sample,) = (await sampled(sharing)).partitions

    counts = {"waiting": 2, "locked": 2, "retrying": 2, "archiving": 3}
    assert described == DeliveryDescription(
        start_offset=1,
        **counts,
        archiving_error=described.archiving_error,
        dead=3,
        oldest_timestamp_ms=START_MS - 5_000,
        end_offset=10,
    )
    assert (sample.records, sample.oldest_age_seconds, sample.dead_records) == (counts, 5, 3)
    assert list(sample.acknowledged.values()) == [0, 1, 2, 3, 0, 1]
    assert sample.dead_letters == 0 < sample.dead_letter_failures  # Retries count too.

    await sharing.create_topic("dlq.jobs", **ENABLED)
    await sharing.described_when(lambda each: not each.archiving)
    assert (await sampled(sharing)).partitions[0].dead_letters == 3


async def test_returned_jobs_count_as_waiting_and_a_reset_is_shown_at_once(sharing):
    await busy(sharing)
    assert (await sampled(sharing)).partitions[0].records["waiting"] == 6
    assert (await sharing.described()).waiting == 6

    sharing.store.only.reset(next(sharing.store.epochs), 10, 0)

    assert await sharing.described() == DeliveryDescription(
        start_offset=10, waiting=0, end_offset=10
    )


async def test_metrics_leave_out_unread_state_and_long_names_and_count_nothing_before_a_start(
    sharing,
):
    longest = "g" * SHARE_SERIES_ID_MAX
    for group_id in (longest, f"{longest}g"):
        assert (await sharing.described(group_id)).waiting == 0
    partition_of(sharing)

    sample = await sampled(sharing)

    (shown,) = sample.partitions
    assert (shown.group, sample.left_out) == (longest, 2)
    counts = shown.expired_locks, shown.deleted_records, shown.dead_records
    assert not any((*counts, *shown.records.values(), *shown.acknowledged.values()))


@pytest.mark.parametrize(("series_max", "shown", "unchecked"), [(1, [GROUP], 0), (0, [], 1)])
async def test_metrics_omit_healthy_groups_before_one_with_an_old_job(
    sharing, series_max, shown, unchecked
):
    await sharing.send(jobs(1, timestamp_ms=START_MS - 60 * MINUTE))
    await sharing.member().take(1)
    assert (await sharing.described("a-healthy-group")).waiting == 0

    sample = await sampled(sharing, series_max=series_max)

    assert ([each.group for each in sample.partitions], sample.unchecked) == (shown, unchecked)


async def test_partitions_of_a_queue_are_unchecked_until_their_state_is_loaded(sharing):
    await sharing.publish(group_configs={"jobs": {"share.auto.offset.reset": "earliest"}})

    sample = await sampled(sharing, unloaded=await sharing.delivery.count_unloaded())
    sharing.delivery.sweep()

    assert sample.unchecked == sample.left_out == len(sharing.delivery.partitions()) > 0
    assert await sharing.delivery.count_unloaded() == 0


async def test_history_counts_attempts_by_their_minute_and_outlives_the_leadership(sharing):
    member = await busy(sharing)
    sharing.delivery.sweep()
    sharing.clock.wall_set_by_ms = MINUTE
    await member.acknowledge(1, 2, ACCEPT)
    assert len(sharing.delivery.history(GROUP, "jobs")) == 2
    await member.take(1)
    await member.acknowledge(4, 5, REJECT)

    await sharing.move_leader(OTHER)

    history = sharing.delivery.history(GROUP, "jobs")
    assert [(each.finished, each.failed) for each in history] == [(1, 2), (1, 1)]
    assert sharing.delivery.history(GROUP, "none") == []


async def test_ids_have_one_byte_up_to_the_limit(sharing):
    delivery, longest = sharing.delivery, "g" * GROUP_STRING_BYTES_MAX
    for name in ("g", longest):
        delivery.open_session(name, name)

    for name in ("", f"{longest}g"):
        with pytest.raises(InvalidRequestError, match="member id"):
            delivery.open_session(GROUP, name)
        for call in (delivery.open_session, delivery.history, delivery.load):
            with pytest.raises(InvalidGroupIdError):
                call(name, "jobs")
        with pytest.raises(InvalidGroupIdError):
            await delivery.describe(name, [])
    with pytest.raises(InvalidRequestError):
        await delivery.describe(GROUP, [JOBS, JOBS])


async def test_defaults_of_a_session_apply_to_loaded_state_until_the_group_is_unused(sharing):
    await sharing.send(jobs(3))
    first = sharing.member()
    await first.take(1)

    second = sharing.delivery.open_session(
        GROUP,
        "b",
        defaults={"share.partition.max.record.locks": "2", "share.delivery.count.limit": "9"},
    )

    assert await first.take() == [(1, 2, 1)]
    first.session.close()
    for is_unused in (False, False, True):
        probe = sharing.delivery.open_session(GROUP, "c")
        assert probe.delivery_count_limit == (5 if is_unused else 9)
        probe.close()
        if sharing.delivery.partitions():
            await settle()
            sharing.clock.passed_ms += IDLE_STATE_MS
            sharing.delivery.sweep()
        else:
            second.close()


@pytest.mark.parametrize("use", ["description", "session", "change"])
async def test_state_is_idle_from_its_last_use_on(sharing, use):
    member = sharing.member()
    if use != "session":
        member.session.close()
    await sharing.described()
    sharing.clock.passed_ms += IDLE_STATE_MS
    if use == "session":
        sharing.delivery.sweep()
        member.session.close()
    elif use == "change":
        await change_jobs(partition_of(sharing), JobAction.PURGE, ())
    else:
        await sharing.described()
    await settle()

    for passed_ms, loaded in ((IDLE_STATE_MS - 1, 1), (1, 0)):
        sharing.clock.passed_ms += passed_ms
        sharing.delivery.sweep()
        assert len(sharing.delivery.partitions()) == loaded


@pytest.mark.parametrize("unfinished", ["write", "dead letter"])
async def test_idle_state_stays_while_it_has_work(sharing, unfinished):
    await sharing.configure(**SETTINGS)
    await sharing.send(jobs(1))
    member = sharing.member()
    await member.take()
    if unfinished == "write":
        sharing.store.is_open.clear()
    member.begin(0, 1, ACCEPT if unfinished == "write" else REJECT)
    member.session.close()
    await settle()

    sharing.clock.passed_ms += IDLE_STATE_MS
    sharing.delivery.sweep()

    assert (len(sharing.delivery.partitions()), sharing.cache.size_bytes > 0) == (
        1,
        unfinished == "write",
    )


async def test_led_partitions_of_a_queue_are_loaded_and_verified_once_per_idle_time(sharing):
    sharing.store.groups.add("jobs")
    await sharing.create_topic("plain")
    await sharing.move_leader(OTHER)
    queue = {"share.auto.offset.reset": "earliest"}
    await sharing.publish(
        group_configs={"none": queue, "plain": {"consumer.x": "1"}, "jobs": queue}
    )
    calls = []

    for passed_ms in (0, IDLE_STATE_MS, 0):
        sharing.clock.passed_ms += passed_ms
        sharing.delivery.sweep()
        await settle()
        calls.append(len(sharing.store.writes))

    assert [each.topic_partition for each in sharing.delivery.partitions()] == [SECOND]
    assert (calls, sharing.store.only.has_started) == ([0, 1, 1], False)


async def test_stopping_service_fails_what_waits(sharing):
    member = await busy(sharing)
    sharing.store.is_open.clear()
    pending = member.begin(1, 2, ACCEPT)

    sharing._running.cancel()

    assert isinstance((await pending)[0].error, BrokerNotAvailableError)
