"""Both servers and the console act as the user who proved itself, while the proof holds."""

import asyncio
import ssl
import time
from contextlib import asynccontextmanager

import grpc
import pytest

from ottla.broker.lifecycle import Broker
from ottla.cli.certificates.create import make_certificates
from ottla.client import Admin
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.wire.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
)
from ottla.common.wire.messages.metadata import MetadataRequest
from ottla.common.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest
from ottla.model.errors import OttlaError
from tests.broker.kafka.network.servers import Client
from tests.cluster.world import SlowDisk
from tests.integration.access.grpc_rows import PARTITIONS, call, open_call
from tests.integration.access.rights import holding
from tests.integration.access.secured_broker import PASSWORD, SETTINGS, TOPIC, USER, exchange
from tests.integration.access.token_provider import Provider
from tests.tools.console.browser import basic, visit

pytestmark = pytest.mark.asyncio(loop_scope="module")

AUTHENTICATION_FAILED, CLUSTER_REJECTED = 58, 31
ALL_TOPICS = MetadataRequest(topics=None)
UNAUTHENTICATED = grpc.StatusCode.UNAUTHENTICATED


@pytest.fixture(scope="module")
def provider():
    with Provider() as started:
        yield started


@pytest.fixture(scope="module")
def settings(provider):
    return {**provider.settings(), "sasl.oauthbearer.clock.skew.seconds": "0"}


async def is_disconnected_by_a_request(client):
    try:
        await exchange(client, ALL_TOPICS, 9)
    except asyncio.IncompleteReadError, ConnectionError:
        return True
    return False


async def show_token(client, token):
    await exchange(client, SaslHandshakeRequest(mechanism="OAUTHBEARER"), 1)
    message = f"n,,\x01auth=Bearer {token}\x01\x01".encode()
    return await exchange(client, SaslAuthenticateRequest(auth_bytes=message), 2)


async def accepted_by(broker, user, password):
    """Return whether Kafka's protocol, gRPC and the console accept a password."""
    authorization = basic(user, password)
    login = await broker.log_in(await broker.connect(), user, password)
    status = await call(broker, "Cluster.DescribeCluster", authorization=authorization)
    page = await visit(broker.console, "GET", "/topics", authorization=authorization)
    return [login.error_code == 0, status is not UNAUTHENTICATED, page.status != 401]


@pytest.mark.extended
async def test_request_before_the_login_closes_the_connection(broker):
    fresh, begun = await broker.connect(), await broker.connect()
    await exchange(begun, SaslHandshakeRequest(mechanism="PLAIN"), 1)

    assert await is_disconnected_by_a_request(fresh)
    assert await is_disconnected_by_a_request(begun)


@pytest.mark.parametrize(("user", "password"), [(USER, "guess"), ("carl", "carl's")])
async def test_second_login_with_a_wrong_password_or_as_another_user_ends_the_session(
    broker, user, password
):
    await broker.admin.set_password("carl", "carl's")
    client = await broker.connect()
    for _ in range(2):
        assert (await broker.log_in(client)).error_code == 0

    assert (await broker.log_in(client, user, password)).error_code == AUTHENTICATION_FAILED
    assert await is_disconnected_by_a_request(client)


@pytest.mark.extended
async def test_password_that_was_accepted_is_rejected_after_a_change_or_removal(broker):
    for current, other in (("first", "second"), ("second", "first"), ("first", "second")):
        await broker.admin.set_password("dora", current)
        assert await accepted_by(broker, "dora", current) == [True] * 3
        assert await accepted_by(broker, "dora", other) == [False] * 3
    await broker.admin.delete_user("dora")
    assert await accepted_by(broker, "dora", "first") == [False] * 3


@pytest.mark.parametrize("authorization", ["Basic ?", "Digest x", "Bearer x", basic("", "")])
async def test_grpc_call_with_unusable_credentials_is_not_served_as_anonymous(
    broker, authorization
):
    status = await call(broker, "Cluster.DescribeCluster", authorization=authorization)

    assert status is UNAUTHENTICATED


async def test_console_shows_each_user_its_own_topics(broker):
    await broker.admin.set_password("erin", PASSWORD)
    await broker.grant(holding("read topic"))

    for user in (USER, "erin", USER, "erin"):
        page = await visit(broker.console, "GET", "/topics", authorization=basic(user, PASSWORD))
        assert (f"/topics/{TOPIC}" in page.text) == (user == USER)


async def test_console_accepts_a_new_password_only_over_loopback(broker):
    form = {"name": "fred", "password": "secret"}

    await visit(broker.console, "POST", "/access/users", form, server="192.0.2.1")
    assert "fred" not in await broker.admin.list_users()
    await visit(broker.console, "POST", "/access/users", form)
    assert "fred" in await broker.admin.list_users()


