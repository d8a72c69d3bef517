"""In whole brokers, the error of an erased job leaves all files, and other jobs keep theirs."""

import pytest

from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.subscribe import Acknowledgements
from ottla.cluster.serving.forwarding.copy_gate import HOLD_MS
from ottla.model.erasure_requests import OffsetRange
from ottla.model.erasures import ReachKind
from ottla.model.ids import TopicPartition
from ottla.model.jobs import DeliveryState
from tests.cluster.serving.forwarding.test_late_dead_letters import QUEUE, erasing
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import begin, do, poll_at
from tests.simulation.small_cluster import running_cluster


@pytest.fixture
def cluster():
    with running_cluster() as running:
        yield running


def take(cluster, name):
    """Return the call that fails the job of a key, with an error that quotes it."""
    position = poll_at(cluster, 0, QUEUE).position
    job = Publication("web", [RecordToPublish(name.encode(), b"v")], partition=0)
    do(cluster, 0, lambda each: each.publish.publish(job))
    ids = [poll_at(cluster, 0, QUEUE, position).ack_id]
    outcome = Acknowledgements(retry=ids, retry_after_ms=3_600_000, reason=f"<no {name}>")
    return lambda services: services.subscribe.acknowledge(outcome)


def is_stored(cluster, text):
    return [
        any(text in content for _, content in machine.disk.stored_files())
        for machine in cluster.machines
    ]


def finish(cluster):
    for _ in range(30):
        (status,) = do(cluster, 0, lambda each: each.erasures.describe()).erasures
        if status.is_done:
            return
        cluster.wait(1_000)
    raise AssertionError(status)


def errors_after_a_restart(cluster):
    for machine in cluster.machines:
        machine.kill(power=True)
        machine.start()
    cluster.wait(15_000)
    jobs = TopicPartition("web", 0)
    leader = cluster.image.partition(jobs).leader
    found = do(
        cluster, leader, lambda each: each.jobs.list_jobs("web", jobs, DeliveryState.RETRYING, 0, 9)
    )
    return [each.last_error for each in found]


@pytest.mark.extended
@pytest.mark.parametrize("fails", ["before", "while it starts", "after"])
def test_error_leaves_with_its_job(cluster, fails):
    do(cluster, 0, take(cluster, "bob"))
    fail = take(cluster, "ada")
    if fails == "before":
        do(cluster, 0, fail)
        assert all(is_stored(cluster, b"<no ada>"))
    begin(cluster.choose(controller=True), erasing(keys=(b"ada",)))
    cluster.wait(6)  # The broker has caught up, and the erasure is not committed yet.
    if fails == "while it starts":
        for machine in cluster.machines:
            machine.stall(("ottla-raft",), for_ms=600)
        cluster.wait(100)
        do(cluster, 0, fail)
        assert not cluster.image.erasures
    cluster.until(lambda: cluster.image.erasures, 2_000)

    finish(cluster)
    if fails == "after":
        do(cluster, 0, fail)
        cluster.wait(1_000)

    assert not any(is_stored(cluster, b"<no ada>"))
    assert errors_after_a_restart(cluster) == ["<no bob>"]


def test_erasure_reaches_only_the_coordinators_of_share_groups(cluster):
    take(cluster, "ada")

    do(cluster, 0, erasing(keys=(b"ada",)))

    (erasure,) = cluster.image.erasures
    (reach,) = (each for each in erasure.topics if each.kind is ReachKind.JOB_ERRORS)
    assert len(reach.partitions) == 1 < len(cluster.image.topics[reach.name].partitions)


@pytest.mark.extended
def test_errors_are_stored_again_after_an_erasure_that_was_not_recorded(cluster):
    do(cluster, 0, erasing(offsets=(OffsetRange(partition=0, start_offset=5),)))
    cluster.wait(2 * HOLD_MS)

    do(cluster, 0, take(cluster, "bob"))

    assert all(is_stored(cluster, b"<no bob>"))
