"""A client stays in the cluster that its bootstrap address or ``cluster_id`` names."""

import asyncio
import random
from contextlib import asynccontextmanager

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer, WrongClusterError
from ottla.client.addresses import Address
from ottla.client.admin.session import AdminSession
from ottla.client.connections import Connections
from ottla.client.identity import ClusterIdentity
from ottla.client.settings import ConnectionSettings
from ottla.client.tasks import StreamTasks
from ottla.model.errors import InvalidConfigError
from ottla.v1.cluster_pb2 import GetMetadataRequest
from tests.client.fake_broker import FakeCluster
from tests.support.polling import until

QUICK = {"retry_backoff_ms": 2, "retry_backoff_max_ms": 10}


@pytest.fixture(params=["grpcio", "sockets"])
def admin_of(request):
    @asynccontextmanager
    async def started(bootstrap, **options):
        admin = Admin(bootstrap, **QUICK, **options)
        connections = Connections(admin._settings, uses_sockets=request.param == "sockets")
        admin._session = AdminSession(admin._settings, connections)
        try:
            await admin._session.metadata.connect()
            yield admin
        finally:
            await admin.stop()

    return started


@pytest.fixture
async def other():
    """Another cluster, which also has the topic ``web``."""
    fake = FakeCluster()
    fake.cluster_id = "other"
    fake.create("web")
    await fake.start()
    yield fake
    await fake.stop()


@pytest.fixture
def tunnelled(cluster, other):
    """A cluster whose advertised address leads to the other one."""
    cluster.brokers[0].advertised_port = other.brokers[0].port
    return cluster


async def take_over(other, broker):
    await broker.stop()
    await other.stop()
    other.brokers[0].port = broker.port
    await other.start()


def address_of(broker):
    return Address("127.0.0.1", broker.port)


async def call_at(admin, broker):
    request = GetMetadataRequest(topics=["web"])
    return await admin._session.call_at(
        address_of(broker), lambda to: to.cluster.GetMetadata, request
    )


async def test_call_for_any_broker_avoids_an_advertised_address_of_another_cluster(
    admin_of, tunnelled, other
):
    async with admin_of(tunnelled.bootstrap) as admin:
        await admin.delete_topics(["web"])

    assert (list(tunnelled.topics), list(other.topics)) == ([], ["web"])


async def test_error_names_both_clusters_and_the_advertised_address(admin_of, tunnelled, other):
    text = (
        f"advertised address {other.bootstrap}, a call for cluster fake has reached cluster other"
    )
    async with admin_of(tunnelled.bootstrap) as admin:
        with pytest.raises(WrongClusterError, match=text):
            await admin.describe_broker(1)

    assert not other.calls


async def test_stream_to_another_cluster_never_starts(admin_of, tunnelled, other):
    address = address_of(other.brokers[0])
    async with admin_of(tunnelled.bootstrap) as admin:
        call = admin._session.connections.to(address).log.ProduceStream(request_iterator=None)
        reason = await StreamTasks(address).run(call, print, ())

    assert (isinstance(reason, WrongClusterError), other.calls["ProduceStream"]) == (True, 0)


async def test_record_for_a_leader_at_a_foreign_address_fails_at_once(tunnelled, other):
    async with asyncio.timeout(20), Producer(tunnelled.bootstrap, **QUICK) as producer:
        with pytest.raises(WrongClusterError) as raised:
            await producer.send_and_wait("web", b"x")

    assert (raised.value.retriable, raised.value.reached, other.batches_seen) == (False, "other", 0)


async def test_consumer_raises_instead_of_reading_another_cluster(tunnelled):
    consumer = Consumer("web", bootstrap_servers=tunnelled.bootstrap, **QUICK)
    with pytest.raises(WrongClusterError):
        async with asyncio.timeout(20), consumer:
            await consumer.getone()


