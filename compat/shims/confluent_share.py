"""A pytest plugin for confluent-kafka's tests of share consumers.

The tests import a cluster launcher and the clients of a schema registry, which they do not use with
``BROKERS``; those modules get placeholders. ``OTTLA_PART=2/6`` selects every sixth test.
"""

import os
import sys
import types

_UNUSED = (
    "trivup.clusters.KafkaCluster",
    "confluent_kafka.avro",
    "confluent_kafka.schema_registry._async.schema_registry_client",
    "confluent_kafka.schema_registry.schema_registry_client",
    "confluent_kafka.schema_registry.avro",
    "confluent_kafka.schema_registry.json_schema",
    "confluent_kafka.schema_registry.protobuf",
    "tests.integration.schema_registry.data.proto",
)


class _Placeholder(types.ModuleType):
    def __getattr__(self, name: str) -> type:
        if name.startswith("__"):
            raise AttributeError(name)
        return type(name, (), {})


sys.modules.update({name: _Placeholder(name) for name in _UNUSED})


def pytest_collection_modifyitems(items: list[object]) -> None:
    """Keep the tests of this process's part."""
    part, count = map(int, os.environ["OTTLA_PART"].split("/"))
    items[:] = items[part::count]
