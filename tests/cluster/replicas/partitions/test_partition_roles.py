"""What a partition starts, stops and carries over when its role changes."""

import asyncio

import pytest

from ottla.cluster.replicas.partitions.sent import Sent
from ottla.model.errors import DiskFullError, StorageError
from ottla.model.replacing import replace
from ottla.replication.follower import LeaderOutOfRange
from ottla.replication.leader import Tick
from ottla.storage.journal.entries import Part
from simulation.loop import let_pass
from tests.cluster.replicas.partitions.lone_partition import (
    BOTH,
    DEPOSED,
    LonePartition,
    image_of,
    settings_of,
)
from tests.cluster.world import ME, OTHER
from tests.storage.test_append_edges import at
from tests.storage.world import PARTITION
from tests.support.virtual_time import in_virtual_time

LAG_MS = 30_000
ROLES = pytest.mark.parametrize("take_role", [LonePartition.lead, LonePartition.follow])


def leader_sends(lone, **fields):
    sent = Sent(0, lone.fetcher.begins[-1].generation, **fields)
    lone.partition.following.received(sent, now_ms=0, wall_ms=0)


async def restarting(lone, offset):
    task = asyncio.create_task(lone.partition.restart_at(offset))
    await let_pass(1)
    return task


@pytest.mark.parametrize(("known", "expected"), [(0, 1), (2, 2), (9, 3)])
@in_virtual_time
async def test_new_partition_has_no_role_and_a_high_watermark_within_its_log(known, expected):
    hosted = LonePartition(start=1, high_watermark=known).partition

    assert (hosted.high_watermark, hosted.removable_before) == (expected, 0)
    assert (hosted.is_leader, hosted.is_follower, hosted.is_truncating) == (False, False, False)
    assert (hosted.was_in_sync, hosted.had_unclean_election) == (False, False)
    hosted.apply_journaled()
    assert repr(hosted) == "<Partition web-0 without a role>"


@ROLES
@in_virtual_time
async def test_representation_shows_the_role(take_role):
    lone = LonePartition()

    role = take_role(lone)

    assert repr(lone.partition) == f"<Partition web-0 {role!r}>"


@ROLES
@in_virtual_time
async def test_new_role_makes_the_records_of_the_log_durable(take_role):
    lone = LonePartition(is_synced=False)

    take_role(lone)
    await let_pass(1)

    assert lone.log.durable_end_offset == 3


# --- Following ---


@in_virtual_time
async def test_follower_keeps_its_role_within_an_epoch_and_remembers_that_it_was_in_sync():
    lone, states = LonePartition(), []

    for isr in ((OTHER,), BOTH, (OTHER,)):
        following = lone.follow(isr=isr)
        states.append((following.is_in_sync, lone.partition.was_in_sync))

    assert states == [(False, False), (True, True), (False, True)]
    assert [each.generation for each in lone.fetcher.begins] == [1]


@in_virtual_time
async def test_follower_of_a_new_epoch_continues_the_generations_and_the_high_watermark():
    lone = LonePartition()
    first = lone.follow()
    leader_sends(lone, high_watermark=2)
    assert (lone.partition.high_watermark, first.election.is_uncounted) == (2, False)

    second = lone.follow(epoch=2, uncounted_holders=(ME,))

    assert (lone.fetcher.assigned, second.high_watermark, second.election.is_uncounted) == (
        [second],
        2,
        True,
    )
    assert [(each.generation, each.leader_epoch) for each in lone.fetcher.begins] == [
        (1, 1),
        (2, 2),
    ]


@pytest.mark.parametrize(
    "end",
    [
        lambda lone: lone.lead(epoch=2),
        lambda lone: lone.partition.rest(),
        lambda lone: lone.partition.resign(DEPOSED),
    ],
)
@in_virtual_time
async def test_former_follower_replicates_nothing_and_keeps_its_high_watermark(end):
    lone = LonePartition()
    lone.follow()
    leader_sends(lone, high_watermark=2)

    end(lone)

    assert (lone.partition.following, lone.fetcher.assigned) == (None, [])
    assert lone.partition.high_watermark == 2


@in_virtual_time
async def test_partition_is_truncating_until_its_follower_has_truncated():
    lone = LonePartition()
    following = lone.follow()
    assert not lone.partition.is_truncating

    following.step(LeaderOutOfRange(generation=1, log_start_offset=9))
    assert lone.partition.is_truncating
    lone.fetcher.finish_restart()

    assert not lone.partition.is_truncating


