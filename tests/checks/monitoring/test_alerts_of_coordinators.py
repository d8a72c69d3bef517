"""Abandoned groups fire the alert and a finding of ``ottla doctor`` before any is rejected."""

import pytest

from ottla.client import NewTopic, OffsetAndMetadata, TopicPartition
from ottla.client.blocking import Admin
from ottla.common.runtime.memory import memory_limit_bytes
from ottla.model.limits import MIB
from ottla.tools.health.coordinator_checks import MEMORY_RATIO_WARNING
from tests.checks.monitoring.brokers import broker_of
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(180)]

PARTITIONS = 50
FINDING = "new groups and ids are rejected"


def test_abandoned_groups_are_reported_until_they_are_deleted(jobs, tmp_path):
    job, brokers = jobs["groups"], min(1_000, memory_limit_bytes() // (256 * MIB))
    large = OffsetAndMetadata(0, metadata="x" * 4_000)  # Fewer offsets keep scrapes quick.
    offsets = {TopicPartition("events", number): large for number in range(PARTITIONS)}
    groups = []
    with (
        broker_of(job, tmp_path, f"brokers.per.machine={brokers}") as broker,
        Admin(broker.grpc_address) as admin,
    ):
        doctor = ("doctor", "--bootstrap", broker.grpc_address)
        admin.create_topics([NewTopic("events", PARTITIONS, 1)])
        while admin.describe_broker().coordinator_memory_ratio < MEMORY_RATIO_WARNING:
            groups.append(f"run-{len(groups)}")
            admin.alter_group_offsets(groups[-1], offsets)
        job.wait_firing("OttlaCoordinatorMemoryHigh")
        assert FINDING in " ".join(run_ottla(*doctor, status=None).stdout.split())

        for group in groups[:10]:
            admin.delete_group(group)

        assert FINDING not in " ".join(run_ottla(*doctor, status=None).stdout.split())
