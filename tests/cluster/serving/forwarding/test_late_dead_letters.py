"""In whole brokers, no dead letter copies an erased job beyond the reach of its erasure."""

import pytest

from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.cluster.api.subscribe import Acknowledgements, SubscribeRequest
from ottla.cluster.serving.forwarding.copy_gate import HOLD_MS
from ottla.common.record.reader import iterate_records
from ottla.model.erasure_requests import ErasureRequest, OffsetRange
from ottla.model.errors import LeaderNotAvailableError, OffsetOutOfRangeError
from ottla.model.ids import TopicPartition
from simulation.checks.checker import read_whole_log
from tests.cluster.serving.subscribe.test_subscriptions_between_brokers import begin, do, poll_at
from tests.simulation.small_cluster import running_cluster
from tests.support.batches import batch

pytestmark = pytest.mark.extended

LETTERS = TopicPartition("dlq.web", 0)
QUEUE = SubscribeRequest(topic="web", queue=True)


@pytest.fixture
def cluster():
    with running_cluster() as running:
        yield running


def leader_of_letters(cluster):
    return cluster.machines[cluster.image.partition(LETTERS).leader]


def letters(cluster):
    log = leader_of_letters(cluster).process.partition(LETTERS).log
    return [(it.key, it.value) for each in read_whole_log(log) for it in iterate_records(each)]


def take_job(cluster, *, is_beside_letters=True):
    """Return the outcome that rejects a job, whose partition's leader may lead the dead letters."""
    position = poll_at(cluster, 0, QUEUE).position
    leader = leader_of_letters(cluster)
    if not is_beside_letters:
        leader = next(each for each in cluster.machines if each is not leader)
    (source,) = cluster.led_by(leader)
    job = Publication("web", [RecordToPublish(b"ada", b"secret")], partition=source.partition)
    do(cluster, 0, lambda each: each.publish.publish(job))
    return Acknowledgements(reject=[poll_at(cluster, 0, QUEUE, position).ack_id])


def erasing(**selection):
    request = ErasureRequest(erasure_id="e", topics=("web",), **selection)
    return lambda services: services.erasures.erase(request)


@pytest.mark.parametrize("is_beside_letters", [True, False])
def test_job_that_is_rejected_while_its_erasure_starts_is_not_copied(cluster, is_beside_letters):
    rejection = take_job(cluster, is_beside_letters=is_beside_letters)
    results = begin(cluster.choose(controller=True), erasing(keys=(b"ada",)))
    cluster.wait(6)  # The broker has caught up, and the erasure is not committed yet.
    for machine in cluster.machines:
        machine.stall(("ottla-raft",), for_ms=600)
    cluster.wait(100)

    do(cluster, 0, lambda each: each.subscribe.acknowledge(rejection))
    assert not cluster.image.erasures
    cluster.wait(5_000)

    assert (results, letters(cluster)) == ([None], [])


@pytest.mark.parametrize("is_at_leader", [True, False])
@pytest.mark.parametrize("erasure_count", [0, 1])
def test_copy_is_appended_only_if_it_was_built_after_the_erasure(
    cluster, is_at_leader, erasure_count
):
    poll_at(cluster, 0, QUEUE)
    do(cluster, 0, erasing(keys=(b"ada",)))
    leader = leader_of_letters(cluster)
    sender = next(each for each in cluster.machines if (each is leader) == is_at_leader)
    forwarder = sender.process.broker.wired.forwarding.forwarder

    result = do(
        cluster,
        sender.id,
        lambda _: forwarder.append(
            LETTERS, batch(), timeout_ms=5_000, uses_reserve=True, erasure_count=erasure_count
        ),
    )

    is_rejected = isinstance(result, LeaderNotAvailableError)
    assert (is_rejected, len(letters(cluster))) == (not erasure_count, erasure_count)


def test_dead_letter_is_written_in_full_after_an_erasure_that_was_not_recorded(cluster):
    rejection = take_job(cluster)
    beyond_the_end = erasing(offsets=(OffsetRange(partition=0, start_offset=5),))
    assert isinstance(do(cluster, 0, beyond_the_end), OffsetOutOfRangeError)

    do(cluster, 0, lambda each: each.subscribe.acknowledge(rejection))

    cluster.until(lambda: letters(cluster), HOLD_MS + 2_000)
    assert letters(cluster) == [(b"ada", b"secret")]
