"""A broker that does only what no broker can leave out: what this machine allows at best.

It receives a batch into a buffer that it uses again, passes it on to its followers by plain TCP,
writes it to a file, syncs, and answers when the followers have done the same. It reads with
``sendfile``. It checks nothing, has one topic, one leader and one producer, and forgets everything
when it ends. Its time goes to the kernel, so being written in Python costs it little.

    python -m benchmarks.bare_broker DIRECTORY PARTITIONS synced|cached PORT [FOLLOWER_PORT ...]
"""

import os
import socket
import sys
import tempfile
import threading
from bisect import bisect_right
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final
from uuid import UUID

from ottla.common.record.batch import BASE_BYTES, STAMPED, read_header
from ottla.common.runtime.files import Buffer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.codec import read_request
from ottla.common.wire.frames import read_request_header, write_response_frame
from ottla.common.wire.messages import api_versions, fetch, list_offsets, metadata, produce
from ottla.common.wire.writer import BY_REFERENCE_BYTES_MIN
from ottla.model.limits import FOLLOWER_CACHED_BYTES

HOST: Final = "127.0.0.1"

_FRAME_BYTES_MAX: Final = 8 << 20
_SMALL_BYTES: Final = 64 << 10
"""A smaller request is synced at once; larger ones on a thread, several together."""
_LATEST: Final = -1
_VERSIONS: Final = {
    ApiKey.PRODUCE: (3, 10),
    ApiKey.FETCH: (4, 12),
    ApiKey.LIST_OFFSETS: (1, 7),
    ApiKey.METADATA: (0, 12),
    ApiKey.API_VERSIONS: (0, 3),
}
_IN_FILE: Final = memoryview(bytes(_FRAME_BYTES_MAX))
"""Stands in a response for records that are sent from their file."""


class Log:
    """One partition: a file without a name, and where its batches begin."""

    def __init__(self, directory: str) -> None:
        self.file = tempfile.TemporaryFile(dir=directory, buffering=0)  # noqa: SIM115 -- for good
        self.offsets, self.positions = [0], [0]
        self.committed = 0
        """Batches."""
        self.dropped_to = 0

    def append(self, batch: memoryview) -> None:
        """Give it its offsets, and write it."""
        STAMPED.pack_into(batch, 0, self.offsets[-1], len(batch) - BASE_BYTES, 0)
        self.positions.append(self.positions[-1] + self.file.write(batch))
        self.offsets.append(read_header(batch).next_offset)

    def drop_cached(self) -> None:
        """As the followers of Ottla do."""
        end = self.positions[-1] - FOLLOWER_CACHED_BYTES
        if end > self.dropped_to + FOLLOWER_CACHED_BYTES // 2:
            os.posix_fadvise(self.file.fileno(), 0, end, os.POSIX_FADV_DONTNEED)
            self.dropped_to = end

    def find(self, offset: int, max_bytes: int) -> tuple[int, int]:
        """Return position and size of committed batches from ``offset`` on."""
        first = bisect_right(self.offsets, offset) - 1
        start = self.positions[first]
        fitting = max(first + 1, bisect_right(self.positions, start + max_bytes) - 1)
        return start, self.positions[min(fitting, self.committed)] - start


