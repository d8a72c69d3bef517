"""Short-lived producers fire the alert, and ``ottla doctor`` names their client."""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.common.runtime.memory import memory_limit_bytes
from ottla.model.limits import MIB
from ottla.model.memory_budget import MemoryBudget
from ottla.storage.log.producer_budget import ProducerBudget
from tests.checks.monitoring.brokers import broker_of
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(180)]

PARTITIONS = 200


def test_short_lived_producers_are_evicted(jobs, tmp_path):
    job, brokers = jobs["producers"], min(1_000, memory_limit_bytes() // (256 * MIB))
    budget = ProducerBudget(MemoryBudget(memory_limit_bytes() // brokers).producer_bytes)
    with broker_of(job, tmp_path, f"brokers.per.machine={brokers}") as broker:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic("events", PARTITIONS, 1)])
        job.wait_for('ottla_producer_states_evicted_total{job="$job"} == 0')
        for _ in range(budget.states_max // PARTITIONS + 1):
            with Producer(broker.grpc_address, client_id="cron") as producer:
                for partition in range(PARTITIONS):
                    producer.send("events", b"x", partition=partition)
        job.wait_firing("OttlaProducersEvicted")
        report = run_ottla("doctor", "--bootstrap", broker.grpc_address, status=None).stdout

    assert "Most are created by 'cron'" in report
