"""Only brokers get through the calls between brokers, whenever clients are restricted.

The methods come from the service descriptors: every one that has no row of rights for clients.
"""

import asyncio
from contextlib import asynccontextmanager

import grpc
import pytest

from ottla.broker.lifecycle import Broker
from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin, ConfigResource, NewTopic, Producer
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.broker_secret import PROOF_HEADER, BrokerSecret
from ottla.common.security.tls import channel_credentials
from ottla.common.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from ottla.model.errors import ClusterAuthorizationError, InvalidConfigError
from ottla.model.replacing import replace
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE, MetaProperties
from ottla.testing.broker_process import free_port
from tests.broker.kafka.network.servers import Client
from tests.integration.access.grpc_rows import GRPC_ROWS, METHODS
from tests.integration.access.key_rows import KEY_ROWS
from tests.integration.access.secured_broker import exchange

PATHS = [
    f"/{method.containing_service.full_name}/{method.name}"
    for name, method in METHODS.items()
    if name not in {row.request for row in (*GRPC_ROWS, *KEY_ROWS)}
]
SERVED, REJECTED, ABSENT = {"served"}, {"rejected"}, {"absent"}

OLD, NEW = "old-" * 8, "new-" * 8
SECRET = {"inter.broker.secret.value": OLD}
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

    async def leave_data_with_a_waiver(self, size):
        for broker_id in range(size):
            await self.start({}, broker_id)
        for broker_id in reversed(range(size)):
            await self.stop(broker_id)
            path = self.directory / str(broker_id) / META_PROPERTIES_FILE
            meta = MetaProperties.decode(path.read_bytes())
            path.write_bytes(replace(meta, requires_authentication=False).encode())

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


@pytest.mark.extended
async def test_cluster_without_restrictions_needs_no_proof(cluster):
    await cluster.start({})

    assert await cluster.outcomes() == SERVED


@pytest.mark.extended
@pytest.mark.parametrize(
    ("settings", "tls"),
    [
        (RULES, False),
        ({**RULES, **SECRET}, False),
        ({**RULES, "allow.everyone.if.no.acl.found": "true"}, False),
        ({"grpc.authentication.required": "true"}, False),
        ({"listeners": "SASL_PLAINTEXT://127.0.0.1:0"}, False),
        ({**RULES, **TLS}, True),
        ({**RULES, **MUTUAL_TLS, "ssl.client.auth": "none"}, True),
        ({**MUTUAL_TLS, "grpc.security.protocol.map": "ONE:PLAINTEXT"}, False),
    ],
)
async def test_restricted_broker_rejects_a_caller_without_proof(cluster, settings, tls):
    await cluster.start(settings)

    assert await cluster.outcomes(tls=tls) == REJECTED


@pytest.mark.extended
@pytest.mark.parametrize("tls", [{}, TLS])
async def test_only_the_brokers_secret_is_proof(cluster, tls):
    await cluster.start({**RULES, **SECRET, **tls})

    assert await cluster.outcomes(secret=OLD, tls=bool(tls)) == SERVED
    assert await cluster.outcomes(secret=NEW, tls=bool(tls)) == REJECTED


@pytest.mark.extended
async def test_no_secret_is_proof_for_a_broker_that_has_none(cluster):
    await cluster.start(RULES)

    assert await cluster.outcomes(secret=OLD) == REJECTED


async def test_only_a_brokers_certificate_is_proof(cluster):
    await cluster.start(MUTUAL_TLS)

    assert await cluster.outcomes(tls=True, certificate="broker-0") == SERVED
    assert await cluster.outcomes(tls=True, certificate="client") == REJECTED


@pytest.mark.extended
async def test_wrong_secret_is_rejected_before_any_is_required(cluster):
    await cluster.start(SECRET)

    assert await cluster.outcomes(secret=NEW) == REJECTED


@pytest.mark.extended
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


@pytest.mark.extended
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


@pytest.mark.extended
@pytest.mark.parametrize(
    "secrets", [(OLD, f"{OLD},{NEW}"), (f"{OLD},{NEW}", f"{NEW},{OLD}"), (f"{NEW},{OLD}", NEW)]
)
async def test_brokers_replicate_in_each_round_of_a_rotation(cluster, secrets):
    for broker_id, secret in enumerate(secrets):
        await cluster.start({**RULES, "inter.broker.secret.value": secret}, broker_id)

    await cluster.assert_replicates("orders")


@pytest.mark.extended
async def test_secret_is_not_described(cluster):
    await cluster.start(SECRET)

    async with Admin(cluster.address()) as admin:
        described = await admin.describe_configs([ConfigResource.broker(0)])

    assert "is_sensitive=True" in repr(described)
    assert OLD not in repr(described)


# --- Clusters in which 0.7.0 waived authentication ---


@pytest.mark.extended
async def test_broker_of_a_waived_cluster_does_not_start_and_names_the_steps(cluster):
    await cluster.leave_data_with_a_waiver(2)

    with pytest.raises(InvalidConfigError, match=r"return this one to 0\.7\.0, restart each"):
        await cluster.start(RULES, 1)


@pytest.mark.extended
async def test_waived_cluster_replicates_with_a_secret_and_rejects_other_callers(cluster):
    await cluster.leave_data_with_a_waiver(2)

    for broker_id in range(2):
        await cluster.start({**RULES, **SECRET}, broker_id)

    await cluster.assert_replicates("with-the-secret")
    assert (await cluster.outcomes(0), await cluster.outcomes(1)) == (REJECTED, REJECTED)


@pytest.mark.extended
async def test_new_directory_has_the_line_that_rules_out_a_waiver_after_a_downgrade(cluster):
    await cluster.start({})

    meta = cluster.directory / "0" / META_PROPERTIES_FILE
    assert "broker.authentication=required" in meta.read_text().splitlines()
