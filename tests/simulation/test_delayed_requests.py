"""Whole brokers in virtual time: a delayed request to the controller does no lasting harm."""

import pytest

from ottla.controller.requests import BeginShutdown
from ottla.model.errors import StaleBrokerEpochError
from ottla.model.ids import NO_BROKER_EPOCH
from ottla.model.replacing import replace
from tests.controller.metadata import registration
from tests.simulation.small_cluster import running_cluster


@pytest.fixture
def cluster():
    with running_cluster() as cluster:
        yield cluster


@pytest.mark.extended
def test_registration_of_a_dead_process_leaves_the_restarted_broker_serving(cluster):
    machine, results = cluster.choose(controller=False), []
    machine.kill(power=True)
    machine.start()
    cluster.until(lambda: machine.process.is_serving, 10_000)
    before = cluster.image.brokers[machine.id]
    delayed = replace(registration(machine.id, cluster_id=""), replaces_epoch=NO_BROKER_EPOCH)

    cluster.choose(controller=True).process.submit(delayed, results.append)
    cluster.wait(1_000)

    assert isinstance(results[0], StaleBrokerEpochError)
    assert cluster.image.brokers[machine.id] == before


@pytest.mark.extended
def test_broker_leads_again_after_a_notice_of_shutdown_that_no_longer_holds(cluster):
    machine = cluster.choose(controller=False)
    epoch = cluster.image.brokers[machine.id].broker_epoch

    machine.process.submit(BeginShutdown(broker_id=machine.id, broker_epoch=epoch))
    cluster.until(lambda: not cluster.led_by(machine), 1_000)

    cluster.until(lambda: cluster.led_by(machine), 30_000)
