"""Rounds, one step of their threads at a time: which logs a round takes, and how it ends."""

import asyncio
import errno
from collections import deque
from itertools import count
from uuid import UUID

import pytest

from ottla.cluster.replicas.rounds.cycle import GATHER_MAX_S
from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.outgoing import WAIT_MAX_S
from ottla.cluster.replicas.rounds.rounds import JOURNAL_ENTRY_BYTES_MAX, Rounds
from ottla.model.errors import DiskFullError, StorageError
from ottla.model.limits import TAIL_APPEND_BYTES_MAX, WRITE_BEHIND_INTERVAL_MS
from ottla.storage.journal.contents import read_journal
from simulation.loop import let_pass
from tests.storage.test_journal import DATA, grown, new_disk
from tests.storage.world import World, batch
from tests.support.virtual_time import Threads, in_virtual_time

FOLLOWER = frozenset({1})
LARGE = batch(bytes(TAIL_APPEND_BYTES_MAX))


class Stepped:
    """A worker on the event loop, which the test can hold."""

    def __init__(self):
        self.inbox, self.is_held, self.is_closed = deque(), False, False
        self.ended, self.waiting = asyncio.get_running_loop().create_future(), self.inbox.__len__
        self.take, self._rounds = self.inbox.popleft, None

    def start(self, rounds):
        self._rounds = rounds
        next(rounds)
        self.resume()
        return self.ended

    def put(self, item):
        self.inbox.append(item)
        asyncio.get_running_loop().call_soon(self._work)

    def resume(self):
        self.is_held = False
        self._work()

    def close(self):
        self.is_closed = True

    def _work(self):
        while self._rounds and self.inbox and not self.is_held and not self.ended.done():
            try:
                self._rounds.send(self.take())
            except StopIteration:
                self.ended.set_result(None)
            except KeyError as error:
                self.ended.set_exception(error)


class Leader:
    def __init__(self, log_end_offset):
        self.note_appended(log_end_offset)

    def note_appended(self, log_end_offset):
        self.log_end_offset = log_end_offset


class Follower:
    """Stands for the rounds that a follower was sent. It acknowledges none."""

    def __init__(self, follower=1):
        self.follower, self.joined, self.in_flight = follower, {}, []

    def send(self):
        self.in_flight.append(self.joined)
        self.joined = {}

    def close(self, _now_ms):
        self.in_flight.clear()


class Hosted(World):
    """A log with one synced record; is also its partition, and its place in a follower's stream."""

    def __init__(self, site, number, **settings):
        super().__init__(**settings)
        self.append()
        self.log.flush()
        self.told, self.parts, self.applied, self.bug = [], [], 0, None
        self.site, self.rounds = site, site.rounds
        self.leadership, self.followers = Leader(self.log.log_end_offset), [self]
        self.flushes = self.rounds.logs.attach(self.log, UUID(int=number), self)
        self.disk.counts.clear()

    def write(self, *batches):
        self.append(*batches)
        self.rounds.request(self.flushes)

    def lead(self, *batches):
        self.append(*batches)
        self.rounds.add(self.flushes, FOLLOWER, 1)

    def flushed(self, end_offset):
        self.told.append(end_offset)

    def flush_failed(self, error):
        self.told.append(type(error))

    def replicate(self):
        self.parts.append(False)
        self.leadership.note_appended(self.log.log_end_offset)

    def join(self, part):
        self.parts.append(True if part.missing else "ahead")
        self.site.follower.joined[self] = part
        return False

    def journaled(self, _leader, end_offset):
        self.told.append(end_offset)

    def commit(self, *_step):
        pass

    def apply_journaled(self):
        self.applied += 1
        if self.bug:
            raise self.bug
        return 0

    @property
    def is_synced(self):
        return self.log.recovery_point == self.log.log_end_offset


