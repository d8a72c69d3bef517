"""A response keeps its limits, reads no more than it needs, and has only what its member holds."""

import asyncio

import pytest

from ottla.cluster.api.share import PartitionToAcknowledge
from ottla.cluster.coordination.delivery.acquisition import (
    READ_BYTES_MAX,
    READ_BYTES_MIN,
    STEPS_PER_TURN_MAX,
)
from ottla.cluster.replicas.archive.cache import RETRY_MS, ArchiveReadError
from ottla.common.runtime.decoding import INLINE_BYTES_MAX
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model.errors import NotLeaderOrFollowerError, PolicyViolationError
from ottla.model.limits import KIB
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.sharing import JOBS, records_in
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import (
    SECOND,
    WAITS,
    abort_marker,
    fetching,
    in_timed_world,
    in_transaction,
    outcome,
    rest,
    taken,
)
from tests.cluster.world import OTHER, START_MS
from tests.support.batches import batch

GAP, ACCEPT, RELEASE, REJECT, RENEW, RETURN = AcknowledgeType
LARGE = batch(bytes(INLINE_BYTES_MAX), b"b")
"""Larger than a read for few records, and trimmed on a thread."""


def give_back(member, offsets):
    ranges = [Acknowledgement(offset, offset + 1, RETURN) for offset in offsets]
    member.session.acknowledge([PartitionToAcknowledge(JOBS, ranges)])


def full_memory():
    """Return the memory, and the reservation that holds all of it."""
    memory = ResponseMemory(100_000)
    (other := memory.reservation()).add(100_000)
    return memory, other


# --- Limits ---


@in_timed_world
async def test_fetch_that_is_not_strict_ends_with_the_batch_of_its_last_wanted_record(world):
    holder = await world.holder(*[jobs(2)] * 4)
    ends = []

    for records in (1, 2, 3, 4, 5):
        holder.begin(0, 8, RETURN)
        ends.append(await taken(holder, records, is_strict=False))

    assert ends == [[(0, end, 1)] for end in (2, 2, 4, 4, 6)]


@in_timed_world
async def test_max_bytes_counts_each_batch_once_however_many_of_its_records_are_acquired(world):
    holder, size_bytes = await world.holder(*[jobs(4)] * 3), len(jobs(4))

    for max_bytes, offsets in (
        (1, [4, 6]),
        (2 * size_bytes - 1, [4, 6]),
        (2 * size_bytes, [4, 6, 8]),
    ):
        give_back(holder, (4, 6, 8))
        assert await taken(holder, 3, max_bytes=max_bytes) == [(n, n + 1, 1) for n in offsets]


@in_timed_world
async def test_first_batch_beyond_max_bytes_comes_alone_with_exactly_its_memory(world):
    sent, memory = [batch(bytes(size)) for size in (300, 100, 200)], ResponseMemory(100_000)
    await world.append_unchecked(*sent)
    member, reservation = await world.join(), memory.reservation()

    for offset, each in enumerate(sent):
        assert await taken(member, max_bytes=1, reservation=reservation) == [
            (offset, offset + 1, 1)
        ]
        assert memory.used_bytes == len(each)
        reservation.release()


@pytest.mark.parametrize("limit", ["records", "slots", "bytes"])
@in_timed_world
async def test_full_response_reads_no_further_partition(world, limit):
    for number in (0, 0, 1):
        await world.send(jobs(1), number)
    member = await world.join(JOBS, SECOND)
    member.session.limit_records_held(1 if limit == "slots" else 9)
    max_bytes = len(jobs(1)) * (1 if limit == "bytes" else 9)

    assert await taken(member, 1 if limit == "records" else 9, max_bytes=max_bytes) == [(0, 1, 1)]
    assert world.reader.places == [(JOBS, 0)]


@in_timed_world
async def test_member_without_a_free_slot_reads_nothing(world):
    await world.send(jobs(1))
    member = await world.join()
    member.session.limit_records_held(0)

    assert (await taken(member), world.reader.places) == ([], [])


@in_timed_world
async def test_large_batch_that_is_not_the_first_waits_for_the_next_response(world):
    await world.send(jobs(1))
    await world.send(LARGE)
    member = await world.join()

    assert [await taken(member) for _ in range(2)] == [[(0, 1, 1)], [(1, 3, 1)]]
    assert world.reader.places == [(JOBS, 0), (JOBS, 1), (JOBS, 1)]


