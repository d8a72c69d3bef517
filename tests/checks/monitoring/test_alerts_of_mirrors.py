"""Alerts fire when a mirror stops a partition, falls behind, or is not running."""

import time

import pytest

from ottla.client.blocking import Admin
from ottla.model.mirroring import MIRROR_SILENT_MS
from tests.checks.monitoring.brokers import broker_of
from tests.checks.monitoring.prometheus import dashboard_queries
from tests.support.copies import HandCopy

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(240)]


def test_stopped_late_and_silent_mirror_is_reported(jobs, tmp_path):
    job = jobs["copies"]
    with broker_of(job, tmp_path) as broker, Admin(broker.grpc_address) as admin:
        copy = HandCopy(admin, broker.grpc_address, "orders")
        with job.causing("OttlaMirrorStopped", 'topic="orders"'):
            copy.report(5, "the source diverged")
        for query in dashboard_queries("ottla_mirror_"):
            job.wait_for(query)

        with (
            job.causing("OttlaMirrorBehind", 'topic="orders"'),
            job.causing("OttlaMirrorNotRunning", 'topic="orders"'),
        ):
            time.sleep(MIRROR_SILENT_MS / 1000 - 10)  # The elapsed time is the cause.
