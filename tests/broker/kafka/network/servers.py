"""A server with a few handlers of its own, on a real port, and clients that speak byte by byte."""

import asyncio
import struct
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from ottla.broker.kafka.handling import Handler, RequestContext, ServedApi
from ottla.broker.kafka.metadata.api_versions import ApiVersionsHandler, Feature, Features
from ottla.broker.kafka.network.connection import KafkaConnection
from ottla.broker.kafka.network.instruments import METHOD_PREFIX, KafkaInstruments
from ottla.broker.kafka.network.server import KafkaServer
from ottla.cluster.api.services import QuotasService
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import ConnectionLimits, TlsConfig
from ottla.common.config.brokers.listeners import KafkaListener
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.security.certificate_files import CertificateFiles
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import read_response
from ottla.common.wire.frames import read_response_header, write_request_frame
from ottla.common.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from ottla.common.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ottla.common.wire.messages.produce import ProduceRequest
from ottla.model.ids import BrokerId
from ottla.model.replacing import replace
from tests.cluster.no_quotas import NoQuotas

PLAIN = TlsConfig(certificate=None, key=None, ca=None, client_certificate_required=False)
LIMITS = ConnectionLimits(
    idle_max_ms=600_000,
    connections_max=1_000,
    connections_per_ip_max=1_000,
    request_bytes_max=10 << 20,
    queued_bytes_max=64 << 20,
    fetch_bytes_max=1 << 20,
)
HEARTBEAT_VERSION = 4
PRODUCE_VERSION = 9


class Counted(KafkaInstruments):
    """The server's counters, readable as plain numbers."""

    def __init__(self):
        self.metrics = BrokerMetrics(version="test", node_id=0)
        super().__init__(self.metrics)

    requests = property(lambda self: values(self.metrics.requests))
    throttled_seconds = property(lambda self: values(self.metrics.kafka.throttled_seconds))
    connections = property(lambda self: values(self.metrics.kafka.connections))
    refused = property(lambda self: values(self.metrics.kafka.refused_connections))
    received_bytes = property(lambda self: self.metrics.kafka.received_bytes.value)
    sent_bytes = property(lambda self: self.metrics.kafka.sent_bytes.value)


def values(family):
    """Return each series' value by its labels, joined by spaces and without the prefix."""
    return {
        " ".join(labels).removeprefix(METHOD_PREFIX): series.value
        for labels, series in family.series().items()
    }


async def alive(context: RequestContext, request: HeartbeatRequest) -> HeartbeatResponse:
    """Answer with the generation asked for, as a throttle time."""
    del context
    return HeartbeatResponse(throttle_time_ms=request.generation_id)


def served(api_key: ApiKey, versions: tuple[int, int], handler: Handler) -> ServedApi:
    return ServedApi(
        api_key=api_key, min_version=versions[0], max_version=versions[1], handler=handler
    )


IDENTITY = ("cluster", BrokerId(1))
"""Of the cluster and the broker that clients reach."""


class Server:
    """A running server, and its requests."""

    def __init__(
        self,
        *,
        heartbeat: Handler = alive,
        produce: Handler | None = None,
        others: Sequence[ServedApi] = (),
        listeners: Sequence[KafkaListener] = (),
        tls: TlsConfig = PLAIN,
        quotas: QuotasService | None = None,
        **limits: Any,
    ) -> None:
        self.counted = Counted()
        self.quotas = quotas or NoQuotas()
        self.kafka_server = KafkaServer(
            listeners or [plain_listener()],
            replace(LIMITS, **limits),
            CertificateFiles(tls),
            machine="this-machine",
            instruments=self.counted,
        )
        apis = [served(ApiKey.HEARTBEAT, (0, HEARTBEAT_VERSION), heartbeat), *others]
        if produce is not None:
            apis.append(served(ApiKey.PRODUCE, (3, PRODUCE_VERSION), produce))
        features = Features(7, {"group.version": Feature(0, 1, 1), "other": Feature(1, 3, 2)})
        self.apis = [
            *apis,
            ApiVersionsHandler(
                apis, lambda: features, identity=lambda: ("cluster", BrokerId(1))
            ).api,
        ]
        self.clients: list[Client] = []

    async def open(self) -> Server:
        await self.kafka_server.bind()
        self.kafka_server.serve(self.apis, self.quotas)
        return self

    async def connect(self, listener: str = "PLAINTEXT", **options: Any) -> Client:
        address = self.kafka_server.addresses[listener]
        reader, writer = await asyncio.open_connection("127.0.0.1", address.port, **options)
        client = Client(reader, writer)
        self.clients.append(client)
        return client

    def connection(self) -> KafkaConnection:
        """The only one, as the server has it."""
        (connection,) = self.kafka_server._connections.values()
        return connection

    async def aclose(self) -> None:
        await self.close()

    async def close(self) -> None:
        await self.kafka_server.stop(grace_ms=50)
        for client in self.clients:
            client.writer.close()


