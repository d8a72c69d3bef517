"""The registry finds a port without disturbing others, and clients find the registry."""

import socket

import pytest

from ottla.broker.http.port.server import HttpServer
from ottla.broker.registry_port import listen_for_registry, registry_urls
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BadConfigurationError, broker_config
from ottla.common.config.brokers.entrances import http_needs_login
from ottla.common.metrics.registry import BrokerMetrics
from tests.broker.http.api.registry.served import avro, served
from tests.broker.http.port.clients import request
from tests.cluster.world import SlowDisk

TLS = {"ssl.certificate.location": "b.pem", "ssl.key.location": "b-key.pem"}


def config(settings):
    return broker_config({"log.dir": "/data", **settings})


@pytest.mark.parametrize(
    ("settings", "listen"),
    [
        ({}, Address("127.0.0.1", 8081)),
        ({"listen.host": "10.0.0.1"}, Address("10.0.0.1", 8081)),
        ({"http.listen": "0.0.0.0:8092"}, Address("127.0.0.1", 8081)),
        ({"grpc.listen": "127.0.0.1:7093"}, Address("127.0.0.1", 0)),
        ({"http.listen": "127.0.0.1:8080"}, Address("127.0.0.1", 0)),
        ({"http.listen": "127.0.0.1:8081"}, Address("127.0.0.1", 0)),
        ({"schema.registry.listen": "off"}, None),
    ],
)
def test_default_address_follows_grpc_and_leaves_ports_to_other_brokers(settings, listen):
    assert config(settings).registry.listen == listen


@pytest.mark.parametrize(
    "settings",
    [
        {"schema.registry.listen": "127.0.0.1:8092"},
        {"schema.registry.listen": "127.0.0.1:9092"},
        {"schema.registry.listen": "8081"},
        {"schema.registry.advertised": "http://ann:secret@host"},
    ],
)
def test_invalid_address_is_rejected(settings):
    with pytest.raises(BadConfigurationError, match=r"schema\.registry"):
        config(settings)


def test_registry_that_other_machines_reach_needs_a_login_under_acls():
    assert http_needs_login(config({"authorizer.enable": "true"}), Address("10.0.0.1", 8081))


@pytest.mark.parametrize(
    ("settings", "urls"),
    [
        ({}, ["http://a.example:8081", "http://b.example:8081"]),
        ({"schema.registry.advertised": "b=x:1"}, ["http://a.example:8081", "http://x:1"]),
        ({"schema.registry.advertised": "https://x/sr/"}, ["https://x/sr", "https://x/sr"]),
        (
            {"grpc.security.protocol.map": "A:PLAINTEXT,B:SSL", **TLS},
            ["http://a.example:8081", "https://b.example:8081"],
        ),
    ],
)
def test_clients_of_each_listener_get_a_url_of_their_network(settings, urls):
    chosen = config({"grpc.listen": "A://0.0.0.0:1,B://0.0.0.0:2", **settings})

    found = registry_urls(
        chosen, Address("::", 8081), lambda one: Address(f"{one.name.lower()}.example", 1)
    )

    assert [each.url for each in found] == urls


async def test_taken_port_is_replaced_only_if_it_was_not_chosen():
    metrics = BrokerMetrics(version="1", node_id=0)
    server = HttpServer(metrics=metrics, **dict.fromkeys(("health", "readiness", "synced"), str))
    with socket.create_server(("127.0.0.1", 0)) as other:
        taken = Address(*other.getsockname())

        with pytest.raises(OSError, match="in use"):
            await listen_for_registry(server, taken, or_any=False)
        found = await listen_for_registry(server, taken, or_any=True)

    await server.stop()
    assert found.port not in (0, taken.port)


@pytest.mark.extended
async def test_clients_find_the_registry_and_its_schemas_after_a_restart():
    disk = SlowDisk(seed=0)
    async with served(disk=disk) as api:
        schema_id = await api.register("orders-value", avro("a"))

    async with served(disk=disk) as api:
        assert await api.admin.schema_registry_url() == f"http://127.0.0.1:{api.port}"
        assert (await api.ok("GET", "/subjects/orders-value/versions/1"))["id"] == schema_id


async def test_only_listed_host_names_are_served():
    async with served({"http.api.hosts": "schemas.example"}) as api:
        listed = await request(api.port, "GET", "/subjects", host="schemas.example")
        other = await request(api.port, "GET", "/subjects", host="other.example")

    assert listed.status == 200
    assert 400 <= other.status < 500
