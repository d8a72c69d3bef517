"""A broker settles transactions, exports metadata and restores batches, each within its bounds."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.serving.services.backups import BACKUP_WAIT_MAX_MS, BrokerBackupsService
from ottla.cluster.serving.services.produce import PRODUCE_TIMEOUT_DEFAULT_MS
from ottla.common.record.batch import CONTROL_BIT, TRANSACTIONAL_BIT, with_header
from ottla.common.record.rewriting import gap
from ottla.controller.state import MetadataState
from ottla.model.acls import Operation
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    InvalidTopicError,
    MessageTooLargeError,
    NotLeaderOrFollowerError,
    PolicyViolationError,
    RequestTimedOutError,
    UnsupportedCompressionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.replacing import replace
from ottla.model.topic_names import CONSUMER_OFFSETS
from simulation.loop import let_pass, now_ms
from tests.cluster.no_quotas import NoQuotas
from tests.cluster.world import ME, OTHER, START_MS, ManualClock, World, until
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.test_batches import data

COPY = TopicPartition("copy", 0)


class Access:
    def __init__(self):
        self.checked, self.meanwhile = [], None

    def operations(self, _resource):
        return frozenset()

    def check(self, operation, _resource):
        self.checked.append(operation)

    async def check_batches(self, *_):
        self.checked.append("batches")
        if self.meanwhile:
            await self.meanwhile()


class Shard:
    def __init__(self, settling_ms=0):
        self.calls, self._settling_ms = [], settling_ms

    def hold(self, hold_ms):
        self.calls.append(("hold", hold_ms))

    async def settle(self, *, awaits_markers):
        self.calls.append(("settle", awaits_markers))
        await let_pass(self._settling_ms)
        return START_MS + self._settling_ms


def service_with(partitions=None, shards=None, **parts):
    parts = {
        "transactions": SimpleNamespace(shards=shards),
        "metadata": MetadataCache(ClusterImage(cluster_id="c", metadata_offset=4)),
        "access": Access(),
        "quotas": NoQuotas(),
        "workers": Threads(),
        "clock": ManualClock(),
        **dict.fromkeys(("catch_up", "state", "settings_of", "commits")),
        **parts,
    }
    return BrokerBackupsService(partitions, **parts)


@pytest.mark.parametrize(
    ("hold_ms", "calls"),
    [
        (None, [("settle", False)]),
        *((ms, [("hold", ms), ("settle", True)]) for ms in (0, BACKUP_WAIT_MAX_MS)),
    ],
)
@in_virtual_time
async def test_settling_reports_the_latest_clock_and_awaits_markers_only_with_a_hold(
    hold_ms, calls
):
    shards, access = {2: Shard(), 0: Shard(BACKUP_WAIT_MAX_MS - 1)}, Access()

    settled = await service_with(shards=shards, access=access).settle_transactions(hold_ms)

    assert (settled.now_ms - START_MS, settled.partitions, settled.metadata_offset) == (
        BACKUP_WAIT_MAX_MS - 1,
        [0, 2],
        4,
    )
    assert (shards[2].calls, access.checked) == (calls, [Operation.ALTER])


@in_virtual_time
async def test_settling_is_bounded():
    service = service_with(shards={0: Shard(BACKUP_WAIT_MAX_MS + 1)})

    with pytest.raises(RequestTimedOutError, match="lack their markers"):
        await service.settle_transactions(0)
    assert now_ms() == BACKUP_WAIT_MAX_MS
    for hold_ms in (-1, BACKUP_WAIT_MAX_MS + 1):
        with pytest.raises(InvalidRequestError):
            await service.settle_transactions(hold_ms)


@in_virtual_time
async def test_export_catches_up_and_waits_for_the_offset_that_the_caller_has_seen():
    metadata, access = MetadataCache(ClusterImage(cluster_id="c", metadata_offset=4)), Access()

    async def catch_up(_timeout_ms):
        metadata.publish(replace(metadata.image, metadata_offset=5))

    service = service_with(
        metadata=metadata,
        access=access,
        catch_up=SimpleNamespace(wait=catch_up),
        state=lambda: MetadataState(image=metadata.image),
    )

    assert (await service.export_metadata(5, LATEST_LEVEL)).snapshot
    assert access.checked == [Operation.ALTER]
    with pytest.raises(RequestTimedOutError, match="offset 6"):
        await service.export_metadata(6, LATEST_LEVEL)


class Restoring(World):
    async def start(self):
        await super().start()
        await self.create_topic("copy", restore_incomplete="true")
        self.access = Access()
        parts = {"metadata": self.metadata, "commits": self.waiters.commits, "clock": self.clock}
        self.service = service_with(self.replicas, access=self.access, **parts)

    async def restore(self, *batches, where=COPY):
        await self.service.restore_batches(where, self.partition("copy").topic_id.bytes, batches)


@pytest.fixture
async def leader():
    running = Restoring()
    await running.start()
    yield running
    await running.stop()


def changed(**fields):
    return with_header(replace(data(1).header, **fields), data(1).records)


async def test_batches_that_would_harm_the_log_are_rejected(leader):
    longest = RESTORED_OFFSETS_PER_REQUEST_MAX
    await leader.restore(data(1))

    for batch, error in (
        (changed(last_offset_delta=-1, record_count=0), InvalidRecordError),
        (changed(record_count=2), InvalidRecordError),
        (changed(record_count=-1), InvalidRecordError),
        (changed(attributes=TRANSACTIONAL_BIT), InvalidRecordError),
        (changed(attributes=CONTROL_BIT), InvalidRecordError),
        (changed(attributes=7), UnsupportedCompressionError),
        (gap(1, longest + 2, leader_epoch=0), MessageTooLargeError),
    ):
        with pytest.raises(error):
            await leader.restore(batch)
    await leader.restore(gap(1, longest + 1, leader_epoch=0))

    assert leader.partition("copy").high_watermark == longest + 1
    assert leader.access.checked[:3] == [Operation.WRITE, Operation.ALTER_CONFIGS, "batches"]


async def test_restore_needs_a_topic_that_is_still_being_restored(leader):
    with pytest.raises(InvalidTopicError):
        await leader.restore(data(1), where=TopicPartition(CONSUMER_OFFSETS, 0))
    leader.access.meanwhile = lambda: leader.alter_topic("copy")

    with pytest.raises(PolicyViolationError):
        await leader.restore(data(1))


@pytest.mark.parametrize("error", [RequestTimedOutError, NotLeaderOrFollowerError])
async def test_batches_that_are_not_committed_are_not_confirmed(leader, error):
    leader.disk.hold()
    restoring = asyncio.create_task(leader.restore(data(1), gap(1, 2, leader_epoch=0)))
    await until(lambda: len(leader.waiters.commits))

    if error is RequestTimedOutError:
        leader.clock.passed_ms += PRODUCE_TIMEOUT_DEFAULT_MS
        leader.waiters.commits.expire_due()
    else:
        await leader.change_partition(*COPY, leader=OTHER, replicas=(ME, OTHER))

    with pytest.raises(error):
        await restoring