class Site:
    """Running rounds; is also their counters."""

    def __init__(self, sizes=(8_192, 8_192), step_s=0, *, has_journal=True):
        self.disk, self.finished, self.follower = new_disk(), [], Follower()
        self.journal, self._numbers, ticks = grown(self.disk, sizes), count(1), count(1)
        self.writer, self.syncer = Stepped(), Stepped()
        stopwatch = lambda: next(ticks) * step_s  # noqa: E731
        syncs = LogSyncs(instruments=self, worker=self.syncer, threads=1, stopwatch=stopwatch)
        self.rounds = Rounds(instruments=self, syncs=syncs, worker=self.writer, stopwatch=stopwatch)
        if has_journal:
            self.rounds.use_journal(self.journal, [], grower=Threads())
        self.rounds.add_follower(self.follower)
        self.running = asyncio.create_task(self.rounds.run())

    def host(self, **settings):
        return Hosted(self, next(self._numbers), **settings)

    async def journaled(self):
        (hosted := self.host()).write()
        await let_pass(1)
        return hosted

    overlapped = 0

    def round_overlapped(self):
        self.overlapped += 1

    def journal_written(self, size_bytes):
        pass

    def flush_round_finished(self, *, logs, seconds):
        self.finished.append((logs, seconds))

    @property
    def sent(self):
        return len(self.follower.in_flight)

    def needed(self):
        return sum(map(len, read_journal(DATA, file_system=self.disk).parts.values()))


# --- Rounds ---


@in_virtual_time
async def test_rounds_of_the_journal_and_of_syncs_are_counted_with_their_duration():
    site = Site(step_s=1)
    small, large = await site.journaled(), site.host()

    large.write(LARGE)
    await let_pass(1)

    assert (site.finished, site.sent) == ([(1, 1), (1, 1)], 0)
    assert [(each.told, each.is_synced) for each in (small, large)] == [([2], False), ([2], True)]


@pytest.mark.parametrize(
    ("at_once", "step_s", "sizes"), [(1, 0, [1, 6]), (2, 0, [8]), (2, GATHER_MAX_S, [3, 5])]
)
@in_virtual_time
async def test_overlapping_appends_are_gathered_for_a_bounded_time_and_a_lone_one_is_not(
    at_once, step_s, sizes
):
    site = Site(step_s=step_s)
    logs, site.writer.is_held = [site.host() for _ in range(6 + at_once)], True
    await let_pass(1)
    for each in logs[: at_once - 1]:
        each.write()

    for each in logs[at_once - 1 :]:
        each.write()
        await asyncio.sleep(0)
    await let_pass(1)
    site.writer.resume()
    await let_pass(1)

    assert [logs for logs, _ in site.finished] == sizes


@pytest.mark.parametrize(("overlaps", "parts"), [(False, []), (True, ["ahead"])])
@in_virtual_time
async def test_only_an_overlapping_round_is_sent_during_a_write_and_is_durable_after_the_next(
    overlaps, parts
):
    site = Site()
    site.rounds.outgoing.overlap.is_worthwhile = overlaps
    other, led = await site.journaled(), site.host()
    site.writer.is_held = True
    other.write()
    await let_pass(1)

    led.lead()
    await let_pass(1)
    assert (led.parts, led.told, site.sent) == (parts, [], len(parts))
    site.writer.resume()
    await let_pass(1)

    assert (led.told, site.sent) == ([2], 1)


@pytest.mark.parametrize("overlaps", [False, True])
@in_virtual_time
async def test_round_counts_as_overlapping_only_if_it_did_not_wait_for_the_previous_one(overlaps):
    site = Site()
    site.rounds.outgoing.overlap.is_worthwhile = overlaps
    led = site.host()

    for _ in range(2):
        led.lead()
        await let_pass(100)

    assert (site.sent, site.overlapped) == (2, overlaps)


async def waiting_for_its_follower(site):
    (led := site.host()).lead()
    await let_pass(1)
    led.lead()
    await let_pass(1)
    assert led.parts == [True]
    return led


@pytest.mark.parametrize(
    ("change", "is_begun"),
    [
        (lambda site: site.rounds.remove_follower(site.follower, 0), True),
        (lambda site: site.rounds.add_follower(Follower()), True),
        (lambda site: site.rounds.remove_follower(Follower(), 0), False),
    ],
    ids=["stream ends", "new stream", "earlier stream ends"],
)
@in_virtual_time
async def test_appends_do_not_wait_for_the_rounds_of_a_stream_that_is_gone(change, is_begun):
    led = await waiting_for_its_follower(site := Site())

    change(site)
    await let_pass(1)

    assert led.told == ([2, 3] if is_begun else [2])


@in_virtual_time
async def test_follower_without_parts_is_sent_nothing_and_does_not_delay_the_next_round():
    site, idle = Site(), Follower(2)
    site.rounds.add_follower(idle)
    led = await waiting_for_its_follower(site)

    assert site.rounds.add(led.flushes, frozenset({2}), 1)
    await let_pass(1)

    assert (led.told, idle.in_flight) == ([2, 3], [])


