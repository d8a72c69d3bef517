"""Only brokers get through the calls between brokers, whenever clients are restricted.

The methods come from the service descriptors: every one that has no row of rights for clients.
"""

import asyncio
import logging
from contextlib import asynccontextmanager
from types import SimpleNamespace
from urllib.request import urlopen
from uuid import UUID

import grpc
import pytest

from ottla.broker.broker_authentication import MARK_RETRY_MS, REMINDER_MS, BrokerAuthentication
from ottla.broker.lifecycle import Broker
from ottla.cli.tools.certs_create import make_certificates
from ottla.client import Admin, ConfigResource, NewTopic, Producer
from ottla.config.broker_config import broker_config
from ottla.model.errors import ClusterAuthorizationError, InvalidConfigError
from ottla.runtime.system_clock import SystemClock
from ottla.security.broker_secret import PROOF_HEADER, BrokerSecret
from ottla.security.tls import channel_credentials
from ottla.simulation.loop import let_pass, run_in_virtual_time
from ottla.simulation.machines.disk import SimulatedDisk
from ottla.storage.directory.authentication_mark import AUTHENTICATION_FILE
from ottla.storage.directory.checkpoints import MetaProperties
from ottla.storage.directory.log_manager import LogManager
from ottla.testing.broker_process import free_port
from ottla.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from tests.access.grpc_rows import GRPC_ROWS, METHODS
from tests.access.key_rows import KEY_ROWS
from tests.access.secured_broker import exchange
from tests.cluster.replicas.partitions.test_verifier import AtOnce
from tests.earlier_directories import as_of_0_2_0, as_of_0_6_0
from tests.kafka.network.servers import Client

PATHS = [
    f"/{method.containing_service.full_name}/{method.name}"
    for name, method in METHODS.items()
    if name not in {row.request for row in (*GRPC_ROWS, *KEY_ROWS)}
]
SERVED, REJECTED, ABSENT = {"served"}, {"rejected"}, {"absent"}

OLD, NEW = "old-" * 8, "new-" * 8
SECRET = {"inter.broker.secret.value": OLD}
REQUIRED = {"inter.broker.authentication.required": "true"}
RULES = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}
TLS = {"ssl.certificate.location": "{}/broker-0.pem", "ssl.key.location": "{}/broker-0-key.pem"}
MUTUAL_TLS = {**TLS, "ssl.ca.location": "{}/ca.pem"}


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    directory = tmp_path_factory.mktemp("certificates")
    make_certificates(directory, brokers=1, hosts=(), clients=("client",), days=90)
    return directory


class Cluster:
    """Brokers in this process, of which broker 0 votes, with the listeners ONE and TWO."""

    def __init__(self, directory, certificates):
        self.directory = directory
        self.certificates = certificates
        self.brokers = {}
        self._ports = {}

    def address(self, broker_id=0, listener="ONE"):
        return f"127.0.0.1:{self._ports.setdefault((broker_id, listener), free_port())}"

    async def start(self, settings, broker_id=0):
        """Start a broker, or restart it with other settings."""
        await self.stop(broker_id)
        listen = (f"{name}://{self.address(broker_id, name)}" for name in ("ONE", "TWO"))
        own = {
            "node.id": str(broker_id),
            "controller.quorum.voters": f"0@{self.address()}",
            "grpc.listen": ",".join(listen),
            "http.listen": "127.0.0.1:0",
            "listeners": "",
            "log.dir": str(self.directory / str(broker_id)),
            "log.ephemeral": "true",
        }
        given = {key: value.format(self.certificates) for key, value in settings.items()}
        self.brokers[broker_id] = Broker(broker_config(own | given))
        await self.brokers[broker_id].start()

    async def stop(self, broker_id):
        if broker_id in self.brokers:
            await self.brokers.pop(broker_id).stop(hand_over=False)

    async def leave_data_of_an_earlier_version(self, size, as_of=as_of_0_2_0):
        for broker_id in range(size):
            await self.start({}, broker_id)
        for broker_id in reversed(range(size)):
            await self.stop(broker_id)
            as_of(self.directory / str(broker_id))

    def _channel(self, address, tls, certificate):
        if not tls:
            return grpc.aio.insecure_channel(address)
        files = certificate and {
            "certificate": self.certificates / f"{certificate}.pem",
            "key": self.certificates / f"{certificate}-key.pem",
        }
        credentials = channel_credentials(ca=self.certificates / "ca.pem", **(files or {}))
        return grpc.aio.secure_channel(address, credentials)

    async def outcomes(
        self, broker_id=0, listener="ONE", *, tls=False, certificate=None, secret=None
    ):
        """Call every method between brokers with an empty message; return the kinds of outcome."""
        async with self._channel(self.address(broker_id, listener), tls, certificate) as channel:
            return {await outcome(channel, path, broker_id, secret) for path in PATHS}

    async def assert_replicates(self, topic):
        async with Admin(self.address()) as admin, Producer(self.address()) as producer:
            await admin.create_topics([NewTopic(topic, 2, 2, {"min.insync.replicas": "2"})])
            for partition in range(2):
                await producer.send_and_wait(topic, b"x", partition=partition)

    async def warnings(self):
        """Return what broker 0's description and its metric say."""
        async with Admin(self.address()) as admin:
            described = await admin.describe_broker(0)
        url = f"http://{self.brokers[0].http_address}/metrics"
        page = await asyncio.to_thread(read_page, url)
        is_set = "\nottla_accepts_unauthenticated_brokers 1" in page
        return described.accepts_unauthenticated_brokers, is_set


