"""Only the unfinished jobs of a queue count towards its size limit."""

import pytest

from ottla.cluster.coordination.delivery.backlogs import QueueBacklogs
from ottla.model.errors import TopicFullError
from ottla.model.queues import HELD_TOPICS, KEEP_UNFINISHED, OFFSET_RESET
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.world import ME, OTHER
from tests.support.batches import batch

JOB = batch(b"job")


@pytest.fixture
async def queue(sharing):
    """A full queue of three jobs in one segment, which a worker has taken."""
    sharing.replicas.size_limits.backlogs = QueueBacklogs(sharing.delivery)
    sharing.store.groups.add("jobs")
    partitions = len(sharing.image.topics["jobs"].partitions)
    await sharing.alter_topic("jobs", max_topic_bytes=str(3 * len(JOB) * partitions))
    await sharing.configure("jobs", **{KEEP_UNFINISHED: "true"})
    for _ in range(3):
        await sharing.send(JOB)
    sharing.worker = sharing.member(group_id="jobs")
    await sharing.worker.take()
    return sharing


async def accepted(queue):
    results = [await queue.append(JOB, name="jobs") for _ in range(4)]
    return sum(not isinstance(each, TopicFullError) for each in results)


async def add_audit_queue(queue):
    audit = {OFFSET_RESET: "earliest", HELD_TOPICS: "jobs"}
    await queue.publish(group_configs={**queue.image.group_configs, "audit": audit})


async def test_full_queue_advises_workers(queue):
    assert "let workers finish jobs" in str(await queue.append(JOB, name="jobs"))


async def test_finished_jobs_make_space_at_once(queue):
    await queue.worker.acknowledge(0, 2, AcknowledgeType.ACCEPT)

    assert await accepted(queue) == 2


async def test_jobs_count_until_a_queue_of_another_name_has_finished_them_too(queue):
    queue.store.groups.add("audit")
    await add_audit_queue(queue)
    audit = queue.member(group_id="audit")
    await audit.take()

    await queue.worker.acknowledge(0, 3, AcknowledgeType.ACCEPT)
    await audit.acknowledge(0, 1, AcknowledgeType.ACCEPT)

    assert await accepted(queue) == 1


async def test_jobs_do_not_count_for_a_deleted_group_of_another_name(queue):
    await add_audit_queue(queue)

    await queue.worker.acknowledge(0, 2, AcknowledgeType.ACCEPT)

    assert await accepted(queue) == 2


async def test_new_leader_does_not_count_finished_jobs_before_a_worker_connects(queue):
    await queue.worker.acknowledge(0, 1, AcknowledgeType.ACCEPT)
    await queue.move_leader(OTHER)
    await queue.move_leader(ME)

    assert await accepted(queue) == 1


@pytest.mark.extended
async def test_producer_retries_while_the_progress_of_the_queue_is_unknown(queue):
    await queue.move_leader(OTHER)
    queue.store.is_open.clear()
    await queue.move_leader(ME)

    result = await queue.append(JOB, name="jobs")

    queue.store.is_open.set()
    assert result.retriable


async def test_queue_that_never_had_a_worker_is_full(queue):
    await queue.create_topic("idle", max_topic_bytes="1")
    await queue.configure("idle", **{KEEP_UNFINISHED: "true"})
    await queue.appended(JOB, name="idle")

    assert isinstance(await queue.append(JOB, name="idle"), TopicFullError)
