"""The HTTP API is never an easier way into a cluster than its other ports."""

import pytest

from ottla.broker.http.port.client import Client
from ottla.broker.http.port.errors import HttpRequestError
from ottla.broker.http_login import check_transport
from ottla.common.config.brokers.broker_config import BadConfigurationError, broker_config
from ottla.common.config.brokers.entrances import http_needs_login
from tests.support.outcomes import error_of

EXPOSED = {"http.listen": "0.0.0.0:8092"}
RULES = {"authorizer.enable": "true"}
TLS = {"ssl.certificate.location": "/c", "ssl.key.location": "/k"}
MUTUAL_TLS = {**TLS, "ssl.ca.location": "/ca"}
SASL = {"listeners": "SASL_PLAINTEXT://0.0.0.0:9092"}


def config(settings):
    return broker_config({"log.dir": "/data", **settings})


def client(host="192.0.2.1", *, is_encrypted=False, certificate=None):
    return Client(
        local=(host, 8092), remote=(host, 1), is_encrypted=is_encrypted, certificate=certificate
    )


@pytest.mark.parametrize(
    ("settings", "is_enabled"),
    [
        ({}, True),
        ({"http.api.enable": "false"}, False),
        (EXPOSED, False),
        ({"listen.host": "0.0.0.0"}, False),
        ({**EXPOSED, "http.api.enable": "true"}, True),
    ],
    ids=str,
)
def test_exposed_port_serves_the_api_only_on_request(settings, is_enabled):
    assert config(settings).http_api.is_enabled == is_enabled


@pytest.mark.parametrize(
    "settings",
    [{"grpc.authentication.required": "true"}, SASL, MUTUAL_TLS, RULES | EXPOSED],
    ids=str,
)
def test_restricted_cluster_requires_a_user(settings):
    assert http_needs_login(config(settings))


@pytest.mark.parametrize("settings", [EXPOSED, TLS, RULES], ids=str)
def test_anonymous_client_is_left_to_the_rules_otherwise(settings):
    assert not http_needs_login(config(settings))


@pytest.mark.parametrize(
    ("settings", "connection", "problem"),
    [
        (RULES, client(), "plaintext"),
        (SASL | {"sasl.enabled.mechanisms": "SCRAM-SHA-512"}, client(), "plaintext"),
        (RULES | TLS | {"listen.host": "0.0.0.0"}, client(), "plaintext"),
        (MUTUAL_TLS, client("127.0.0.1"), "client certificate"),
        (MUTUAL_TLS, client(is_encrypted=True), "client certificate"),
    ],
)
def test_login_is_rejected_on_a_weaker_connection_than_other_ports_take(
    settings, connection, problem
):
    with pytest.raises(HttpRequestError, match=problem):
        check_transport(config(EXPOSED | settings), connection, has_login=True)


@pytest.mark.parametrize(
    ("settings", "connection"),
    [
        (RULES, client("127.0.0.1")),
        (RULES | TLS, client(is_encrypted=True)),
        (SASL, client()),
        (RULES | {"listen.host": "0.0.0.0"}, client()),
        (MUTUAL_TLS, client(is_encrypted=True, certificate="verified")),
    ],
)
def test_login_is_checked_on_a_connection_that_other_ports_take(settings, connection):
    assert error_of(check_transport, config(EXPOSED | settings), connection, has_login=True) is None


def test_origins_are_compared_as_browsers_send_them():
    origins = config(
        {"http.api.allowed.origins": "HTTPS://App.example:443/, http://localhost:5173"}
    )
    assert origins.http_api.allowed_origins == {"https://app.example", "http://localhost:5173"}


@pytest.mark.parametrize(
    "origin", ["*", "null", "app.example", "https://*.example", "https://a.example/b"]
)
def test_setting_rejects_what_is_not_one_origin(origin):
    with pytest.raises(BadConfigurationError, match="without paths or wildcards"):
        config({"http.api.allowed.origins": origin})
