"""The controller rejects a reach beyond which a leader may have appended copies of its records."""

import pytest

from ottla.controller.requests import RecordErasure
from ottla.model.erasures import REACH_AGE_MAX_MS, Erasure, PartitionReach, TopicReach
from ottla.model.errors import LeaderNotAvailableError, OttlaError
from tests.simulation.small_cluster import running_cluster


@pytest.fixture
def cluster():
    with running_cluster() as made:
        yield made


def erasure_of(cluster, name):
    topic = cluster.image.topics[name.topic]
    epoch = topic.partitions[name.partition].leader_epoch
    reach = PartitionReach(partition=name.partition, leader_epoch=epoch, end_offset=0)
    topics = (TopicReach(topic_id=topic.topic_id, name=name.topic, partitions=(reach,)),)
    return Erasure(erasure_id="e", topics=topics)


def result_of(cluster, machine, erasure, *, age_ms=0, partition_count=3):
    process, results = machine.process, []
    request = RecordErasure(
        erasure=erasure,
        asked_at_ms=process.clock.wall_ms() - age_ms,
        partition_count=partition_count,
    )

    async def submit():
        controller = process.broker.wired.control.controller
        try:
            results.append(await controller.submit(request, timeout_ms=5_000))
        except OttlaError as error:
            results.append(type(error))

    process.run("submit", lambda: process.spawn(submit()))
    cluster.until(lambda: results, 6_000)
    return results[0]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, None),
        ({"age_ms": REACH_AGE_MAX_MS + 1_000}, LeaderNotAvailableError),
        ({"partition_count": 2}, LeaderNotAvailableError),
    ],
)
def test_only_a_recent_reach_of_all_partitions_is_recorded(cluster, change, expected):
    machine = cluster.choose(controller=False)
    erasure = erasure_of(cluster, cluster.led_by(machine)[0])

    assert result_of(cluster, machine, erasure, **change) is expected


@pytest.mark.extended
def test_a_reach_that_an_earlier_leader_stated_is_rejected(cluster):
    controller, leader = cluster.choose(controller=True), cluster.choose(controller=False)
    (name,) = cluster.led_by(leader)
    erasure = erasure_of(cluster, name)

    leader.kill(power=False)
    cluster.until(lambda: cluster.image.partition(name).leader != leader.id, 6_000)

    assert result_of(cluster, controller, erasure) is LeaderNotAvailableError
