"""A pytest plugin for confluent-kafka's integration tests.

The tests import a cluster launcher, which they do not use with ``BROKERS``; it gets a placeholder.
Their fixture for a running cluster lacks the asynchronous registry client, which is added here.
``OTTLA_PART=2/6`` selects every sixth test.
"""

import os
import sys
import types

from confluent_kafka.schema_registry import AsyncSchemaRegistryClient

_LAUNCHER = types.ModuleType("trivup.clusters.KafkaCluster")
vars(_LAUNCHER)["KafkaCluster"] = object
sys.modules[_LAUNCHER.__name__] = _LAUNCHER


def pytest_collection_modifyitems(items: list[object]) -> None:
    """Complete the fixture, and keep the tests of this process's part."""
    fixture = sys.modules["tests.integration.cluster_fixture"].ByoFixture
    fixture.async_schema_registry = lambda _: AsyncSchemaRegistryClient(
        {"url": os.environ["SR_URL"]}
    )
    part, count = map(int, os.environ["OTTLA_PART"].split("/"))
    items[:] = items[part::count]
