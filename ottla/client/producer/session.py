"""The state of a running producer, and its waits for memory and metadata.

Shared by the asyncio producer and the blocking one. Everything here but ``accumulator.append``
belongs to the event loop.

A missing topic is created only while a caller or a record waits for it. A topic that got no record
for ``metadata_max_age_ms`` is unloaded, and the next ``send`` asks for its partitions again.
"""

import asyncio
from collections import Counter, deque
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from ottla.client.clock import monotonic_ms
from ottla.client.conforming import Conformer
from ottla.client.connections import Connections
from ottla.client.contracts import ContractCalls, KnownContract
from ottla.client.coordinators import GroupCoordinator, TransactionCoordinator
from ottla.client.errors import BufferFullError, ClientClosedError, RecordsFailedError
from ottla.client.metadata import MetadataCache
from ottla.client.producer.accumulator import Accumulator, TopicQueues, cannot_be_committed
from ottla.client.producer.delivery import RecordHandle
from ottla.client.producer.ledger import Ledger
from ottla.client.producer.sender import Sender
from ottla.client.producer.transactions import TransactionManager
from ottla.client.routing import call_any_broker
from ottla.client.settings import ProducerSettings
from ottla.common.record.builder import Headers, size_upper_bound
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import ProducerEpoch, ProducerId
from ottla.model.topic_names import check_topic_name
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import cluster_pb2, log_pb2

UNLOADED_PARTITIONS_MAX: Final = 10_000
"""How many partitions of idle or deleted topics keep their sequence numbers, in about 20 MB."""

RELOAD_TIMEOUT_MS: Final = 3_000
"""How long a record waits for the metadata of an unloaded topic. After that, it is buffered by the
last known partitions, so that an outage blocks ``send`` no more than for a topic in use."""


@dataclass(frozen=True, slots=True)
class _Waiter:
    """A caller that waits for memory."""

    needed_bytes: int
    woken: asyncio.Future[None]


