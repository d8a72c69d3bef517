"""Sessions get committed records in turns, and acknowledgements are confirmed only when stored."""

import asyncio

import pytest

from ottla.cluster.api.share import PartitionToAcknowledge, PartitionToShare
from ottla.cluster.coordination.delivery.description import sample_delivery
from ottla.cluster.coordination.delivery.partition import WITHOUT_LEASE_MAX_MS
from ottla.cluster.coordination.delivery.service import IDLE_STATE_MS
from ottla.cluster.replicas.partitions.lag_meter import LagMeter
from ottla.common.metrics.delivery import delivery_metrics
from ottla.common.record.batch import crc_matches, split_batches
from ottla.common.record.compression import Codec
from ottla.common.record.keys import record_ends
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import gap, with_records
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model.errors import (
    FencedStateEpochError,
    GroupIdNotFoundError,
    InvalidRecordStateError,
    InvalidRequestError,
    NotLeaderOrFollowerError,
    RequestTimedOutError,
    ShareSessionLimitReachedError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from ottla.model.share_state import ShareStateRead
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, records_in, settle
from tests.cluster.world import ME, OTHER, START_MS, until
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
SECOND = TopicPartition("jobs", 1)


def jobs(count, **options):
    return batch(*(b"%100d" % number for number in range(count)), **options)


async def append_unchecked(sharing, *batches):
    """Append what no producer may send: markers, and what compaction leaves."""
    partition = sharing.partition("jobs")
    for each in batches:
        partition.append([each], acks=-1)
    await until(lambda: partition.high_watermark == partition.log.log_end_offset)


async def metrics_of(sharing):
    meter = LagMeter(sharing.replicas.by_topic_id, sharing.clock)
    sample = await sample_delivery(sharing.delivery.partitions(), meter, sessions=0)
    return {
        (metric.name, labels.get("state") or labels.get("type")): value
        for metric in delivery_metrics(sample)
        for values, value in metric.series
        if (labels := dict(zip(metric.labels, values, strict=True))).get("partition") == "0"
    }


# --- What is delivered ---


async def test_a_record_is_delivered_only_when_it_is_committed(sharing):
    waiting = await sharing.member().wait()
    sharing.disk.hold()
    sharing.begin(("jobs", 0, jobs(1)))
    await settle()
    assert not waiting.done()
    sharing.disk.let_go()
    assert await waiting == [(0, 1, 1)]


@pytest.mark.parametrize(
    ("reset", "first"),
    [("earliest", 0), ("by_duration:PT1M", 1), ("by_duration:PT1S", 2), ("latest", 2)],
)
async def test_a_new_group_starts_where_its_setting_says(sharing, reset, first):
    await sharing.configure(share__auto__offset__reset=reset)
    for age_ms in (600_000, 30_000):
        await sharing.send(batch(timestamp_ms=START_MS - age_ms))
    assert (await sharing.described()).start_offset == first
    assert not sharing.store.only.has_started
    member = sharing.member()
    await until(lambda: sharing.store.only.has_started)
    await sharing.send(batch())
    assert await member.take() == [(first, 3, 1)]


async def test_nothing_is_delivered_before_the_start_offset_is_stored(sharing):
    await sharing.send(jobs(1))
    sharing.store.failures = [False]
    waiting = asyncio.create_task(sharing.member().take())
    await until(lambda: not sharing.store.failures)
    sharing.store.is_open.clear()  # holds the retry back
    await settle()
    assert not waiting.done()
    sharing.store.is_open.set()
    assert await waiting == [(0, 1, 1)]
    assert sharing.store.only.has_started


async def test_the_defaults_of_a_session_yield_to_the_settings_of_the_group(sharing):
    defaults = {"share.record.lock.duration.ms": "5000", "share.delivery.count.limit": "2"}
    await sharing.configure(share__delivery__count__limit=7)
    session = sharing.delivery.open_session(GROUP, "member", defaults=defaults)
    assert (session.lock_duration_ms, session.delivery_count_limit) == (5_000, 7)


@pytest.mark.parametrize(("isolation", "first"), [("read_committed", 3), ("read_uncommitted", 0)])
async def test_markers_are_never_delivered_and_aborted_records_only_if_wanted(
    sharing, isolation, first
):
    await sharing.configure(share__isolation__level=isolation)
    producer = {"producer_id": 7, "producer_epoch": 0}
    aborted = split_batches(jobs(2, sequence=0, transactional=True, **producer))
    marker = marker_batch(
        MarkerRecord(aborted=True, coordinator_epoch=0), **producer, timestamp_ms=START_MS
    )
    await append_unchecked(sharing, *aborted, marker, *split_batches(jobs(1)))
    member = sharing.member()
    taken = await member.take()
    assert taken == [(0, 2, 1), (3, 4, 1)][first > 0 :]
    for each in taken:
        assert await member.acknowledge(*each[:2], ACCEPT) is None
    assert sharing.store.only.state().start_offset == 4


async def test_offsets_that_compaction_emptied_are_not_acquired(sharing):
    (whole,) = split_batches(jobs(5))
    ends = record_ends(whole.header, record_bytes(whole))
    parts = [(ends[0], ends[1]), (ends[2], ends[3])]
    compacted = with_records(whole, record_bytes(whole), parts, horizon_ms=None)
    await append_unchecked(sharing, compacted, gap(0, 10, leader_epoch=0), whole)
    assert await sharing.member().take(3) == [(1, 2, 1), (3, 4, 1), (15, 16, 1)]


async def test_records_that_retention_deleted_are_skipped_and_counted(sharing):
    await sharing.send(jobs(10))
    member = sharing.member()
    await member.take(2)
    await sharing.offsets.delete_records([(JOBS, 6)])
    assert await member.acknowledge(0, 1, ACCEPT) is None
    assert await member.acknowledge(1, 2, RELEASE) is None
    assert await member.take() == [(6, 10, 1)]
    assert (await metrics_of(sharing))["ottla_share_deleted_records_total", None] == 5


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.ZSTD])
async def test_one_slot_costs_neither_a_read_nor_a_whole_batch_per_record(sharing, codec):
    sent = jobs(1_000, codec=codec)
    await sharing.send(sent)
    member = sharing.member()
    for offset in range(20):
        (result,) = await member.fetch(1)
        assert [(one.offset, int(one.value)) for one in records_in(result.records)] == [
            (offset, offset)
        ]
        assert crc_matches(*split_batches(result.records))
    assert sharing.counted.of_topic("fetched_bytes", "jobs") == len(sent)