@in_virtual_time
async def test_follower_acknowledges_unsynced_records_once_write_caching_is_enabled():
    lone = LonePartition()
    following = lone.follow()
    leader_sends(lone, records=bytes(at(3, epoch=1).view))
    assert following.acknowledgement is None

    lone.partition.reconfigure(settings_of(write_caching="true"))

    assert (following.acknowledgement.end_offset, lone.log.durable_end_offset) == (4, 3)


@in_virtual_time
async def test_follower_appends_its_journaled_parts_on_request():
    lone = LonePartition()
    following = lone.follow()
    part = Part(following.flushes.key, 1, 1, 3, 4, at(3, epoch=1).view)
    assert following.rounds.accepts(part, 1, 0)
    following.journaled(part)

    lone.partition.apply_journaled()
    assert lone.log.log_end_offset == 4


@in_virtual_time
async def test_follower_that_a_full_disk_has_stopped_resumes_in_the_next_generation():
    lone = LonePartition()
    first = lone.follow(unclean_epoch=1, uncounted_holders=(ME,))
    lone.partition.resume()
    assert lone.fetcher.assigned == [first]
    lone.context.directory.fail(DiskFullError("full"))
    leader_sends(lone, records=bytes(at(3, epoch=1).view))
    assert lone.fetcher.assigned == []

    lone.partition.resume()

    (second,) = lone.fetcher.assigned
    assert (second.leader, second.leader_epoch, second.election.unclean_epoch) == (OTHER, 1, 1)
    assert (second.is_in_sync, second.election.is_uncounted) == (True, True)
    assert [each.generation for each in lone.fetcher.begins] == [1, 2]


# --- Leading ---


@pytest.mark.parametrize("unclean_epoch", [0, 1])
@in_virtual_time
async def test_leader_is_in_sync_and_records_an_unclean_election(unclean_epoch):
    lone = LonePartition()

    lone.lead(unclean_epoch=unclean_epoch)

    assert lone.partition.was_in_sync
    assert lone.partition.had_unclean_election is bool(unclean_epoch)


@pytest.mark.parametrize(("deleted_before", "start"), [(0, 1), (1, 1), (2, 2), (3, 3), (4, 1)])
@in_virtual_time
async def test_new_leader_deletes_the_records_that_its_predecessors_deleted(deleted_before, start):
    lone = LonePartition(start=1, file_delete_delay_ms=7)

    lone.lead(deleted_before=deleted_before)

    assert (lone.log.log_start_offset, lone.fetcher.removals) == (start, [7] * (start > 1))


@in_virtual_time
async def test_leader_proposes_a_follower_once_it_is_unfenced_and_adopts_the_committed_isr():
    lone = LonePartition()
    leader = lone.lead(isr=(ME,), serving=(ME,))
    lone.follower_fetches(3)
    assert lone.proposals == []

    lone.partition.lead_on(image_of(leader=ME, isr=(ME,)), serving=frozenset(BOTH))
    assert (lone.proposals, leader.isr) == ([(0, [ME, OTHER])], {ME})
    lone.partition.lead_on(image_of(leader=ME, partition_epoch=1), serving=frozenset(BOTH))

    assert (leader.isr, leader.partition_epoch) == ({ME, OTHER}, 1)


@pytest.mark.parametrize("last_fetch_ms", [0, 10_000])
@in_virtual_time
async def test_silent_follower_is_removed_from_the_isr_after_the_lag_time(last_fetch_ms):
    lone = LonePartition(high_watermark=3)
    lone.lead()
    await let_pass(last_fetch_ms)
    lone.follower_fetches(3)
    lone.partition.lead_on(image_of(leader=ME), serving=frozenset(BOTH))

    await let_pass(2 * LAG_MS)

    assert lone.proposals == [(last_fetch_ms + LAG_MS + 1, [ME])]


@pytest.mark.parametrize("elected_ms", [0, 10_000])
@in_virtual_time
async def test_reelected_leader_is_reviewed_only_at_the_deadline_of_its_new_epoch(elected_ms):
    lone = LonePartition()
    lone.lead()
    lone.partition.resign(DEPOSED)
    await let_pass(elected_ms)

    leader = lone.lead(epoch=2)
    await let_pass(2 * LAG_MS)

    assert [at_ms for kind, at_ms in leader.steps if kind is Tick] == [elected_ms + LAG_MS + 1]


