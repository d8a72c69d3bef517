"""A session that fails, is interrupted or meets a failing store locks no record in vain."""

import asyncio

import pytest

from ottla.cluster.api.share import AcquireLimits, PartitionToAcknowledge, PartitionToShare
from ottla.cluster.coordination.delivery.originals import RECORDS_AT_ONCE_MAX
from ottla.cluster.coordination.delivery.partition import RECLAIM_WAIT_MAX_MS
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.records import HEADERS_PER_RECORD_MAX
from ottla.common.record.rewriting import gap
from ottla.common.runtime.decoding import INLINE_BYTES_MAX
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model import dead_letters
from ottla.model.errors import (
    BrokerNotAvailableError,
    CoordinatorNotAvailableError,
    InvalidRecordStateError,
    InvalidRequestError,
    InvalidTopicError,
    NotLeaderOrFollowerError,
    PolicyViolationError,
    ThrottlingQuotaExceededError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType, AcquiredRange, Reclaim
from tests.cluster.coordination.delivery.sharing import JOBS, settle
from tests.cluster.coordination.delivery.test_dead_letters import ENABLED, SETTINGS, reject, written
from tests.cluster.coordination.delivery.test_hand_over import change_leader
from tests.cluster.coordination.delivery.test_sessions import SECOND, append_unchecked, jobs
from tests.cluster.world import OTHER, START_MS, BusyReaders, until
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
REFUSAL = PolicyViolationError("no")


async def holding(sharing, count=1, of=2):
    await sharing.send(jobs(of))
    member = sharing.member()
    await member.take(count)
    return member


# --- Fetching ---


async def test_cancelled_fetch_gives_its_records_back_without_using_an_attempt(sharing):
    await sharing.send(batch(bytes(INLINE_BYTES_MAX), b"b"))
    first, busy = sharing.member(), BusyReaders(sharing.readers)
    fetching = asyncio.create_task(first.take(1))
    await until(lambda: first.session.records)

    fetching.cancel()
    await settle()
    busy.end()

    assert await first.take() == [(0, 2, 1)]


async def test_partition_that_is_lost_during_a_fetch_delivers_nothing(sharing):
    await sharing.send(batch(bytes(INLINE_BYTES_MAX), b"b"))
    member, busy = sharing.member(), BusyReaders(sharing.readers)
    fetching = asyncio.create_task(member.fetch(1))
    await until(lambda: member.session.records)

    member.session.drop(JOBS, REFUSAL)
    busy.end()

    assert [(each.error, each.acquired) for each in await fetching] == [(REFUSAL, ())]
    assert await sharing.member().take() == [(0, 2, 1)]


async def test_fetch_without_memory_is_throttled_and_the_next_one_gets_the_records(sharing):
    await sharing.send(jobs(1))
    memory, member = ResponseMemory(100_000, wait_max_ms=1), sharing.member()
    memory.reservation().add(100_000)

    with pytest.raises(ThrottlingQuotaExceededError):
        await member.fetch(reservation=memory.reservation())

    assert await member.take(wait_ms=0) == [(0, 1, 1)]


async def test_cached_batch_needs_memory_too_and_holds_only_what_is_sent(sharing):
    member, memory = await holding(sharing, 1, 40), ResponseMemory(100_000)
    (other := memory.reservation()).add(100_000)
    fetching = asyncio.create_task(member.fetch(1, reservation=memory.reservation()))
    await until(lambda: memory.ordinary.waiting)
    assert member.session.records == 1

    other.release()

    (result,) = await fetching
    assert memory.used_bytes == len(result.records) < len(jobs(2))


async def test_limits_of_a_fetch_cover_all_its_partitions(sharing):
    for number in (0, 1, 0, 1):
        await sharing.send(jobs(2), number)
    member = sharing.member(JOBS, SECOND)
    await sharing.delivery.describe("workers", [JOBS, SECOND])
    await settle()

    assert await member.take(max_bytes=2 * len(jobs(2)) - 1) == [(0, 2, 1)]
    assert await member.take(5) == [(0, 4, 1), (2, 3, 1)]


@pytest.mark.parametrize(("group_is_strict", "end"), [("false", 4), ("true", 3)])
async def test_fetch_that_is_not_strict_takes_the_rest_of_its_last_batch(
    sharing, group_is_strict, end
):
    await sharing.configure(share__acquire__strict=group_is_strict)
    for _ in range(3):
        await sharing.send(jobs(2))

    assert await sharing.member().take(3, is_strict=False) == [(0, end, 1)]


async def test_last_attempt_comes_alone(sharing):
    await sharing.configure(share__delivery__count__limit=3)
    member = await holding(sharing, 2, 3)
    await member.acknowledge(1, 2, RELEASE)
    await member.take(1)
    member.begin(0, 1, RETURN)
    await member.acknowledge(1, 2, RELEASE)

    assert [await member.take() for _ in range(3)] == [[(0, 1, 1)], [(1, 2, 3)], [(2, 3, 1)]]


async def test_member_gets_its_next_suspect_when_it_has_finished_the_first(sharing):
    await sharing.configure(share__delivery__count__limit=2)
    (await holding(sharing, 2)).session.close()
    member = sharing.member()
    assert await member.take() == [(0, 1, 2)]
    waiting = await member.wait()
    assert not waiting.done()

    member.begin(0, 1, ACCEPT)

    assert await waiting == [(1, 2, 2)]


async def test_raising_the_limit_of_held_records_wakes_the_fetch(sharing):
    member = await holding(sharing, 1, 5)
    member.session.limit_records_held(1)
    waiting = await member.wait()

    member.session.limit_records_held(3)

    assert await waiting == [(1, 3, 1)]
    for call in (member.session.limit_records_held, member.session.extend_locks):
        with pytest.raises(InvalidRequestError, match="is -1; use 0 or more"):
            call(-1)


async def test_waiting_fetch_sees_an_added_partition_and_reports_its_wait(sharing):
    await sharing.send(jobs(1), 1)
    session, waits = sharing.member().session, []
    limits = AcquireLimits(max_wait_ms=60_000, max_records=1, max_bytes=1)
    fetching = asyncio.create_task(session.acquire(limits, waited=waits.append))
    await settle()
    sharing.clock.passed_ms += 1_500

    session.update([PartitionToShare(SECOND)])

    assert ((await fetching)[0].topic_partition, sum(waits)) == (SECOND, 1.5)


async def test_closed_session_ends_its_fetch_and_takes_no_partition(sharing):
    member = sharing.member()
    waiting = await member.wait()

    member.session.close()
    member.session.update([PartitionToShare(SECOND)])

    assert (await waiting, len(sharing.delivery.partitions())) == ([], 1)


@pytest.mark.parametrize("reason", ["broker stops", "partition is dropped"])
async def test_end_that_is_not_the_members_fault_uses_no_attempt(sharing, reason):
    member = await holding(sharing)
    if reason == "broker stops":
        sharing.gate.close()
        member.session.close()
    else:
        member.session.drop(JOBS, REFUSAL)

    assert sharing.delivery.partitions()[0].state.machine.take_attempts() == (0, 0)
    assert member.session.records == 0


async def test_offsets_without_records_at_the_end_are_finished(sharing):
    await append_unchecked(sharing, gap(0, 5, leader_epoch=0))
    waiting = await sharing.member().wait()

    await sharing.described_when(lambda each: each.start_offset == 5)
    await sharing.send(jobs(1))

    assert await waiting == [(5, 6, 1)]


async def test_change_of_the_isolation_level_applies_to_cached_batches(sharing):
    await append_unchecked(
        sharing,
        *split_batches(jobs(2, producer_id=7, producer_epoch=0, sequence=0, transactional=True)),
    )
    member = sharing.member()
    await member.take(1)
    await sharing.configure()
    assert sharing.cache.size_bytes

    await sharing.configure(share__isolation__level="read_committed")

    assert (await member.take(wait_ms=0), sharing.cache.size_bytes) == ([], 0)


# --- Partitions of a session ---


async def test_topic_of_another_id_is_an_error_until_it_is_added_again_or_removed(sharing):
    member, wrong = sharing.member(), [PartitionToShare(JOBS, topic_id="other")]
    member.session.update(wrong)
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), UnknownTopicIdError)

    member.session.update([PartitionToShare(JOBS, sharing.partition("jobs").topic_id)])
    assert await member.fetch(wait_ms=0) == []
    member.session.update(wrong, [JOBS])
    assert await member.fetch(wait_ms=0) == []


