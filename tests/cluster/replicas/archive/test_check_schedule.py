"""When a leader checks its archives, and the objects whose reads have failed."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.archive.archiver import RETRY_MAX_MS, ROUND_INTERVAL_MS
from ottla.cluster.replicas.archive.repairer import DELAYS_PER_CHECK, SUSPECTS_MAX, Repairer
from ottla.model.archive_repair import ALL_OFFSETS, ArchiveCheck
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from simulation.loop import let_pass, now_ms
from tests.storage.stored_chunks import batches, examined
from tests.support.virtual_time import in_virtual_time

DELAY_MS = 2 * RETRY_MAX_MS
CHUNK = examined(batches(0)).entry


class Web:
    topic_id, topic_partition, is_leader, archive = 1, TopicPartition("web", 0), True, object()


class Recording(Repairer):
    """Records its checks in place of reading a store."""

    def __init__(self, *, fails=False):
        self.web, self.checks, self.fails, self.objects = Web(), [], fails, SimpleNamespace()
        self.hosted = {(1, 0): self.web}
        replicas = SimpleNamespace(
            partitions=self.hosted, by_topic_id=lambda *key: self.hosted.get(key)
        )
        clock = SimpleNamespace(now_ms=now_ms)
        super().__init__(
            replicas, self.objects, None, None, readers=None, clock=clock, delay_ms=DELAY_MS
        )

    async def check(self, _partition, check):
        self.checks.append((now_ms(), check))
        if self.fails:
            raise StorageError("no store")

    def read_fails(self, entry=CHUNK):
        self.objects.on_fault(self.web, entry)

    async def run_for(self, duration_ms):
        running = asyncio.create_task(self.run())
        await let_pass(duration_ms + 1)
        running.cancel()
        await asyncio.wait([running])


@pytest.mark.parametrize(
    ("fails", "next_ms"), [(False, DELAYS_PER_CHECK * DELAY_MS), (True, RETRY_MAX_MS)]
)
@in_virtual_time
async def test_regular_check_is_repeated_sooner_after_a_failure(fails, next_ms, caplog):
    repairer = Recording(fails=fails)

    await repairer.run_for(next_ms)

    assert [(at_ms, it.offsets) for at_ms, it in repairer.checks] == [
        (0, ALL_OFFSETS),
        (next_ms, ALL_OFFSETS),
    ]
    assert ("archive.check_failed" in caplog.messages) == fails


@pytest.mark.parametrize("lacking", ["is_leader", "archive"])
@in_virtual_time
async def test_partition_is_checked_at_once_whenever_its_archive_is_led_again(lacking):
    repairer = Recording()

    for value in (True, False, True):
        setattr(repairer.web, lacking, value)
        await repairer.check_due()
        await let_pass(1)

    assert [at_ms for at_ms, _ in repairer.checks] == [0, 2]


@pytest.mark.parametrize(("height", "reads_chunks"), [(0, True), (1, False)])
@in_virtual_time
async def test_unreadable_object_is_checked_in_the_next_round(height, reads_chunks):
    repairer = Recording()
    repairer.read_fails(replace(CHUNK, height=height))

    await repairer.run_for(3 * ROUND_INTERVAL_MS)

    check = ArchiveCheck(offsets=CHUNK.offsets, reads_chunks=reads_chunks, repairs=True)
    assert repairer.checks[1:] == [(ROUND_INTERVAL_MS, check)]


@pytest.mark.parametrize(("fails", "pause_ms"), [(False, DELAY_MS), (True, RETRY_MAX_MS)])
@in_virtual_time
async def test_object_that_stays_unreadable_is_checked_again_after_a_pause(fails, pause_ms):
    repairer = Recording(fails=fails)

    for passed_ms in (0, pause_ms - 1, 1):
        await let_pass(passed_ms)
        await repairer.check_suspects()
        repairer.read_fails()
        await repairer.check_suspects()

    assert [at_ms for at_ms, _ in repairer.checks] == [0, pause_ms]


@pytest.mark.parametrize("led_at_first", [False, True])
@in_virtual_time
async def test_object_is_checked_only_by_a_broker_that_has_led_since_the_read(led_at_first):
    repairer = Recording()
    repairer.web.is_leader = led_at_first
    repairer.read_fails()
    repairer.web.is_leader = not led_at_first

    await repairer.check_suspects()

    assert repairer.checks == []


@pytest.mark.parametrize(("is_deleted", "count"), [(False, SUSPECTS_MAX), (True, 0)])
@in_virtual_time
async def test_suspects_are_bounded_and_only_of_hosted_partitions(is_deleted, count):
    repairer = Recording()
    if is_deleted:
        repairer.hosted.clear()
    for number in range(SUSPECTS_MAX + 1):
        repairer.read_fails(replace(CHUNK, name=str(number)))

    await repairer.check_suspects()

    assert len(repairer.checks) == count