async def test_scattered_retries_and_new_records_come_in_one_response(sharing):
    for _ in range(4):
        await sharing.send(jobs(20))
    member = sharing.member()
    await member.take(30)
    for offset in (3, 5, 25):
        member.begin(offset, offset + 1, RELEASE)
    (result,) = await member.fetch(35)
    assert [each.offset for each in records_in(result.records)] == [3, 5, *range(20, 62)]
    assert [(each.first_offset, each.end_offset) for each in result.acquired] == [
        (3, 4),
        (5, 6),
        (25, 26),
        (30, 62),
    ]


async def test_a_response_ends_at_max_bytes_but_always_has_one_batch(sharing):
    for _ in range(4):
        await sharing.send(jobs(10))
    member = sharing.member()
    assert await member.take(max_bytes=1) == [(0, 10, 1)]
    assert await member.take(max_bytes=2 * len(jobs(10))) == [(10, 30, 1)]


async def test_records_are_locked_only_when_there_is_memory_to_send_them(sharing):
    await sharing.send(jobs(10))
    memory = ResponseMemory(100_000)
    other, own = memory.reservation(), memory.reservation()
    other.add(100_000)
    fetching = asyncio.create_task(sharing.member().fetch(reservation=own))
    await until(lambda: memory.ordinary.waiting)
    assert (await sharing.described()).locked == 0
    other.release()
    (result,) = await fetching
    assert memory.used_bytes == len(result.records) > 0


# --- Turns ---


async def test_single_records_go_to_waiting_members_in_rotation(sharing):
    await sharing.described()
    members = [sharing.member() for _ in range(3)]
    await until(lambda: sharing.store.only.has_started)
    waiting = [await each.wait() for each in members]
    for offset in range(6):
        await sharing.send(jobs(1))
        assert await waiting[offset % 3] == [(offset, offset + 1, 1)]
        assert sum(each.done() for each in waiting) == 1
        waiting[offset % 3] = await members[offset % 3].wait()
    await sharing.send(jobs(9))
    assert [await each for each in waiting] == [[(6, 9, 1)], [(9, 12, 1)], [(12, 15, 1)]]


@pytest.mark.extended
async def test_freed_locks_go_to_the_member_that_waits(sharing):
    await sharing.configure(share__partition__max__record__locks=10)
    await sharing.send(jobs(50))
    busy = sharing.member()
    await busy.take()
    waiting = await sharing.member().wait()
    busy.begin(0, 10, ACCEPT)
    assert await busy.take(wait_ms=0) == []
    assert await waiting == [(10, 20, 1)]


@pytest.mark.parametrize("leaving", ["closes", "is cancelled", "has no slot", "removes it"])
async def test_a_turn_passes_on_if_its_member_does_not_use_it(sharing, leaving):
    await sharing.send(jobs(1))
    holder, first = sharing.member(), sharing.member()
    await holder.take()
    unused, waiting = await first.wait(), await sharing.member().wait()
    holder.begin(0, 1, RETURN)
    {
        "closes": first.session.close,
        "is cancelled": unused.cancel,
        "has no slot": lambda: first.session.limit_records_held(0),
        "removes it": lambda: first.session.update((), [JOBS]),
    }[leaving]()
    assert await waiting == [(0, 1, 1)]
    unused.cancel()


