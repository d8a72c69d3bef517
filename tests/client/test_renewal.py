"""A running client uses its current TLS files for each new connection."""

import os
from itertools import count

import pytest

from ottla.client import SchemaRegistry, rpc
from ottla.client.addresses import Address
from ottla.client.connections import Connections
from ottla.client.errors import BrokerUnavailableError
from ottla.client.settings import ConnectionSettings
from ottla.common.security.tls import server_context
from ottla.v1.cluster_pb2 import GetMetadataRequest, WatchMetadataRequest
from tests.client.fake_broker import FakeCluster
from tests.client.schemas.fake_registry import FakeRegistry
from tests.common.security.issuing import issue
from tests.common.security.server_credentials import server_credentials


class Files:
    """Of a server and its client, from a new CA whenever they are issued."""

    def __init__(self, folder):
        self.folder = folder
        self.ca = folder / "ca.pem"
        self.times = count(1)
        self.issue()

    def issue(self, **validity):
        authority = issue(f"CN=authority {(time := next(self.times))}")
        self.ca.write_bytes(authority.pem)
        server = issue("CN=broker", authority, names=["127.0.0.1"]).write(self.folder, "broker")
        self.certificate, self.key = issue("CN=ann", authority, **validity).write(
            self.folder, "ann"
        )
        self.server = {"certificate": server[0], "key": server[1], "ca": self.ca}
        self.server["client_certificate_required"] = True
        os.utime(self.ca, (0, time))  # two versions may be written in one tick

    @property
    def options(self):
        files = {"ca": self.ca, "certificate": self.certificate, "key": self.key}
        return {f"ssl_{name}_location": file for name, file in files.items()}


@pytest.fixture
def files(tmp_path):
    return Files(tmp_path)


class Link:
    def __init__(self, files, broker, connections):
        self.files, self.broker, self.connections = files, broker, connections
        self.address = Address("127.0.0.1", broker.port)

    @property
    def cluster(self):
        return self.connections.to(self.address).cluster

    async def call(self):
        method = self.cluster.GetMetadata
        return await rpc.call(method, GetMetadataRequest(), address=self.address, timeout_ms=20_000)

    async def restart(self):
        self.broker.credentials = server_credentials(**self.files.server)
        await self.broker.restart()


@pytest.fixture(params=["grpcio", "sockets"])
async def link(request, files):
    cluster = FakeCluster()
    cluster.create("web")
    cluster.brokers[0].credentials = server_credentials(**files.server)
    await cluster.start()
    settings = ConnectionSettings(cluster_id="fake", **files.options)
    connections = Connections(settings, uses_sockets=request.param == "sockets")
    link = Link(files, cluster.brokers[0], connections)
    await link.call()
    yield link
    await connections.close()
    await cluster.stop()


@pytest.mark.extended
async def test_new_connection_has_the_new_certificate_and_trusts_the_new_ca(link, files):
    files.issue()
    await link.restart()

    assert await link.call()


@pytest.mark.extended
@pytest.mark.parametrize("name", ["ca", "certificate", "key"])
async def test_half_written_file_leaves_the_old_credentials_until_it_is_whole(link, files, name):
    file = getattr(files, name)
    await link.restart()
    file.write_bytes(file.read_bytes()[:100])
    await link.call()

    files.issue()
    await link.restart()

    assert await link.call()


async def test_renewal_leaves_an_open_stream_alone(link, files):
    watch = link.cluster.WatchMetadata(WatchMetadataRequest(topics=["web"]))
    await watch.read()

    files.issue()
    await link.call()
    link.broker.cluster.create("web", 2)

    assert len((await watch.read()).metadata.topics[0].partitions) == 2
    watch.cancel()


@pytest.mark.extended
async def test_failed_connection_names_the_expired_certificate(link, files):
    files.issue(days=-1)
    await link.restart()

    with pytest.raises(BrokerUnavailableError, match=r"ann\.pem expired on"):
        await link.call()


async def test_client_of_a_schema_registry_uses_the_new_files(files):
    with FakeRegistry(tls := server_context(**files.server)) as fake:
        registry = SchemaRegistry(fake.url, **files.options)
        await registry.subjects()
        files.issue()
        tls.load_cert_chain(files.server["certificate"], files.server["key"])
        tls.load_verify_locations(files.ca)

        assert await registry.subjects() == []
