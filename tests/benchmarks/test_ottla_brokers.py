"""The benchmarks start Ottla's brokers as its installations do."""

import pytest

from benchmarks.systems.ottla_brokers import Ottla
from ottla.client import ConfigResource

pytestmark = [pytest.mark.integration, pytest.mark.slow]


class WithoutLoadTool(Ottla):
    @classmethod
    def install(cls, directory):
        return directory


def test_broker_without_security_has_a_replication_port(tmp_path):
    with WithoutLoadTool(tmp_path, 1) as system, system.admin() as admin:
        (entries,) = admin.describe_configs([ConfigResource.broker(0)]).values()

    settings = {entry.key: entry.value for entry in entries}
    assert settings["grpc.replication.listen"] == system.addresses(system.replication_ports)
