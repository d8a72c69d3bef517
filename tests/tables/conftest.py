"""One broker for the tests of this directory, each of which has topics of its own."""

import pytest

from ottla.testing.cluster_processes import ClusterProcesses
from tests.tables.topics import Topics


@pytest.fixture(scope="package")
def topics():
    settings = {"log.cleaner.backoff.ms": "100"}
    with ClusterProcesses(size=1, settings=settings) as cluster, Topics(cluster.bootstrap) as made:
        yield made
