"""A broker closes the connections that a withdrawn CA has vouched for, and no others."""

import asyncio
import os
import random
import socket
from contextlib import AsyncExitStack, suppress
from itertools import count

import grpc
import pytest

from ottla.cluster.rpc.channels import LEFT_CHANNELS_MAX, BrokerChannels
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.dropping import Ends
from ottla.common.security.certificate_files import CertificateFiles
from ottla.common.security.chains import is_vouched_for
from ottla.common.security.tls import channel_credentials, client_context
from ottla.common.security.vouched_connections import FORGETTING_MIN, VouchedConnections
from ottla.testing.broker_process import free_port
from ottla.v1 import cluster_pb2, cluster_pb2_grpc
from tests.broker.grpc.running_broker import RunningBroker
from tests.common.security.issuing import issue
from tests.support.polling import until

OLD, NEW = issue("CN=old authority"), issue("CN=new authority")


def abort(writer):
    writer.transport.abort()


class Secured:
    """A broker that trusts both CAs, and whose own certificate is from the new one."""

    def __init__(self, folder, stack):
        self.folder, self.stack = folder, stack
        self.ca, self.times = folder / "ca.pem", count(1)
        self.write_ca(OLD, NEW)

    async def start(self, **settings):
        own = issue("CN=broker-0", NEW, names=["127.0.0.1"]).write(self.folder, "broker")
        running = RunningBroker(
            listeners="SSL://127.0.0.1:0",
            schema__registry__listen="127.0.0.1:0",
            ssl__ca__location=str(self.ca),
            ssl__certificate__location=str(own[0]),
            ssl__key__location=str(own[1]),
            **settings,
        )
        await running.start()
        self.stack.push_async_callback(running.end)
        self.broker = running.broker

    def write_ca(self, *authorities):
        self.ca.write_bytes(b"".join(each.pem for each in authorities))
        os.utime(self.ca, (0, next(self.times)))  # two versions may be written in one tick

    async def trust(self, *authorities):
        self.write_ca(*authorities)
        watch = self.broker._certificates.watch
        assert await watch.reload()
        await watch.review_connections()

    def files(self, authority, *chain):
        certificate, key = issue("CN=ann", authority).write(self.folder, "ann", *chain)
        return {"ca": self.ca, "certificate": certificate, "key": key}

    async def idle(self, address, authority):
        """Return a task that ends with a new connection, which sends nothing."""
        context = client_context(**self.files(authority))
        context.set_alpn_protocols(["h2", "http/1.1"])
        reader, writer = await asyncio.open_connection(*address, ssl=context)
        self.stack.callback(abort, writer)  # A writer that is freed closes its connection.
        return self.running(reader.read())

    async def stream(self, authority, *chain):
        """Return a task that ends with a new gRPC stream."""
        credentials = channel_credentials(**self.files(authority, *chain))
        options = [("grpc.use_local_subchannel_pool", 1)]
        channel = grpc.aio.secure_channel(str(self.broker.grpc_address), credentials, options)
        await self.stack.enter_async_context(channel)
        call = cluster_pb2_grpc.ClusterStub(channel).WatchMetadata(
            cluster_pb2.WatchMetadataRequest()
        )
        await call.read()
        return self.running(call.code())

    def running(self, work):
        async def until_it_ends():
            with suppress(OSError):
                await work

        task = asyncio.create_task(until_it_ends())
        self.stack.callback(task.cancel)
        return task


@pytest.fixture
async def secured(tmp_path):
    async with AsyncExitStack() as stack:
        yield Secured(tmp_path, stack)


async def test_idle_connections_of_the_withdrawn_ca_end_on_each_port_and_no_others(secured):
    replication = Address("127.0.0.1", free_port())
    await secured.start(
        ssl__client__auth="unless-login", grpc__replication__listen=str(replication)
    )
    broker = secured.broker
    ports = [*broker.addresses.kafka.values(), broker.http_address, broker.registry_address]
    ports += [broker.grpc_address, replication]
    new = [await secured.idle(port, NEW) for port in ports]
    old = [await secured.idle(port, OLD) for port in ports]
    await until(lambda: len(broker._certificate_files.connections) == 2 * len(ports))

    await secured.trust(NEW)

    await until(lambda: all(each.done() for each in old))
    assert not any(each.done() for each in new)


@pytest.mark.extended
async def test_on_a_port_of_grpc_only_what_the_remaining_ca_vouches_for_stays(secured):
    await secured.start()
    intermediate = issue("CN=intermediate", NEW, signs=True)
    staying = [await secured.stream(NEW), await secured.stream(intermediate, intermediate)]
    ending = [await secured.stream(OLD), await secured.idle(secured.broker.grpc_address, OLD)]

    await secured.trust(NEW)

    await until(lambda: all(each.done() for each in ending))
    assert not any(each.done() for each in staying)