@pytest.mark.parametrize("user", [USER, "robot"])
async def test_token_has_the_rights_of_its_user(broker, provider, user):
    await broker.grant(holding("describe topic"))
    client, token = await broker.connect(), provider.token(user)

    await show_token(client, token)
    by_kafka = await exchange(client, ALL_TOPICS, 9)
    by_grpc = await call(broker, "Cluster.GetMetadata", authorization=f"Bearer {token}")

    assert [TOPIC in str(each) for each in (by_kafka, by_grpc)] == [user == USER] * 2


async def test_rejected_token_does_not_log_in(broker, provider):
    client = await broker.connect()

    await show_token(client, provider.token(USER, aud="other"))

    assert await is_disconnected_by_a_request(client)


@pytest.mark.extended
async def test_connections_and_streams_end_with_their_token_unless_it_is_renewed(broker, provider):
    await broker.grant(holding("read topic"))
    expiring, renewed = await broker.connect(), await broker.connect()
    # Expiry has whole seconds. A busy machine needs a longer lifetime.
    for lifetime_s in (1.3, 4, 15):
        token = provider.token(USER, exp=int(time.time() + lifetime_s))
        fields = {"authorization": f"Bearer {token}", "partitions": PARTITIONS}
        stream = open_call(broker, "Log.FetchStream", credit_bytes=1 << 20, **fields)
        logins = [await show_token(client, token) for client in (expiring, renewed)]
        if all(login.session_lifetime_ms > 1 for login in logins):
            break
        stream.cancel()
        expiring, renewed = await broker.connect(), await broker.connect()
    await show_token(renewed, provider.token(USER))

    with pytest.raises(grpc.aio.AioRpcError) as ended:
        _ = [response async for response in stream]
    assert ended.value.code() in {grpc.StatusCode.UNAVAILABLE, UNAUTHENTICATED}
    while await call(broker, "Log.Fetch", **fields) is not UNAUTHENTICATED:
        pass  # a timer may fire a millisecond early
    assert await is_disconnected_by_a_request(expiring)
    assert not await is_disconnected_by_a_request(renewed)


@asynccontextmanager
async def broker_with(settings):
    started = Broker(broker_config({**SETTINGS, **settings}), file_system=SlowDisk(seed=0))
    try:
        yield await started.start()
    finally:
        await started.stop()


async def may_list_users_by_kafka(address, context=None):
    client = Client(*await asyncio.open_connection("127.0.0.1", address.port, ssl=context))
    response = await exchange(client, DescribeUserScramCredentialsRequest(users=None), 0)
    client.writer.transport.abort()
    return response.error_code != CLUSTER_REJECTED


async def may_list_users_by_grpc(address, **options):
    try:
        async with Admin(str(address), **options) as admin:
            await admin.list_users()
    except OttlaError as error:
        assert "may not" in str(error) or "authentication" in str(error)  # noqa: PT017 -- an outcome
        return False
    return True


@pytest.mark.extended
async def test_certificate_has_the_rights_of_its_subject_in_both_protocols(tmp_path):
    make_certificates(tmp_path, brokers=1, hosts=(), clients=("admin", "guest"), days=1)

    def files(name):
        return {
            "ssl_ca_location": str(tmp_path / "ca.pem"),
            "ssl_certificate_location": str(tmp_path / f"{name}.pem"),
            "ssl_key_location": str(tmp_path / f"{name}-key.pem"),
        }

    tls = {key.replace("_", "."): path for key, path in files("broker-0").items()}
    settings = {**tls, "listeners": "SSL://127.0.0.1:0", "super.users": "User:CN=admin"}
    async with broker_with(settings) as addresses:
        for name in ("admin", "guest", "admin"):
            authority, certificate, key = files(name).values()
            context = ssl.create_default_context(cafile=authority)
            context.load_cert_chain(certificate, key)
            by_kafka = await may_list_users_by_kafka(addresses.kafka["SSL"], context)
            by_grpc = await may_list_users_by_grpc(addresses.grpc, **files(name))
            assert [by_kafka, by_grpc] == [name == "admin"] * 2


@pytest.mark.extended
@pytest.mark.parametrize(
    ("changes", "by_kafka", "by_grpc"),
    [
        ({"super.users": "User:admin"}, False, False),
        ({"super.users": "User:admin", "allow.everyone.if.no.acl.found": "true"}, True, True),
        ({"grpc.authentication.required": "true", "authorizer.enable": "false"}, True, False),
    ],
)
async def test_settings_decide_about_anonymous_clients(changes, by_kafka, by_grpc):
    async with broker_with(changes) as addresses:
        assert await may_list_users_by_kafka(addresses.kafka["PLAINTEXT"]) == by_kafka
        assert await may_list_users_by_grpc(addresses.grpc) == by_grpc
