"""Many clients at once, each of which asks a broker for much memory."""

import asyncio
import gzip
import socket
import struct
from collections import Counter
from contextlib import AsyncExitStack, suppress

import grpc
from h2.connection import H2Connection
from h2.events import DataReceived, StreamEnded, StreamReset
from h2.exceptions import H2Error

from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.v1 import log_pb2, pubsub_pb2, topics_pb2, topics_pb2_grpc

LARGE_BYTES = 30_000_000
FETCH_BYTES = 57_671_680
PRODUCE = "/ottla.v1.Log/Produce"
TIMEOUT_S = 120
_OPTIONS = [
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),
    ("grpc.max_receive_message_length", -1),
    # The client must not take a response that the test does not read.
    ("grpc.http2.bdp_probe", 0),
]


def produce_request(topic: str, size_bytes: int, *, as_batch: bool = False) -> bytes:
    partition = log_pb2.PartitionRecords(topic=topic)
    if as_batch:
        builder = BatchBuilder()
        builder.try_append(key=None, value=bytes(size_bytes), headers=[], timestamp_ms=1)
        partition.batches = builder.build()
    else:
        partition.records.add(value=bytes(size_bytes))
    return log_pb2.ProduceRequest(acks=-1, partitions=[partition]).SerializeToString()


