"""Syncs that no commit waits for do not delay those that one does."""

import asyncio

import pytest

from ottla.cluster.replicas.rounds.log_syncs import (
    BACKGROUND_LOGS_MIN,
    CONTENDED_WRITE_S,
    SYNC_THREADS,
)
from simulation.loop import let_pass
from tests.cluster.replicas.rounds.test_round_steps import LARGE, Site
from tests.storage.world import batch
from tests.support.virtual_time import in_virtual_time

COUNT = 6 * SYNC_THREADS


async def site_with_replicas_that_catch_up():
    """Each has requested a sync, and the disk has not begun any."""
    site = Site()
    await let_pass(1)
    site.syncer.is_held = True
    behind = [site.host() for _ in range(COUNT)]
    for each in behind:
        each.flushes.set_awaited(is_awaited=False)
        each.write(LARGE)
    await let_pass(1)
    return site, behind


async def sync_one_round(site):
    site.syncer.resume()
    site.syncer.is_held = True
    await let_pass(1)


@in_virtual_time
async def test_sync_of_an_in_sync_replica_waits_for_only_a_few_of_those_that_catch_up():
    site, behind = await site_with_replicas_that_catch_up()
    (in_sync := site.host()).write(LARGE)
    await let_pass(1)

    await sync_one_round(site)

    assert in_sync.told == [2]
    assert sum(each.is_synced for each in behind) == BACKGROUND_LOGS_MIN


@in_virtual_time
async def test_waiting_sync_is_hurried_when_its_replica_joins_the_in_sync_set():
    site, behind = await site_with_replicas_that_catch_up()

    behind[-1].flushes.set_awaited(is_awaited=True)
    await let_pass(1)
    await sync_one_round(site)

    assert [each.is_synced for each in behind[-2:]] == [False, True]


@pytest.mark.extended
@pytest.mark.parametrize("is_stopping", [False, True])
@in_virtual_time
async def test_barrier_and_stop_wait_for_all_background_syncs(is_stopping):
    site, behind = await site_with_replicas_that_catch_up()
    if is_stopping:
        site.rounds.stop()
    waiting = site.running if is_stopping else asyncio.create_task(site.rounds.barrier())
    await let_pass(1)

    await sync_one_round(site)
    assert not waiting.done()
    site.syncer.resume()
    await waiting

    assert [each.told for each in behind] == [[2]] * COUNT


@in_virtual_time
async def test_barrier_of_a_start_does_not_wait_for_replicas_that_catch_up():
    site, behind = await site_with_replicas_that_catch_up()
    waiting = asyncio.create_task(site.rounds.barrier(with_background=False))
    await let_pass(1)

    await sync_one_round(site)

    assert (waiting.done(), behind[-1].is_synced) == (True, False)


async def site_in_checkpoint(*, write_s=0):
    site = Site(sizes=(65_536,), step_s=write_s)
    logs = [await site.journaled() for _ in range(COUNT)]
    site.finished.clear()
    site.syncer.is_held = True
    site.checkpoint = asyncio.create_task(site.rounds.logs.checkpoint(in_background=True))
    await let_pass(1)
    return site, logs


@pytest.mark.extended
@pytest.mark.parametrize(
    ("write_s", "most"), [(0, SYNC_THREADS), (2 * CONTENDED_WRITE_S, BACKGROUND_LOGS_MIN)]
)
@in_virtual_time
async def test_periodic_checkpoint_syncs_few_logs_at_once_while_the_journal_is_slow(write_s, most):
    site, logs = await site_in_checkpoint(write_s=write_s)

    site.syncer.resume()
    await site.checkpoint

    assert max(count for count, _ in site.finished) == most
    assert all(each.is_synced for each in logs)


@pytest.mark.parametrize("batches", [[LARGE], [LARGE, batch()]], ids=["large", "postponed"])
@in_virtual_time
async def test_append_that_needs_a_sync_does_not_wait_for_its_turn_in_a_checkpoint(batches):
    site, logs = await site_in_checkpoint()
    for each in batches:
        logs[SYNC_THREADS].write(each)
    await let_pass(1)

    await sync_one_round(site)

    assert logs[SYNC_THREADS].log.recovery_point >= 3
    assert not logs[SYNC_THREADS - 1].is_synced


@in_virtual_time
async def test_checkpoint_leaves_the_background_when_a_truncation_waits_for_it():
    site, _ = await site_in_checkpoint(write_s=2 * CONTENDED_WRITE_S)
    waiting = asyncio.create_task(site.rounds.logs.checkpoint())

    site.syncer.resume()
    await waiting

    assert max(count for count, _ in site.finished) >= SYNC_THREADS
