"""Alerts fire for a clock that differs from the others, and for clocks that jump together."""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin
from tests.checks.monitoring.brokers import cluster_of
from tests.support.wall_clocks import YEAR_S, WallClocks

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


def test_one_clock_is_wrong_and_then_all_are(jobs, tmp_path):
    job, clocks = jobs["clocks"], WallClocks(tmp_path)
    with cluster_of(job, launcher=clocks, data_directory=tmp_path / "data") as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", 3, 3)])
        with job.causing("OttlaClockWrong"):
            clocks.set(1, ahead_s=30)

        clocks.set(1, ahead_s=YEAR_S)
        with job.causing("OttlaDeletionsPostponed"):
            clocks.set(0, 2, ahead_s=YEAR_S)