@in_virtual_time
async def test_append_waits_for_no_round_if_its_followers_read_none():
    site = Site()

    assert not site.rounds.add(site.host().flushes, frozenset({3}), 1)


@in_virtual_time
async def test_journal_that_hangs_does_not_keep_records_from_the_followers():
    site = Site()
    site.writer.is_held = True
    led = await waiting_for_its_follower(site)
    await let_pass(2 * WAIT_MAX_S * 1000 - 5)
    assert led.parts == [True]

    await let_pass(10)
    assert led.parts == [True, False]
    site.writer.resume()
    await let_pass(1)

    assert led.told == [2, 3]


@in_virtual_time
async def test_append_that_the_journal_takes_anyway_does_not_wait_for_its_round():
    site = Site()
    (led := site.host()).lead()
    await let_pass(1)

    led.lead()
    site.rounds.request(led.flushes)
    await let_pass(1)

    assert (led.parts, led.told) == ([True, True], [2, 3])


@in_virtual_time
async def test_appends_that_wait_for_a_follower_join_a_barrier_but_no_other_round():
    site = Site()
    led = site.host()
    await site.rounds.barrier()
    led.lead()
    await let_pass(1)

    led.lead()
    await site.journaled()
    assert (led.told, led.parts, site.sent) == ([2], [True], 1)
    await site.rounds.barrier()

    assert (led.told, led.parts, site.sent) == ([2, 3], [True, True], 2)


@in_virtual_time
async def test_log_that_is_requested_and_led_is_in_its_round_once():
    site = Site()
    (hosted := site.host()).write()
    hosted.lead()

    await let_pass(1)

    assert (site.needed(), hosted.told, hosted.is_synced) == (1, [3], False)


@pytest.mark.parametrize("is_durable", [False, True])
@in_virtual_time
async def test_led_log_that_the_journal_cannot_take_is_replicated_and_synced_if_it_needs_that(
    is_durable,
):
    site = Site(has_journal=False)
    led = site.host()
    led.lead()
    if is_durable:
        led.log.write_behind()
        led.log.flush()

    await let_pass(1)

    assert (led.parts, led.told) == ([False], [] if is_durable else [2])