def read_page(url):
    with urlopen(url) as response:
        return response.read().decode()


async def outcome(channel, path, broker_id, secret):
    metadata = []
    if secret:
        proof = BrokerSecret([secret]).proof(path, [broker_id], wall_ms=SystemClock().wall_ms())
        metadata = [(PROOF_HEADER, proof)]
    call = channel.unary_stream(path)(b"", metadata=metadata, timeout=20)
    code = await call.code() if await ends_without_response(call) else grpc.StatusCode.OK
    call.cancel()
    assert code is not grpc.StatusCode.DEADLINE_EXCEEDED, path
    kinds = {grpc.StatusCode.PERMISSION_DENIED: "rejected", grpc.StatusCode.UNIMPLEMENTED: "absent"}
    return kinds.get(code, "served")


async def ends_without_response(call):
    try:
        return await call.read() is grpc.aio.EOF
    except grpc.aio.AioRpcError as error:
        assert "failed to connect" not in error.details()  # noqa: PT017
        return True


@pytest.fixture
async def cluster(tmp_path, certificates):
    made = Cluster(tmp_path, certificates)
    yield made
    for broker_id in sorted(made.brokers, reverse=True):
        await made.stop(broker_id)


# --- Who is served ---


async def test_cluster_without_restrictions_needs_no_proof(cluster):
    await cluster.start({})

    assert await cluster.outcomes() == SERVED


@pytest.mark.parametrize(
    ("settings", "tls"),
    [
        (RULES, False),
        ({**RULES, **SECRET}, False),
        ({**RULES, "allow.everyone.if.no.acl.found": "true"}, False),
        ({"grpc.authentication.required": "true"}, False),
        ({"listeners": "SASL_PLAINTEXT://127.0.0.1:0"}, False),
        (REQUIRED, False),
        ({**RULES, **TLS}, True),
        ({**RULES, **MUTUAL_TLS, "ssl.client.auth": "none"}, True),
        ({**MUTUAL_TLS, "grpc.security.protocol.map": "ONE:PLAINTEXT"}, False),
    ],
)
async def test_restricted_broker_rejects_a_caller_without_proof(cluster, settings, tls):
    await cluster.start(settings)

    assert await cluster.outcomes(tls=tls) == REJECTED


@pytest.mark.parametrize("tls", [{}, TLS])
async def test_only_the_brokers_secret_is_proof(cluster, tls):
    await cluster.start({**RULES, **SECRET, **tls})

    assert await cluster.outcomes(secret=OLD, tls=bool(tls)) == SERVED
    assert await cluster.outcomes(secret=NEW, tls=bool(tls)) == REJECTED


async def test_no_secret_is_proof_for_a_broker_that_has_none(cluster):
    await cluster.start(RULES)

    assert await cluster.outcomes(secret=OLD) == REJECTED


async def test_only_a_brokers_certificate_is_proof(cluster):
    await cluster.start(MUTUAL_TLS)

    assert await cluster.outcomes(tls=True, certificate="broker-0") == SERVED
    assert await cluster.outcomes(tls=True, certificate="client") == REJECTED


