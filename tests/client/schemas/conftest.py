"""A registry for each test, which the cluster in memory advertises."""

import pytest

from tests.client.schemas.fake_registry import FakeRegistry


@pytest.fixture
def fake():
    with FakeRegistry() as registry:
        yield registry


@pytest.fixture
def advertising(cluster, fake):
    cluster.schema_registry_url = fake.url
    return cluster
