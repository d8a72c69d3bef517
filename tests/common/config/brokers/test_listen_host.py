"""One setting opens all ports of a broker, and none of them past its certificate."""

import pytest

from tests.common.config.brokers.test_listeners import TLS, configured, problem


def places(values: dict[str, str]) -> list[str]:
    listeners = configured(values).listeners
    return [str(listeners.grpc), str(listeners.http), *map(str, listeners.kafka)]


@pytest.mark.parametrize(("host", "shown"), [("0.0.0.0", "0.0.0.0"), ("::", "[::]"), ("a", "a")])
def test_ports_that_are_not_set_are_opened_there(host: str, shown: str) -> None:
    assert places({"listen.host": host}) == [
        f"{shown}:7092",
        f"{shown}:8092",
        f"PLAINTEXT://{shown}:9092",
    ]


def test_with_a_certificate_no_port_is_left_in_plain_text() -> None:
    assert places({**TLS, "listen.host": "0.0.0.0"})[2] == "SSL://0.0.0.0:9092"


def test_address_that_is_set_counts() -> None:
    assert places({"listen.host": "0.0.0.0", "http.listen": "127.0.0.1:1"})[1] == "127.0.0.1:1"


def test_a_port_does_not_belong_there() -> None:
    assert "a host without a port" in problem({"listen.host": "0.0.0.0:7092"})


@pytest.mark.parametrize(("tls", "spoken"), [({}, "PLAINTEXT"), (TLS, "SSL")])
def test_automatic_listener_speaks_what_the_certificate_says(
    tls: dict[str, str], spoken: str
) -> None:
    (listener,) = configured(
        {**tls, "listeners": "LAN://:9092", "listener.security.protocol.map": "LAN:AUTO"}
    ).listeners.kafka

    assert listener.security_protocol == spoken
