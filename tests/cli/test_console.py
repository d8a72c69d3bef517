"""The console opens nothing that a broker's other ports keep closed."""

import pytest

from ottla.cli.server.console import names_of, why_closed
from ottla.common.config.brokers.broker_config import BrokerConfig, broker_config

OPEN = {"grpc.listen": "0.0.0.0:7092", "http.listen": "0.0.0.0:8092"}
CERTIFICATE = {
    "ssl.certificate.location": "/broker.pem",
    "ssl.key.location": "/broker-key.pem",
    "ssl.ca.location": "/ca.pem",
}


def config_of(settings: dict[str, str]) -> BrokerConfig:
    return broker_config({"log.dir": "/data", **settings})


@pytest.mark.parametrize("settings", [{}, OPEN, {"authorizer.enable": "true"}])
def test_console_is_served(settings: dict[str, str]) -> None:
    assert why_closed(config_of(settings)) is None


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"http.console.enable": "false"}, "http.console.enable"),
        ({**OPEN, "authorizer.enable": "true"}, "in plaintext"),
        (CERTIFICATE, "client certificate"),
        ({**OPEN, **CERTIFICATE}, "client certificate"),
        ({"http.listen": "0.0.0.0:8092"}, "this machine only"),
    ],
)
def test_console_is_closed_with_a_reason(settings: dict[str, str], reason: str) -> None:
    assert reason in str(why_closed(config_of(settings)))


def test_names_of_the_setting_are_known() -> None:
    config = config_of({"http.console.hosts": "Kafka.example, proxy"})

    assert {"kafka.example", "proxy"} <= names_of(config)


RULES = {"authorizer.enable": "true"}
LOGINS = {**RULES, "listeners": "SASL_SSL://0.0.0.0:9092"}


@pytest.mark.parametrize(
    ("settings", "needs_certificate"),
    [
        ({}, True),
        (RULES, True),
        ({**LOGINS, "ssl.client.auth": "required"}, True),
        ({"ssl.client.auth": "unless-login"}, False),
        (LOGINS, False),
        ({**RULES, "ssl.client.auth": "none"}, False),
    ],
)
def test_console_over_tls_needs_what_the_other_ports_need(settings, needs_certificate):
    config = config_of({**OPEN, **CERTIFICATE, **settings})

    assert (why_closed(config, is_encrypted=True) is not None) == needs_certificate
    assert why_closed(config, is_encrypted=True, has_certificate=True) is None
