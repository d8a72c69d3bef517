"""What the rounds' barriers, checkpoints and stop wait for, and which logs wait for a sync."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.rounds.incoming import ReceivedRound
from ottla.cluster.replicas.rounds.journal_checkpoints import JOURNAL_PARTS_MAX
from ottla.model.errors import StorageError
from ottla.model.limits import WRITE_BEHIND_INTERVAL_MS
from simulation.loop import let_pass
from tests.cluster.replicas.rounds.test_round_steps import LARGE, Hosted, Site
from tests.support.virtual_time import in_virtual_time


class Replica:
    """A follower's partition, which accepts the parts of rounds."""

    handle = 1

    def __init__(self, hosted):
        self.flushes, self.incoming = hosted.flushes, hosted.rounds.incoming
        self.parts, self.settled = [], []
        self.journaled = self.parts.append

    def settle(self):
        self.settled += self.incoming.withdraw(self)


async def started(**options):
    site = Site(**options)
    await let_pass(1)
    return site


async def begun(work):
    task = asyncio.create_task(work)
    await let_pass(1)
    return task


async def step(worker):
    """Let a held thread do the work that it has now, and no more."""
    worker.resume()
    worker.is_held = True
    await let_pass(1)


# --- Rounds ---


@in_virtual_time
async def test_log_with_write_caching_gets_a_round_at_flush_messages():
    site, told = await started(), []
    hosted = site.host(write_caching=True, flush_messages=3)

    for _ in range(3):
        hosted.write()
        await let_pass(1)
        told.append(list(hosted.told))

    assert told == [[], [], [4]]


@in_virtual_time
async def test_overlapping_appends_of_leaders_share_a_round():
    site = await started()
    first, *others = (site.host() for _ in range(4))
    first.lead()

    for each in others:
        each.lead()
        await asyncio.sleep(0)
    await let_pass(1)

    assert site.finished == [(4, 0)]


@in_virtual_time
async def test_lone_append_that_waited_for_a_round_gathers_the_appends_that_follow_it():
    site = await started()
    site.writer.is_held = True
    await site.journaled()
    await site.journaled()

    site.writer.resume()
    for _ in range(2):
        await asyncio.sleep(0)
    await site.journaled()

    assert site.finished == [(1, 0), (2, 0)]


@pytest.mark.parametrize("is_journaled", [True, False])
@in_virtual_time
async def test_received_round_is_acknowledged_with_its_part_journaled_or_withdrawn(is_journaled):
    site, acknowledged = await started(has_journal=is_journaled), []
    replica = Replica(site.host())
    received = ReceivedRound(1, memoryview(b"body"), acknowledged.append, {replica: "part"})

    site.rounds.receive(received)
    await let_pass(1)

    assert acknowledged == [received]
    assert (replica.parts, replica.settled) == ((["part"], []) if is_journaled else ([], ["part"]))


# --- Syncs of single logs ---


@in_virtual_time
async def test_without_the_journal_an_append_during_a_sync_is_written_at_once():
    site = await started(has_journal=False)
    site.syncer.is_held, hosted = True, site.host()

    for _ in range(2):
        hosted.write()
        await let_pass(1)

    assert hosted.log.unwritten_bytes == 0


@in_virtual_time
async def test_tail_of_a_synced_log_is_dropped_from_memory():
    site = await started(has_journal=False)
    hosted = await site.journaled()

    await let_pass(WRITE_BEHIND_INTERVAL_MS)

    assert (hosted.is_synced, bool(hosted.log.segments.active.log.tail)) == (True, False)


async def waiting_for_a_sync(site):
    """Return a log with a large and a small batch, whose earlier sync hangs."""
    site.syncer.is_held, hosted = True, site.host()
    hosted.flushes.sync()
    await let_pass(2 * WRITE_BEHIND_INTERVAL_MS)
    hosted.append(LARGE)
    hosted.write()
    await let_pass(1)
    assert hosted.log.unwritten_bytes
    return hosted


@in_virtual_time
async def test_tail_of_a_log_that_waits_for_a_hanging_sync_is_written():
    hosted = await waiting_for_a_sync(await started())

    await let_pass(WRITE_BEHIND_INTERVAL_MS)

    assert (hosted.told, hosted.log.unwritten_bytes) == ([], 0)


@in_virtual_time
async def test_log_that_waits_for_a_sync_that_fails_gets_its_own_error():
    site = await started()
    hosted = await waiting_for_a_sync(site)
    hosted.disk.fail("sync", errno.EIO)

    site.syncer.resume()
    await let_pass(1)

    assert hosted.told == [StorageError] * 2


# --- Barriers ---


@in_virtual_time
async def test_barrier_waits_for_the_one_sync_that_covers_a_waiting_log():
    site = await started()
    hosted = await waiting_for_a_sync(site)

    barrier = await begun(site.rounds.barrier())
    assert not barrier.done()
    site.syncer.resume()
    await barrier
    await let_pass(1)

    assert hosted.told == [3]


@in_virtual_time
async def test_barrier_waits_for_the_running_round_and_for_the_next():
    site = await started()
    site.writer.is_held = True
    running, waiting = await site.journaled(), await site.journaled()
    barrier, states = await begun(site.rounds.barrier()), []

    for _ in range(2):
        await step(site.writer)
        states.append((len(running.told), len(waiting.told), barrier.done()))

    assert states == [(1, 0, False), (1, 1, True)]