async def test_broker_disconnects_from_a_peer_that_it_no_longer_trusts(secured):
    await secured.start()
    credentials = channel_credentials(**secured.files(NEW))
    channels = BrokerChannels(lambda: credentials, ready_timeout_ms=200)
    secured.stack.push_async_callback(channels.close)
    channel = await channels.ready(secured.broker.grpc_address)
    secured.write_ca(OLD)
    credentials = channel_credentials(**secured.files(NEW))

    await channels.drop_untrusted()

    await until(lambda: channel.get_state() is not grpc.ChannelConnectivity.READY)


async def test_renewals_close_no_channel_between_brokers_that_has_a_call(secured):
    await secured.start()
    files, address = secured.files(NEW), secured.broker.grpc_address
    channels = BrokerChannels(lambda: credentials)
    secured.stack.push_async_callback(channels.close)
    credentials = channel_credentials(**files)
    stub = cluster_pb2_grpc.ClusterStub(await channels.ready(address))
    call = stub.WatchMetadata(cluster_pb2.WatchMetadataRequest())
    await call.read()

    for _ in range(LEFT_CHANNELS_MAX + 2):
        credentials = channel_credentials(**files)
        await channels.current(address)
    await channels.drop_untrusted()

    assert not call.done()


@pytest.mark.extended
async def test_follower_that_waits_for_its_leader_takes_new_certificates(secured):
    await secured.start()
    right = channel_credentials(**secured.files(NEW))
    offered = iter([channel_credentials(**secured.files(issue("CN=stranger")))])
    channels = BrokerChannels(lambda: next(offered, right), ready_timeout_ms=200)
    secured.stack.push_async_callback(channels.close)

    async with asyncio.timeout(20):
        channel = await channels.ready(secured.broker.grpc_address)

    assert channel.get_state() is grpc.ChannelConnectivity.READY


@pytest.fixture
def pair():
    """The client's socket of a connection, and the addresses of the other."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = socket.create_connection(server.getsockname())
        with client, server.accept()[0]:
            yield client, Ends.of(server.getsockname()[1], client.getsockname())


def is_closed(client):
    with suppress(BlockingIOError):
        return not client.recv(1, socket.MSG_DONTWAIT)
    return False


@pytest.mark.parametrize("name", ["ann", "broker-1"])
@pytest.mark.parametrize("after_ms", [-1, 1])
def test_expiry_closes_a_connection_unless_it_is_a_brokers(pair, tmp_path, name, after_ms):
    (client, ends), ann = pair, issue(f"CN={name}", NEW)
    own, key = issue("CN=broker-0", NEW).write(tmp_path, "broker")
    (tmp_path / "ca.pem").write_bytes(NEW.pem)
    settings = {
        "listeners": "SSL://127.0.0.1:0",
        "log.dir": str(tmp_path),
        "ssl.ca.location": str(tmp_path / "ca.pem"),
        "ssl.certificate.location": str(own),
        "ssl.key.location": str(key),
    }
    connections = CertificateFiles(broker_config(settings).tls).connections
    connections.called(ends, ann.pem)

    connections.review(int(ann.certificate.not_valid_after_utc.timestamp() * 1000) + after_ms)

    assert is_closed(client) == (name == "ann" and after_ms > 0)


def test_added_ca_closes_nothing_not_even_a_connection_without_a_call(pair):
    (client, ends), trusted = pair, {OLD.certificate}
    connections = VouchedConnections(lambda: frozenset(trusted))
    connections.expect_calls(ends.local_port)
    trusted.add(NEW.certificate)

    assert (connections.review(0), is_closed(client)) == (False, False)


def test_first_call_between_a_reload_and_its_review_does_not_save_a_connection(pair):
    (client, ends), trusted = pair, {OLD.certificate, NEW.certificate}
    connections = VouchedConnections(lambda: frozenset(trusted))
    trusted.remove(OLD.certificate)
    connections.called(ends, issue("CN=ann", OLD).pem)

    assert (connections.review(0), is_closed(client)) == (True, True)


def test_closed_connections_are_forgotten(pair):
    connections = VouchedConnections(lambda: frozenset({NEW.certificate}))
    for ends in (pair[1], *(Ends(0, "192.0.2.1", port) for port in range(FORGETTING_MIN))):
        connections.called(ends, NEW.pem)

    connections.review(0)

    assert len(connections) == 1


def test_certificate_is_vouched_for_if_cas_link_it_to_a_trusted_one():
    draw = random.Random(1)
    for _ in range(60):
        signs = [draw.random() < 0.7 for _ in range(draw.randrange(3))]
        chain = [issue("CN=authority")]
        for number, may_sign in enumerate([*signs, False]):
            chain.append(issue(f"CN={number}", chain[-1], signs=may_sign))
        is_trusted = draw.random() < 0.7
        trusted = frozenset({(chain[0] if is_trusted else issue("CN=authority")).certificate})
        shown = [each.certificate for each in reversed(chain[1:])]

        assert is_vouched_for(shown, trusted) == (is_trusted and all(signs))
