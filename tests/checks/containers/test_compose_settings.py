"""The settings in ``docker-compose.yml`` are valid, and give each broker a replication port."""

import pytest
import yaml

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.sources import load_broker_config
from tests.support.repository import ROOT

SERVICES = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]


@pytest.mark.parametrize("service", SERVICES)
def test_broker_has_a_replication_port(service):
    variables = SERVICES[service]["environment"].items()
    environment = {name: text for name, text in variables if "${" not in text}

    config = load_broker_config(file=None, environment=environment, flags=[])

    assert config.listeners.replication == Address("0.0.0.0", 7292)


def test_rest_port_of_the_connect_worker_is_closed_to_other_containers():
    services = yaml.safe_load((ROOT / "docker-compose.connect.yml").read_text())["services"]

    assert "--host" not in services["connect"]["command"]
