"""One Prometheus for all tests of this directory."""

import pytest

from tests.checks.monitoring.prometheus import prometheus


@pytest.fixture(scope="session")
def jobs(tmp_path_factory):
    with prometheus(tmp_path_factory.mktemp("prometheus")) as started:
        yield started