@in_timed_world
async def test_more_ranges_than_one_turn_allows_take_two_responses_without_a_pause(world):
    count = STEPS_PER_TURN_MAX + 1
    await world.configure(share__partition__max__record__locks=2 * count)
    holder = await world.holder(batch(*[b""] * (2 * count)), records=2 * count)
    give_back(holder, range(0, 2 * count, 2))

    first, second = await taken(holder, count), await taken(holder, count)

    assert (len(first) + len(second), len(second) > 0) == (count, True)


# --- Reads ---


@in_timed_world
async def test_size_of_a_read_follows_the_number_of_waiting_records_within_bounds(world):
    member = await world.join()

    for count in (10, 20, 300):
        await world.send(jobs(count))
        await taken(member, count)

    assert world.reader.sizes == [READ_BYTES_MIN, 20 * KIB, READ_BYTES_MAX]


@in_timed_world
async def test_response_joins_cached_batches_with_new_ones_and_reads_only_those(world):
    holder = await world.holder(jobs(2))
    holder.begin(0, 2, RETURN)
    await world.send(jobs(2))

    (result,) = await (await fetching(holder))

    assert [each.offset for each in records_in(result.records)] == [0, 1, 2, 3]
    assert [(each.first_offset, each.end_offset) for each in result.acquired] == [(0, 4)]
    assert world.reader.places == [(JOBS, 0), (JOBS, 2)]


@in_timed_world
async def test_cache_counts_the_batch_that_a_response_has_unpacked(world):
    await world.holder(jobs(100), records=1)

    assert world.cache.size_bytes > 2 * len(jobs(100))


@in_timed_world
async def test_other_tasks_run_between_reads_that_find_nothing_to_deliver(world):
    member, seen = await world.join(), set()
    for _ in range(3):
        await world.append_unchecked(abort_marker())
        world.partition("jobs").log.roll(now_ms=START_MS)
    await world.send(jobs(1))

    async def observe():
        for _ in range(20):
            seen.add(len(world.reader.places))
            await asyncio.sleep(0)

    observing = asyncio.create_task(observe())

    assert await taken(member) == [(3, 4, 1)]
    assert (observing.done(), seen) == (True, {0, 1, 2, 3, 4})


@in_timed_world
async def test_record_that_is_returned_during_a_read_keeps_the_response_in_order(world):
    holder = await world.holder(jobs(2))
    holder.begin(1, 2, RETURN)
    await world.send(jobs(1))
    world.reader.hold(2)
    fetch = await fetching(member := await world.join())

    holder.begin(0, 1, RETURN)
    world.reader.release()

    assert await outcome(fetch) == [(1, 2, 1)]
    assert await taken(member) == [(0, 1, 1), (2, 3, 1)]


@in_timed_world
async def test_records_that_are_deleted_during_their_read_are_skipped_without_an_error(world):
    await world.send(jobs(2))
    world.reader.hold(0)
    (fetch,) = await world.fetches(1, records=1)

    await world.offsets.delete_records([(JOBS, 1)])
    world.reader.release()

    assert await outcome(fetch) == [(1, 2, 1)]


@in_timed_world
async def test_suspect_after_a_deleted_one_comes_before_new_records(world):
    await world.configure(share__delivery__count__limit=2)
    (await world.holder(jobs(3), records=2)).session.close()
    member = await world.join()

    world.partition("jobs").delete_records_before(1)

    assert await taken(member) == [(1, 2, 2)]


@in_timed_world
async def test_batches_that_were_read_at_an_earlier_isolation_level_serve_no_later_fetch(world):
    await world.append_unchecked(in_transaction(b"a", b"b"), abort_marker(), jobs(1))
    world.reader.hold(0)
    await fetching(member := await world.join(), 1)

    await world.configure(share__isolation__level="read_committed")
    world.reader.release()
    await rest()

    assert await taken(member) == [(3, 4, 1)]


# --- Interruptions ---


@pytest.mark.parametrize("during", ["read", "trimming"])
@pytest.mark.parametrize(
    ("event", "expected"),
    [
        ("drop", [PolicyViolationError]),
        ("election", [NotLeaderOrFollowerError]),
        ("reset", [(1, 2, 1)]),
    ],
)
@in_timed_world
async def test_fetch_delivers_no_record_of_a_state_that_it_has_lost(world, during, event, expected):
    await world.send(LARGE)
    if during == "read":
        (slow := world.reader).hold(0)
    else:
        (slow := world.decoders).hold()
    fetch = await fetching(member := await world.join(), 1)

    if event == "drop":
        member.session.drop(JOBS, PolicyViolationError("no"))
    elif event == "election":
        await world.move_leader(OTHER)
    else:
        world.store.reset(1)
        await world.described()
    slow.release()

    assert await outcome(fetch) == expected
    assert member.session.records == (event == "reset")
    assert event != "election" or world.cache.size_bytes == 0


