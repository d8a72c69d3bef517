"""A login is the same principal by gRPC and by both versions of Kafka's SASL handshake."""

import asyncio
import random
from functools import partial

import grpc
import pytest

from compat.rights.messages import filled
from ottla.broker.grpc.callers import Callers
from ottla.client import Admin
from ottla.client.addresses import Address
from ottla.client.connections import Connections
from ottla.client.settings import CLIENT_ID_BYTES_MAX, ConnectionSettings
from ottla.cluster.api.access import CLIENT_ID
from ottla.common.security.passwords import Passwords, credential_for
from ottla.common.wire.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from ottla.common.wire.messages.metadata import MetadataRequest
from ottla.common.wire.messages.sasl_authenticate import SaslAuthenticateRequest
from ottla.common.wire.messages.sasl_handshake import SaslHandshakeRequest
from ottla.model.errors import AuthenticationError
from ottla.model.limits import USER_NAME_CHARACTERS_MAX
from ottla.model.users import ScramMechanism, UserMechanism
from ottla.v1.cluster_pb2 import DescribeClusterRequest, DescribeClusterResponse
from tests.common.security.scram_client import scram_login
from tests.integration.access.grpc_rows import call
from tests.integration.access.secured_broker import (
    PASSWORD,
    TOPIC,
    USER,
    SecuredBroker,
    exchange,
    rule,
)
from tests.integration.access.token_provider import Provider

pytestmark = pytest.mark.asyncio(loop_scope="module")

# SASLprep would drop the soft hyphen, change the next four, and reject the rest.
PREPARED = ["\u00ad", "\u00a0", "\u00aa", "\u2168", "e\u0301", "\u0007", "\u0627"]
PIECES = [*'aZ1:,= ()%"\\\n*é名🔑', "=2C", "=3D", "%41", "User:", *PREPARED]
CLOSED = (asyncio.IncompleteReadError, ConnectionError)


def odd_text(generator, size):
    return "".join(generator.choices(PIECES, k=size))[:size]


@pytest.fixture(scope="module")
def provider():
    with Provider() as started:
        yield started


@pytest.fixture(scope="module")
def settings(provider):
    return provider.settings()


async def begin(broker, mechanism, version):
    """Return a connection, and what sends a message of the mechanism on it."""
    client = await broker.connect()
    response = await exchange(client, SaslHandshakeRequest(mechanism=mechanism), version)
    assert response.error_code == 0

    async def send(message):
        if version == 0:
            client.writer.write(len(message).to_bytes(4) + message)
            return await client.receive_frame()
        response = await exchange(client, SaslAuthenticateRequest(auth_bytes=message), 2)
        assert response.error_code == 0, response.error_message
        return response.auth_bytes

    return client, send


async def topics_by_kafka(broker, mechanism, version, log_in):
    client, send = await begin(broker, mechanism, version)
    await log_in(send)
    return [each.name for each in (await exchange(client, MetadataRequest(topics=None), 9)).topics]


async def topics_by_grpc(broker, **login):
    async with Admin(str(broker.broker.grpc_address), **login) as admin:
        return list(await admin.list_topics())


async def add_by_kafka(broker, user):
    """Only Kafka's protocol accepts any name for a new user."""
    secret = {"mechanism": 1, "iterations": 4096, "salt": b"s", "salted_password": bytes(32)}
    values = {"name": user, "deletions": [], **secret}
    await exchange(broker.admin_kafka, filled(AlterUserScramCredentialsRequest, 0, values), 0)


def bearer(token):
    return f"n,,\x01auth=Bearer {token}\x01\x01".encode()