async def test_a_busy_partition_does_not_starve_another(sharing):
    await sharing.send(jobs(10))
    await sharing.send(jobs(10), 1)
    member = sharing.member(JOBS, SECOND)
    await sharing.delivery.describe(GROUP, [JOBS, SECOND])
    served = [(await member.fetch(1))[0].topic_partition for _ in range(4)]
    assert sorted(served) == [JOBS, JOBS, SECOND, SECOND]


# --- Locks ---


async def test_an_expired_lock_frees_the_slot_and_the_record(sharing):
    await sharing.configure(share__record__lock__duration__ms=10)
    await sharing.send(jobs(1))
    member = sharing.member()
    member.session.limit_records_held(1)
    await member.take()
    waiting = await member.wait()
    sharing.clock.passed_ms += 10
    assert await waiting == [(0, 1, 2)]


async def test_the_end_of_a_back_off_wakes_a_member(sharing):
    await sharing.send(jobs(1))
    member = sharing.member()
    await member.take()
    await member.acknowledge(0, 1, RELEASE, retry_after_ms=10)
    waiting = await member.wait()
    assert (await sharing.described()).retrying == 1
    sharing.clock.passed_ms += 10
    assert await waiting == [(0, 1, 2)]


async def test_records_of_a_removed_partition_can_still_be_acknowledged(sharing):
    await sharing.send(jobs(2))
    member = sharing.member()
    await member.take(1)
    member.session.update((), [JOBS])
    assert await member.take(wait_ms=0) == []
    assert await member.acknowledge(0, 1, ACCEPT) is None
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), InvalidRecordStateError)


async def test_a_group_can_forbid_renewals(sharing):
    await sharing.send(jobs(1))
    member = sharing.member()
    await member.take()
    assert await member.acknowledge(0, 1, RENEW) is None
    await sharing.configure(share__renew__acknowledge__enable="false")
    assert isinstance(await member.acknowledge(0, 1, RENEW), InvalidRequestError)


# --- The stored state ---


async def test_acknowledgements_are_gathered_and_confirmed_after_their_write(sharing):
    await sharing.send(jobs(10))
    member = sharing.member()
    await member.take()
    sharing.store.is_open.clear()
    sharing.store.writes.clear()
    pending = []
    for offset in range(10):
        pending.append(member.begin(offset, offset + 1, ACCEPT))
        await settle()
    assert not any(each.done() for each in pending)
    sharing.store.is_open.set()
    assert not any(result.error for (result,) in await asyncio.gather(*pending))
    assert [write.start_offset for (write,) in sharing.store.writes] == [1, 10]


@pytest.mark.parametrize("is_stored", [False, True])
async def test_a_failed_write_is_reported_and_repeated_before_more_is_delivered(sharing, is_stored):
    await sharing.send(jobs(3))
    member = sharing.member()
    await member.take(2)
    sharing.store.failures = [is_stored]
    assert isinstance(await member.acknowledge(1, 2, ACCEPT), RequestTimedOutError)
    assert await member.take(wait_ms=0) == []
    assert await member.take() == [(2, 3, 1)]
    assert [each.first_offset for each in sharing.store.only.state().ranges] == [1]


async def test_a_new_session_sees_offsets_that_were_reset_while_nothing_was_written(sharing):
    await sharing.send(jobs(5))
    member = sharing.member()
    await member.take(3)
    await member.acknowledge(0, 3, ACCEPT)
    member.session.close()
    await settle()
    sharing.store.only.reset(next(sharing.store.epochs), 1, 0)
    assert await sharing.member().take() == [(1, 5, 1)]


async def test_a_reset_ends_the_locks_of_a_session_that_continues(sharing):
    await sharing.send(jobs(2))
    member = sharing.member()
    member.session.limit_records_held(2)
    await member.take()
    sharing.store.only.reset(next(sharing.store.epochs), 0, 0)
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), FencedStateEpochError)
    assert await member.take() == [(0, 2, 1)]


@pytest.mark.parametrize(("is_atomic", "left"), [(True, 2), (False, 1)])
async def test_an_atomic_acknowledgement_of_a_lost_record_applies_none(sharing, is_atomic, left):
    await sharing.send(jobs(2))
    member = sharing.member()
    await member.take()
    await member.acknowledge(0, 1, RETURN)
    both = PartitionToAcknowledge(JOBS, [Acknowledgement(0, 2, ACCEPT)], is_atomic=is_atomic)

    (result,) = await member.session.acknowledge([both])

    assert isinstance(result.error, InvalidRecordStateError)
    description = await sharing.described()
    assert description.waiting + description.locked == left