async def test_wrong_secret_is_rejected_before_any_is_required(cluster):
    await cluster.start(SECRET)

    assert await cluster.outcomes(secret=NEW) == REJECTED


@pytest.mark.parametrize(
    ("listeners", "voter_at", "one", "two"),
    [
        ("", "ONE", REJECTED, ABSENT),
        ("TWO", "TWO", ABSENT, REJECTED),
        ("two,one", "TWO", REJECTED, REJECTED),
        ("", "TWO", REJECTED, REJECTED),
    ],
)
async def test_only_listeners_between_brokers_have_the_methods(
    cluster, listeners, voter_at, one, two
):
    voters = {"controller.quorum.voters": f"0@{cluster.address(0, voter_at)}"}
    await cluster.start({**RULES, **voters, "grpc.inter.broker.listener": listeners})

    assert (await cluster.outcomes(0, "ONE"), await cluster.outcomes(0, "TWO")) == (one, two)


@asynccontextmanager
async def kafka_client(broker):
    client = Client(*await asyncio.open_connection(*broker.addresses.kafka["PLAINTEXT"]))
    yield client
    client.writer.close()


@pytest.mark.parametrize(
    ("settings", "commit", "is_rejected"),
    [(RULES, True, True), (RULES, False, False), ({}, True, False)],
)
async def test_super_user_may_abort_but_not_commit_by_marker(
    cluster, settings, commit, is_rejected
):
    await cluster.start({**settings, "listeners": "PLAINTEXT://127.0.0.1:0"})
    topics = [WritableTxnMarkerTopic(name="orders", partition_indexes=[0])]
    marker = WritableTxnMarker(producer_id=7, transaction_result=commit, topics=topics)

    async with kafka_client(cluster.brokers[0]) as client:
        response = await exchange(client, WriteTxnMarkersRequest(markers=[marker]), 1)

    code = response.markers[0].topics[0].partitions[0].error_code
    assert (code == ClusterAuthorizationError.code) == is_rejected


# --- Brokers with a secret ---


async def test_new_broker_that_could_not_authenticate_does_not_start(cluster):
    for _ in range(2):
        with pytest.raises(InvalidConfigError, match=r"inter\.broker\.secret\.location"):
            await cluster.start(RULES, 1)


@pytest.mark.parametrize(
    "secrets", [(OLD, f"{OLD},{NEW}"), (f"{OLD},{NEW}", f"{NEW},{OLD}"), (f"{NEW},{OLD}", NEW)]
)
async def test_brokers_replicate_in_each_round_of_a_rotation(cluster, secrets):
    for broker_id, secret in enumerate(secrets):
        await cluster.start({**RULES, "inter.broker.secret.value": secret}, broker_id)

    await cluster.assert_replicates("orders")


async def test_secret_is_not_described(cluster):
    await cluster.start(SECRET)

    async with Admin(cluster.address()) as admin:
        described = await admin.describe_configs([ConfigResource.broker(0)])

    assert "is_sensitive=True" in repr(described)
    assert OLD not in repr(described)


# --- Clusters of an earlier version ---


async def test_earlier_cluster_works_in_every_step_and_ends_closed(cluster):
    await cluster.leave_data_of_an_earlier_version(2)
    await cluster.start(RULES, 0)
    await cluster.start({**RULES, **SECRET}, 1)
    await cluster.assert_replicates("one-has-the-secret")
    await cluster.start({**RULES, **SECRET, **REQUIRED}, 0)
    await cluster.assert_replicates("one-requires-it")

    assert (await cluster.outcomes(0), await cluster.outcomes(1)) == (REJECTED, SERVED)


@pytest.mark.parametrize("secret", [{}, SECRET])
async def test_earlier_cluster_warns_while_it_needs_no_proof(cluster, caplog, secret):
    await cluster.leave_data_of_an_earlier_version(2)

    await cluster.start({**RULES, **secret})

    assert await cluster.outcomes() == SERVED
    assert await cluster.warnings() == (True, True)
    assert ("ottla", logging.ERROR, "access.brokers_not_authenticated") in caplog.record_tuples