@pytest.mark.extended
@pytest.mark.parametrize(
    "seed", [4, 8, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(9, 45))]
)
async def test_rule_for_an_odd_name_holds_for_every_way_to_log_in(broker, provider, seed):
    generator, version = random.Random(seed), seed // 4 % 2
    user = odd_text(generator, (3, 40, USER_NAME_CHARACTERS_MAX - len("User:"))[seed % 3])
    password = odd_text(generator, (1, 40, 10_000)[seed // 3 % 3])
    token = provider.token(user, groups="g" * (0, 9_000, 40_000)[seed // 3 % 3])
    await add_by_kafka(broker, user)
    await broker.admin.set_password(user, password)
    await broker.set_rules()
    await broker.admin.create_acls([rule("describe topic", principal=f"User:{user}")], force=True)
    ways = {
        "PLAIN": lambda send: send(f"\0{user}\0{password}".encode()),
        "SCRAM-SHA-256": partial(scram_login, user=user, password=password),
        "OAUTHBEARER": lambda send: send(bearer(token)),
    }

    for mechanism, log_in in ways.items():
        assert await topics_by_kafka(broker, mechanism, version, log_in) == [TOPIC], mechanism
    assert await topics_by_grpc(broker, username=user, password=password) == [TOPIC]
    assert await topics_by_grpc(broker, token=f"{token}\n") == [TOPIC]


async def test_name_that_continues_another_after_a_colon_is_a_user_of_its_own(broker):
    await broker.admin.set_password(f"{USER}:ci", "a:b")
    await broker.set_rules(rule("describe topic"))

    assert await topics_by_grpc(broker, username=f"{USER}:ci", password="a:b") == []
    with pytest.raises(AuthenticationError):
        await topics_by_grpc(broker, username=f"{USER}:ci", password=PASSWORD)


async def test_token_that_is_too_large_for_grpc_is_reported_as_such(broker):
    with pytest.raises(AuthenticationError, match="too large"):
        await topics_by_grpc(broker, token="t" * 80_000)


async def test_wrong_bare_token_closes_the_connection(broker):
    _, send = await begin(broker, "PLAIN", 0)

    with pytest.raises(CLOSED):
        await send(f"\0{USER}\0guess".encode())


async def test_request_in_place_of_a_bare_token_is_not_served(broker):
    client, _ = await begin(broker, "PLAIN", 0)

    with pytest.raises(CLOSED):
        await exchange(client, MetadataRequest(topics=None), 9)


async def test_second_login_cannot_use_bare_tokens(broker):
    response = await exchange(broker.kafka, SaslHandshakeRequest(mechanism="PLAIN"), 0)

    assert response.error_code == 34  # ILLEGAL_SASL_STATE


async def test_token_that_cannot_be_checked_is_retriable_by_both_protocols(provider, tmp_path):
    missing = (tmp_path / "keys").as_uri()
    broker = SecuredBroker(provider.settings() | {"sasl.oauthbearer.jwks.endpoint.url": missing})
    token = provider.token(USER)
    await broker.start()
    try:
        _, send = await begin(broker, "OAUTHBEARER", 1)
        with pytest.raises(CLOSED):
            await send(bearer(token))
        status = await call(broker, "Cluster.DescribeCluster", authorization=f"Bearer {token}")
        assert status is grpc.StatusCode.UNAVAILABLE
    finally:
        await broker.stop()


async def names_for_quotas(*logins):
    """Return principal and client id of each login, as a broker without rules finds them."""
    kind = ScramMechanism.SHA_256
    users = {UserMechanism(USER, kind): credential_for(PASSWORD, kind)}
    callers = Callers(
        Passwords(lambda: users), None, checks_users=False, requires_user=False, session_max_ms=None
    )
    found = []

    async def describe(_request, context):
        found.append(((await callers.caller_of(context)).caller.principal, CLIENT_ID.get()))
        return DescribeClusterResponse().SerializeToString()

    server = grpc.aio.server(options=[("grpc.max_metadata_size", 1 << 16)])
    methods = {"DescribeCluster": grpc.unary_unary_rpc_method_handler(describe)}
    server.add_generic_rpc_handlers(
        [grpc.method_handlers_generic_handler("ottla.v1.Cluster", methods)]
    )
    address = Address("127.0.0.1", server.add_insecure_port("127.0.0.1:0"))
    await server.start()
    try:
        for login in logins:
            connections = Connections(ConnectionSettings(**login))
            await connections.to(address).cluster.DescribeCluster(DescribeClusterRequest())
            await connections.close()
    finally:
        await server.stop(None)
    return found


async def test_quotas_see_any_client_id_unchanged_by_grpc():
    generator = random.Random(0)
    ids = ["", " a ", "a (b)", "a%41", "x" * CLIENT_ID_BYTES_MAX, "é" * (CLIENT_ID_BYTES_MAX // 2)]
    ids += [odd_text(generator, size) for size in (1, 2, 3, 5, 8, 100)]

    found = await names_for_quotas(*({"client_id": each} for each in ids))

    assert [client_id for _, client_id in found] == ids


@pytest.mark.extended
async def test_quotas_see_the_user_by_grpc_where_no_login_is_required():
    logins = [(USER, PASSWORD), (USER, "guess"), ("eve", PASSWORD)]

    found = await names_for_quotas(*({"username": u, "password": p} for u, p in logins))

    assert [each for each, _ in found] == [f"User:{USER}", "User:ANONYMOUS", "User:ANONYMOUS"]