async def test_session_keeps_no_error_for_an_overlong_topic_name(sharing):
    session, overlong = sharing.member().session, TopicPartition("x" * 250, 0)

    with pytest.raises(InvalidTopicError):
        session.update([PartitionToShare(overlong)])
    with pytest.raises(InvalidTopicError):
        session.drop(overlong, REFUSAL)


async def test_partitions_and_errors_of_a_session_are_bounded_together(sharing):
    session = sharing.member().session
    for number in range(1, PARTITIONS_PER_REQUEST_MAX):
        session.drop(TopicPartition("none", number), REFUSAL)
    session.drop(TopicPartition("none", 1), REFUSAL)
    session.update([PartitionToShare(JOBS)])

    with pytest.raises(InvalidRequestError, match="at most"):
        session.update([PartitionToShare(SECOND)])
    with pytest.raises(InvalidRequestError, match="at most"):
        session.drop(SECOND, REFUSAL)


async def test_removed_partition_reports_no_error_and_its_new_leader_gets_the_acknowledgement(
    sharing,
):
    member = await holding(sharing)
    member.session.update((), [JOBS])

    await sharing.move_leader(OTHER)

    assert (await member.fetch(wait_ms=0), member.session.records) == ([], 0)
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), NotLeaderOrFollowerError)


