"""What the rounds of a follower carry, and when tails are written, in virtual time."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.partitions.readers import Readers, Watch, Watchlist
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.replicas.rounds.incoming import (
    UNAPPLIED_BYTES_MAX,
    IncomingRounds,
    ReceivedRound,
)
from ottla.cluster.replicas.rounds.journal_writer import JournalWriter
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.write_behind import WRITE_BEHIND_BYTES, WriteBehind
from ottla.common.runtime.purgatory import Outcome
from ottla.common.runtime.scheduler import PAUSE_MAX_S, Work, running_scheduler
from ottla.model.errors import DiskFullError, StorageError, ThrottlingQuotaExceededError
from ottla.model.limits import WRITE_BEHIND_INTERVAL_MS
from ottla.storage.journal.entries import Part
from ottla.storage.log_config import LogConfig
from simulation.loop import let_pass, now_ms
from tests.support.virtual_time import in_virtual_time

CLOCK = SimpleNamespace(now_ms=now_ms)


class Log:
    """Is also its own flushes, listener and follower."""

    topic_partition, handle = "web", 7

    def __init__(self, failure=None, **settings):
        self.log = self.partition = self.flushes = self
        self.config, self.failure = LogConfig(**settings), failure
        self.calls, self.has_tail, self.unflushed_records = [], True, 0

    def journaled(self, part):
        self.calls.append(part)

    def trim_tail(self):
        return self.has_tail

    def write_behind(self):
        self.calls.append(now_ms())
        if self.failure:
            raise self.failure
        self.has_tail = False

    def last_stable_offset(self, high_watermark):
        return high_watermark - 1


# --- A follower's rounds ---


def part_of(content):
    return Part(bytes(20), 0, 0, 0, 1, memoryview(content))


@pytest.mark.parametrize(("room_bytes", "count"), [(0, 1), (7, 1), (8, 2)])
@in_virtual_time
async def test_entry_takes_the_rounds_that_fit_but_at_least_one_and_the_rest_follow(
    room_bytes, count
):
    acknowledged, buffers, logs, replica = [], [], [], Log()
    behind = WriteBehind(apply=None, failed=None)
    rounds = IncomingRounds(behind)
    for number in (1, 2):
        rounds.add(
            ReceivedRound(number, memoryview(b"body"), acknowledged.append, {replica: number})
        )

    rounds.begin_write(buffers, logs, room_bytes=room_bytes)
    others_wait = rounds.end_write()

    assert (buffers, logs) == ([b"body"] * count, [replica] * count)
    assert [each.number for each in acknowledged] == replica.calls == [1, 2][:count]
    assert (others_wait, behind.appended_bytes) == (count == 1, 4 * count)


@in_virtual_time
async def test_withdrawn_part_is_left_out_of_the_entry_and_empty_rounds_write_nothing():
    behind, stays, leaves, buffers = WriteBehind(apply=None, failed=None), Log(), Log(), []
    rounds = IncomingRounds(behind)
    accepted = {stays: part_of(b"a"), leaves: part_of(b"b")}
    rounds.add(received := ReceivedRound(1, memoryview(b"ab"), str, accepted))
    rounds.add(ReceivedRound(2, memoryview(b"c"), str))

    assert rounds.withdraw(leaves) == [part_of(b"b")]
    rounds.begin_write(buffers, [], room_bytes=99)
    rounds.end_write()

    assert (buffers, received.excluded, behind.appended_bytes) == ([part_of(b"a").encode()], [7], 2)
    behind.add(stays, UNAPPLIED_BYTES_MAX - 3)
    assert rounds.has_room
    behind.add(stays, 1)
    assert not rounds.has_room


@in_virtual_time
async def test_withdrawal_excludes_a_replica_from_every_round_also_during_its_write():
    replica, acknowledged = Log(), []
    rounds = IncomingRounds(WriteBehind(apply=None, failed=None))
    for number in (1, 2):
        rounds.add(ReceivedRound(number, memoryview(b"a"), acknowledged.append, {replica: number}))
    rounds.begin_write([], [], room_bytes=99)

    assert rounds.withdraw(replica) == [1, 2]
    rounds.end_write()

    assert ([each.excluded for each in acknowledged], replica.calls) == ([[7], [7]], [])


# --- Writing behind ---


async def writing_behind(apply=lambda _: 0):
    failures = []
    behind = WriteBehind(apply=apply, failed=lambda _, error: failures.append(error))
    behind.running = asyncio.create_task(behind.run())
    await let_pass(0)
    return behind, failures


@pytest.mark.parametrize(("more_bytes", "at_ms"), [(0, WRITE_BEHIND_INTERVAL_MS), (1, 10)])
@in_virtual_time
async def test_tail_is_written_after_the_interval_or_when_it_is_large(more_bytes, at_ms):
    (behind, _), log = await writing_behind(), Log()
    behind.add(log, WRITE_BEHIND_BYTES - 1)
    await let_pass(10)
    behind.add(log, more_bytes)

    await let_pass(3 * WRITE_BEHIND_INTERVAL_MS)

    assert (log.calls, behind.logs, behind.appended_bytes) == ([at_ms], {}, 0)


@pytest.mark.parametrize(
    ("failure", "attempts"), [(DiskFullError("full"), 2), (StorageError("gone"), 1)]
)
@in_virtual_time
async def test_only_a_transient_failure_of_writing_is_retried(failure, attempts):
    behind, failures = await writing_behind()
    behind.add(Log(failure), 1)

    await let_pass(2 * WRITE_BEHIND_INTERVAL_MS + 5)

    assert failures == [failure] * attempts


@pytest.mark.parametrize("write_caching", [False, True])
@in_virtual_time
async def test_log_whose_round_hangs_stays_in_the_passes(write_caching):
    (behind, _), log = await writing_behind(), Log(write_caching=write_caching)
    log.has_tail, log.unflushed_records = False, 1
    behind.add(log, 1)

    await let_pass(WRITE_BEHIND_INTERVAL_MS + 5)

    assert (log in behind.logs) != write_caching


@in_virtual_time
async def test_pass_yields_after_each_slice_and_skips_logs_that_are_discarded_meanwhile():
    logs, visited, yields = [Log() for _ in range(100)], [], set()

    def other_work():
        yields.add(len(visited))
        behind.discard(logs[-1])

    def apply(log):
        visited.append(log)
        asyncio.get_running_loop().call_soon(other_work)

    behind, _ = await writing_behind(apply)
    behind.add_all(logs, WRITE_BEHIND_BYTES)
    await let_pass(1)

    assert len(yields) > 5
    assert visited == logs[:-1]


# --- Timers and waiters ---


@pytest.mark.parametrize(("unflushed_records", "synced_at_ms"), [(1, [100, 221]), (0, [120, 221])])
@in_virtual_time
async def test_timer_of_flush_ms_runs_once_and_stops_when_a_sync_has_covered_everything(
    unflushed_records, synced_at_ms
):
    log, synced = Log(flush_ms=100), []
    flushes = LogFlushes(
        log, SimpleNamespace(synced=str), SimpleNamespace(sync=lambda _: synced.append(now_ms()))
    )
    log.unflushed_records = unflushed_records
    assert not flushes.is_due()
    await let_pass(20)

    flushes.flushed(0)
    flushes.is_due()
    await let_pass(101)
    flushes.is_due()
    await let_pass(150)

    assert synced == synced_at_ms


@in_virtual_time
async def test_waiters_expire_at_their_own_deadlines_and_a_commit_wakes_them_in_order():
    commits, woken = CommitWaiters(CLOCK, waiters_max=4), []
    for end_offset, deadline_ms in ((3, 30), (3, 90), (2, 90), (1, 10)):
        commits.watch(
            "web",
            end_offset,
            deadline_ms,
            lambda why, end=end_offset: woken.append((end, why, now_ms())),
        )
    with pytest.raises(ThrottlingQuotaExceededError):
        commits.outcome("web", 1, 1)

    await let_pass(50)
    commits.advance("web", 3)

    expired, reached = Outcome.EXPIRED, Outcome.REACHED
    assert (woken, len(commits)) == (
        [(1, expired, 10), (3, expired, 30), (2, reached, 50), (3, reached, 50)],
        0,
    )


def watching(readers, *, read_committed):
    watch, watchlist = Watch(), Watchlist(readers)
    watch.watchlist, watch.topic_partition, watch.offset = watchlist, "web", 4
    watch.read_committed, watchlist.due[watch] = read_committed, None
    watchlist.take()
    return watch


@in_virtual_time
async def test_commit_is_news_for_all_readers_but_wakes_only_those_that_can_read():
    readers = Readers(CLOCK)
    watches = [watching(readers, read_committed=each) for each in (True, True, False)]
    assert not any(each.has_news for each in watches)

    readers.committed(Log(), 5)
    assert [each.watchlist.is_woken for each in watches] == [False, False, True]
    assert all(each.has_news and each in each.watchlist.due for each in watches)
    readers.committed(Log(), 6)

    assert (all(each.watchlist.is_woken for each in watches), readers.armed) == (True, {})


@in_virtual_time
async def test_removed_watch_is_neither_due_nor_armed_and_others_still_get_changes():
    readers = Readers(CLOCK)
    gone, kept = (watching(readers, read_committed=True) for _ in range(2))
    gone.watchlist.due[gone] = None

    gone.watchlist.remove([gone])
    readers.changed("web")
    await kept.watchlist.wait(deadline_ms=100)

    assert (gone.watchlist.due, gone.has_news, kept.has_news, now_ms()) == ({}, False, True, 0)
    kept.watchlist.remove(kept.watchlist.take())
    assert readers.armed == {}


# --- The journal's thread ---


@in_virtual_time
async def test_bulk_work_waits_briefly_for_a_write_to_the_journal():
    jobs, served_ms = [], []
    journal, slow_disk = SimpleNamespace(next_number=0, write=len), SimpleNamespace(put=jobs.append)
    writer = JournalWriter(journal, worker=slow_disk, grower=None, guard=None)
    running_scheduler().lanes[Work.BULK].queue(lambda: served_ms.append(now_ms()))

    writer.write(b"entry", None)
    await let_pass(10)

    assert served_ms == [PAUSE_MAX_S * 1000]
