"""One word for an address means the same on the three ports of a broker."""

import socket
from pathlib import Path

import pytest

from ottla.broker.lifecycle import Broker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.testing.broker_process import free_port
from tests.common.runtime.test_listening import answers, needs_ipv6


@pytest.mark.extended
@needs_ipv6
@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0.0.0.0", "[::]"])
async def test_each_port_is_reached_at_both_addresses_of_localhost(
    tmp_path: Path, host: str
) -> None:
    broker = Broker(
        broker_config(
            {
                "grpc.listen": f"{host}:0",
                "http.listen": f"{host}:0",
                "listeners": f"PLAINTEXT://{host}:0",
                "log.dir": str(tmp_path),
                "log.ephemeral": "true",
            }
        )
    )
    grpc, _, http, kafka, _ = await broker.start()

    ports = {"gRPC": grpc.port, "HTTP": http.port, "Kafka": kafka["PLAINTEXT"].port}
    reached = {
        (server, family)
        for server, port in ports.items()
        for family, address in (("IPv4", "127.0.0.1"), ("IPv6", "::1"))
        if answers(address, port)
    }
    await broker.stop()

    assert reached == {(server, family) for server in ports for family in ("IPv4", "IPv6")}


@needs_ipv6
async def test_port_that_another_program_has_at_ipv6_is_served_at_ipv4(tmp_path: Path) -> None:
    with socket.socket(socket.AF_INET6) as taken:
        taken.bind(("::1", free_port()))  # one that no outgoing connection has at IPv4
        taken.listen()
        port = taken.getsockname()[1]
        broker = Broker(
            broker_config(
                {
                    "grpc.listen": f"127.0.0.1:{port}",
                    "http.listen": "127.0.0.1:0",
                    "listeners": "",
                    "log.dir": str(tmp_path),
                    "log.ephemeral": "true",
                }
            )
        )
        addresses = await broker.start()
        await broker.stop()

    assert addresses.grpc.port == port