@in_timed_world
async def test_records_of_a_cancelled_fetch_go_to_a_waiting_member_at_once(world):
    for number in (0, 1):
        await world.send(jobs(1), number)
    world.reader.hold(0, SECOND)
    (cancelled,), (waiting,) = await world.fetches(1, JOBS, SECOND), await world.fetches(1)

    cancelled.cancel()

    assert await outcome(waiting) == [(0, 1, 1)]


# --- Memory ---


@in_timed_world
async def test_fetch_holds_the_memory_of_its_locked_records_while_it_reads_on(world):
    for each, number in ((jobs(1), 0), (LARGE, 0), (jobs(1), 1)):
        await world.send(each, number)
    memory = ResponseMemory(100_000)
    world.reader.hold(0, SECOND)

    await world.fetches(1, JOBS, SECOND, reservation=memory.reservation())

    assert memory.used_bytes == len(jobs(1))


@in_timed_world
async def test_response_holds_only_the_memory_of_its_trimmed_batch(world):
    await world.send(jobs(40))
    memory = ResponseMemory(100_000)

    (result,) = await (await fetching(await world.join(), 1, reservation=memory.reservation()))

    assert memory.used_bytes == len(result.records) < len(jobs(2))


@pytest.mark.parametrize(
    ("batches", "is_cached"),
    [([jobs(2), jobs(1)], True), ([jobs(1)] * 2, False)],
    ids=["larger and cached", "smaller"],
)
@in_timed_world
async def test_memory_that_was_granted_for_one_batch_is_not_used_for_others(
    world, batches, is_cached
):
    first_count = len(records_in(batches[0]))
    holder = await world.holder(*batches)
    if not is_cached:
        await world.send(jobs(5))
        await taken(holder)
    give_back(holder, [2])
    memory, other = full_memory()
    (fetch,) = await world.fetches(1, max_bytes=1, reservation=memory.reservation())

    holder.begin(0, 2, RETURN)
    other.release()

    assert await outcome(fetch) == [(0, first_count, 1)]
    assert memory.used_bytes == len(batches[0])


# --- The archive ---


@in_timed_world
async def test_fetch_reads_again_only_when_its_download_has_finished(world):
    await world.send(jobs(1))
    world.reader.is_downloading = True
    (fetch,) = await world.fetches(1)
    await world.configure()
    assert (await outcome(fetch), len(world.reader.places)) == (WAITS, 1)

    world.reader.is_downloading = False
    world.waiters.reads.changed(JOBS)

    assert await outcome(fetch) == [(0, 1, 1)]


@in_timed_world
async def test_download_for_a_member_that_has_left_does_not_hold_back_the_others(world):
    holder = await world.holder(jobs(1))
    await world.send(jobs(1))
    world.reader.hold(1)
    await fetching(leaving := await world.join())
    leaving.session.close()
    world.reader.is_downloading = True
    world.reader.release()
    await rest()
    world.reader.is_downloading = False
    world.waiters.reads.changed(JOBS)
    await taken(holder)
    (fetch,) = await world.fetches(1)

    holder.begin(0, 2, RETURN)

    assert await outcome(fetch) == [(0, 2, 1)]


@in_timed_world
async def test_failed_download_is_retried_at_intervals_while_the_member_holds_records(world):
    holder = await world.holder(jobs(1))
    await world.send(jobs(1))
    world.reader.failure = ArchiveReadError("missing")

    fetch = await fetching(holder)
    await let_pass(2 * RETRY_MS + 1)

    assert (await outcome(fetch), holder.session.records) == (WAITS, 1)
    assert world.reader.times_ms[1:] == [0, RETRY_MS, 2 * RETRY_MS]


@in_timed_world
async def test_download_that_fails_after_an_election_reports_the_change_of_leader(world):
    await world.send(jobs(1))
    world.reader.hold(0)
    (fetch,) = await world.fetches(1)

    await world.move_leader(OTHER)
    world.reader.failure = ArchiveReadError("missing")
    world.reader.release()

    assert await outcome(fetch) == [NotLeaderOrFollowerError]
