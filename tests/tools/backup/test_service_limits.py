"""A broker admits restored batches only within its limits, and reports which topics it compacts."""

from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.serving.services.backups import UNARCHIVED_SEGMENTS_MAX
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.rewriting import gap
from ottla.controller.state import MetadataState
from ottla.model.errors import (
    CorruptMessageError,
    MessageTooLargeError,
    OffsetOutOfRangeError,
    ThrottlingQuotaExceededError,
)
from ottla.model.limits import BATCH_BYTES_MAX, RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.metadata_levels import LATEST_LEVEL
from simulation.loop import let_pass
from tests.cluster.no_quotas import NoQuotas
from tests.cluster.replicas.archive.archived import WEB, Archived
from tests.cluster.world import START_MS
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import Scripted
from tests.tools.backup.test_batches import data
from tests.tools.backup.test_service import leader, service_with  # noqa: F401

# ruff: noqa: F811


class UsedUpQuota(NoQuotas):
    has_quotas = True

    def producer_rate(self, *_):
        return self

    async def wait_turn(self, sizes):
        raise ThrottlingQuotaExceededError(f"no quota for {sizes}")


def service_of(world, **parts):
    parts = {"commits": world.waiters.commits, "clock": world.clock, **parts}
    return service_with(world.replicas, metadata=world.metadata, **parts)


@in_virtual_time
async def test_export_names_only_the_compacted_topics():
    def settings_of(configs, image):
        return PartitionSettings.of(
            configs,
            broker_configs={},
            producer_id_expiration_ms=1,
        )

    (cluster := Scripted()).create("table", configs={"cleanup.policy": "compact"})
    service = service_with(
        catch_up=SimpleNamespace(wait=lambda _: let_pass(0)),
        state=lambda: MetadataState(image=cluster.image),
        settings_of=settings_of,
    )

    assert list((await service.export_metadata(0, LATEST_LEVEL)).compacted_topics) == ["table"]


async def test_batch_that_does_not_match_its_checksum_is_rejected(leader):
    with pytest.raises(CorruptMessageError, match="offset 0 does not match its checksum"):
        await leader.restore(RecordBatch.at(bytes(data(1).view)[:-1] + b"?"))


async def test_request_with_too_many_offsets_is_rejected_with_their_number(leader):
    offsets = RESTORED_OFFSETS_PER_REQUEST_MAX + 1

    with pytest.raises(MessageTooLargeError, match=f"the batches have {offsets} offsets"):
        await leader.restore(gap(5, 5 + offsets, leader_epoch=0))


@pytest.mark.slow
async def test_request_may_have_exactly_the_maximum_size(leader):
    empty = gap(5, 6, leader_epoch=0)
    largest = with_header(empty.header, bytes(BATCH_BYTES_MAX - len(empty.view)))

    with pytest.raises(OffsetOutOfRangeError):  # which is checked after the size
        await leader.restore(largest)
    with pytest.raises(MessageTooLargeError):
        await leader.restore(largest, gap(6, 7, leader_epoch=0))


async def test_restored_batches_are_charged_to_the_quota_before_they_are_appended(leader):
    leader.service = service_of(leader, quotas=UsedUpQuota())

    with pytest.raises(ThrottlingQuotaExceededError, match=f"'copy', {len(data(1).view)}"):
        await leader.restore(data(1))

    assert leader.log_end("copy") == 0


async def test_request_needs_capacity_for_one_commit_waiter(leader):
    leader.service = service_of(leader, commits=CommitWaiters(leader.clock, waiters_max=0))
    with pytest.raises(ThrottlingQuotaExceededError, match="waiting for acknowledgement"):
        await leader.restore(data(1))
    assert leader.log_end("copy") == 0

    leader.service = service_of(leader, commits=CommitWaiters(leader.clock, waiters_max=1))
    with pytest.raises(OffsetOutOfRangeError):  # which is checked after the capacity
        await leader.restore(gap(5, 6, leader_epoch=0))


@pytest.fixture
async def archived():
    await (world := Archived()).start()
    yield world
    await world.stop()


async def test_archived_segments_that_are_still_on_the_disk_do_not_throttle_a_restore(archived):
    await archived.publish(broker_configs={None: {"archive.location": "/store"}})
    await archived.alter_topic("web", remote_storage_enable="true", restore_incomplete="true")
    service, topic_id = service_of(archived), archived.partition().topic_id.bytes

    for offset in range(UNARCHIVED_SEGMENTS_MAX + 1):
        await service.restore_batches(WEB, topic_id, [gap(offset, offset + 1, leader_epoch=0)])
        archived.partition().log.roll(now_ms=START_MS)
        await archived.archive(deletes=False)

    assert archived.partition().local_start_offset == 0