async def test_a_start_beyond_the_end_of_the_log_skips_no_new_record(sharing):
    await sharing.described()
    sharing.store.only.reset(next(sharing.store.epochs), 500, 0)
    member = sharing.member()
    await until(lambda: sharing.store.only.state().start_offset == 0)
    await sharing.send(jobs(1))
    assert await member.take() == [(0, 1, 1)]


@pytest.mark.extended
async def test_a_deposed_leader_fails_what_waits_and_its_successor_continues(sharing):
    await sharing.send(jobs(3))
    member = sharing.member()
    await member.take()
    await member.acknowledge(1, 2, ACCEPT)
    sharing.store.is_open.clear()
    sharing.store.failures = [False]
    unconfirmed, fetching = member.begin(0, 1, ACCEPT), asyncio.create_task(member.fetch())
    await sharing.move_leader(OTHER)
    for (result,) in (await unconfirmed, await fetching):
        assert isinstance(result.error, NotLeaderOrFollowerError)
    sharing.store.is_open.set()
    await sharing.move_leader(ME)
    member.session.update([PartitionToShare(JOBS)])
    assert await member.take() == [(0, 1, 1), (2, 3, 1)]


async def test_a_leader_that_the_coordinator_has_fenced_stops(sharing):
    await sharing.send(jobs(2))
    member = sharing.member()
    await member.take(1)
    sharing.store.only.fence(next(sharing.store.epochs), ShareStateRead(None, 9), b"", 0)
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), NotLeaderOrFollowerError)
    assert isinstance((await member.fetch())[0].error, NotLeaderOrFollowerError)


async def test_a_leader_without_its_lease_pauses_and_later_sends_members_away(sharing):
    await sharing.send(jobs(2))
    member = sharing.member()
    sharing.has_lease = False
    waiting = await member.wait(1)
    assert not waiting.done()
    sharing.has_lease = True
    assert await waiting == [(0, 1, 1)]
    sharing.has_lease = False
    fetching = asyncio.create_task(member.fetch())
    await settle()
    sharing.clock.passed_ms += WITHOUT_LEASE_MAX_MS
    assert isinstance((await fetching)[0].error, NotLeaderOrFollowerError)


async def test_idle_state_is_dropped_with_its_cached_batches(sharing):
    await sharing.send(jobs(1))
    member = sharing.member()
    await member.take()
    member.session.close()
    await settle()
    sharing.delivery.sweep()
    assert sharing.delivery.partitions()
    sharing.clock.passed_ms += IDLE_STATE_MS
    sharing.delivery.sweep()
    assert (sharing.delivery.partitions(), sharing.cache.size_bytes) == ([], 0)
    assert await sharing.member().take() == [(0, 1, 2)]


async def test_a_queue_that_no_worker_ever_joined_has_metrics(sharing):
    await sharing.configure("jobs")
    await sharing.send(jobs(3))
    sharing.clock.passed_ms += 90_000
    sharing.delivery.sweep()
    await settle()
    metrics = await metrics_of(sharing)
    assert metrics["ottla_share_records", "waiting"] == 3
    assert metrics["ottla_share_oldest_age_seconds", None] == 90
    assert (await sharing.described("jobs")).oldest_timestamp_ms == START_MS


# --- Limits ---


async def test_sessions_beyond_the_limit_are_rejected_until_one_closes(sharing):
    members = [sharing.member() for _ in range(5)]
    with pytest.raises(ShareSessionLimitReachedError, match=r"max\.share\.sessions"):
        sharing.member()
    members[0].session.close()
    members[0].session.close()
    sharing.member()
    assert sharing.delivery.session_count == 5


async def test_an_unknown_group_or_partition_fails_once(sharing):
    stranger, lost = sharing.member(group_id="none"), sharing.member(TopicPartition("jobs", 9))
    assert isinstance((await stranger.fetch())[0].error, GroupIdNotFoundError)
    assert isinstance((await lost.fetch())[0].error, UnknownTopicOrPartitionError)
    assert await stranger.fetch(wait_ms=0) == await lost.fetch(wait_ms=0) == []


@pytest.mark.parametrize("is_hurried", [False, True])
async def test_lingering_acknowledgements_share_a_later_write_or_that_of_an_urgent_one(
    sharing, is_hurried
):
    await sharing.send(jobs(3))
    member = sharing.member()
    await member.take()
    writes = len(sharing.store.writes)
    lingering = []
    for offset in range(2):
        lingering.append(member.begin(offset, offset + 1, ACCEPT, may_linger=True))
        await settle()
    assert len(sharing.store.writes) == writes

    if is_hurried:
        await member.acknowledge(2, 3, ACCEPT)
        assert all(each.done() for each in lingering)
    assert [result.error for (result,) in await asyncio.gather(*lingering)] == [None, None]
    assert len(sharing.store.writes) == writes + 1
