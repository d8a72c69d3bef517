"""Where a login suffices, gRPC takes a password or a certificate, and nothing less."""

import asyncio
import os
import socket
from contextlib import asynccontextmanager
from functools import partial

import grpc
import pytest
from cryptography import x509

from ottla.broker.lifecycle import Broker
from ottla.cli.server.console import console_of
from ottla.client import Admin, Consumer, NewTopic, Producer
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.security.tls import channel_credentials, client_context
from ottla.common.wire.messages.create_topics import CreatableTopic, CreateTopicsRequest
from ottla.model.errors import AuthenticationError, OttlaError
from tests.broker.kafka.network.servers import Client
from tests.common.security.issuing import issue
from tests.integration.access.grpc_rows import GRPC_ROWS, METHODS
from tests.integration.access.secured_broker import exchange
from tests.integration.access.test_calls_between_brokers import PATHS
from tests.tools.console.browser import basic

AUTHORITY = issue("CN=authority")
CLIENT_PATHS = {
    f"/{METHODS[row.request].containing_service.full_name}/{METHODS[row.request].name}"
    for row in GRPC_ROWS
}
RULES = {"authorizer.enable": "true", "super.users": "User:CN=admin;User:ann"}
PASSWORD = "a long password"


class Closed:
    """A broker in this process, with the users ann and bob."""

    def __init__(self, folder, settings):
        self.folder = folder
        self.ca, _ = AUTHORITY.write(folder, "ca")
        certificate, key = issue("CN=broker-0", AUTHORITY, names=["localhost"]).write(folder, "own")
        config = broker_config(
            {
                "grpc.listen": "localhost:0",
                "http.listen": "127.0.0.1:0",
                "listeners": "SSL://localhost:0,SASL_SSL://localhost:0",
                "log.dir": str(folder / "data"),
                "log.ephemeral": "true",
                "ssl.certificate.location": str(certificate),
                "ssl.key.location": str(key),
                "ssl.ca.location": str(self.ca),
                **settings,
            }
        )
        self.broker = Broker(config, pages=lambda: console_of(config, self.broker))

    @property
    def address(self):
        return str(self.broker.grpc_address)

    def files(self, subject=None, issuer=AUTHORITY, **how):
        if subject is None:
            return {"ca": self.ca}
        certificate, key = issue(subject, issuer, **how).write(self.folder, "client")
        return {"ca": self.ca, "certificate": certificate, "key": key}

    def client(self, kind, files=None, **options):
        located = {f"ssl_{name}_location": file for name, file in (files or self.files()).items()}
        return kind(bootstrap_servers=self.address, **located, **options)

    async def statuses(self, paths, files, authorization=None):
        metadata = [] if authorization is None else [("authorization", authorization)]
        found = set()
        async with grpc.aio.secure_channel(self.address, channel_credentials(**files)) as channel:
            for path in paths:
                call = channel.unary_unary(path)(b"", metadata=metadata, timeout=20)
                (outcome,) = await asyncio.gather(call, return_exceptions=True)
                found.add("OK" if isinstance(outcome, bytes) else outcome.code().name)
        return found


@asynccontextmanager
async def closed(folder, settings):
    made = Closed(folder, settings)
    await made.broker.start()
    try:
        async with made.client(Admin, made.files("CN=admin")) as admin:
            for user in ("ann", "bob"):
                await admin.set_password(user, PASSWORD)
        yield made
    finally:
        await made.broker.stop()


@pytest.mark.slow
async def test_password_is_enough_for_records_larger_than_any_buffer(tmp_path):
    login, values = {"username": "ann", "password": PASSWORD}, [os.urandom(900_000)] * 4
    async with closed(tmp_path, RULES) as made:
        async with made.client(Producer, **login) as producer:
            for value in values:
                await producer.send_and_wait("large", value)
        async with made.client(
            partial(Consumer, "large"), auto_offset_reset="earliest", **login
        ) as consumer:
            assert [(await consumer.getone()).value for _ in values] == values


