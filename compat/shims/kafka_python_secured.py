"""A plugin of pytest: kafka-python's tests that start a secured broker get one that runs already.

Their fixture would start Apache Kafka. ``OTTLA_SECURED`` has a JSON object: the address of each
security protocol, a user with its password, and ``ca``, the file with the authority's certificate.
"""

import importlib
import json
import os
import shutil
from pathlib import Path
from typing import Any

GIVEN = json.loads(os.environ["OTTLA_SECURED"])


def pytest_configure() -> None:
    """Let the fixture find what runs, instead of starting something."""
    fixtures = importlib.import_module("test.integration.fixtures")
    client = importlib.import_module("kafka")

    class Child(fixtures.ExternalService):  # type: ignore[name-defined,misc]
        def dump_logs(self) -> None:
            """Its output is with that of the cluster."""

    def open_fixture(self: Any) -> None:  # noqa: ANN401 -- the fixture
        self.host, _, port = GIVEN[self.transport].split(",")[0].partition(":")
        self.port = int(port)
        self.running = self.external = True
        self.child = Child(self.host, self.port)
        authority = Path(GIVEN["ca"])
        self.ssl_dir = str(authority.parent)
        shutil.copy(authority, authority.with_name("ca-cert"))

    def topic_names(self: Any) -> Any:  # noqa: ANN401 -- the same
        with client.KafkaAdminClient(**fixtures.client_params(self)) as admin:
            return admin.list_topics()

    fixtures.KafkaFixture.open = open_fixture
    fixtures.KafkaFixture.get_topic_names = topic_names
    fixtures.KafkaFixture.broker_user = GIVEN["user"]
    fixtures.KafkaFixture.broker_password = GIVEN["password"]
