"""A client uses the environment's proxy for brokers far away, unless NO_PROXY names them."""

import pytest

from ottla.client.addresses import parse_addresses
from ottla.client.proxies import Proxies

FAR = "kafka.corp.example:7092"


def way(host_port: str, **environment: str) -> str | None:
    (address,) = parse_addresses(host_port)
    return Proxies.of(
        {"http_proxy": "http://proxy:3128", **environment}, machine="Laptop"
    ).on_the_way_to(address)


@pytest.mark.parametrize(
    "host",
    [
        "127.0.0.1",
        "127.8.8.8",
        "[::1]",
        "localhost",
        "LOCALHOST",
        "a.localhost",
        "0.0.0.0",
        "[::ffff:127.0.0.1]",
        "laptop",
    ],
)
def test_this_machine_is_reached_directly(host: str) -> None:
    assert way(f"{host}:7092") is None


@pytest.mark.parametrize(
    "host", ["kafka.corp.example", "10.1.2.3", "128.0.0.1", "[2001:db8::1]", "notlocalhost"]
)
def test_other_machines_are_reached_through_the_proxy(host: str) -> None:
    assert way(f"{host}:7092") == "http_proxy"


def test_without_a_proxy_there_is_none() -> None:
    assert way(FAR, http_proxy="") is None


def test_proxy_for_grpc_alone_comes_first() -> None:
    assert way(FAR, grpc_proxy="http://other:3128") == "grpc_proxy"


@pytest.mark.parametrize(
    ("exception", "host"),
    [
        ("*", "kafka.corp.example"),
        ("kafka.corp.example", "kafka.corp.example"),
        ("corp.example", "kafka.corp.example"),
        (".corp.example", "kafka.corp.example"),
        ("*.corp.example", "kafka.corp.example"),
        ("Corp.Example", "KAFKA.corp.example."),
        ("kafka.corp.example:7092", "kafka.corp.example"),
        ("other, corp.example", "kafka.corp.example"),
        ("other corp.example", "kafka.corp.example"),
        ("10.1.2.3", "10.1.2.3"),
        ("10.1.2.3:7092", "10.1.2.3"),
        ("10.0.0.0/8", "10.1.2.3"),
        ("2001:db8::1", "[2001:db8::1]"),
        ("[2001:db8::1]:7092", "[2001:db8::1]"),
        ("2001:db8::/32", "[2001:db8::1]"),
    ],
)
@pytest.mark.parametrize("variable", ["no_proxy", "NO_PROXY", "no_grpc_proxy"])
def test_exception_is_reached_directly(variable: str, exception: str, host: str) -> None:
    assert way(f"{host}:7092", **{variable: exception}) is None


@pytest.mark.parametrize(
    "exception", ["", "corp", "orp.example", "kafka.corp.example:9092", "10.0.0.0/8", ".", "a:b:c"]
)
def test_exception_for_another_task_changes_nothing(exception: str) -> None:
    assert way(FAR, NO_PROXY=exception) == "http_proxy"


def test_exceptions_for_grpc_count_instead_of_the_others() -> None:
    assert way(FAR, no_grpc_proxy="other", no_proxy="*") == "http_proxy"
