"""Removing a user, or changing its password, ends what has logged in with the old password."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from threading import Event

import grpc
import pytest

from ottla.broker.grpc.callers import Callers
from ottla.broker.grpc.calls import Calls
from ottla.broker.http.port.client import Client
from ottla.broker.metrics_login import AsCall
from ottla.client import Admin, AuthenticationError, Consumer
from ottla.cluster.api.gate import Gate
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.security.passwords import Passwords, credential_for
from ottla.common.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
)
from ottla.common.wire.messages.api_versions import ApiVersionsRequest
from ottla.model.errors import AuthenticationUnavailableError
from ottla.model.users import ScramMechanism, UserMechanism
from ottla.v1 import cluster_pb2, cluster_pb2_grpc
from tests.integration.access.secured_broker import (
    PASSWORD,
    SECRET,
    TOPIC,
    USER,
    SecuredBroker,
    exchange,
    rule,
)
from tests.tools.console.browser import basic

CHANGES = {
    "removed": lambda admin: admin.delete_user(USER),
    "changed": lambda admin: admin.set_password(USER, "another"),
}
each_change = pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES.keys())
LOGIN = {"username": USER, "password": PASSWORD}
WAIT_S = 20


@pytest.fixture
async def broker():
    made = SecuredBroker({})
    await made.start()
    await made.set_rules(rule("read topic"), rule("alter cluster"))
    yield made
    await made.stop()


async def is_closed(reader):
    try:
        await asyncio.wait_for(reader.read(), WAIT_S)
    except ConnectionResetError:
        return True
    return reader.at_eof()


@pytest.mark.extended
@each_change
async def test_kafka_connection_is_closed(broker, change):
    await change(broker.admin)

    assert await is_closed(broker.kafka.reader)


@pytest.mark.extended
@each_change
async def test_grpc_stream_is_ended(broker, change):
    stream = cluster_pb2_grpc.ClusterStub(broker.channel).WatchMetadata(
        cluster_pb2.WatchMetadataRequest(),
        metadata=[("authorization", broker.authorization)],
        timeout=WAIT_S,
    )
    changes = aiter(stream)
    await anext(changes)

    await change(broker.admin)

    with pytest.raises(grpc.aio.AioRpcError, match="password was changed or removed"):
        _ = [each async for each in changes]


@pytest.mark.extended
@each_change
async def test_event_stream_of_http_is_ended(broker, change):
    reader, writer = await asyncio.open_connection("127.0.0.1", broker.http_port)
    writer.write(
        f"GET /v1/topics/{TOPIC}/events?start=earliest HTTP/1.1\r\nHost: localhost\r\n"
        f"Connection: close\r\nAuthorization: {broker.authorization}\r\n\r\n".encode()
    )
    await reader.readuntil(SECRET.encode())

    await change(broker.admin)

    assert await is_closed(reader)
    writer.close()


@pytest.mark.extended
@each_change
async def test_consumer_fails_instead_of_reading_on(broker, change):
    async with Consumer(TOPIC, bootstrap_servers=broker.address, **LOGIN) as consumer:
        await consumer.seek_to_beginning()
        await consumer.getone()

        await change(broker.admin)
        await broker.store(TOPIC, b"later")

        with pytest.raises(AuthenticationError):
            await asyncio.wait_for(consumer.getone(), WAIT_S)


@pytest.mark.extended
async def test_consumer_continues_if_its_password_is_set_again(broker):
    async with Consumer(TOPIC, bootstrap_servers=broker.address, **LOGIN) as consumer:
        await consumer.seek_to_beginning()
        await consumer.getone()

        await broker.admin.set_password(USER, PASSWORD)
        await broker.store(TOPIC, b"later")

        assert (await asyncio.wait_for(consumer.getone(), WAIT_S)).value == b"later"


@pytest.mark.extended
async def test_connections_of_other_users_stay_open(broker):
    await broker.admin.set_password("bob", "secret")
    await broker.admin.delete_user("bob")

    assert (await exchange(broker.kafka, ApiVersionsRequest(), 0)).error_code == 0


@pytest.mark.extended
async def test_user_who_changes_its_own_password_by_grpc_gets_the_response(broker):
    async with Admin(broker.address, **LOGIN) as own:
        await own.set_password(USER, "another")

    assert (await broker.log_in(await broker.connect(), password="another")).error_code == 0


@pytest.mark.extended
async def test_user_who_removes_itself_by_kafka_gets_the_response_and_is_disconnected(broker):
    deletions = [ScramCredentialDeletion(name=USER, mechanism=each) for each in ScramMechanism]

    response = await exchange(
        broker.kafka, AlterUserScramCredentialsRequest(deletions=deletions), 0
    )

    assert [each.error_code for each in response.results] == [0]
    assert await is_closed(broker.kafka.reader)


def hold_the_hashing():
    """Keep the loop's threads busy until the returned event is set."""
    asyncio.get_running_loop().set_default_executor(threads := ThreadPoolExecutor(1))
    threads.submit((may_hash := Event()).wait)
    return may_hash


async def test_call_that_is_cancelled_during_its_login_is_no_longer_counted():
    of = UserMechanism(USER, ScramMechanism.SHA_256)
    kept = {of: credential_for(PASSWORD, of.mechanism)}
    calls = Calls(gate=Gate(), instruments=Instruments(BrokerMetrics(version="1", node_id=0)))
    calls.callers = Callers(
        Passwords(lambda: kept), None, checks_users=True, requires_user=True, session_max_ms=None
    )
    calls.gate.open()
    client = Client(
        local=("127.0.0.1", 1), remote=("127.0.0.1", 2), is_encrypted=False, certificate=None
    )
    context = AsCall(client, basic(USER, PASSWORD))
    may_hash = hold_the_hashing()
    entering = asyncio.create_task(
        AsyncExitStack().enter_async_context(calls.call("Fetch", context))
    )
    await asyncio.sleep(0)

    entering.cancel()
    may_hash.set()
    await asyncio.wait([entering])

    assert await calls.wait_idle(timeout_ms=1)


@pytest.mark.extended
async def test_login_is_repeated_if_the_password_changes_while_it_is_checked():
    of = UserMechanism(USER, ScramMechanism.SHA_256)
    kept = {of: credential_for(PASSWORD, of.mechanism)}
    may_hash = hold_the_hashing()
    login = asyncio.create_task(Passwords(lambda: kept).first_match_in_thread([(USER, PASSWORD)]))
    await asyncio.sleep(0)

    kept[of] = credential_for("another", of.mechanism)
    may_hash.set()

    with pytest.raises(AuthenticationUnavailableError):
        await login