class ProducerSession[Handle: RecordHandle]:
    """Connected, and able to send. Made by :meth:`start`."""

    def __init__(
        self, settings: ProducerSettings, handle_type: type[Handle], ledger: Ledger
    ) -> None:
        self._settings = settings
        self.connections = Connections(settings, has_small_responses=True)
        self.metadata = MetadataCache(
            self.connections,
            settings,
            on_update=self._metadata_updated,
            awaited=self._topics_to_create,
        )
        self._loading: Counter[str] = Counter()
        """The calls of :meth:`load_topic` in progress."""
        self._space_waiters: deque[_Waiter] = deque()
        self._flush_waiters: deque[tuple[int, asyncio.Future[None]]] = deque()
        self.accumulator = Accumulator(
            settings, wake=self._wake, settled=self._settled, handle_type=handle_type, ledger=ledger
        )
        calls = ContractCalls(self.connections, self.metadata, settings)
        self.conformer: Final = Conformer(settings, calls)
        self._deciding: set[KnownContract] = set()
        self._sender = Sender(self.accumulator, self.connections, self.metadata, settings)
        self.transactions = (
            None
            if settings.transactional_id is None
            else self._transaction_manager(settings.transactional_id)
        )

    @classmethod
    async def start(
        cls, settings: ProducerSettings, handle_type: type[Handle], ledger: Ledger
    ) -> ProducerSession[Handle]:
        """Connect, and get a producer id; raises as :meth:`ottla.client.Producer.start`."""
        session = cls(settings, handle_type, ledger)
        try:
            await session.metadata.connect()
            if session.transactions is not None:
                await session.transactions.start()
            elif settings.is_idempotent:
                session.accumulator.identity = await session._init_producer_id()
        except BaseException:
            await session.connections.close()
            raise
        session._sender.tasks.spawn(session.metadata.run(), name="ottla-producer-metadata")
        session._sender.tasks.spawn(session._unload_idle_topics(), name="ottla-producer-topics")
        return session

    @property
    def failure(self) -> OttlaError | None:
        """Why nothing can be sent any more; ``None`` as long as something can."""
        return self._sender.failure

    async def stop(self) -> None:
        """Settle everything, then disconnect. A transaction that is open is aborted."""
        try:
            if self.transactions is not None:
                await self.transactions.stop()
            await self.flush()
        finally:
            self._sender.fail(
                ClientClosedError("the producer was stopped before this record was sent")
            )
            await self._sender.stop()
            await self.connections.close()

    def transaction_manager(self) -> TransactionManager:
        """Return what begins and ends transactions.

        Raises :exc:`InvalidRequestError` without a ``transactional_id``.
        """
        if self.transactions is None:
            raise InvalidRequestError(
                "this producer is not transactional; give it a transactional_id"
            )
        return self.transactions

    async def load_topic(self, name: str) -> TopicQueues:
        """Return the queues of a topic once its partitions are known."""
        check_topic_name(name)
        if (known := self.accumulator.last_known(name)) is None:
            return await self._load(name, timeout_ms=self._settings.max_block_ms)
        with suppress(TimeoutError):
            async with asyncio.timeout(min(RELOAD_TIMEOUT_MS, self._settings.max_block_ms) / 1000):
                return await self._load(name, timeout_ms=2 * RELOAD_TIMEOUT_MS)
        return known

    async def _load(self, name: str, *, timeout_ms: int) -> TopicQueues:
        self._loading[name] += 1
        try:
            leaders = await self.metadata.topic(name, timeout_ms=timeout_ms)
        finally:
            self._loading[name] -= 1
            if not self._loading[name]:
                del self._loading[name]
        available = self.metadata.snapshot.available_partitions(name)
        with self.accumulator.lock:
            queues = self.accumulator.update_topic(
                name,
                partition_count=len(leaders.partitions),
                available=available,
                max_message_bytes=leaders.max_message_bytes,
                has_plain_keys=leaders.has_plain_keys,
            )
        queues.contract.announce(leaders)
        return queues

    def decide_soon(self, known: KnownContract, key: bytes, partition: int | None) -> None:
        """Have a key decide what is open in its topic's contract, without waiting for that."""

        async def decide() -> None:
            with suppress(OttlaError):  # The next key tries again.
                await self.conformer.decide(known, key, partition)
            self._deciding.discard(known)

        if known not in self._deciding and self.conformer.would_decide(known, partition):
            self._deciding.add(known)
            self._sender.tasks.spawn(decide(), name="ottla-producer-contract")

    async def _unload_idle_topics(self) -> None:
        accumulator = self.accumulator
        while True:
            await asyncio.sleep(self._settings.metadata_max_age_ms / 1000)
            with accumulator.lock:
                self.metadata.forget(accumulator.unload(accumulator.idle_topics()))
                unloaded_count = accumulator.unloaded_partition_count()
            if unloaded_count > UNLOADED_PARTITIONS_MAX:
                with suppress(OttlaError):  # the next period retries
                    await self._free_unloaded_topics()

    async def _free_unloaded_topics(self) -> None:
        identity = self.accumulator.identity
        if self.transactions is not None:
            if not self.transactions.is_idle:  # otherwise the next batch has a new epoch
                return
        elif self._settings.is_idempotent:
            identity = await self._init_producer_id()
        with self.accumulator.lock:
            self.accumulator.free_unloaded(identity)

    async def _refresh_size_limit(self, topic: TopicQueues) -> None:
        """Ask a broker for a topic's limit, which may just have been raised."""
        with suppress(OttlaError, TimeoutError):  # then the cached limit applies
            async with asyncio.timeout(self._settings.max_block_ms / 1000):
                response = await call_any_broker(
                    self.connections,
                    self.metadata,
                    self._settings,
                    lambda broker: broker.cluster.GetMetadata,
                    cluster_pb2.GetMetadataRequest(topics=[topic.topic]),
                )
            for each in response.topics:
                topic.max_message_bytes = max(topic.max_message_bytes, each.max_message_bytes)

    async def append_when_there_is_space(
        self,
        topic: TopicQueues,
        key: bytes | None,
        value: bytes | None,
        *,
        headers: Headers,
        partition: int | None,
        timestamp_ms: int,
    ) -> Handle:
        """Append as soon as there is memory, within ``max_block_ms``, by the current size limit."""
        deadline_ms = monotonic_ms() + self._settings.max_block_ms
        needed_bytes = size_upper_bound(key, value, headers)
        may_fit = needed_bytes <= min(self._settings.record_bytes_max, self._settings.buffer_memory)
        if self._settings.max_request_size is None and 0 < topic.max_message_bytes < needed_bytes:
            await self._refresh_size_limit(topic)
        while True:
            if may_fit:  # otherwise the append raises at once
                await self.wait_for_space(needed_bytes, timeout_ms=deadline_ms - monotonic_ms())
            try:
                with self.accumulator.lock:
                    return self.accumulator.append(
                        topic,
                        key,
                        value,
                        headers=headers,
                        partition=partition,
                        timestamp_ms=timestamp_ms,
                    )
            except BufferFullError:
                # Another caller was faster.
                if monotonic_ms() >= deadline_ms:
                    raise

    async def wait_for_space(
        self, needed_bytes: int = 0, *, timeout_ms: float | None = None
    ) -> None:
        """Let the event loop run, then wait until a batch fits the buffer.

        Raises :exc:`BufferFullError` after ``timeout_ms`` (``None``: ``max_block_ms``), and what
        ended the producer if it has ended.
        """
        # The sender must get a turn even if there is plenty of space: this is where hot loops
        # come to rest.
        await asyncio.sleep(0)
        if timeout_ms is None:
            timeout_ms = self._settings.max_block_ms
        needed_bytes = max(needed_bytes, self._settings.batch_size)
        if self.failure is None and self.accumulator.available_bytes < needed_bytes:
            waiter = _Waiter(needed_bytes, asyncio.get_running_loop().create_future())
            self._space_waiters.append(waiter)
            try:
                async with asyncio.timeout(timeout_ms / 1000):
                    await waiter.woken
            except BaseException as error:
                # The space that was meant for us is the next one's.
                waiter.woken.cancel()
                self._wake_space_waiters()
                if not isinstance(error, TimeoutError):
                    raise
                raise BufferFullError(
                    f"the buffer is full: all {self._settings.buffer_memory} bytes of "
                    "buffer_memory were still unacknowledged after max_block_ms "
                    f"({self._settings.max_block_ms}); send less at a time, raise buffer_memory, "
                    "or check the brokers"
                ) from None
        if self.failure is not None:
            raise self.failure.with_traceback(None)

    def send_soon(self, handle: RecordHandle) -> None:
        """Do not let the batch of a record linger."""
        self._sender.send_soon(handle.batch)

    async def flush(self) -> None:
        """Wait until everything appended so far is settled."""
        accumulator = self.accumulator
        with accumulator.lock:
            last_serial = accumulator.last_serial
            accumulator.make_everything_due()
            oldest = accumulator.oldest_unsettled()
            if oldest is None or oldest > last_serial:
                return
            settled = asyncio.get_running_loop().create_future()
            self._flush_waiters.append((last_serial, settled))
        self._sender.wake()
        await settled

    async def flush_and_yield(self) -> None:
        """Flush, and let the callbacks and tasks that wait for failed records check them."""
        await self.flush()
        if self.accumulator.ledger.has_failures:
            await asyncio.sleep(0)

    def raise_failures(self, *, since: RecordsFailedError | None) -> None:
        """Raise for a ``flush`` what no handle has reported; see :meth:`Ledger.report`."""
        if (error := self.accumulator.ledger.report(since=since)) is None:
            return
        if (cause := self.accumulator.transaction_error) is not None:
            raise cannot_be_committed(cause)
        raise error.with_traceback(None)

    # --- Called from below ----------------------------------------------------------------

    def _wake(self) -> None:
        self._sender.wake()

    def _topics_to_create(self) -> set[str]:
        if not self._settings.allow_auto_create_topics:
            return set()
        return self._sender.awaited_topics().union(self._loading)

    def _metadata_updated(self) -> None:
        self._sender.metadata_updated()

    def _settled(self) -> None:
        """A batch was settled: its memory is free, and a caller may have waited for it."""
        if self._space_waiters:
            self._wake_space_waiters()
        if self._flush_waiters:
            oldest = self.accumulator.oldest_unsettled()
            while self._flush_waiters and (oldest is None or oldest > self._flush_waiters[0][0]):
                _, settled = self._flush_waiters.popleft()
                if not settled.done():
                    settled.set_result(None)

    def _wake_space_waiters(self) -> None:
        """Wake those in front for whom there is space, first come, first served."""
        space_bytes = self.accumulator.available_bytes
        while self._space_waiters:
            waiter = self._space_waiters[0]
            if not waiter.woken.done():
                if waiter.needed_bytes > space_bytes and self.failure is None:
                    return
                space_bytes -= waiter.needed_bytes
                waiter.woken.set_result(None)
            self._space_waiters.popleft()

    async def _init_producer_id(self) -> ProducerIdentity:
        answer = await call_any_broker(
            self.connections,
            self.metadata,
            self._settings,
            lambda broker: broker.log.InitProducerId,
            log_pb2.InitProducerIdRequest(),
        )
        return ProducerIdentity(
            ProducerId(answer.producer_id), ProducerEpoch(answer.producer_epoch)
        )

    def _transaction_manager(self, transactional_id: str) -> TransactionManager:
        place = (self.connections, self.metadata, self._settings)
        return TransactionManager(
            TransactionCoordinator(transactional_id, *place),
            group_coordinator=lambda group_id: GroupCoordinator(group_id, *place),
            accumulator=self.accumulator,
            settings=self._settings,
            sender=self._sender,
            flush=self.flush,
        )
