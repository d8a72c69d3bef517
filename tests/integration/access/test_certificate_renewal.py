"""Brokers take new certificates while they run: for clients of both protocols, and each other."""

import asyncio
import socket
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin, NewTopic, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.polling import until

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(150)]

BROKERS = range(3)


def put(file: Path, content: bytes) -> None:
    """Replace a file at once, as tools that renew certificates do."""
    new = file.with_suffix(".new")
    new.write_bytes(content)
    new.replace(file)


def certificates(directory: Path, *, days: int) -> Path:
    make_certificates(directory, brokers=3, hosts=(), clients=("client",), days=days)
    return directory


def client_of(cluster: ClusterProcesses, directory: Path) -> dict[str, object]:
    return {
        "bootstrap_servers": cluster.bootstrap,
        "ssl_ca_location": directory / "ca.pem",
        "ssl_certificate_location": directory / "client.pem",
        "ssl_key_location": directory / "client-key.pem",
    }


async def handshake(port: int, directory: Path) -> None:
    """Connect to a listener as a client that has the certificates in a directory."""
    context = ssl.create_default_context(cafile=directory / "ca.pem")
    context.load_cert_chain(directory / "client.pem", directory / "client-key.pem")
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
    writer.close()


async def test_cluster_moves_to_another_authority_without_a_restart(tmp_path: Path) -> None:
    live = certificates(tmp_path / "live", days=100)
    other = certificates(tmp_path / "other", days=200)
    with ClusterProcesses(certificates=live) as cluster:

        async def change(act: Callable[[], None], *, taken: int) -> None:
            act()
            for broker in cluster.brokers:
                await until(
                    lambda said=broker.stderr: said().count("tls.certificates_renewed") >= taken
                )

        def give_new_ones() -> None:
            owners = ("client", *(f"broker-{broker}" for broker in BROKERS))
            for name in (f"{owner}{part}" for owner in owners for part in ("-key", "")):
                put(live / f"{name}.pem", (other / f"{name}.pem").read_bytes())

        async with Producer(**client_of(cluster, live)) as producer:
            await producer.send_and_wait("web", b"before")
            both = (live / "ca.pem").read_bytes() + (other / "ca.pem").read_bytes()
            await change(lambda: put(live / "ca.pem", both), taken=1)
            await change(give_new_ones, taken=2)
            await change(lambda: put(live / "ca.pem", (other / "ca.pem").read_bytes()), taken=3)
            await producer.send_and_wait("web", b"after")

        await handshake(cluster.brokers[0].kafka_port, other)
        # It finds the others, and they find it, only with the new certificates.
        cluster.brokers[2].kill()
        await asyncio.to_thread(cluster.brokers[2].start)
        async with Admin(**client_of(cluster, other)) as admin:
            await admin.create_topics([NewTopic("new", partitions=1, replication_factor=3)])
            described = await admin.describe_cluster()
    assert len({broker.certificate_ends_at_ms for broker in described.brokers}) == 1


def test_broker_survives_many_simultaneous_connections(tmp_path):
    def connect(_):
        with ExitStack() as stack:
            address = ("127.0.0.1", broker.grpc_port)
            clients = [stack.enter_context(socket.create_connection(address, 20)) for _ in range(8)]
            for client in clients:
                client.shutdown(socket.SHUT_WR)
            for client in clients:
                client.recv(1)

    with ClusterProcesses(size=1, certificates=certificates(tmp_path, days=100)) as cluster:
        (broker,) = cluster.brokers
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(connect, range(2_000)))

        assert broker.stop() == 0
