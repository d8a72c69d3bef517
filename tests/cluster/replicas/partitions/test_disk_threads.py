"""The threads of the journal and of syncs: their progress, their bounds, and how they stop."""

import asyncio
import errno
import threading
from contextlib import suppress
from itertools import count
from pathlib import Path

import pytest

from ottla.cluster.replicas.rounds.cycle import Written
from ottla.cluster.replicas.rounds.journal_writer import GROW_AGAIN_S, JournalWriter
from ottla.cluster.replicas.rounds.log_syncs import REQUESTS_PER_ROUND_MAX, LogSyncs
from ottla.common.runtime.disk_waits import DiskWait
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.rounds.test_round_steps import Stepped
from tests.support.virtual_time import Threads, in_virtual_time

# --- The journal ---


class Journal:
    """A journal with seven entries, and its running writer."""

    directory = Path("/data/journal")

    def __init__(self, *, wants_file=False, can_grow=True):
        self.next_number, self.wants_file, self.can_grow = 7, wants_file, can_grow
        self.witnessed, self.grown_at_ms = [], []
        self.worker, self.grower = Stepped(), Threads()
        self.writer = JournalWriter(
            self, worker=self.worker, grower=self.grower, guard=lambda call, *given: call(*given)
        )
        self.writer.start()

    def write(self, body):
        if body == b"fails":
            raise OSError(errno.EIO, "failed")
        self.next_number += body == b"fits"
        return body == b"fits"

    def release(self, _number):
        self.next_number += 1

    def record_end(self):
        self.witnessed.append(self.next_number)

    def grow(self):
        self.grown_at_ms.append(now_ms())
        return self.can_grow

    async def written(self, body=b"fits", *, then_ms=0):
        self.writer.write(body, lambda _: None)
        await let_pass(then_ms or 1)


@in_virtual_time
async def test_witness_records_the_end_after_each_entry_and_release_but_not_after_a_failure():
    journal = Journal()

    for body in (b"fits", b"too large", b"fails"):
        await journal.written(body)
    await journal.writer.release(8)

    assert journal.witnessed == [8, 9]


@in_virtual_time
async def test_end_number_continues_a_resumed_journal_and_counts_delivered_entries():
    journal = Journal()
    assert journal.writer.end_number == 7

    await journal.written()

    assert journal.writer.end_number == 8


@in_virtual_time
async def test_release_is_a_disk_wait_until_it_returns_even_if_it_was_cancelled():
    journal = Journal()
    await journal.written()
    journal.worker.is_held = True

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(journal.writer.release(8), 0.001)
    assert journal.writer.waits() == [DiskWait("a sync", 1, journal.directory)]
    journal.worker.resume()
    await let_pass(1)

    assert journal.writer.waits() == []


@in_virtual_time
async def test_journal_grows_whenever_it_needs_a_file_but_by_one_file_at_a_time():
    journal = Journal(wants_file=True)
    await journal.written()
    journal.grower.hold()
    await journal.written()
    await journal.written()

    journal.grower.release()
    await let_pass(1)

    assert journal.grown_at_ms == [0, 3]


@in_virtual_time
async def test_failed_growth_is_retried_after_a_delay():
    journal, delay_ms = Journal(wants_file=True, can_grow=False), round(GROW_AGAIN_S * 1000)

    await journal.written(then_ms=delay_ms - 1)
    await journal.written(then_ms=2)
    await journal.written()

    assert journal.grown_at_ms == [0, delay_ms + 1]


@in_virtual_time
async def test_stopped_writer_finishes_its_entries_but_adds_no_file():
    journal, outcomes = Journal(wants_file=True), []
    journal.writer.write(b"fits", outcomes.append)

    journal.writer.stop()
    await let_pass(1)

    assert (outcomes, journal.grown_at_ms, journal.worker.ended.done()) == ([Written()], [], True)


# --- Syncs ---


class Log:
    flush_requested = False

    def __init__(self, during_sync=lambda: None):
        self.flush = during_sync

    def flushed(self, _durable_end):
        pass


class Syncing:
    """Syncs whose stopwatch advances by two seconds per reading; is also their counters."""

    def __init__(self, threads=1):
        self.worker, self.rounds = Stepped(), []
        stopwatch = count(100, 2).__next__
        self.syncs = LogSyncs(
            instruments=self, worker=self.worker, threads=threads, stopwatch=stopwatch
        )

    def flush_round_finished(self, *, logs, seconds):
        self.rounds.append((logs, seconds))

    async def sync(self, logs):
        running = asyncio.create_task(self.syncs.run())
        await let_pass(1)
        for log in logs:
            self.syncs.request(log)
        self.syncs.stop()
        await running


@in_virtual_time
async def test_second_request_for_a_pending_sync_is_reported_as_redundant():
    syncs, log = Syncing().syncs, Log()

    assert [syncs.request(log) for _ in range(2)] == [True, False]


@in_virtual_time
async def test_round_of_syncs_has_a_bounded_number_of_logs_and_its_own_duration():
    syncing = Syncing()

    await syncing.sync([Log() for _ in range(REQUESTS_PER_ROUND_MAX + 1)])

    assert syncing.rounds == [(REQUESTS_PER_ROUND_MAX, 2), (1, 2)]


@in_virtual_time
async def test_each_synced_log_is_progress_so_a_long_round_is_not_a_stalled_disk():
    syncing, waits = Syncing(), []

    await syncing.sync([Log(lambda: waits.extend(syncing.syncs.waits())) for _ in range(3)])

    assert (len(set(waits)), syncing.syncs.waits()) == (3, [])


@pytest.mark.parametrize(("threads", "logs"), [(1, 3), (8, 1)])
@in_virtual_time
async def test_round_starts_no_thread_beyond_the_limit_or_its_number_of_logs(threads, logs):
    before, during = set(threading.enumerate()), set()

    await Syncing(threads).sync(
        [Log(lambda: during.update(threading.enumerate())) for _ in range(logs)]
    )

    assert not [each for each in during - before if each.name.startswith("ottla-sync")]


@in_virtual_time
async def test_cancellation_ends_the_thread_of_the_syncs():
    syncing = Syncing()
    running = asyncio.create_task(syncing.syncs.run())
    await let_pass(1)

    running.cancel()
    with suppress(asyncio.CancelledError):
        await running
    await let_pass(1)

    assert (syncing.worker.ended.done(), syncing.worker.is_closed) == (True, True)
