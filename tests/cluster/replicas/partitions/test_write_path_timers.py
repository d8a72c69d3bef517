"""Passes over the tails, ``flush.ms``, sweeps of waiting writers, and waits of readers."""

import asyncio
import weakref
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.partitions.readers import Readers, Watchlist
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.write_behind import WRITE_BEHIND_BYTES
from ottla.common.runtime.purgatory import Outcome
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.limits import WRITE_BEHIND_INTERVAL_MS
from ottla.storage.log_config import INT64_MAX
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.rounds.test_round_timing import CLOCK, Log, watching, writing_behind
from tests.support.virtual_time import in_virtual_time

# --- Writing behind ---


@in_virtual_time
async def test_small_append_after_an_idle_time_is_written_after_the_interval():
    (behind, _), log = await writing_behind(), Log()

    for _ in range(2):
        log.has_tail = True
        behind.add(log, 1)
        await let_pass(10_000)

    assert log.calls == [WRITE_BEHIND_INTERVAL_MS, 10_000 + WRITE_BEHIND_INTERVAL_MS]


@in_virtual_time
async def test_interval_restarts_after_an_early_pass():
    passes_s, loop = [], asyncio.get_running_loop()
    behind, _ = await writing_behind(lambda _: passes_s.append(loop.time()) or 0)
    behind.add(log := Log(), 1)
    await let_pass(100)

    behind.add(log, WRITE_BEHIND_BYTES)
    await let_pass(10_000)

    assert passes_s == pytest.approx([0.1, 0.1 + WRITE_BEHIND_INTERVAL_MS / 1000])


@in_virtual_time
async def test_pass_continues_after_a_log_that_was_discarded():
    logs = [Log() for _ in range(3)]
    behind, _ = await writing_behind(lambda _: behind.discard(logs[1]) or 0)

    behind.add_all(logs, WRITE_BEHIND_BYTES)
    await let_pass(1)

    assert [each.calls for each in logs] == [[0], [], [0]]


# --- One log ---


@pytest.mark.parametrize(("flush_ms", "synced_at_ms"), [(60_000, [60_000]), (INT64_MAX, [])])
@in_virtual_time
async def test_cached_records_are_synced_after_flush_ms_unless_it_is_unlimited(
    flush_ms, synced_at_ms
):
    synced = []
    logs = SimpleNamespace(sync=lambda _: synced.append(now_ms()))

    LogFlushes(Log(flush_ms=flush_ms), None, logs).is_due()
    await let_pass(2 * flush_ms)

    assert synced == synced_at_ms


# --- Writers ---


@in_virtual_time
async def test_retry_is_ordered_by_its_offset_and_not_by_its_deadline():
    commits = CommitWaiters(CLOCK)
    later, retry = (commits.outcome("web", end_offset, 100) for end_offset in (5_000, 4_000))

    commits.advance("web", 4_000)

    assert (retry.result(), later.done()) == (Outcome.REACHED, False)


@in_virtual_time
async def test_writer_may_take_the_last_place_among_the_waiters():
    commits = CommitWaiters(CLOCK, waiters_max=1)
    commits.outcome("web", 1, 100)

    with pytest.raises(ThrottlingQuotaExceededError, match=r"1 appends .* the limit is 1"):
        commits.outcome("web", 2, 100)


@pytest.mark.parametrize(("partitions", "second_ms"), [(1, 11), (1_900, 13)])
@in_virtual_time
async def test_sweep_delays_the_next_by_a_millisecond_per_thousand_waiters_and_partitions(
    partitions, second_ms
):
    commits, expired_at_ms = CommitWaiters(CLOCK), []
    for key in range(partitions):
        commits.watch(key, 1, 30_000, str)
    for deadline_ms in (10, 11):
        commits.watch(0, 2, deadline_ms, lambda _: expired_at_ms.append(now_ms()))

    await let_pass(100)

    assert expired_at_ms == [10, second_ms]


# --- Readers ---


@in_virtual_time
async def test_new_reader_waits_until_its_deadline():
    await Watchlist(Readers(CLOCK)).wait(deadline_ms=100)

    assert now_ms() >= 100


@in_virtual_time
async def test_commit_disarms_a_reader_that_is_already_woken_and_still_wakes_the_others():
    readers = Readers(CLOCK)
    woken, sleeping = (watching(readers, read_committed=each) for each in (True, False))
    woken.watchlist.wake()

    readers.committed(Log(), 5)

    assert (woken.has_news, sleeping.watchlist.is_woken, readers.armed) == (True, True, {})


@in_virtual_time
async def test_each_wait_ends_when_the_millisecond_of_its_deadline_is_over():
    readers, ended_at_ms = Readers(CLOCK), []
    for deadline_ms in (30, 10, 11, 20):
        readers.begin_wait(deadline_ms, 1).add_done_callback(lambda _: ended_at_ms.append(now_ms()))

    await let_pass(100)

    assert (ended_at_ms, len(readers)) == ([11, 11, 21, 31], 0)


@in_virtual_time
async def test_ended_waits_are_released_early_and_the_others_keep_their_deadlines():
    readers, ended = Readers(CLOCK), weakref.WeakSet()
    first, late, early = (readers.begin_wait(deadline_ms, 1) for deadline_ms in (10, 90, 20))
    readers.end_wait(first)

    for _ in range(500):
        ended.add(wait := readers.begin_wait(60_000, 1))
        readers.end_wait(wait)
    await let_pass(50)

    assert len(ended) < 100
    assert (early.done(), late.done(), len(readers)) == (True, False, 1)


@pytest.mark.parametrize("count", [1, 2])
@in_virtual_time
async def test_commit_tells_a_reader_whether_others_will_read_it_too(count):
    readers = Readers(CLOCK)
    watches = [watching(readers, read_committed=False) for _ in range(count)]

    readers.committed(Log(), 5)

    assert {each.has_company for each in watches} == {count == 2}
