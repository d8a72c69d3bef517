"""The clients keep their guarantees on plain sockets, and on a loop that its callers drive."""

import asyncio
import base64
import json
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.client.addresses import Address
from ottla.client.authorization import TokenAuthorization
from ottla.client.consumer.consumer import Consumer
from ottla.client.errors import DeliveryTimeoutError, NoBrokersAvailableError
from ottla.client.producer.task_producer import TaskProducer
from ottla.client.sockets.local_client import LocalClient
from ottla.model.errors import TopicAuthorizationError
from tests.client.fake_broker import Fault, StreamRefusal
from tests.client.test_tls import serve
from tests.common.security.test_tls import Authority
from tests.support.polling import until


class TimeLimitError(Exception):
    pass


async def store(producer, value):
    await producer.start()
    return (await producer.send_and_wait("web", value)).offset


async def itself(client):
    return client


def send(client, value=b"x"):
    return asyncio.ensure_future(asyncio.to_thread(client.call, store, value))


@pytest.fixture
def connect():
    clients = []

    def connected(cluster, **options):
        options["bootstrap_servers"] = cluster.bootstrap
        clients.append(LocalClient(lambda: TaskProducer(options)))
        return clients[-1]

    yield connected
    for client in clients:
        client.stop()


@pytest.fixture
def local():
    client = LocalClient(asyncio.Event)
    yield client
    client.stop()


@pytest.fixture
def on_signal():
    before = signal.getsignal(signal.SIGUSR1)
    yield lambda handler: signal.signal(signal.SIGUSR1, handler)
    signal.signal(signal.SIGUSR1, before)


@pytest.mark.extended
async def test_threads_share_one_producer_and_each_gets_its_own_offset(cluster, connect):
    client = connect(cluster)

    offsets = await asyncio.gather(*(send(client) for _ in range(60)))

    assert (sorted(offsets), cluster.producer_ids) == (list(range(60)), 1)


@pytest.mark.parametrize("fault", [Fault.LOSE_ACK, Fault.LOSE_REQUEST])
async def test_retried_record_is_stored_once(cluster, connect, fault):
    client, cluster.plan = connect(cluster, retry_backoff_ms=1), iter([fault])

    assert [await send(client), await send(client)] == [0, 1]


async def test_status_has_the_error_class_of_the_broker(cluster, connect):
    cluster.plan = iter([StreamRefusal(TopicAuthorizationError.code)])

    with pytest.raises(TopicAuthorizationError):
        await send(connect(cluster))


@pytest.mark.extended
async def test_record_beyond_the_flow_control_windows_travels_both_ways(cluster, connect):
    cluster.partition("web", 0).max_message_bytes = 7 << 20
    client, value = connect(cluster), os.urandom(6 << 20)

    async def read(_):
        options = {"bootstrap_servers": cluster.bootstrap, "auto_offset_reset": "earliest"}
        async with Consumer("web", **options) as consumer:
            return (await consumer.getone()).value == value

    await send(client, value)

    assert await asyncio.to_thread(client.call, read)


async def test_connection_that_was_closed_between_calls_is_replaced(cluster, connect):
    client = connect(cluster)
    await send(client)
    await cluster.brokers[0].restart()

    assert await send(client) == 1


@pytest.mark.slow
async def test_response_after_goaway_is_received(cluster, connect):
    cluster.acks_flow.clear()
    client = connect(cluster)
    sending = send(client)
    await until(lambda: cluster.batches_seen)

    async def goaway(producer):
        address = Address("127.0.0.1", cluster.brokers[0].port)
        connection = producer._session.connections.to(address).channel._connections[0]
        await until(lambda: not connection.takes_calls)

    stopping = asyncio.create_task(cluster.brokers[0]._server.stop(60))
    try:
        await asyncio.to_thread(client.call, goaway)
        cluster.acks_flow.set()

        assert await sending == 0
    finally:  # grpcio crashes if the fixture stops a server that is still stopping
        client.stop()
        await stopping


@pytest.mark.slow
@pytest.mark.parametrize("is_stopped", [True, False])
async def test_timeout_tells_whether_the_record_left_the_process(cluster, connect, is_stopped):
    client = connect(cluster, request_timeout_ms=2000, delivery_timeout_ms=2000)
    await send(client)
    cluster.acks_flow.clear()
    if is_stopped:
        await cluster.stop()

    with pytest.raises(DeliveryTimeoutError) as caught:
        await send(client)

    assert caught.value.may_be_stored is not is_stopped


@pytest.mark.slow
async def test_mutual_tls_works_only_with_the_authority_of_the_broker(connect, tmp_path):
    authority = Authority(tmp_path, "authority")
    certificate, key = authority.issue("client")
    files = {"ssl_certificate_location": certificate, "ssl_key_location": key}
    cluster = await serve(authority, mutual=True)
    try:
        assert await send(connect(cluster, ssl_ca_location=authority.ca, **files)) == 0
        with pytest.raises(NoBrokersAvailableError, match="CERTIFICATE_VERIFY_FAILED"):
            await send(connect(cluster, connect_timeout_ms=2000, retry_backoff_ms=700, **files))
    finally:
        await cluster.stop()


async def test_expired_token_is_replaced_before_a_call():
    claims = base64.urlsafe_b64encode(json.dumps({"exp": int(time.time()) - 9}).encode()).decode()
    authorization = TokenAuthorization(["new", f"e30.{claims}.x"].pop)
    await authorization.renew()

    assert await authorization.current_header() == "Bearer new"


async def test_call_inside_another_event_loop_leaves_its_task_running(local):
    task = asyncio.current_task()

    local.call(itself)

    assert asyncio.current_task() is task


def test_waiting_thread_takes_over_when_the_driver_leaves(local):
    is_driving = threading.Event()

    async def first(event):
        is_driving.set()
        await event.wait()

    async def second(event):
        event.set()
        await until(driver.done)
        return threading.current_thread()

    with ThreadPoolExecutor() as threads:
        driver = threads.submit(local.call, first)
        is_driving.wait()

        assert local.call(second) is threading.current_thread()


@pytest.mark.parametrize("place", ["callback", "task", "own task"])
@pytest.mark.parametrize("kind", [TimeLimitError, KeyboardInterrupt])
def test_exception_inside_the_client_reaches_the_caller_and_replaces_it(local, place, kind):
    def interrupt():
        raise kind

    async def interrupted():
        interrupt()

    async def work(event):
        if place == "callback":
            asyncio.get_running_loop().call_soon(interrupt)
        elif place == "task":
            event.task = asyncio.create_task(interrupted())
        else:
            interrupt()
        await event.wait()

    before = local.call(itself)
    with pytest.raises(kind):
        local.call(work)

    assert local.call(itself) is not before


def test_signal_handler_can_call_while_its_thread_is_in_a_call(local, on_signal):
    results = []
    on_signal(lambda *_: results.append(local.call(itself)))

    async def work(_):
        signal.raise_signal(signal.SIGUSR1)

    local.call(work)

    assert len(results) == 1