@in_virtual_time
async def test_logs_beyond_the_size_of_an_entry_are_synced():
    site, sent = Site((2 * JOURNAL_ENTRY_BYTES_MAX,)), batch(bytes(TAIL_APPEND_BYTES_MAX - 100))
    logs = [site.host() for _ in range(JOURNAL_ENTRY_BYTES_MAX // len(sent.view) + 1)]

    for each in logs:
        each.write(sent)
    await let_pass(1)

    assert [each.is_synced for each in logs] == [False] * (len(logs) - 1) + [True]
    assert all(each.log.unwritten_bytes for each in logs[:-1])


@in_virtual_time
async def test_append_during_a_sync_waits_for_it_unless_a_barrier_comes():
    for has_barrier in (False, True):
        site = Site()
        hosted = site.host()
        await let_pass(1)
        site.syncer.is_held = True
        hosted.write(LARGE)
        await let_pass(1)
        hosted.write()
        await let_pass(1)
        assert (hosted.told, len(site.rounds.waits())) == ([], 1)

        barrier = asyncio.ensure_future(site.rounds.barrier() if has_barrier else let_pass(0))
        await let_pass(1)
        site.syncer.resume()
        await barrier
        await let_pass(1)

        assert (hosted.told[-1], hosted.is_synced, site.rounds.waits()) == (3, has_barrier, [])


@in_virtual_time
async def test_tail_of_a_log_that_waits_for_a_hanging_journal_is_written():
    site = Site()
    site.writer.is_held = True
    _, late = await site.journaled(), await site.journaled()

    await let_pass(WRITE_BEHIND_INTERVAL_MS)

    assert (late.told, late.log.unwritten_bytes) == ([], 0)


@in_virtual_time
async def test_barrier_that_is_given_up_does_not_disturb_its_round():
    site = Site()
    site.writer.is_held = True
    hosted = await site.journaled()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(site.rounds.barrier(), 0.001)

    site.writer.resume()
    await let_pass(1)

    assert (hosted.told, site.running.done()) == ([2], False)


# --- Checkpoints ---


@in_virtual_time
async def test_half_full_journal_is_released_without_a_request_and_again_after_a_failure():
    site = Site()
    hosted = site.host()
    hosted.disk.fail("append", errno.ENOSPC)
    for _ in range(2):
        hosted.write(batch(bytes(5_000)))
        await let_pass(1)
    assert (hosted.told, site.needed()) == ([2, 3, DiskFullError], 2)

    hosted.write()
    await let_pass(990)
    assert site.needed() == 3
    await let_pass(20)
    hosted.write()
    await let_pass(1)
    assert (site.needed(), hosted.is_synced) == (0, True)

    hosted.write()
    await let_pass(1)
    assert site.needed() == 1


@pytest.mark.parametrize("has_entries", [False, True])
@in_virtual_time
async def test_release_empties_the_tail_and_makes_a_checkpoint_only_for_a_log_with_entries(
    has_entries,
):
    site = Site()
    other, hosted = await site.journaled(), site.host()
    (hosted.write if has_entries else hosted.append)()

    await site.rounds.logs.release([hosted.log])

    assert (site.needed(), other.is_synced) == (1 - has_entries, has_entries)
    assert not hosted.log.segments.active.log.tail
    applied = hosted.applied
    await let_pass(WRITE_BEHIND_INTERVAL_MS)
    assert hosted.applied == applied


@pytest.mark.parametrize("has_entries", [False, True])
@in_virtual_time
async def test_creation_waits_for_one_checkpoint_only_after_a_log_with_entries_was_forgotten(
    has_entries,
):
    site = Site()
    _, gone, empty = await site.journaled(), site.host(), site.host()
    if has_entries:
        gone.write()
    await site.rounds.logs.forget([gone.log, empty.log])

    await site.rounds.logs.before_creation()
    assert site.needed() == 1 - has_entries
    await site.journaled()
    await site.rounds.logs.before_creation()
    await let_pass(WRITE_BEHIND_INTERVAL_MS)

    assert (site.needed(), gone.applied, gone.disk.counts["sync"]) == (2 - has_entries, 0, 0)


@pytest.mark.parametrize(("error", "told"), [(errno.ENOSPC, []), (errno.EIO, [StorageError])])
@in_virtual_time
async def test_failed_release_stops_the_journal_until_the_next_and_fails_logs_only_for_good(
    error, told
):
    site = Site()
    hosted, idle = await site.journaled(), site.host()
    site.disk.fail("overwrite", error)
    with pytest.raises(StorageError):
        await site.rounds.logs.checkpoint()
    states = []

    for _ in range(2):
        hosted.write()
        await let_pass(1)
        states.append(hosted.is_synced)
        await site.rounds.logs.checkpoint()

    assert (idle.told, states) == (told, [True, False])


@in_virtual_time
async def test_failed_entry_stops_the_journal_until_the_next_release():
    site = Site()
    hosted, states = await site.journaled(), []
    site.disk.fail("overwrite", errno.ENOSPC)
    hosted.write()
    await let_pass(1)

    for _ in range(2):
        hosted.write()
        await let_pass(1)
        states.append(hosted.is_synced)
        await site.rounds.logs.checkpoint()

    assert states == [True, False]


# --- The end ---


@in_virtual_time
async def test_stop_finishes_what_was_requested_and_leaves_nothing_running():
    site = Site()
    hosted = site.host()
    await let_pass(1)
    hosted.write()

    site.rounds.stop()
    site.rounds.stop()
    await site.running
    hosted.write()
    await let_pass(2 * WRITE_BEHIND_INTERVAL_MS)

    assert (hosted.told, hosted.applied, len(asyncio.all_tasks())) == ([2], 1, 1)
    assert [(each.ended.done(), each.is_closed) for each in (site.writer, site.syncer)] == [
        (True, True)
    ] * 2


@pytest.mark.parametrize("where", ["pass", "journal"])
@in_virtual_time
async def test_bug_in_background_work_ends_the_rounds_and_their_threads(where):
    site = Site()
    hosted = site.host()
    if where == "pass":
        hosted.bug = KeyError()
    else:
        site.writer.ended.set_exception(KeyError())
    hosted.write()

    with pytest.raises(KeyError):
        await site.running
    await let_pass(1)

    assert (site.writer.is_closed, site.syncer.is_closed, len(asyncio.all_tasks())) == (
        True,
        True,
        1,
    )