def test_warning_is_repeated(caplog):
    config = broker_config({**RULES, "log.dir": "/data"})
    control = SimpleNamespace(is_sole_voter=False, guard=SimpleNamespace(is_waived=True))
    authentication = BrokerAuthentication(
        config, SimpleNamespace(broker_id=0, control=control), None
    )

    async def run():
        task = asyncio.create_task(authentication.run())
        await let_pass(3 * REMINDER_MS + 1)
        task.cancel()
        await asyncio.wait([task])

    run_in_virtual_time(run())

    assert caplog.messages == 3 * ["access.brokers_not_authenticated"]


def start_on_a_full_disk(*, full_for_ms):
    """Require authentication in an earlier version's directory; return if it gets marked."""
    config = broker_config({**RULES, **SECRET, **REQUIRED, "log.dir": "/data"})
    disk = SimulatedDisk(seed=0)
    disk.make_directory(config.storage.log_dir)
    disk.capacity_bytes = 0
    meta = MetaProperties(cluster_id="earlier", node_id=0, directory_id=UUID(int=1))
    parts = SimpleNamespace(
        broker_id=0,
        log_thread=AtOnce(),
        logs=LogManager(config.storage.log_dir, file_system=disk, lock=None, meta=meta),
        control=SimpleNamespace(
            is_sole_voter=True,
            guard=SimpleNamespace(is_waived=False),
            surroundings=SimpleNamespace(file_system=disk),
        ),
    )

    async def run():
        authentication = BrokerAuthentication(config, parts, None)
        await authentication.prepare()
        task = asyncio.create_task(authentication.run())
        await let_pass(full_for_ms)
        disk.capacity_bytes = 10_000
        await let_pass(2 * MARK_RETRY_MS)
        task.cancel()
        await asyncio.wait([task])

    run_in_virtual_time(run())
    return disk.exists(config.storage.log_dir / AUTHENTICATION_FILE)


def test_mark_is_written_as_soon_as_a_full_disk_has_space():
    assert start_on_a_full_disk(full_for_ms=5 * MARK_RETRY_MS)


def test_missing_mark_is_reported_until_it_is_written(caplog):
    caplog.set_level(logging.INFO)

    start_on_a_full_disk(full_for_ms=REMINDER_MS + 2 * MARK_RETRY_MS)

    missing, written = "access.authentication_not_recorded", "access.authentication_recorded"
    assert caplog.messages == [missing, missing, written]


@pytest.mark.parametrize("once", [{**RULES, **SECRET, **REQUIRED}, MUTUAL_TLS, {}])
async def test_waiver_does_not_return_after_one_start_without_it(cluster, once):
    await cluster.leave_data_of_an_earlier_version(2)
    await cluster.start(once)

    await cluster.start(RULES)

    assert await cluster.outcomes() == REJECTED
    assert await cluster.warnings() == (False, False)


async def test_start_that_fails_for_lack_of_a_secret_keeps_the_waiver(cluster):
    await cluster.leave_data_of_an_earlier_version(2)
    await cluster.start(RULES)
    with pytest.raises(InvalidConfigError):
        await cluster.start({**RULES, **REQUIRED}, 1)

    await cluster.start(RULES, 1)

    assert await cluster.outcomes(1) == SERVED


async def test_single_broker_of_an_earlier_version_is_closed_at_once(cluster):
    await cluster.leave_data_of_an_earlier_version(1)

    await cluster.start(RULES)

    assert await cluster.outcomes() == REJECTED
    assert (cluster.directory / "0" / AUTHENTICATION_FILE).exists()


@pytest.mark.parametrize("as_of", [lambda _: None, as_of_0_6_0], ids=["new", "upgraded"])
async def test_directory_that_loses_the_file_of_its_mark_gets_no_waiver(cluster, as_of):
    await cluster.leave_data_of_an_earlier_version(2, as_of)
    await cluster.start(RULES)
    await cluster.stop(0)
    (cluster.directory / "0" / AUTHENTICATION_FILE).unlink()

    await cluster.start(RULES)

    assert await cluster.outcomes() == REJECTED


async def test_new_cluster_gets_no_waiver_by_restarting(cluster):
    for broker_id in (0, 1, 1):
        await cluster.start({**RULES, **SECRET}, broker_id)

    assert await cluster.outcomes(1) == REJECTED
