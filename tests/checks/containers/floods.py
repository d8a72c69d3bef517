"""Many clients at once, each of which asks a broker for much memory."""

import asyncio
import socket
import struct
from collections import Counter
from contextlib import AsyncExitStack

import grpc

from ottla.common.record.builder import BatchBuilder
from ottla.v1 import log_pb2, topics_pb2, topics_pb2_grpc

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


class Clients(AsyncExitStack):
    """Clients of one broker on this machine, whose connections stay open until the end."""

    def __init__(self, *, grpc_port: int, kafka_port: int) -> None:
        super().__init__()
        self._grpc_port = grpc_port
        self._kafka_port = kafka_port

    async def channel(self) -> grpc.aio.Channel:
        channel = grpc.aio.insecure_channel(f"127.0.0.1:{self._grpc_port}", _OPTIONS)
        return await self.enter_async_context(channel)

    async def create(self, name: str, *, count: int, size_bytes: int) -> None:
        """Create a topic with so many batches of one record."""
        channel = await self.channel()
        topic = topics_pb2.NewTopic(
            name=name, partitions=1, configs={"max.message.bytes": str(100 << 20)}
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