def plain_listener(name: str = "PLAINTEXT", host: str = "127.0.0.1") -> KafkaListener:
    return KafkaListener(name=name, listen=Address(host, 0), security_protocol="PLAINTEXT")


class Client:
    """One connection of a client that waits for nothing by itself."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer
        self.correlation_id = 0

    def send(self, request: Any, version: int, *, client_id: str | None = "test") -> int:
        """Send a request, and return its correlation id."""
        self.correlation_id += 1
        parts = write_request_frame(
            request.API_KEY, version, self.correlation_id, client_id, request
        )
        self.writer.writelines(parts)
        return self.correlation_id

    async def receive(self, api_key: int, version: int) -> tuple[int, Any]:
        """Return the next response, with its correlation id."""
        content = memoryview(await self.receive_frame())
        correlation_id, position = read_response_header(api_key, version, content)
        return correlation_id, read_response(api_key, version, content, position)

    async def receive_frame(self) -> bytes:
        async with asyncio.timeout(10):
            (size,) = struct.unpack(">i", await self.reader.readexactly(4))
            return await self.reader.readexactly(size)

    def beat(self, generation_id: int = 0, **options: Any) -> int:
        return self.send(
            HeartbeatRequest(group_id="g", generation_id=generation_id, member_id="m"),
            HEARTBEAT_VERSION,
            **options,
        )

    async def beaten(self) -> int:
        """Return what the next answer to a heartbeat has got."""
        _, response = await self.receive(ApiKey.HEARTBEAT, HEARTBEAT_VERSION)
        generation_id: int = response.throttle_time_ms
        return generation_id

    def produce(self, *, acks: int = -1, timeout_ms: int = 0) -> int:
        return self.send(ProduceRequest(acks=acks, timeout_ms=timeout_ms), PRODUCE_VERSION)

    async def produced(self) -> Any:
        return (await self.receive(ApiKey.PRODUCE, PRODUCE_VERSION))[1]

    async def versions(self, version: int = 4, **said: str) -> ApiVersionsResponse:
        request = ApiVersionsRequest(
            **{"client_software_name": "test", "client_software_version": "1.0", **said}
        )
        self.send(request, version)
        response = (await self.receive(ApiKey.API_VERSIONS, version))[1]
        assert isinstance(response, ApiVersionsResponse)
        return response

    async def is_hung_up_on(self) -> bool:
        """Whether the other side hangs up, after whatever else it says."""
        try:
            async with asyncio.timeout(10):
                while await self.reader.read(65_536):
                    pass
        except ConnectionError:
            pass
        return True


async def hung_up_after(kafka_server: Server, client: Client, elapsed_ms: int) -> bool:
    """Whether the client is hung up on when so much time has passed, and not much before."""
    await kafka_server.kafka_server.check_timeouts(0)
    await kafka_server.kafka_server.check_timeouts(elapsed_ms - 1)
    await asyncio.sleep(0)
    assert not client.reader.at_eof()
    await kafka_server.kafka_server.check_timeouts(2)
    return await client.is_hung_up_on()


def answering(work: Callable[[Any], Awaitable[Any]]) -> Handler:
    """Make a handler of what looks at the request alone."""

    async def handle(context: RequestContext, request: Any) -> Any:
        del context
        return await work(request)

    return handle


MakeServer = Callable[..., Awaitable[Server]]
"""Opens a server with these options."""
