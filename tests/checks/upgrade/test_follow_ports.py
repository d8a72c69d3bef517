"""This version and the latest release follow each other through their replication ports."""

import asyncio

import pytest

from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin, NewTopic, Producer
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.versions import NEW, START_TIMEOUT_S
from tests.integration.brokers.test_replication_port import client_options, connections_to
from tests.support.cluster_requests import have_lead
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(600)]

BROKERS = range(3)
TOPICS = [f"led-by-{broker_id}" for broker_id in BROKERS]


class Mixed:
    """Brokers of a release, each with a topic that it leads and that needs all three replicas."""

    def __init__(self, old, directory, certificates=None):
        self._old = old
        self._ports = [free_port() for _ in BROKERS]
        self.cluster = ClusterProcesses(
            data_directory=directory,
            certificates=certificates,
            settings={"ssl.client.auth": "unless-login"} if certificates else {},
            settings_of={
                broker_id: {"grpc.replication.listen": f"127.0.0.1:{port}"}
                for broker_id, port in enumerate(self._ports)
            },
            launcher=old.launch,
            start_timeout_s=START_TIMEOUT_S,
        )

    def _options(self):
        if self.cluster.certificates:
            return client_options(self.cluster)
        return {"bootstrap_servers": self.cluster.bootstrap}

    async def create_topics(self):
        async with Admin(**self._options()) as admin:
            await admin.create_topics(
                [NewTopic(name, 1, 3, {"min.insync.replicas": "3"}) for name in TOPICS]
            )

    async def restart(self, broker_id, *, is_upgraded):
        broker = self.cluster.brokers[broker_id]
        await asyncio.to_thread(broker.stop)
        broker.launcher = NEW.launch if is_upgraded else self._old.launch
        await asyncio.to_thread(broker.start)

    async def check(self, followers_on_ports):
        """Every leader commits, and has that many followers on its replication port."""

        def connections():
            return list(map(connections_to, self._ports))

        async with Admin(**self._options()) as admin, Producer(**self._options()) as producer:
            for broker_id, topic in enumerate(TOPICS):
                await producer.send_and_wait(topic, b"all replicas are in sync")
                await have_lead(admin, topic, broker_id)
            await until(lambda: connections() == followers_on_ports, connections, timeout_s=60)
            for topic in TOPICS:
                await producer.send_and_wait(topic, b"through the expected ports")


@pytest.mark.parametrize("has_tls", [False, True], ids=["plaintext", "certificates"])
async def test_both_versions_use_the_ports_of_the_other(old, tmp_path, has_tls):
    certificates = tmp_path / "certificates" if has_tls else None
    if has_tls:
        make_certificates(certificates, brokers=3, hosts=(), clients=("client",), days=100)
    mixed = Mixed(old, tmp_path / "data", certificates)
    with mixed.cluster:
        await mixed.create_topics()
        for broker_id in (0, 1):
            await mixed.restart(broker_id, is_upgraded=True)
        await mixed.check([2, 2, 2])

        await mixed.restart(0, is_upgraded=False)
        await mixed.check([2, 2, 2])
