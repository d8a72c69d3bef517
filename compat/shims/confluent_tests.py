"""A pytest plugin for confluent-kafka's integration tests.

The tests import a cluster launcher, which they do not use with ``BROKERS``; it gets a placeholder.
``OTTLA_PART=2/6`` selects every sixth test.
"""

import os
import sys
import types

_LAUNCHER = types.ModuleType("trivup.clusters.KafkaCluster")
vars(_LAUNCHER)["KafkaCluster"] = object
sys.modules[_LAUNCHER.__name__] = _LAUNCHER


def pytest_collection_modifyitems(items: list[object]) -> None:
    """Keep the tests of this process's part."""
    part, count = map(int, os.environ["OTTLA_PART"].split("/"))
    items[:] = items[part::count]
