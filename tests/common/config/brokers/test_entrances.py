"""A login on some of a broker's entrances leaves none of the others open by default."""

import pytest

from ottla.cli.server.console import why_closed
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.config.brokers.entrances import (
    console_needs_login,
    entrances,
    http_needs_login,
    metrics_need_login,
    open_to_all,
)

TLS = {"ssl.certificate.location": "/c", "ssl.key.location": "/k"}
MUTUAL_TLS = TLS | {"ssl.ca.location": "/ca"}
SASL = {"listeners": "SASL_PLAINTEXT://127.0.0.1:9092"}
GRPC = {"grpc.authentication.required": "true"}
EVERYWHERE = {"listen.host": "0.0.0.0"}


def config(settings):
    return broker_config({"log.dir": "/data", **settings})


def logins(settings):
    made = config(settings)
    listeners = [each.needs_login for each in entrances(made)]
    return [*listeners, http_needs_login(made), console_needs_login(made), metrics_need_login(made)]


@pytest.mark.parametrize(
    "settings",
    [
        SASL,
        GRPC,
        GRPC | TLS | EVERYWHERE,
        MUTUAL_TLS,
        TLS | {"listeners": "SASL_SSL://127.0.0.1:9092"},
        MUTUAL_TLS
        | {"grpc.listen": "A://127.0.0.1:1", "grpc.security.protocol.map": "A:PLAINTEXT"},
    ],
    ids=str,
)
def test_one_setting_closes_every_entrance(settings):
    assert all(logins(settings))


@pytest.mark.parametrize("settings", [{}, TLS, {"listeners": ""}], ids=str)
def test_broker_without_such_a_setting_needs_no_login(settings):
    assert not any(logins(settings))


def test_grpc_stays_open_while_kafka_clients_move_to_a_login():
    moving = {"listeners": "PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9192"}

    assert logins(moving) == [False, True, False, True, False, False]


def test_console_on_loopback_needs_the_certificate_that_the_other_ports_need():
    assert "client certificate" in why_closed(config(MUTUAL_TLS))
    assert why_closed(config(MUTUAL_TLS), is_encrypted=True, has_certificate=True) is None


@pytest.mark.parametrize(
    ("settings", "count"),
    [({}, 2), (TLS, 2), (MUTUAL_TLS, 0), (GRPC, 0), ({"authorizer.enable": "true"}, 0)],
    ids=str,
)
def test_listeners_are_open_to_all_without_a_login_and_rules(settings, count):
    assert len(open_to_all(config(EVERYWHERE | settings))) == count
