"""When rounds begin, what they carry, and when tails are written, in virtual time."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.partitions.commit_waiters import CommitWaiters
from ottla.cluster.partitions.incoming_rounds import (
    UNAPPLIED_BYTES_MAX,
    IncomingRounds,
    ReceivedRound,
)
from ottla.cluster.partitions.journal_writer import JournalWriter
from ottla.cluster.partitions.log_flushes import LogFlushes
from ottla.cluster.partitions.outgoing_rounds import (
    BUSY_WAITS_MAX,
    WAIT_MAX_S,
    WAITING_BYTES_MAX,
    OutgoingRounds,
)
from ottla.cluster.partitions.readers import Readers, Watch, Watchlist
from ottla.cluster.partitions.round_overlap import WINDOW_S, WINDOWS_IN_A_ROW
from ottla.cluster.partitions.write_behind import WRITE_BEHIND_BYTES, WriteBehind
from ottla.model.errors import DiskFullError, StorageError, ThrottlingQuotaExceededError
from ottla.model.limits import WRITE_BEHIND_INTERVAL_MS
from ottla.runtime.purgatory import Outcome
from ottla.runtime.scheduler import PAUSE_MAX_S, Work, running_scheduler
from ottla.simulation.loop import let_pass, now_ms
from ottla.storage.journal.entries import Part
from ottla.storage.log_config import LogConfig
from tests.virtual_time import in_virtual_time

CLOCK = SimpleNamespace(now_ms=now_ms)
ONE, TWO, BOTH = frozenset({1}), frozenset({2}), frozenset({1, 2})
ROUND_MS = round(WINDOW_S * 1000) + 1
DISTANT_MS = WINDOWS_IN_A_ROW * ROUND_MS


class Log:
    """Is also its own flushes, listener and follower."""

    topic_partition, handle = "web", 7

    def __init__(self, failure=None, **settings):
        self.log = self.listener = self.flushes = self
        self.config, self.failure = LogConfig(**settings), failure
        self.calls, self.has_tail, self.unflushed_records = [], True, 0

    def replicate(self):
        self.calls.append("replicate")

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


# --- A leader's rounds ---


class Stream:
    has_parts = True

    def send(self):
        return self.has_parts


def outgoing_with_busy_follower():
    """Follower 1 has not acknowledged its last round; follower 2 was sent none."""
    begun, busy, idle = [], Stream(), Stream()
    rounds = OutgoingRounds(
        begin=lambda: begun.append(now_ms()), request=lambda log: log.calls.append("flush")
    )
    idle.has_parts = False
    rounds.add_stream(1, busy)
    rounds.add_stream(2, idle)
    rounds.send()
    return rounds, begun, busy


async def outgoing_with_distant_follower(*, in_flight=1):
    """Follower 1 took a whole window for each round, and has just been sent more."""
    rounds, begun, _ = outgoing_with_busy_follower()
    for count in [1] * (WINDOWS_IN_A_ROW - 1) + [in_flight]:
        await let_pass(ROUND_MS)
        for _ in range(count):
            rounds.send()
        rounds.acknowledged(1, count)
    return rounds, begun


@pytest.mark.parametrize(
    ("in_flight", "after_ms", "due_ms"), [(1, 0, 2), (1, 7, 7), (20, 0, 10), (200, 0, 50)]
)
@in_virtual_time
async def test_rounds_to_a_distant_follower_overlap_the_less_the_more_are_in_flight(
    in_flight, after_ms, due_ms
):
    rounds, begun = await outgoing_with_distant_follower(in_flight=in_flight)
    await let_pass(after_ms)

    rounds.add(Log(), BOTH, 1)
    await let_pass(60)

    assert begun == [DISTANT_MS + due_ms]


@in_virtual_time
async def test_round_that_has_begun_leaves_no_timer_for_the_next():
    rounds, begun = await outgoing_with_distant_follower()
    rounds.add(Log(), ONE, 1)

    rounds.take(even_if_not_due=True)
    await let_pass(10)

    assert begun == []


@pytest.mark.parametrize(("size_bytes", "may_precede"), [(1, True), (WAITING_BYTES_MAX, False)])
@in_virtual_time
async def test_only_a_small_round_precedes_the_journal(size_bytes, may_precede):
    rounds, _ = await outgoing_with_distant_follower()

    rounds.add(Log(), TWO, size_bytes)

    assert rounds.may_precede_journal == may_precede


@in_virtual_time
async def test_broker_that_is_busy_with_writes_waits_longer_before_it_overlaps_rounds():
    (rounds, begun, _), scheduler = outgoing_with_busy_follower(), running_scheduler()
    rounds.add(Log(), ONE, 1)

    for _ in range(100):
        scheduler.lanes[Work.WRITE].run(lambda: scheduler.charge(0.005))
        await let_pass(10)

    assert begun == [round((1 + BUSY_WAITS_MAX) * WAIT_MAX_S * 1000)]


@pytest.mark.parametrize(
    "release",
    [
        lambda rounds, _: rounds.acknowledged(1),
        lambda rounds, stream: rounds.remove_stream(1, stream),
        lambda rounds, _: rounds.add_stream(1, Stream()),
        lambda rounds, _: rounds.add(Log(), TWO, 0),
        lambda rounds, _: rounds.add(Log(), ONE, 1),
    ],
    ids=["acknowledged", "stream ends", "new stream", "idle follower", "size"],
)
@in_virtual_time
async def test_appends_wait_for_a_busy_follower_until_something_begins_their_round(release):
    (rounds, begun, stream), log = outgoing_with_busy_follower(), Log()
    assert rounds.add(log, BOTH, WAITING_BYTES_MAX - 1)
    rounds.acknowledged(2)
    rounds.remove_stream(1, Stream())
    assert (begun, rounds.due_count, rounds.take(even_if_not_due=False)) == ([], 0, {})

    release(rounds, stream)

    assert (begun, rounds.due_count > 0) == ([0], True)
    assert log in rounds.take(even_if_not_due=False)


@in_virtual_time
async def test_next_round_starts_afresh_and_has_its_own_deadline():
    rounds, begun, _ = outgoing_with_busy_follower()
    rounds.add(Log(), TWO, 1)
    rounds.take(even_if_not_due=False)
    await let_pass(30)

    rounds.add(Log(), ONE, WAITING_BYTES_MAX - 1)
    rounds.acknowledged(2)
    await let_pass(10)
    rounds.add(Log(), ONE, 0)
    await let_pass(50)

    assert begun == [0, 80]
    assert not rounds.add(Log(), frozenset({3}), 0)


@pytest.mark.parametrize(("is_closed", "calls"), [(False, ["replicate", "flush"]), (True, [])])
@in_virtual_time
async def test_journal_that_hangs_does_not_keep_records_from_the_followers(is_closed, calls):
    (rounds, _, _), log = outgoing_with_busy_follower(), Log()
    rounds.add(log, ONE, 1)
    await let_pass(95)
    assert log.calls == []
    if is_closed:
        rounds.close()

    await let_pass(10)

    assert log.calls == calls


# --- A follower's rounds ---


def part_of(content):
    return Part(bytes(20), 0, 0, 0, 1, memoryview(content))


@pytest.mark.parametrize(("room_bytes", "count"), [(0, 1), (7, 1), (8, 2)])
@in_virtual_time
async def test_entry_takes_the_rounds_that_fit_but_at_least_one_and_the_rest_follow(
    room_bytes, count
):
    begun, acknowledged, buffers, logs, replica = [], [], [], [], Log()
    behind = WriteBehind(apply=None, failed=None)
    rounds = IncomingRounds(begin=lambda: begun.append(True), behind=behind)
    for number in (1, 2):
        rounds.add(
            ReceivedRound(number, memoryview(b"body"), acknowledged.append, {replica: number})
        )

    rounds.begin_write(buffers, logs, room_bytes=room_bytes)
    rounds.end_write()

    assert (buffers, logs) == ([b"body"] * count, [replica] * count)
    assert [each.number for each in acknowledged] == replica.calls == [1, 2][:count]
    assert (len(begun), behind.appended_bytes) == (4 - count, 4 * count)


@in_virtual_time
async def test_withdrawn_part_is_left_out_of_the_entry_and_empty_rounds_write_nothing():
    behind, stays, leaves, buffers = WriteBehind(apply=None, failed=None), Log(), Log(), []
    rounds = IncomingRounds(begin=lambda: None, behind=behind)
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
    rounds = IncomingRounds(begin=lambda: None, behind=WriteBehind(apply=None, failed=None))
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
    flushes = LogFlushes(log, SimpleNamespace(sync=lambda _: synced.append(now_ms()), synced=str))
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
