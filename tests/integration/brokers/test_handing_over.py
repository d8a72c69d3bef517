"""A stopping broker has others lead first, so that no request of a client fails."""

from pathlib import Path

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]


@pytest.mark.slow
def test_broker_that_stops_leaves_nothing_without_a_leader(tmp_path: Path) -> None:
    settings = {"log.ephemeral": "true"}
    with ClusterProcesses(data_directory=tmp_path, settings=settings) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", partitions=6)])
        broker = cluster.running[1]

        assert broker.stop() == 0

        assert "broker.leadership_transferred partitions_still_led=0" in broker.stderr()
