"""Background work on partitions happens unprompted, and its disk errors are reported or retried."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.partitions.maintenance import REMOVAL_AGAIN_MS
from ottla.model.errors import DiskFullError, StorageError
from ottla.model.ids import NO_BROKER, Offset, TopicPartition
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from tests.cluster.compactions import fill
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import DIRECTORY, ME, OTHER, error_of, until
from tests.support.batches import batch

WEB = TopicPartition("web", 0)


async def maintain_after(world, passed_ms):
    world.clock.passed_ms += passed_ms
    await world.maintenance.run_due()


async def create_expired(world, name):
    await world.create_topic(
        name, segment_bytes=str(MIB), retention_bytes="1", file_delete_delay_ms="1000"
    )
    for _ in range(3):
        await world.appended(batch(bytes(600_000)), name=name)


def deleted_files(world):
    return [name for name in world.disk.list(DIRECTORY / "old-0") if name.endswith(".deleted")]


async def test_log_start_that_cannot_be_written_fails_the_deletion_and_the_directory(world):
    await world.appended()
    world.disk.fail("sync", errno.EIO, times=100)

    (result,) = await world.offsets.delete_records([(WEB, Offset(1))])

    assert error_of(result) is StorageError
    assert world.directory.failure is not None


async def test_topic_that_cannot_be_deleted_fails_the_directory(world):
    world.disk.fail("rename", errno.EIO, times=100)

    await world.delete_topic("web")

    assert world.directory.failure is not None


async def test_roll_on_a_full_disk_stops_writes_but_not_retention(world, caplog):
    await world.create_topic("idle", segment_ms="1000")
    await world.appended(name="idle")
    await create_expired(world, "old")
    world.disk.fail("create", errno.ENOSPC, name_suffix=f"{1:020d}.log")

    await maintain_after(world, 2_000)

    assert "storage.directory_full" in caplog.messages
    assert world.partition("old").log.log_start_offset > 0


@pytest.mark.parametrize(("error", "is_retried"), [(errno.EMFILE, True), (errno.EACCES, False)])
async def test_removal_is_retried_only_after_a_transient_error(world, caplog, error, is_retried):
    await create_expired(world, "old")
    await maintain_after(world, 1_000)
    world.disk.fail("remove", error, name_suffix=".deleted")

    await maintain_after(world, 1_000)
    await maintain_after(world, REMOVAL_AGAIN_MS - 1)
    assert deleted_files(world)
    await maintain_after(world, 1)

    assert (deleted_files(world) == []) is is_retried
    assert caplog.messages.count("storage.removal_failed") == 1


async def test_leader_drops_a_silent_follower_without_any_other_event(world):
    proposals = []
    world.propose_isr = lambda _, proposal: proposals.append(proposal)
    await world.change_partition("web", 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    await world.appended(acks=1)
    await world.flushed()
    partition = world.partition()
    deadline_ms = partition.leader.deadline_ms()
    partition._tick_timer.ring_by(1)  # The event loop's time is not the test's.

    world.clock.passed_ms += deadline_ms - world.clock.now_ms()

    await until(lambda: proposals)
    assert [member.broker_id for member in proposals[0].members] == [ME]


async def test_full_disk_is_reported_before_anything_is_appended(world):
    world.directory.fail(DiskFullError("the disk is full"))

    with pytest.raises(DiskFullError):
        world.partition().check_can_append(acks=1)


async def test_unchanged_log_start_is_not_written_again(world):
    async def operations():
        await asyncio.sleep(0)
        await asyncio.wrap_future(world.log_thread.submit(int))
        return dict(world.disk.counts)

    before = await operations()

    world.partition().keep_log_start()

    assert await operations() == before


async def test_new_leader_knows_at_once_that_it_is_under_replicated(world):
    await world.change_partition("web", 0, leader=NO_BROKER)

    await world.change_partition("web", 0, leader=ME, replicas=(ME, OTHER))

    assert world.partition().is_under_replicated


@pytest.mark.extended
async def test_many_roles_are_given_within_a_few_turns_of_the_event_loop(world):
    await world.create_topic("wide", partitions=100)

    altering = asyncio.create_task(world.alter_topic("wide", retention_ms="1"))
    await turns()

    assert altering.done()


async def test_retention_leaves_a_failed_directory_alone(world):
    await create_expired(world, "old")
    world.directory.fail(StorageError("the disk failed"))

    await maintain_after(world, 1_000)

    assert world.partition("old").log.log_start_offset == 0


async def test_roll_for_compaction_on_a_full_disk_is_reported(world, caplog):
    await fill(world, b"a", max_compaction_lag_ms="60000")
    world.disk.fail("create", errno.ENOSPC, name_suffix=".log")

    await maintain_after(world, 120_000)

    assert "storage.directory_full" in caplog.messages


async def test_image_that_changes_no_partition_is_published_at_once(world):
    image = replace(world.image, metadata_offset=world.image.metadata_offset + 1)

    world.replicas.image_applied(image)

    assert world.metadata.image is image


async def test_directory_records_the_broker_epoch_that_uses_it(world):
    assert world.logs.meta.broker_epoch == world.image.brokers[ME].broker_epoch