def publish_message(size_bytes: int, *, compressed: bool) -> bytes:
    """Return a message of a gRPC call, with its prefix."""
    records = [{"value": bytes(min(size_bytes, 500_000))}] * max(1, size_bytes // 500_000)
    body = pubsub_pb2.PublishRequest(topic="flooded", records=records).SerializeToString()
    body = gzip.compress(body) if compressed else body
    return struct.pack(">BI", compressed, len(body)) + body


def http_request(size_bytes: int, *, compressed: bool) -> bytes:
    body = b'"%s"\n' % (b"a" * 500_000) * (size_bytes // 500_000)
    body = gzip.compress(body) if compressed else body
    return (
        b"POST /v1/topics/flooded/records HTTP/1.1\r\nHost: localhost\r\n"
        b"Content-Type: application/x-ndjson\r\nContent-Encoding: %s\r\n"
        b"Content-Length: %d\r\n\r\n%s" % (b"gzip" if compressed else b"identity", len(body), body)
    )


def kafka_request(size_bytes: int, *, compressed: bool) -> bytes:
    """Return a Produce, version 7, for a compacted topic, whose leader reads the records."""
    builder = BatchBuilder(Codec.ZSTD if compressed else Codec.NONE)
    builder.append(key=b"k", value=bytes(size_bytes), timestamp_ms=1)
    batch, topic = builder.build(), b"compacted"
    request = struct.pack(">hhihhhiih", 0, 7, 1, -1, -1, -1, 30_000, 1, len(topic)) + topic
    request += struct.pack(">iii", 1, 0, len(batch)) + batch
    return struct.pack(">i", len(request)) + request


class RawStream:
    """A gRPC call whose messages are encoded beforehand, and may be left unfinished."""

    def __init__(self, connection: socket.socket) -> None:
        self._socket, self._http2 = connection, H2Connection()
        self._http2.initiate_connection()
        headers = {
            ":method": "POST",
            ":scheme": "http",
            ":path": "/ottla.v1.PubSub/PublishStream",
            ":authority": "localhost",
            "content-type": "application/grpc",
            "te": "trailers",
            "grpc-encoding": "gzip",
        }
        self._http2.send_headers(1, list(headers.items()))

    async def send(self, message: bytes, *, stalls: bool) -> None:
        """Send as fast as flow control allows, until a response arrives or the call ends."""
        loop, http2 = asyncio.get_running_loop(), self._http2
        rest = memoryview(message)[: -1 if stalls else None]
        with suppress(OSError, H2Error):
            while True:
                while size := min(
                    len(rest), http2.local_flow_control_window(1), http2.max_outbound_frame_size
                ):
                    http2.send_data(1, bytes(rest[:size]))
                    rest = rest[size:]
                await loop.sock_sendall(self._socket, http2.data_to_send())
                received = await loop.sock_recv(self._socket, 1 << 16)
                events = http2.receive_data(received)
                ends = DataReceived, StreamEnded, StreamReset
                if not received or any(isinstance(each, ends) for each in events):
                    return


class Clients(AsyncExitStack):
    """Clients of one broker on this machine, whose connections stay open until the end."""

    def __init__(self, *, grpc_port: int, kafka_port: int, http_port: int) -> None:
        super().__init__()
        self._grpc_port = grpc_port
        self._kafka_port = kafka_port
        self._http_port = http_port

    async def channel(self) -> grpc.aio.Channel:
        channel = grpc.aio.insecure_channel(f"127.0.0.1:{self._grpc_port}", _OPTIONS)
        return await self.enter_async_context(channel)

    async def create(self, name: str, *, count: int, size_bytes: int, **configs: str) -> None:
        """Create a topic with so many batches of one record."""
        channel = await self.channel()
        topic = topics_pb2.NewTopic(
            name=name, partitions=1, configs={"max.message.bytes": str(100 << 20), **configs}
        )
        request = topics_pb2.CreateTopicsRequest(topics=[topic])
        await topics_pb2_grpc.TopicsStub(channel).CreateTopics(request, timeout=TIMEOUT_S)
        produce = channel.unary_unary(PRODUCE, None, log_pb2.ProduceResponse.FromString)
        for _ in range(count):
            response = await produce(
                produce_request(name, size_bytes, as_batch=True), timeout=TIMEOUT_S
            )
            assert not response.partitions[0].error.code, response

    async def send_at_once(
        self, method: str, request: bytes, *, calls: int, connections: int
    ) -> Counter[str]:
        """Return how many calls ended with which status."""
        channels = [await self.channel() for _ in range(connections)]
        sent = [
            channels[number % connections].unary_unary(method)(request, timeout=TIMEOUT_S)
            for number in range(calls)
        ]
        return Counter([(await call.code()).name for call in sent])

    async def grow_at_once(self, topic: str, size_bytes: int, *, streams: int) -> Counter[str]:
        """Have streams that have sent a small request each send a large one, unannounced."""
        channel = await self.channel()
        calls = [
            channel.stream_stream(f"{PRODUCE}Stream")(timeout=TIMEOUT_S) for _ in range(streams)
        ]
        for call in calls:
            await call.write(produce_request(topic, 10))
            await call.read()
        large = produce_request(topic, size_bytes)

        async def finish(call) -> None:
            await call.write(large)
            await call.done_writing()
            await call.read()

        await asyncio.gather(*map(finish, calls), return_exceptions=True)
        return Counter([(await call.code()).name for call in calls])

    async def upload(self, protocol: str, request: bytes, *, stalls: bool) -> None:
        """Send bytes by HTTP or Kafka's protocol, and wait for a response or the end."""
        port = self._http_port if protocol == "http" else self._kafka_port
        connection = await self._connect(port)
        loop = asyncio.get_running_loop()
        with suppress(OSError):
            await loop.sock_sendall(connection, memoryview(request)[: -1 if stalls else None])
            await loop.sock_recv(connection, 1)

    async def open_stream(self) -> RawStream:
        """Return a ``PublishStream`` call that has been served a small request."""
        stream = RawStream(await self._connect(self._grpc_port))
        await stream.send(publish_message(10, compressed=False), stalls=False)
        return stream

    async def _connect(self, port: int) -> socket.socket:
        connection = self.enter_context(socket.socket())
        connection.settimeout(0)
        await asyncio.get_running_loop().sock_connect(connection, ("127.0.0.1", port))
        return connection

    async def ask_by_kafka(self, topic: str) -> socket.socket:
        """Send a Fetch, version 4, for as much as possible, and read nothing."""
        connection = self.enter_context(socket.socket())
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        connection.settimeout(0)
        loop = asyncio.get_running_loop()
        await loop.sock_connect(connection, ("127.0.0.1", self._kafka_port))
        header = struct.pack(">hhih", 1, 4, 1, -1)
        limits = struct.pack(">iiiib", -1, 100, 1, FETCH_BYTES, 0)
        name = struct.pack(">ih", 1, len(topic)) + topic.encode()
        request = header + limits + name + struct.pack(">iiqi", 1, 0, 0, FETCH_BYTES)
        await loop.sock_sendall(connection, struct.pack(">i", len(request)) + request)
        return connection

    async def read_by_kafka(self, topic: str) -> int:
        """Return the size of one whole response to a Fetch."""
        connection = await self.ask_by_kafka(topic)
        loop, buffer = asyncio.get_running_loop(), bytearray(1 << 16)
        (size_bytes,) = struct.unpack(">i", await loop.sock_recv(connection, 4))
        left_bytes = size_bytes
        while left_bytes:
            count = await loop.sock_recv_into(connection, buffer)
            assert count, "the broker closed the connection"
            left_bytes -= count
        return size_bytes

    async def ask_by_grpc(self, topic: str):
        """Open a stream for as much as possible, and read nothing."""
        call = (await self.channel()).stream_stream("/ottla.v1.Log/FetchStream")()
        request = log_pb2.FetchStreamRequest(
            partitions=[{"topic": topic, "max_bytes": 7 << 20}],
            max_bytes=7 << 20,
            credit_bytes=1 << 30,
        )
        await call.write(request.SerializeToString())
        return call

    async def read_by_grpc(self, topic: str) -> int:
        """Return the size of the response to one Fetch; 0 if the broker has no memory for it."""
        request = log_pb2.FetchRequest(
            partitions=[{"topic": topic, "max_bytes": 7 << 20}], max_bytes=7 << 20
        )
        fetch = (await self.channel()).unary_unary("/ottla.v1.Log/Fetch")
        try:
            return len(await fetch(request.SerializeToString(), timeout=TIMEOUT_S))
        except grpc.aio.AioRpcError as error:
            if error.code() is not grpc.StatusCode.RESOURCE_EXHAUSTED:
                raise
            return 0