class BareBroker:
    """A leader or a follower: a follower is sent the very requests of the producer."""

    def __init__(self, logs: Sequence[Log], ports: Sequence[int], *, syncs: bool) -> None:
        """Listen at the first of ``ports``; followers do at the others."""
        self._logs = logs
        self._port, *self._follower_ports = ports
        self._syncs = syncs
        self._followers: list[socket.socket] = []
        self._is_leader = False
        self._appended: deque[tuple[Log, int, socket.socket, list[Buffer]]] = deque()
        self._has_appended = threading.Event()
        self._committing = threading.Lock()
        self._committed = threading.Condition()
        self._answers = memoryview(bytearray(_SMALL_BYTES))

    def serve(self) -> None:
        """Give each connection a thread, until the process ends."""
        threading.Thread(target=self._keep_committing).start()
        with socket.create_server((HOST, self._port)) as server:
            while True:
                threading.Thread(target=self._talk, args=(_at_once(server.accept()[0]),)).start()

    def _talk(self, client: socket.socket) -> None:
        buffer = memoryview(bytearray(_FRAME_BYTES_MAX))
        with client, suppress(ConnectionError):
            while frame := _receive(client, buffer):
                header, position = read_request_header(frame[4:])
                key, version = header.api_key, header.api_version
                request = read_request(key, version, frame[4:], position)
                start = (key, version, header.correlation_id)
                if key == ApiKey.PRODUCE:
                    self._produce(client, start, request, frame)
                elif key == ApiKey.FETCH:
                    self._fetch(client, start, request)
                else:
                    client.sendmsg(write_response_frame(*start, self._describe(key, request)))

    # --- Records in ---

    def _produce(
        self,
        client: socket.socket,
        start: tuple[int, int, int],
        request: produce.ProduceRequest,
        frame: memoryview,
    ) -> None:
        self._followers = self._followers or [
            _at_once(socket.create_connection((HOST, port))) for port in self._follower_ports
        ]
        for follower in self._followers:
            follower.sendall(frame)
        (topic,) = request.topic_data
        (data,) = topic.partition_data
        log = self._logs[data.index]
        log.append(data.records)
        answer = produce.TopicProduceResponse(
            name=topic.name,
            partition_responses=[produce.PartitionProduceResponse(index=data.index)],
        )
        response = write_response_frame(*start, produce.ProduceResponse(responses=[answer]))
        self._appended.append((log, len(log.offsets) - 1, client, response))
        if len(frame) < _SMALL_BYTES:
            self._commit()
        else:
            self._has_appended.set()

    def _keep_committing(self) -> None:
        while self._has_appended.wait():
            self._has_appended.clear()
            self._commit()

    def _commit(self) -> None:
        with self._committing:
            appended = [self._appended.popleft() for _ in range(len(self._appended))]
            for log in {each[0] for each in appended}:
                if self._syncs:
                    os.fdatasync(log.file.fileno())
                if not self._is_leader:
                    log.drop_cached()
            for log, batches, client, response in appended:
                for follower in self._followers:
                    _receive(follower, self._answers)
                log.committed = batches
                client.sendmsg(response)
        with self._committed:
            self._committed.notify_all()

    # --- Records out ---

    def _fetch(
        self, client: socket.socket, start: tuple[int, int, int], request: fetch.FetchRequest
    ) -> None:
        (topic,) = request.topics
        wanted = [(self._logs[each.partition], each) for each in topic.partitions]
        with self._committed:
            self._committed.wait_for(
                lambda: any(log.offsets[log.committed] > each.fetch_offset for log, each in wanted),
                request.max_wait_ms / 1000,
            )
        answer = fetch.FetchableTopicResponse(topic=topic.topic)
        in_files = deque()
        for log, each in wanted:
            position, size = log.find(each.fetch_offset, each.partition_max_bytes)
            if size < BY_REFERENCE_BYTES_MIN:
                records = os.pread(log.file.fileno(), size, position)
            else:
                records = _IN_FILE[:size]
                in_files.append((log.file.fileno(), position, size))
            end = log.offsets[log.committed]
            answer.partitions.append(
                fetch.PartitionData(
                    partition_index=each.partition,
                    high_watermark=end,
                    last_stable_offset=end,
                    log_start_offset=0,
                    records=records,
                )
            )
        for part in write_response_frame(*start, fetch.FetchResponse(responses=[answer])):
            if isinstance(part, memoryview) and part.obj is _IN_FILE.obj:
                os.sendfile(client.fileno(), *in_files.popleft())
            else:
                client.sendall(part)

    # --- What clients ask first ---

    def _describe(self, key: int, request: Any) -> Any:  # noqa: ANN401 -- any message
        self._is_leader = True
        if key == ApiKey.METADATA:
            return self._metadata(request)
        if key == ApiKey.LIST_OFFSETS:
            return self._list_offsets(request)
        return api_versions.ApiVersionsResponse(
            api_keys=[
                api_versions.ApiVersion(api_key=served, min_version=first, max_version=last)
                for served, (first, last) in _VERSIONS.items()
            ]
        )

    def _list_offsets(
        self, request: list_offsets.ListOffsetsRequest
    ) -> list_offsets.ListOffsetsResponse:
        (topic,) = request.topics
        answer = list_offsets.ListOffsetsTopicResponse(name=topic.name)
        for each in topic.partitions:
            log = self._logs[each.partition_index]
            offset = log.offsets[log.committed] if each.timestamp == _LATEST else 0
            answer.partitions.append(
                list_offsets.ListOffsetsPartitionResponse(
                    partition_index=each.partition_index, offset=offset, leader_epoch=0
                )
            )
        return list_offsets.ListOffsetsResponse(topics=[answer])

    def _metadata(self, request: metadata.MetadataRequest) -> metadata.MetadataResponse:
        partitions = [
            metadata.MetadataResponsePartition(
                partition_index=number, leader_epoch=0, replica_nodes=[0], isr_nodes=[0]
            )
            for number in range(len(self._logs))
        ]
        return metadata.MetadataResponse(
            brokers=[metadata.MetadataResponseBroker(node_id=0, host=HOST, port=self._port)],
            cluster_id="bare",
            topics=[
                metadata.MetadataResponseTopic(
                    name=topic.name, topic_id=UUID(int=1), partitions=partitions
                )
                for topic in request.topics or ()
            ],
        )


def _at_once(connection: socket.socket) -> socket.socket:
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _receive(connection: socket.socket, buffer: memoryview) -> memoryview | None:
    """Return the next frame with its size; ``None`` at the end of the connection."""
    if connection.recv_into(buffer, 4, socket.MSG_WAITALL) < 4:
        return None
    size = int.from_bytes(buffer[:4])
    if connection.recv_into(buffer[4:], size, socket.MSG_WAITALL) < size:
        return None
    return buffer[: 4 + size]


def main(directory: str, partitions: str, mode: str, *ports: str) -> None:
    """See the module."""
    logs = [Log(directory) for _ in range(int(partitions))]
    BareBroker(logs, [int(port) for port in ports], syncs=mode == "synced").serve()


if __name__ == "__main__":
    main(*sys.argv[1:])
