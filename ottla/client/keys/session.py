"""The connections of a ``Keys`` client: sends each request to its first key's leader, and retries.

Any broker forwards, so outdated metadata only costs time, and a retry goes to the next broker. A
stream ends when its broker is fenced, so that no call waits for a broker that hangs.

The transport is :mod:`ottla.client.sockets`. Most calls have a small message of their own, which
grpcio would pass through two threads.
"""

import asyncio
import uuid
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

from ottla.client import rpc, slow_links
from ottla.client.addresses import Address
from ottla.client.backoff import Retries
from ottla.client.broken_paths import with_remedy
from ottla.client.cluster_metadata import TopicLeaders
from ottla.client.conforming import Conformer
from ottla.client.connections import Connections
from ottla.client.contracts import ContractCalls, KnownContract
from ottla.client.errors import BrokerUnavailableError, ClientClosedError
from ottla.client.keys.settings import KeysSettings
from ottla.client.keys.stream import MESSAGE_BYTES_MAX, KeyStream
from ottla.client.metadata import MetadataCache
from ottla.client.tasks import ClientTasks
from ottla.common.grpc.keys import offset_in
from ottla.common.record.key_hash import partition_for_key
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import (
    OttlaError,
    OutcomeUnknownError,
    RequestTimedOutError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import TopicPartition
from ottla.model.keys import AppendAttempts, PublisherNames, conflict
from ottla.v1 import keys_pb2 as pb

type Request = (
    pb.ReadKeysRequest
    | pb.WaitForKeysRequest
    | pb.ReadHistoryRequest
    | pb.ListKeysRequest
    | pb.AppendIfRequest
)

ATTEMPT_MAX_MS: Final = 5_000
"""How long one broker may retry. It may be cut off from a leader that the next one can reach."""

LAST_WORD_MS: Final = 1_000
"""A broker's response is awaited this long after the timeout, because it names the cause."""

WAIT_MAX_MS: Final = 60_000
"""A longer wait for a change is made of several requests."""

_METHODS: Final = {
    pb.ReadKeysRequest: ("read", "ReadKeys"),
    pb.WaitForKeysRequest: ("wait", "WaitForKeys"),
    pb.ReadHistoryRequest: ("history", "ReadHistory"),
    pb.AppendIfRequest: ("append", "AppendIf"),
}
"""A request's field in a stream's messages, and its unary method."""


class KeysSession:
    """Belongs to the running event loop, and connects at its first use."""

    def __init__(
        self,
        topic: str,
        settings: KeysSettings,
        connections: Connections | None = None,
        publisher: str | None = None,
        contract: KnownContract | None = None,
    ) -> None:
        """The session keeps ``contract`` current."""
        self._contract = contract or KnownContract(topic)
        self._topic = topic
        self._settings = settings
        self._connections = connections or Connections(settings, uses_sockets=True)
        self._metadata = MetadataCache(self._connections, settings, on_update=self._updated)
        self._names = PublisherNames(publisher or uuid.uuid4().hex)
        self._tasks = ClientTasks("client of keys", self._fail)
        self._streams: dict[Address, KeyStream] = {}
        self._serving: Sequence[Address] = ()
        self._connecting: asyncio.Task[OttlaError | None] | None = None
        self._is_connected = False
        self._failure: OttlaError | None = None

    @cached_property
    def _conformer(self) -> Conformer:
        calls = ContractCalls(self._connections, self._metadata, self._settings)
        return Conformer(self._settings.for_writing(), calls)

    async def encode(self, key: object, value: object) -> tuple[Any, Any]:
        """Return key and value, encoded by the topic's schemas if it has any."""
        self._contract.announce(await self.topic())
        return await self._conformer.encode(self._contract, key, value)

    async def start(self) -> None:
        """Connect, unless that is done. Concurrent calls share one attempt."""
        if not self._is_connected and self._failure is None:
            if self._connecting is None or self._connecting.done():
                self._connecting = self._tasks.spawn(self._connect())
            await asyncio.wait([connecting := self._connecting])
            if error := self._failure or connecting.result():
                raise error
        if self._failure is not None:
            raise self._failure.with_traceback(None)

    async def stop(self) -> None:
        """End all calls, and disconnect."""
        self._fail(ClientClosedError("the client was stopped; create a new one"))
        await self._tasks.stop()
        await self._connections.close()

    async def partition_for(self, key: bytes) -> int:
        """Return the partition of a key."""
        return partition_for_key(key, len((await self.topic()).partitions))

    async def topic(self) -> TopicLeaders:
        """Return the topic's metadata."""
        await self.start()
        return await self._metadata.topic(self._topic, timeout_ms=self._settings.request_timeout_ms)

    async def clock_error_ms(self) -> int:
        """Return how far the local clock is ahead of the brokers'."""
        await self.start()
        return await self._metadata.clock_error_ms()

    async def call(
        self, key: bytes, request: Request, attempts: AppendAttempts | None = None
    ) -> Any:  # noqa: ANN401 -- the request's response
        """Return the response, with retries for ``request_timeout_ms`` after any ``wait_ms``."""
        await self.start()
        timeout_ms, turn = self._settings.request_timeout_ms, 0
        wait = request if isinstance(request, pb.WaitForKeysRequest) else None
        retries = Retries(self._connections, timeout_ms + (wait.wait_ms if wait else 0))
        request.topic = self._topic
        cause: OttlaError | None = None
        while True:
            left_ms = retries.left_ms
            request.timeout_ms = max(1, int(min(left_ms, timeout_ms, ATTEMPT_MAX_MS)))
            if wait is not None:
                wait.wait_ms = max(0, round(left_ms - timeout_ms))
            address = self._broker(key, turn)
            try:
                return await self._attempt(address, request, _patience_ms(request, left_ms, turn))
            except UnknownTopicOrPartitionError:
                raise  # The broker has checked with the controller.
            except OttlaError as error:
                if attempts is not None:
                    attempts.failed(error)
                if not (error.retriable or isinstance(error, OutcomeUnknownError)):
                    raise
                explained = self._metadata.stream_ended(address, error)
                if not isinstance(error, BrokerUnavailableError):
                    cause = error  # A broker's response explains more than a failed connection.
                if not await retries.wait():
                    text = f"no broker served topic {self._topic!r} within {timeout_ms} ms"
                    raise cause or BrokerUnavailableError(
                        with_remedy(f"{text} ({explained})", "check that the brokers are running")
                    ) from None
            turn += 1
            await self.start()

    async def append(
        self, key: bytes, request: pb.AppendIfRequest, conditions: Mapping[bytes, int]
    ) -> pb.AppendIfResponse.Written:
        """Return where the records are; raises as :meth:`ottla.client.Keys.append`."""
        await self.start()
        # The same in every retry, by which a leader recognizes a batch that compaction has emptied.
        timestamp_ms = await self._metadata.brokers_time_ms()
        for record in request.records:
            record.timestamp_ms = timestamp_ms
        attempts = AppendAttempts(conditions)
        request.publisher, request.sequence = self._names.take()
        try:
            response: pb.AppendIfResponse = await self.call(key, request, attempts)
        except OttlaError as error:
            if (outcome := attempts.outcome(error)) is error:
                raise
            raise outcome from error
        finally:
            self._names.release(request.publisher)
        if response.HasField("written"):
            return response.written
        current = response.conflict.current
        rejection = conflict(current.key, offset_in(current), conditions)
        rejection.incarnation = response.conflict.incarnation
        raise attempts.outcome(rejection)

    async def wait(
        self, requests: Sequence[pb.WaitForKeysRequest], timeout_ms: float
    ) -> pb.KeyStates | None:
        """Return the first response that has a change, or ``None`` after the timeout."""
        await self.start()
        end_ms = self._connections.now_ms() + timeout_ms
        tasks = [
            may_go_unretrieved(asyncio.create_task(self._wait(each, end_ms))) for each in requests
        ]
        # A short wait still has to read the keys once.
        limit_ms = max(timeout_ms + LAST_WORD_MS, ATTEMPT_MAX_MS)
        try:
            with suppress(TimeoutError):
                async with slow_links.timeout(limit_ms / 1000):
                    while tasks:
                        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                        tasks.remove(ended := next(each for each in tasks if each.done()))
                        if (changed := ended.result()) is not None:
                            return changed
            return None
        finally:
            for task in tasks:
                task.cancel()

    async def _wait(self, request: pb.WaitForKeysRequest, end_ms: float) -> pb.KeyStates | None:
        while True:
            left_ms = max(0, end_ms - self._connections.now_ms())
            request.wait_ms = round(min(left_ms, WAIT_MAX_MS))
            response: pb.KeyStates = await self.call(request.after[0].key, request)
            if response.states:
                return response
            if left_ms <= WAIT_MAX_MS:
                return None

    async def _connect(self) -> OttlaError | None:
        self._metadata.want([self._topic])
        try:
            await self._metadata.connect()
        except OttlaError as error:
            return error
        self._tasks.spawn(self._metadata.run(), name="ottla-keys-metadata")
        self._is_connected = True
        return None

    def _broker(self, key: bytes, turn: int) -> Address:
        """Return the key's leader for every second attempt, and the other brokers in between."""
        snapshot, address = self._metadata.snapshot, None
        if (topic := snapshot.topics.get(self._topic)) is not None and topic.partitions:
            partition = TopicPartition(self._topic, partition_for_key(key, len(topic.partitions)))
            if (leader := snapshot.leader_of(partition)) is not None:
                address = snapshot.brokers[leader.broker_id]
                if turn % 2 == 0:
                    return address
                turn //= 2
        known = self._serving or self._metadata.addresses()
        others = [each for each in known if each != address] or known
        return others[turn % len(others)]

    async def _attempt(self, address: Address, request: Request, timeout_ms: float) -> object:
        if isinstance(request, pb.ListKeysRequest):  # A page would hold back a stream's calls.
            return await self._unary(address, "ListKeys", request, timeout_ms)
        field, method = _METHODS[type(request)]
        if (size_bytes := request.ByteSize()) > MESSAGE_BYTES_MAX:
            return await self._unary(address, method, request, timeout_ms)
        stream = self._streams.get(address)
        if stream is None or stream.failure is not None:
            stream = self._streams[address] = KeyStream(self._connections.to(address))
            self._tasks.spawn(stream.run(), name="ottla-keys-stream")
        return await stream.call(field, request, size_bytes, timeout_ms)

    async def _unary(
        self, address: Address, method: str, request: Request, timeout_ms: float
    ) -> object:
        invoke = getattr(self._connections.to(address).keys, method)
        try:
            return await rpc.call(invoke, request, address=address, timeout_ms=timeout_ms)
        except BrokerUnavailableError as error:  # It may have been sent.
            raise RequestTimedOutError(str(error)) from None
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
            raise RequestTimedOutError("the client was stopped") from None  # as grpcio reports it

    def _updated(self) -> None:
        self._leave_fenced()
        if (topic := self._metadata.snapshot.topics.get(self._topic)) and topic.error is None:
            self._contract.announce(topic)

    def _leave_fenced(self) -> None:
        before, self._serving = self._serving, list(self._metadata.snapshot.brokers.values())
        for address in before:
            if address not in self._serving and address in self._streams:
                reason = BrokerUnavailableError(f"the broker at {address} is unavailable")
                self._streams.pop(address).end(reason)

    def _fail(self, error: OttlaError) -> None:
        self._failure = self._failure or error
        for stream in self._streams.values():
            stream.end(error)


def _patience_ms(request: Request, left_ms: float, turn: int) -> float:
    """Return how long an attempt awaits its response."""
    if isinstance(request, pb.ListKeysRequest):  # It has no stream that would end with its broker.
        left_ms = min(left_ms, request.timeout_ms * (turn + 1))
    return left_ms + LAST_WORD_MS