@pytest.mark.extended
async def test_connection_that_is_reestablished_to_another_cluster_is_not_used(
    admin_of, trio, other
):
    async with admin_of(str(address_of(trio.brokers[0]))) as admin:
        await call_at(admin, trio.brokers[1])
        await take_over(other, trio.brokers[1])

        for _ in range(2):
            with pytest.raises(WrongClusterError) as raised:
                await call_at(admin, trio.brokers[1])

    assert (raised.value.retriable, other.calls["GetMetadata"]) == (True, 0)


@pytest.mark.extended
async def test_address_that_leads_to_its_cluster_again_is_used(admin_of, trio, other):
    broker = trio.brokers[1]
    async with admin_of(trio.bootstrap) as admin:
        await take_over(other, broker)
        with pytest.raises(WrongClusterError):
            await call_at(admin, broker)
        await other.stop()
        await broker.start()

        assert (await call_at(admin, broker)).cluster_id == "fake"


async def test_each_call_names_its_cluster_for_proxies_that_keep_the_connection(admin_of, trio):
    async with admin_of(str(address_of(trio.brokers[1])), cluster_id="fake") as admin:
        trio.cluster_id = "other"
        with pytest.raises(WrongClusterError):
            await admin.delete_topics(["web"])

    assert "web" in trio.topics


async def test_admin_continues_in_a_cluster_that_is_recreated(admin_of, cluster, other):
    async with admin_of(cluster.bootstrap) as admin:
        await take_over(other, cluster.brokers[0])
        await admin.create_topics([NewTopic("new")])

    assert "new" in other.topics


@pytest.mark.extended
async def test_producer_continues_in_a_cluster_that_is_recreated(cluster, other):
    async with Producer(cluster.bootstrap, **QUICK) as producer:
        await producer.send_and_wait("web", b"before")
        await take_over(other, cluster.brokers[0])
        await until(lambda: other.watched_at)
        await producer.send_and_wait("web", b"after")

    assert other.partition("web", 0).log_end_offset == 1


@pytest.mark.extended
async def test_bootstrap_address_does_not_replace_a_cluster_that_responds(admin_of, trio, other):
    async with admin_of(str(address_of(trio.brokers[0]))) as admin:
        await take_over(other, trio.brokers[0])
        found = {(await admin.describe_cluster()).cluster_id for _ in range(3)}

    assert found == {"fake"}


async def test_pinned_client_does_not_start_in_another_cluster(admin_of, other):
    with pytest.raises(WrongClusterError, match="correct it, or cluster_id in the profile"):
        async with admin_of(other.bootstrap, cluster_id="fake", connect_timeout_ms=600_000):
            pass


async def test_pinned_client_does_not_follow_a_recreated_cluster(admin_of, cluster, other):
    async with admin_of(cluster.bootstrap, cluster_id="fake") as admin:
        await take_over(other, cluster.brokers[0])
        with pytest.raises(WrongClusterError):
            await admin.delete_topics(["web"])

    assert "web" in other.topics


async def test_profile_pins_the_cluster(other, tmp_path):
    profile = tmp_path / "prod.toml"
    profile.write_text('cluster_id = "fake"')

    with pytest.raises(WrongClusterError):
        await Admin(other.bootstrap, profile=str(profile)).start()


@pytest.mark.parametrize("cluster_id", ["", "a b", "é"])
def test_cluster_id_that_is_not_a_header_is_rejected(cluster_id):
    with pytest.raises(InvalidConfigError, match="cluster_id"):
        Admin(cluster_id=cluster_id)


@pytest.mark.parametrize("pinned", [None, "a"])
def test_only_a_bootstrap_address_ever_names_the_cluster(pinned):
    draw, bootstrap = random.Random(1), Address("h", 1)
    for _ in range(200):
        identity = ClusterIdentity(ConnectionSettings(bootstrap_servers="h:1", cluster_id=pinned))
        named = {pinned or ""}
        for _ in range(10):
            address, reached = Address("h", draw.randint(1, 3)), draw.choice("abc")
            if address == bootstrap and not pinned:
                named.add(reached)
            try:
                identity.check(address, reached)
                assert identity.cluster_id in {reached, ""}
            except WrongClusterError as error:
                identity.follow_bootstrap({address: error})
            assert identity.cluster_id in named