# --- Acknowledging ---


async def test_each_partition_of_a_request_has_its_own_result(sharing):
    member, ranges = (
        await holding(sharing),
        [Acknowledgement(0, 1, ACCEPT), Acknowledgement(5, 6, ACCEPT)],
    )
    requested = [
        PartitionToAcknowledge(JOBS, ranges, REFUSAL),
        PartitionToAcknowledge(SECOND, ranges),
    ]

    refused, foreign = await member.session.acknowledge(requested)

    assert (refused.error, member.session.records) == (REFUSAL, 1)
    assert foreign.rejected == [AcquiredRange(0, 1, 0), AcquiredRange(5, 6, 0)]
    assert "offset 0 of jobs-1" in str(foreign.error)
    assert await member.session.acknowledge([]) == []
    with pytest.raises(InvalidRequestError):
        member.session.acknowledge(requested[:1] * 2)


async def test_only_renewals_and_returns_are_confirmed_without_the_coordinator(sharing):
    member = await holding(sharing, 3, 3)
    sharing.store.is_open.clear()
    mixed = [Acknowledgement(1, 2, RENEW), Acknowledgement(2, 3, REJECT)]

    pending = [
        member.begin(0, 1, RENEW),
        member.begin(0, 1, RETURN),
        member.session.acknowledge([PartitionToAcknowledge(JOBS, mixed)]),
    ]

    assert [each.done() for each in pending] == [True, True, False]


@pytest.mark.parametrize("comes_back", [True, False])
async def test_records_wait_for_a_member_that_the_broker_has_sent_away(sharing, comes_back):
    member, hosted = await holding(sharing), sharing.partition("jobs")
    member.session.close(counts_as_attempt=False, is_expected_back=True)
    assert isinstance(await member.acknowledge(0, 1, ACCEPT), BrokerNotAvailableError)
    waiting = await sharing.member(name="other").wait()
    sharing.clock.passed_ms += RECLAIM_WAIT_MAX_MS - 1
    await sharing.configure()
    await settle()
    assert not waiting.done()

    if comes_back:
        await sharing.member().acknowledge(
            0, 1, ACCEPT, reclaim=Reclaim(hosted.topic_id.bytes, 0, 1)
        )
    else:
        sharing.clock.passed_ms += 1
        await sharing.configure()

    assert await waiting == [(int(comes_back), 2, 1)]


@pytest.mark.parametrize(("first", "end"), [(2, 4), (3, 4), (4, 5)])
async def test_reclaim_that_reaches_records_of_another_epoch_or_none_is_rejected(
    sharing, first, end
):
    reclaim = await change_leader(sharing)
    await sharing.send(batch())

    error = await sharing.member(name="holder").acknowledge(first, end, RENEW, reclaim=reclaim)

    assert isinstance(error, InvalidRecordStateError)


@pytest.mark.parametrize(
    ("then", "error"),
    [("loads", None), ("moves", NotLeaderOrFollowerError), ("closes", NotLeaderOrFollowerError)],
)
async def test_acknowledgements_after_a_reclaim_wait_with_it_for_the_state(sharing, then, error):
    reclaim = await change_leader(sharing)
    sharing.store.is_open.clear()
    holder = sharing.member(name="holder")
    pending = asyncio.gather(holder.begin(0, 2, RENEW, reclaim=reclaim), holder.begin(0, 1, ACCEPT))
    await settle()

    if then == "moves":
        await sharing.move_leader(OTHER)
    elif then == "closes":
        holder.session.close()
    sharing.store.is_open.set()

    assert [result.error and type(result.error) for (result,) in await pending] == [error] * 2


# --- The store ---


