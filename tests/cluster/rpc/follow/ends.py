"""Leaders and followers on loopback, ours and grpcio's, whose leader echoes every message."""

import asyncio
import time
from contextlib import AsyncExitStack

import grpc

from ottla.cluster.replicas.replication.link_status import LinkStatus
from ottla.cluster.rpc.follow.connection import METHOD
from ottla.cluster.rpc.follow.dialing import LeaderDialer
from ottla.cluster.rpc.follow.port import ReplicationPort
from ottla.cluster.rpc.follow.servicer import ReplicationServicer
from ottla.cluster.rpc.guard import BrokerGuard
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import TlsConfig
from ottla.common.security.certificate_files import CertificateFiles
from ottla.model.errors import BrokerNotAvailableError, InvalidRequestError, StaleBrokerEpochError
from ottla.model.limits import REQUEST_BYTES_MAX
from tests.common.security.issuing import issue

HOST = "127.0.0.1"
LEADER, FOLLOWER = 1, 2
AUTHORITY = issue("CN=authority")
REJECTION = "epoch 7 is 100 % stale, and so is «this» \x01"


def wall_ms():
    return int(time.time() * 1000)


class Echo:
    """Stands for a leader's streams. Some messages are commands."""

    def __init__(self):
        self.calls = []

    async def serve(self, call, *, check_caller):
        is_first = True

        def handle(message):
            nonlocal is_first
            if message[:6] == b"slowly":
                return False
            if message == b"reject":
                raise StaleBrokerEpochError(REJECTION)
            if not message and is_first:
                raise InvalidRequestError("the first message does not identify the follower")
            is_first = False
            assert message != b"a bug"
            call.send(
                bytes(int(message[5:].tobytes())) if message[:5] == b"send " else bytes(message)
            )
            return True

        check_caller(FOLLOWER)
        self.calls.append(call)
        try:
            while (message := await call.receive(handle)) is not None:
                await asyncio.sleep(0)
                call.send(bytes(message))
        finally:
            self.calls.remove(call)


class GrpcioFollower:
    """A call of grpcio, with the methods and errors of ours."""

    def __init__(self, channel, metadata=()):
        self.grpcio = channel.stream_stream(METHOD)(metadata=metadata)
        self._written = None

    def send(self, message):
        async def write(earlier):
            if earlier is not None:
                await asyncio.wait([earlier])
            try:
                await self.grpcio.write(message)
            except grpc.aio.AioRpcError, asyncio.InvalidStateError:
                return  # reading raises the status

        self._written = asyncio.create_task(write(self._written))

    async def receive(self):
        try:
            return await self.grpcio.read()
        except grpc.aio.AioRpcError as error:
            raise BrokerNotAvailableError(f"{error.code().name}: {error.details()}") from None

    def cancel(self):
        self.grpcio.cancel()


class Site(AsyncExitStack):
    """Starts ends, and stops them at its exit."""

    def __init__(self, folder, *, has_tls):
        super().__init__()
        self.folder, self.has_tls = folder, has_tls
        self.echo = Echo()
        self.guard = self.guard_with(None)
        (folder / "ca.pem").write_bytes(AUTHORITY.pem)

    def guard_with(self, secret):
        return BrokerGuard(
            broker_id=LEADER,
            secret=secret,
            is_required=secret is not None,
            times_ms=lambda: [wall_ms()],
        )

    def files(self, name, *, authority=AUTHORITY, host=HOST):
        certificate = key = None
        if self.has_tls:
            certificate, key = issue(f"CN={name}", authority, names=[host]).write(self.folder, name)
        ca = self.folder / "ca.pem"
        return CertificateFiles(
            TlsConfig(certificate=certificate, key=key, ca=ca, client_certificate_required=True)
        )

    async def our_leader(self, port=0, *, files=None, **options):
        tls = (files or self.files(f"broker-{LEADER}")).of_port(protocols=["h2"])
        self.server = ReplicationPort(self.echo, self.guard, tls, **options)
        self.push_async_callback(self.server.stop, grace_s=0)
        return Address(HOST, await self.server.start(HOST, port))

    async def grpcio_leader(self, options=()):
        limit = ("grpc.max_receive_message_length", REQUEST_BYTES_MAX)
        self.server = server = grpc.aio.server(options=[limit, *options])
        (add_to,) = self.guard.in_front_of([ReplicationServicer(self.echo).add_to])
        add_to(server)
        if credentials := self.files(f"broker-{LEADER}").of_grpc_server():
            port = server.add_secure_port(f"{HOST}:0", credentials())
        else:
            port = server.add_insecure_port(f"{HOST}:0")
        await server.start()
        self.push_async_callback(server.stop, None)
        return Address(HOST, port)

    def dialer(self, name=f"broker-{FOLLOWER}", sign=None, **options):
        dialer = LeaderDialer(self.files(name).to_leaders(), sign, **options)
        self.push_async_callback(dialer.close)
        return dialer

    async def our_follower(self, address, name=f"broker-{FOLLOWER}", sign=None):
        return await self.dialer(name, sign).dial(address, None, LinkStatus(LEADER))

    def channel(self, address, name=f"broker-{FOLLOWER}", options=()):
        options = [("grpc.max_receive_message_length", REQUEST_BYTES_MAX), *options]
        if credentials := self.files(name).to_brokers():
            channel = grpc.aio.secure_channel(str(address), credentials(), options)
        else:
            channel = grpc.aio.insecure_channel(str(address), options)
        self.push_async_callback(channel.close)
        return channel

    async def grpcio_follower(self, address, name=f"broker-{FOLLOWER}", sign=None):
        proofs = [("ottla-broker-proof", each) for each in sign(address, METHOD)] if sign else []
        return GrpcioFollower(self.channel(address, name), proofs)


async def echoed(call, message):
    call.send(message)
    return bytes(await call.receive())
