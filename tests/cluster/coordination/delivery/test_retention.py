"""Retention deletes the finished jobs of a queue that keeps unfinished ones, and no others."""

import pytest

from ottla.model.queues import KEEP_UNFINISHED
from ottla.model.share_delivery import AcknowledgeType
from tests.batches import batch
from tests.cluster.world import ME, OTHER, until

ACCEPT = AcknowledgeType.ACCEPT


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