@in_virtual_time
async def test_deposed_leader_fails_its_producers_and_wakes_its_consumers_and_streams():
    lone, outcomes = LonePartition(), []
    lone.lead()
    stream, consumer = lone.stream(), lone.consumer()
    lone.context.waiters.commits.watch(PARTITION, 3, 2**62, outcomes.append)

    lone.partition.resign(DEPOSED)

    assert (outcomes, consumer.is_woken, len(stream)) == ([DEPOSED], True, 1)


@pytest.mark.parametrize(("resigns", "synced_to"), [(False, 4), (True, 3)])
@in_virtual_time
async def test_resignation_cancels_the_sync_of_flush_ms(resigns, synced_to):
    lone = LonePartition(write_caching="true", flush_ms=100)
    lone.lead()
    lone.append()

    if resigns:
        lone.partition.resign(DEPOSED)
    await let_pass(200)

    assert lone.log.recovery_point == synced_to


# --- The log start offset ---


@ROLES
@pytest.mark.parametrize(
    ("start", "kept", "is_due"), [(0, None, 0), (1, None, 1), (2, 1, 1), (2, 2, 0)]
)
@in_virtual_time
async def test_new_role_has_the_log_start_stored_unless_it_is_durable(
    take_role, start, kept, is_due
):
    lone = LonePartition(start=start)
    if kept is not None:
        lone.partition.log_start_kept(kept)

    take_role(lone)

    assert lone.starts_to_keep == [lone.partition] * is_due


@in_virtual_time
async def test_storing_the_log_start_is_retried_after_a_transient_error():
    lone = LonePartition(start=1)
    lone.lead()
    lone.partition.log_start_failed(DiskFullError("full"))
    lone.starts_to_keep.clear()

    lone.partition.resume()

    assert lone.starts_to_keep == [lone.partition]


def reported_start(lone, role):
    if role == "leader":
        return lone.lead(isr=(ME,)).low_watermark
    lone.follow()
    return lone.fetcher.begins[-1].log_start_offset


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize(("kept", "expected"), [(None, 0), (1, 1), (2, 2), (3, 2)])
@in_virtual_time
async def test_new_role_reports_only_a_log_start_that_is_durable(role, kept, expected):
    lone = LonePartition(start=2)
    if kept is not None:
        lone.partition.log_start_kept(kept)

    assert reported_start(lone, role) == expected


@in_virtual_time
async def test_checkpoint_from_before_a_truncation_does_not_raise_the_low_watermark():
    lone = LonePartition(start=1)
    leader = lone.lead(isr=(ME,))

    lone.partition.log_start_kept(2)

    assert leader.low_watermark == 1


@pytest.mark.parametrize("role", ["leader", "follower"])
@in_virtual_time
async def test_log_that_restarts_before_its_start_does_not_report_the_former_start(role):
    lone = LonePartition(start=2)
    lone.partition.log_start_kept(2)
    task = await restarting(lone, 1)
    lone.fetcher.finish_restart()
    await task

    assert reported_start(lone, role) == 1


@pytest.mark.parametrize("leads", [False, True])
@in_virtual_time
async def test_deletion_of_records_wakes_consumers_and_the_streams_of_a_leader(leads):
    lone = LonePartition()
    if leads:
        lone.lead()
    stream, consumer = lone.stream(), lone.consumer()

    lone.partition.delete_records_before(1)

    assert (consumer.is_woken, bool(stream)) == (True, leads)


# --- Restarts and damage ---


@pytest.mark.parametrize("error", [None, StorageError("the disk has failed")])
@in_virtual_time
async def test_restart_keeps_the_records_aside_and_blocks_the_log_until_it_ends(error):
    lone = LonePartition()

    task = await restarting(lone, 7)
    (planned,) = lone.fetcher.planned
    assert planned == replace(planned, log=lone.log, offset=7, restarts=True, keeps_records=True)
    assert (lone.partition.is_truncating, task.done()) == (True, False)
    lone.fetcher.finish_restart(error)
    await let_pass(1)

    assert (task.exception(), lone.partition.is_truncating) == (error, False)


@in_virtual_time
async def test_damage_is_reported_after_the_read_that_found_it():
    lone, error = LonePartition(), StorageError("damaged")

    lone.partition.damage_found(error)
    assert lone.damage == []
    await let_pass(1)

    assert lone.damage == [(lone.partition, error)]