@pytest.mark.extended
@pytest.mark.parametrize(
    "settings",
    [{}, pytest.param({**RULES, "allow.everyone.if.no.acl.found": "true"}, marks=pytest.mark.slow)],
)
async def test_no_method_is_served_without_valid_credentials(tmp_path, settings):
    async with closed(tmp_path, settings) as made:
        for authorization in (None, basic("ann", "wrong")):
            found = await made.statuses(CLIENT_PATHS, made.files(), authorization)
            assert found == {"UNAUTHENTICATED"}
        foreign = made.files("CN=admin", issue("CN=authority"))
        assert await made.statuses(sorted(CLIENT_PATHS)[:1], foreign) == {"UNAVAILABLE"}


async def test_calls_between_brokers_need_a_brokers_certificate(tmp_path):
    async with closed(tmp_path, RULES) as made:
        denied = {"PERMISSION_DENIED"}

        assert await made.statuses(PATHS, made.files(), basic("ann", PASSWORD)) == denied
        assert await made.statuses(PATHS, made.files("CN=admin")) == denied
        lags = [path for path in PATHS if "Lags" in path]
        assert await made.statuses(lags, made.files("CN=broker-0")) == {"OK"}


@pytest.mark.slow
async def test_explicit_setting_keeps_requiring_a_certificate(tmp_path):
    async with closed(tmp_path, {**RULES, "ssl.client.auth": "required"}) as made:
        found = await made.statuses(sorted(CLIENT_PATHS)[:1], made.files(), basic("ann", PASSWORD))

        assert found == {"UNAVAILABLE"}


@pytest.mark.parametrize("client_auth", ["required", "unless-login"])
@pytest.mark.slow
async def test_certificate_is_one_principal_by_both_protocols(tmp_path, client_auth):
    spiffe = x509.UniformResourceIdentifier("spiffe://x/app")
    async with closed(tmp_path, {**RULES, "ssl.client.auth": client_auth}) as made:
        for subject, names, principal in (
            ("E=a@b,CN=é", [], "User:1.2.840.113549.1.9.1=#1603614062,CN=é may not"),
            (x509.Name([]), [spiffe], "User:spiffe://x/app may not"),
        ):
            files = made.files(subject, names=names)
            async with made.client(Admin, files) as admin:
                with pytest.raises(OttlaError, match=principal):
                    await admin.create_topics([NewTopic("a")])
            address = made.broker.addresses.kafka["SSL"]
            client = Client(*await asyncio.open_connection(*address, ssl=client_context(**files)))
            topic = CreatableTopic(name="a", num_partitions=1, replication_factor=1)
            response = await exchange(client, CreateTopicsRequest(topics=[topic]), 5)
            client.writer.transport.abort()
            assert principal in response.topics[0].error_message


@pytest.mark.slow
async def test_certificate_that_names_nobody_is_rejected_by_both_protocols(tmp_path):
    async with closed(tmp_path, {}) as made:
        files = made.files(x509.Name([]), names=["10.0.0.1"])
        with pytest.raises(AuthenticationError, match="no subject"):
            await made.client(Admin, files).start()
        address = made.broker.addresses.kafka["SSL"]
        reader, writer = await asyncio.open_connection(*address, ssl=client_context(**files))

        assert await reader.read() == b""
        writer.close()


@pytest.mark.slow
async def test_check_of_a_port_is_no_failed_handshake(tmp_path, caplog):
    async with closed(tmp_path, {}) as made:
        addresses = made.broker.addresses
        for address in (addresses.grpc, addresses.http, *addresses.kafka.values()):
            with socket.create_connection(address) as check:
                check.shutdown(socket.SHUT_WR)
                assert await asyncio.to_thread(check.recv, 1) == b""

    assert not [message for message in caplog.messages if "handshake" in message]
