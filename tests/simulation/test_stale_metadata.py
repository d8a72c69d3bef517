"""Whole brokers in virtual time: one whose metadata is stale fails writers, and only such a one."""

import pytest

from ottla.model.errors import StaleMetadataError
from ottla.model.ids import TopicPartition
from simulation.workloads.clients.conversation import AskMetadata
from tests.simulation.small_cluster import running_cluster

ONSET_MAX_MS = 4_500
ELECTION_LAG_MAX_MS = 1_000
"""An isolated broker only presumes that it is replaced, so the election may come a little later."""


@pytest.fixture
def cluster():
    with running_cluster() as cluster:
        yield cluster


def staleness(machine):
    return machine.process.broker._calls.staleness


def cut(cluster, machine, *peers):
    for peer in peers or (each for each in cluster.machines if each is not machine):
        machine.network.block(machine.id, peer.id)
        machine.network.block(peer.id, machine.id)


def stays_current(cluster, machines, duration_ms):
    for _ in range(duration_ms // 50):
        cluster.wait(50)
        assert not any(map(staleness, machines))


@pytest.mark.extended
@pytest.mark.parametrize("controller", [False, True], ids=["voter", "controller"])
def test_isolated_broker_fails_its_writers_until_it_is_back(cluster, controller):
    machine = cluster.choose(controller=controller)
    (web,) = cluster.led_by(machine)
    cut(cluster, machine)
    waiting = cluster.produce(web)

    cluster.until(lambda: waiting, ONSET_MAX_MS)

    assert isinstance(waiting[0], StaleMetadataError)
    cluster.until(lambda: not cluster.led_by(machine), ELECTION_LAG_MAX_MS)
    machine.network.heal()
    cluster.until(lambda: cluster.led_by(machine) == [web], 30_000)
    assert cluster.is_acknowledged(web)


@pytest.mark.extended
def test_broker_without_a_link_to_the_controller_learns_from_a_peer_that_it_is_fenced(cluster):
    machine = cluster.choose(controller=False)
    cut(cluster, machine, cluster.choose(controller=True))

    cluster.until(lambda: staleness(machine), ONSET_MAX_MS)

    assert staleness(machine).is_known


def test_last_broker_rejects_replicated_writes_and_serves_the_rest(cluster):
    machine = cluster.choose(controller=False)
    (web,), (lone,) = cluster.led_by(machine), cluster.led_by(machine, "lone")
    for other in cluster.machines:
        if other is not machine:
            other.kill(power=True)
    cluster.until(lambda: staleness(machine), ONSET_MAX_MS)

    rejected, responses, process = cluster.produce(web), [], machine.process
    process.run("ask", lambda: process.answer(AskMetadata(), responses.append))

    assert cluster.is_acknowledged(lone)
    assert isinstance(rejected[0], StaleMetadataError)
    assert process.partition(web).log.log_end_offset == 0, "each retry would be a duplicate"
    assert not isinstance(responses[0], Exception)


@pytest.mark.extended
@pytest.mark.parametrize("power", [False, True], ids=["crash", "silence"])
def test_change_of_controller_sends_no_client_away(cluster, power):
    controller = cluster.choose(controller=True)
    controller.kill(power=power)

    stays_current(cluster, [each for each in cluster.machines if each is not controller], 6_000)


@pytest.mark.extended
def test_cluster_without_a_controller_sends_no_client_away(cluster):
    for machine in cluster.machines:
        machine.stall(("ottla-raft",), for_ms=10_000)

    stays_current(cluster, cluster.machines, 12_000)

    assert cluster.is_acknowledged(TopicPartition("web", 0))