@in_virtual_time
async def test_journal_gets_one_round_at_a_time_when_a_barrier_overtakes_the_scheduled_one():
    site = await started()
    site.writer.is_held, first, second = True, site.host(), site.host()
    barrier = asyncio.create_task(site.rounds.barrier())
    asyncio.get_running_loop().call_soon(second.write)
    first.write()
    await let_pass(1)

    await step(site.writer)

    assert (first.told, second.told, barrier.done()) == ([2], [], True)


# --- Checkpoints ---


@in_virtual_time
async def test_checkpoint_begins_at_the_most_parts_and_restarts_the_count():
    site, states = await started(), []
    hosted = site.host()
    replicas = [Replica(hosted) for _ in range(500)]

    for _ in range(2):
        for first in range(2, JOURNAL_PARTS_MAX, len(replicas)):
            accepted = dict.fromkeys(replicas[: JOURNAL_PARTS_MAX - first])
            site.rounds.receive(ReceivedRound(1, memoryview(b"x"), id, accepted))
        for _ in range(2):
            hosted.write()
            await let_pass(1)
            states.append((hosted.is_synced, hosted.applied))

    assert states == [(False, 0), (True, 1), (False, 1), (True, 2)]


@in_virtual_time
async def test_release_makes_a_checkpoint_only_while_one_of_its_logs_has_entries():
    site = await started()
    logs = [site.host().log, (await site.journaled()).log]

    await site.rounds.logs.release(logs)
    assert site.needed() == 0
    await site.journaled()
    await site.rounds.logs.release(logs)

    assert site.needed() == 1


@in_virtual_time
async def test_forgotten_log_is_not_written_behind():
    site = await started()
    gone, kept = await site.journaled(), await site.journaled()

    await site.rounds.logs.forget([gone.log])
    await let_pass(WRITE_BEHIND_INTERVAL_MS)

    assert (gone.disk.counts["append"], kept.log.unwritten_bytes) == (0, 0)


@in_virtual_time
async def test_forget_waits_for_a_sync_that_a_checkpoint_has_requested_meanwhile():
    site = await started()
    gone, site.syncer.is_held = await site.journaled(), True
    forgetting = await begun(site.rounds.logs.forget([gone.log]))
    checkpoint = asyncio.create_task(site.rounds.logs.checkpoint())

    await step(site.syncer)
    assert not forgetting.done()
    site.syncer.resume()

    await asyncio.gather(forgetting, checkpoint)


@pytest.mark.parametrize(("is_forgotten", "entries"), [(True, 0), (False, 1)])
@in_virtual_time
async def test_entry_written_during_a_checkpoint_delays_creation_only_if_its_log_is_deleted(
    is_forgotten, entries
):
    site = await started()
    _, site.syncer.is_held = await site.journaled(), True
    checkpoint = await begun(site.rounds.logs.checkpoint())
    late = await site.journaled()
    forgetting = await begun(site.rounds.logs.forget([late.log] if is_forgotten else []))
    site.syncer.resume()
    await asyncio.gather(checkpoint, forgetting)

    await site.rounds.logs.before_creation()

    assert site.needed() == entries


# --- The end ---


@in_virtual_time
async def test_stop_waits_for_the_requested_rounds_and_begins_no_background_work():
    site = await started()
    site.writer.is_held = True
    logs = [await site.journaled(), await site.journaled()]

    site.rounds.stop()
    await let_pass(2 * WRITE_BEHIND_INTERVAL_MS)
    assert [each.applied for each in logs] == [0, 0]
    site.writer.resume()
    await site.running

    assert [(each.told, each.applied) for each in logs] == [([2], 1)] * 2


@in_virtual_time
async def test_stop_waits_for_the_thread_of_the_journal():
    site = await started()
    site.writer.is_held = True

    site.rounds.stop()
    await let_pass(1)
    assert not site.running.done()
    site.writer.resume()

    await site.running


class Following(Hosted):
    """A log that needs a sync after its journaled parts are applied."""

    def apply_journaled(self):
        self.append()
        self.flushes.sync()
        return 1


@in_virtual_time
async def test_stop_delivers_the_syncs_of_the_parts_that_it_applies():
    site = await started()
    following = Following(site, 1)

    site.rounds.stop()
    await site.running

    assert following.told == [2]


@in_virtual_time
async def test_no_round_begins_and_nothing_is_replicated_after_cancellation():
    site = await started()
    led = site.host()
    for _ in range(2):
        led.lead()
        await let_pass(1)

    site.running.cancel()
    await let_pass(1)
    await site.journaled()
    await let_pass(1_000)

    assert (led.parts, site.rounds.waits()) == ([True], [])


class Buggy(Hosted):
    def flushed(self, _end_offset):
        raise ZeroDivisionError


def test_bug_in_a_callback_during_the_stop_reaches_the_event_loop():
    @in_virtual_time
    async def stop_during_a_round():
        site = await started()
        site.rounds.stop()
        Buggy(site, 1).write()
        await let_pass(1)

    with pytest.raises(ZeroDivisionError):
        stop_during_a_round()
