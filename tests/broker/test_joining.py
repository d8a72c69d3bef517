"""A broker that starts without a majority of the voters logs what it waits for, and then joins."""

import logging

import pytest

from ottla.broker.joining import QUORUM_REMINDER_MS
from tests.simulation.small_cluster import running_cluster


@pytest.mark.slow
def test_broker_without_a_quorum_logs_the_voters_and_serves_when_one_returns(caplog):
    with running_cluster() as cluster:
        logging.getLogger("ottla").addHandler(caplog.handler)
        try:
            first, second, _ = cluster.machines
            for machine in cluster.machines:
                machine.kill(power=False)
            first.start()
            cluster.wait(QUORUM_REMINDER_MS + 2_000)
        finally:
            logging.getLogger("ottla").removeHandler(caplog.handler)
        (event,) = (each for each in caplog.records if each.msg == "broker.waiting_for_quorum")
        assert (event.ottla_fields["voters"], first.process.is_serving) == ([0, 1, 2], False)

        second.start()

        cluster.until(lambda: first.process.is_serving, 20_000)
