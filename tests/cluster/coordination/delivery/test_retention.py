"""Retention and compaction delete no unfinished job of a queue, and no unread tombstone."""

import pytest

from ottla.cluster.coordination.coordinator.unread import Unread
from ottla.cluster.coordination.delivery.tombstones import TOMBSTONE_WAIT_MS
from ottla.model.queues import HELD_TOPICS, KEEP_UNFINISHED
from ottla.model.share_delivery import AcknowledgeType
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.compactions import compactor_of
from tests.cluster.coordination.delivery.sharing import JOBS
from tests.cluster.world import ME, OTHER, until
from tests.storage.compacting import keyed, records_in
from tests.support.batches import batch

ACCEPT = AcknowledgeType.ACCEPT
DAY_MS = 86_400_000


@pytest.fixture(params=["retention_ms", "retention_bytes"])
async def queue(sharing, request):
    """Three expired segments with one job each, of which the first and the third are finished."""
    sharing.store.groups.add("jobs")
    await sharing.alter_topic("jobs", **{request.param: "1"})
    await sharing.configure("jobs", **{KEEP_UNFINISHED: "true"})
    for _ in range(3):
        await sharing.send(batch(b"job"))
        sharing.partition("jobs").log.roll(now_ms=sharing.clock.wall_ms())
    sharing.worker = sharing.member(group_id="jobs")
    await sharing.worker.take()
    for offset in (0, 2):
        await sharing.worker.acknowledge(offset, offset + 1, ACCEPT)
    return sharing


async def start_after_retention(queue):
    queue.clock.passed_ms += 1_000
    await queue.maintenance.run_due()
    return queue.partition("jobs").log.log_start_offset


async def test_retention_stops_at_the_first_unfinished_job_until_it_is_finished(queue):
    assert await start_after_retention(queue) == 1

    await queue.worker.acknowledge(1, 2, ACCEPT)

    assert await start_after_retention(queue) >= 2


async def test_retention_deletes_unfinished_jobs_without_the_setting(queue):
    await queue.configure("jobs")

    assert await start_after_retention(queue) >= 2


async def test_follower_deletes_nothing_by_itself(queue):
    await queue.move_leader(OTHER)

    assert await start_after_retention(queue) == 0


async def test_new_leader_deletes_nothing_until_it_has_loaded_the_state(queue):
    await queue.move_leader(OTHER)
    await queue.move_leader(ME)
    assert await start_after_retention(queue) == 0

    queue.delivery.sweep()

    assert await start_after_retention(queue) == 1


async def test_jobs_that_a_reset_made_unfinished_are_kept(queue):
    queue.worker.session.close()
    await queue.described("jobs")
    (state,) = (each for key, each in queue.store.states.items() if key[1].partition == 0)

    state.reset(next(queue.store.epochs), 0, 0)

    assert await start_after_retention(queue) == 0


async def test_finished_jobs_are_deleted_while_the_coordinator_is_unavailable(queue):
    queue.store.failures = [False] * 1_000
    queue.worker.begin(1, 2, ACCEPT)
    await until(lambda: len(queue.store.failures) < 1_000)

    assert await start_after_retention(queue) == 1


async def finish_as(queue, group_id, end_offset):
    worker = queue.member(group_id=group_id)
    await worker.take()
    await worker.acknowledge(0, end_offset, ACCEPT)


async def test_queue_of_another_name_keeps_its_unfinished_jobs_too(queue):
    await queue.worker.acknowledge(1, 2, ACCEPT)
    queue.store.groups.add("audit")
    await queue.configure("audit", **{HELD_TOPICS: "other,jobs"})
    assert await start_after_retention(queue) == 0

    await finish_as(queue, "audit", 1)

    assert await start_after_retention(queue) == 1


async def test_deleted_group_of_another_name_keeps_nothing(queue):
    await queue.configure("audit", **{HELD_TOPICS: "jobs"})

    queue.delivery.sweep()

    assert await start_after_retention(queue) >= 2


async def offsets_after_compaction(world):
    log = world.partition("jobs").log
    await world.flushed()
    log.flush()
    for _ in range(3):
        world.clock.passed_ms += DAY_MS
        await world.maintenance.run_due()
        await world.maintenance.run_due()
        await compactor_of(world).run_due()
    return [offset for offset, *_ in records_in(log)]


async def write_versions(world, *values, **settings):
    await world.change_partition("jobs", 0, replicas=(ME,))
    compacted = {"cleanup_policy": "compact", "min_cleanable_dirty_ratio": "0"}
    await world.alter_topic("jobs", **compacted, **settings)
    for key, value in [*((b"key", each) for each in values), (b"last", b"1")]:
        await world.send(bytes(keyed((key, value), at_ms=world.clock.wall_ms()).view))
        world.partition("jobs").log.roll(now_ms=world.clock.wall_ms())


async def test_compaction_removes_a_replaced_job_only_when_it_is_finished(sharing):
    sharing.store.groups.add("jobs")
    await sharing.configure("jobs", **{KEEP_UNFINISHED: "true"})
    await write_versions(sharing, b"first", b"second", delete_retention_ms="1")
    assert await offsets_after_compaction(sharing) == [0, 1, 2]

    await finish_as(sharing, "jobs", 3)

    assert await offsets_after_compaction(sharing) == [1, 2]


@pytest.mark.parametrize(
    ("committed", "passed_ms", "settings", "offsets"),
    [
        (1, 0, {}, [1, 2]),
        (2, 0, {}, [2]),
        (1, TOMBSTONE_WAIT_MS, {}, [2]),
        (1, 0, {"delete_retention_ms": str(DAY_MS)}, [2]),
    ],
    ids=["unread", "read", "abandoned group", "chosen time"],
)
async def test_tombstone_waits_for_a_group_by_default(
    sharing, committed, passed_ms, settings, offsets
):
    await sharing.create_topic(CONSUMER_OFFSETS)
    sharing.unread = Unread([0], {JOBS: committed})
    await write_versions(sharing, b"value", None, **settings)
    sharing.clock.passed_ms += passed_ms
    await offsets_after_compaction(sharing)
    await sharing.send(bytes(keyed((b"new", b"1"), at_ms=sharing.clock.wall_ms()).view))
    sharing.partition("jobs").log.roll(now_ms=sharing.clock.wall_ms())

    assert await offsets_after_compaction(sharing) == [*offsets, 3]
