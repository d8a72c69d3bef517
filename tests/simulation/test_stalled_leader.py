"""Whole brokers in virtual time: one leaves the cluster for as long as its disk is stalled."""

import pytest

from ottla.model.ids import NO_BROKER
from simulation.workloads.clients.conversation import AskMetadata
from tests.simulation.small_cluster import running_cluster

TIMEOUT_MS = 6_000
"""Of ``log.disk.timeout.ms``: twice a broker's session. Idle virtual time costs CPU time too."""
WHOLE_DISK = ("ottla-syncs", "ottla-journal", "ottla-raft", "ottla-logs", "ottla-reader")
LOGS_ONLY = ("ottla-syncs", "ottla-journal")


@pytest.fixture
def cluster():
    with running_cluster(disk_timeout_ms=TIMEOUT_MS) as cluster:
        yield cluster


@pytest.mark.extended
@pytest.mark.parametrize("threads", [WHOLE_DISK, LOGS_ONLY], ids=["whole disk", "logs only"])
@pytest.mark.parametrize("controller", [False, True], ids=["voter", "controller"])
def test_others_lead_while_the_disk_is_stalled_and_no_longer(cluster, threads, controller):
    machine = cluster.choose(controller=controller)
    (web,), (lone,) = cluster.led_by(machine), cluster.led_by(machine, "lone")
    machine.stall(threads, for_ms=TIMEOUT_MS + 10_000)
    waiting = cluster.produce(web)

    cluster.until(lambda: waiting and not cluster.led_by(machine), TIMEOUT_MS + 8_000)

    assert "is stalled" in str(waiting[0])
    assert cluster.is_acknowledged(web)
    assert cluster.image.partition(lone).leader == NO_BROKER
    responses, process = [], machine.process
    process.run("ask", lambda: process.answer(AskMetadata(), responses.append))
    cluster.wait(100)
    assert isinstance(responses[0], Exception), "its metadata would point to itself"

    cluster.until(lambda: cluster.led_by(machine) == [web], 25_000)
    assert cluster.is_acknowledged(web)
    assert cluster.is_acknowledged(lone)


def test_broker_leaves_whose_metadata_log_alone_is_stalled(cluster):
    machine = cluster.choose(controller=False)
    machine.stall(("ottla-raft",), for_ms=TIMEOUT_MS + 20_000)

    cluster.until(lambda: not cluster.led_by(machine), TIMEOUT_MS + 5_000)

    assert not machine.process.is_serving


@pytest.mark.extended
def test_slow_disk_moves_nothing(cluster):
    machine = cluster.choose(controller=False)
    (web,) = cluster.led_by(machine)
    before = cluster.image.partition(web)

    for _ in range(2):
        machine.stall(LOGS_ONLY, for_ms=TIMEOUT_MS * 3 // 4)
        cluster.produce(web)
        cluster.wait(TIMEOUT_MS * 3 // 4 + 10)

    assert cluster.image.partition(web) == before


@pytest.mark.extended
def test_broker_is_demoted_for_longer_after_a_second_stall():
    with running_cluster(demotes=True, disk_timeout_ms=TIMEOUT_MS) as cluster:
        machine, away_ms = cluster.choose(controller=False), []
        cluster.watcher.demotions.allow([machine.id])
        for _ in range(2):
            machine.stall((*WHOLE_DISK, "ottla-disk-probe"), for_ms=TIMEOUT_MS + 5_000)
            cluster.produce(cluster.led_by(machine)[0])
            cluster.wait(TIMEOUT_MS + 5_000)
            cluster.until(lambda: cluster.led_by(machine), 40_000)
            away_ms.append(cluster.world.now_ms - machine.stalled_until_ms)
            cluster.wait(500)

    assert 10_000 <= away_ms[0] < 20_000 <= away_ms[1]


@pytest.mark.extended
def test_stop_ends_although_the_disk_never_responds(cluster):
    machine = cluster.choose(controller=False)
    machine.stall(WHOLE_DISK, for_ms=3_600_000)
    cluster.produce(cluster.led_by(machine)[0])

    machine.stop()

    cluster.until(lambda: machine.process is None, TIMEOUT_MS + 5_000)