@pytest.mark.parametrize("failure", [CoordinatorNotAvailableError("away"), REFUSAL])
async def test_failed_read_is_logged_and_repeated_after_a_pause_if_it_is_transient(
    sharing, caplog, failure
):
    await sharing.send(jobs(1))
    read, reads = sharing.store.read, []

    async def fail_once(group_id, partitions):
        reads.append(group_id)
        return [failure] if len(reads) == 1 else await read(group_id, partitions)

    sharing.store.read = fail_once
    fetching = asyncio.create_task(sharing.member().fetch())
    await settle()
    assert (len(reads), caplog.messages) == (1, ["share.state_unavailable"])

    assert (await fetching)[0].error is (None if failure.retriable else failure)


async def test_store_is_not_called_without_a_change_and_gets_the_count_of_dead_records(sharing):
    member = await holding(sharing)
    await member.acknowledge(0, 1, REJECT)
    await settle()
    sharing.store.writes.clear()

    await member.take()
    await sharing.configure()
    await settle()

    assert (sharing.store.writes, sharing.store.only.state().dead_records) == ([], 1)


async def test_first_acknowledgement_after_a_quiet_time_does_not_linger(sharing):
    member = await holding(sharing)
    sharing.clock.passed_ms += 50

    pending = member.begin(0, 1, ACCEPT, may_linger=True)
    await settle()

    assert pending.done()


async def test_new_leader_of_a_finished_partition_waits_for_no_member(sharing):
    await (await holding(sharing, 2)).acknowledge(0, 2, ACCEPT)
    sharing.store.members = ("absent",)
    await sharing.change_partition(*JOBS, leader_epoch=1)
    waiting = await sharing.member().wait()

    await sharing.send(jobs(1))

    assert await waiting == [(2, 3, 1)]


# --- Dead letters ---


def counts_of_batches(sharing):
    log = sharing.partition("dlq.jobs").log
    stored = log.read(0, max_bytes=1 << 24, end_offset=log.log_end_offset).records
    return [each.header.record_count for each in split_batches(stored)]


@pytest.mark.parametrize(
    ("values", "counts"),
    [
        ([b""] * (RECORDS_AT_ONCE_MAX + 1), [RECORDS_AT_ONCE_MAX, 1]),
        ([bytes(100_000)] * 5, [2, 2, 1]),
    ],
    ids=["count", "size"],
)
async def test_batches_of_dead_letters_are_bounded(sharing, values, counts):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    await reject(sharing, batch(*values))

    await written(sharing)

    assert counts_of_batches(sharing) == counts


async def test_dead_letter_is_written_only_after_its_state_and_in_the_matching_partition(sharing):
    await sharing.create_topic("dlq.jobs", partitions=3, **ENABLED)
    await sharing.configure(**SETTINGS)
    await sharing.send(jobs(3), 1)
    member = sharing.member(SECOND)
    await member.take()
    sharing.store.is_open.clear()
    member.begin(1, 2, REJECT, SECOND)
    await settle()
    assert sharing.log_end("dlq.jobs", 1) == 0

    sharing.store.is_open.set()
    await until(
        lambda: (
            sharing.store.only.state().ranges
            and sharing.store.only.state().ranges[0].state.name == "ACKNOWLEDGED"
        )
    )
    await member.acknowledge(0, 1, REJECT, SECOND)

    await until(lambda: sharing.log_end("dlq.jobs", 1) == 2)


async def test_own_headers_displace_the_last_ones_of_a_full_record(sharing):
    await sharing.create_topic("dlq.jobs", **ENABLED)
    builder = BatchBuilder()
    builder.append(
        key=None, value=b"", headers=[("h", b"")] * HEADERS_PER_RECORD_MAX, timestamp_ms=START_MS
    )
    await reject(sharing, builder.build(), traceback="frame")

    (letter,) = await written(sharing)

    assert (len(letter.headers), letter.headers[-1][0]) == (
        HEADERS_PER_RECORD_MAX,
        dead_letters.TIMESTAMP,
    )


async def test_only_the_deleted_records_of_a_range_are_reported_as_lost(sharing, caplog):
    await reject(sharing, batch(b"a", b"b"))
    await sharing.offsets.delete_records([(JOBS, 1)])
    await sharing.create_topic("dlq.jobs", **ENABLED)

    letters = await written(sharing)

    assert [
        (each.value, dict(each.headers)[dead_letters.MESSAGE] == b"bad") for each in letters
    ] == [(None, False), (b"b", True)]
    assert "share.dead_letter_failed" in caplog.messages
