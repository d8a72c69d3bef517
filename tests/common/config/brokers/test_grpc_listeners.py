"""gRPC is served at one address, or at several with names, as Kafka's protocol is."""

import pytest

from ottla.common.config.addresses import Address
from ottla.common.config.brokers.listeners import GrpcListener
from ottla.model.limits import BROKER_LISTENERS_MAX
from tests.common.config.brokers.test_listeners import configured, problem

TWO = "LAN://0.0.0.0:7092,NET://0.0.0.0:7192"


def test_one_address_needs_no_name() -> None:
    config = configured({"grpc.listen": "0.0.0.0:7092", "grpc.advertised": "a.example:7092"})

    assert config.listeners.grpc_listeners == (
        GrpcListener(
            name="", listen=Address("0.0.0.0", 7092), advertised=Address("a.example", 7092)
        ),
    )


def test_each_of_several_is_reported_by_its_name() -> None:
    config = configured(
        {"grpc.listen": TWO, "grpc.advertised": "NET://a.example:7192,LAN://a.lan:7092"}
    )

    assert [str(one.advertised) for one in config.listeners.grpc_listeners] == [
        "a.lan:7092",
        "a.example:7192",
    ]


def test_address_without_a_name_is_reported_to_clients_of_the_first() -> None:
    config = configured({"grpc.listen": TWO, "grpc.advertised": "a.example:7092"})

    assert [one.advertised for one in config.listeners.grpc_listeners] == [
        Address("a.example", 7092),
        None,
    ]


@pytest.mark.parametrize(
    ("values", "sentence"),
    [
        (
            {"grpc.advertised": "NET://a:1"},
            "not a listener in grpc.listen (whose address has no name)",
        ),
        (
            {"grpc.listen": TWO, "grpc.advertised": "X://a:1"},
            "not a listener in grpc.listen (LAN, NET)",
        ),
        ({"grpc.listen": TWO, "grpc.advertised": "NET://[::]:1"}, "wildcard address"),
        ({"grpc.listen": "A://a:1,B://a:1"}, "give each its own port"),
        ({"grpc.listen": TWO, "http.listen": "0.0.0.0:7192"}, "give one of them another port"),
        ({"grpc.listen": TWO, "listeners": "PLAINTEXT://0.0.0.0:7192"}, "cannot both have"),
        ({"grpc.listen": TWO, "grpc.replication.listen": "0.0.0.0:7192"}, "cannot both be"),
        (
            {
                "grpc.listen": ",".join(f"L{n}://:0" for n in range(BROKER_LISTENERS_MAX)),
                "grpc.replication.listen": "0.0.0.0:0",
            },
            "counts as a gRPC listener",
        ),
        ({"grpc.listen": "A://a:1,A://b:1"}, "it takes host:port"),
    ],
)
def test_what_does_not_go_together_is_named(values: dict[str, str], sentence: str) -> None:
    assert sentence in problem(values)
