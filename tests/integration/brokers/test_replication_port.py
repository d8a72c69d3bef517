"""Followers bypass the TLS relay through the leader's replication port, or do without it."""

import asyncio
from pathlib import Path

import grpc
import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin, NewTopic, Producer
from ottla.common.security.tls import channel_credentials
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(150)]

FOLLOW = "/ottla.v1.Replication/Follow"
ESTABLISHED = "01"


def connections_to(port):
    rows = [
        line.split()
        for table in Path("/proc/net").glob("tcp*")
        for line in table.read_text().splitlines()[1:]
    ]
    return sum(row[2].endswith(f":{port:04X}") and row[3] == ESTABLISHED for row in rows)


def secured(directory, replication):
    make_certificates(directory, brokers=3, hosts=(), clients=("client",), days=100)
    return ClusterProcesses(
        certificates=directory,
        settings={"ssl.client.auth": "unless-login", "min.insync.replicas": "3"},
        settings_of={i: {"grpc.replication.listen": replication.get(i, "")} for i in range(3)},
    )


def client_options(cluster):
    return {
        "bootstrap_servers": cluster.bootstrap,
        "ssl_ca_location": cluster.certificates / "ca.pem",
        "ssl_certificate_location": cluster.certificates / "client.pem",
        "ssl_key_location": cluster.certificates / "client-key.pem",
    }


async def write_through_every_leader(cluster):
    options = client_options(cluster)
    async with Admin(**options) as admin, Producer(**options) as producer:
        await admin.create_topics([NewTopic("web", 3)])
        await asyncio.gather(*(producer.send_and_wait("web", b"x", partition=n) for n in range(3)))


@pytest.mark.skipif(not Path("/proc/net/tcp").exists(), reason="needs Linux")
async def test_followers_use_the_port_where_there_is_one_and_it_is_reachable(tmp_path):
    port = free_port()
    # Followers call broker 1 at 127.0.0.1, where its port is closed. Broker 2 has none.
    with secured(tmp_path, {0: f"127.0.0.1:{port}", 1: f"127.0.0.2:{free_port()}"}) as cluster:
        await write_through_every_leader(cluster)

        assert connections_to(port) == 2
        logs = [broker.stderr() for broker in cluster.brokers]
        assert [log.count("replication.port_unreachable") for log in logs] == [1, 0, 1]


async def test_brokers_that_share_one_setting_start_although_only_one_gets_the_port(tmp_path):
    with secured(tmp_path, dict.fromkeys(range(3), f"127.0.0.1:{free_port()}")) as cluster:
        await write_through_every_leader(cluster)

        assert sum("replication.port_taken" in broker.stderr() for broker in cluster.brokers) == 2


async def test_port_serves_replication_only_to_brokers(tmp_path):
    address = f"127.0.0.1:{free_port()}"

    async def status(**files):
        credentials = channel_credentials(ca=tmp_path / "ca.pem", **files)
        async with grpc.aio.secure_channel(address, credentials) as channel:
            with pytest.raises(grpc.aio.AioRpcError) as raised:
                await channel.unary_unary(FOLLOW)(b"", timeout=20)
        return raised.value.code().name

    with secured(tmp_path, {0: address}):
        assert await status() == "UNAVAILABLE"
        client = {"certificate": tmp_path / "client.pem", "key": tmp_path / "client-key.pem"}
        assert await status(**client) == "PERMISSION_DENIED"
