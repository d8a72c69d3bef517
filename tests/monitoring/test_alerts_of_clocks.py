"""Alerts fire for a clock that differs from the others, and for clocks that jump together.

A broker whose clock is far off is demoted, and then only that alert fires.
"""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin
from tests.integration.wall_clocks import YEAR_S, WallClocks
from tests.monitoring.brokers import cluster_of

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


def test_one_clock_is_wrong_and_then_all_are(jobs, tmp_path):
    job, clocks = jobs["clocks"], WallClocks(tmp_path)
    with cluster_of(job, launcher=clocks, data_directory=tmp_path / "data") as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", 3, 3)])
        with job.causing("OttlaClockWrong"):
            clocks.set(1, ahead_s=30)

        with job.causing("OttlaBrokerDemoted", 'broker="1", cause="clock"'):
            clocks.set(1, ahead_s=YEAR_S)
        job.wait_for('sum(ottla_partitions_under_replicated{job="$job"}) == 3')
        job.wait_quiet("OttlaClockWrong|OttlaPartitions.*")
        job.wait_for('count(ALERTS{job="$job", alertname="OttlaBrokerDemoted"}) == 1')

        with job.causing("OttlaDeletionsPostponed"):
            clocks.set(0, 2, ahead_s=YEAR_S)
