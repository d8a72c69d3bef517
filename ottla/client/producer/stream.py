"""One ProduceStream to one broker: sends requests and reads responses until it breaks.

The broker appends and responds in the order sent, so a response always belongs to the oldest
pending request. A stream ends at its first stream-level error; pending requests then have an
unknown outcome, and the sender opens another stream. A partition whose leader has changed can be
withdrawn earlier, and this broker's later responses for it are ignored.

Nothing is written before the broker has responded to a small call. So batches for a broker that is
down, or behind a proxy without a route, count as never sent, so a caller can safely repeat them.

The stream works in *rounds*. A request is put together from what is ready at the moment when it can
be written, and an idle stream writes at once. While a request is unanswered, batches that are not
full keep filling, and go together when the response arrives, or after ``ROUND_WAIT_MAX_MS``: a
message costs client and broker far more than a record. Urgent batches (full, retried or flushed)
do not wait, so bulk data is pipelined. The streams of a producer align their rounds
(:mod:`ottla.client.producer.shared_round`).
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from ottla.client import rpc, slow_links
from ottla.client.connections import BrokerConnection
from ottla.client.errors import BrokerUnavailableError
from ottla.client.producer.delivery import Appended, ProducerBatch
from ottla.client.producer.partition_queue import PartitionQueue
from ottla.client.producer.shared_round import SharedRound
from ottla.client.settings import ProducerSettings
from ottla.client.tasks import StreamTasks
from ottla.model.errors import OttlaError, RefusedBatchError, RequestTimedOutError
from ottla.model.limits import ANNOUNCED_REQUEST_BYTES_MIN, KIB, PARTITIONS_PER_REQUEST_MAX
from ottla.v1 import cluster_pb2, log_pb2

if TYPE_CHECKING:
    import grpc

    ProduceCall = grpc.aio.StreamStreamCall[log_pb2.ProduceRequest, log_pb2.ProduceResponse]

BROKER_PATIENCE: Final = 0.8
"""Of the request time-out: what the broker is given to answer, so that its answer, which says more
than silence, still arrives in time."""


SLOW_ANSWER_MS: Final = 500
"""An answer that takes longer may never come: time to ask another broker who leads now. Disks that
take so long to sync are rare, and asking is cheap."""

ROUND_WAIT_MAX_MS: Final = 100
"""How long an unanswered request holds back the next one. Longer than the round trip to a busy
broker, which more requests would only slow down; it bounds the delay that a distant broker, or one
stalled partition, adds to other records."""

_LARGE_REQUEST_BYTES: Final = 64 * KIB
"""A slow link cannot explain the time-out of a smaller request."""

_ENTRY_BYTES: Final = 32
"""Tags and lengths of one partition in a request, at most; its name comes on top."""


@dataclass(slots=True)
class SentRequest:
    """A request that has no answer yet."""

    correlation_id: int
    sent_ms: float
    batches: list[tuple[PartitionQueue, ProducerBatch]]
    taken_back: set[PartitionQueue] = field(default_factory=set)
    """Partitions whose answer does not count."""
    was_awaited: bool = False
    """Whether other streams have waited for it."""
    transfer_ms: float = field(default_factory=slow_links.transfer_ms)
    """The process's time on slow transfers when it was sent."""

    def open_batches(self) -> Iterator[tuple[PartitionQueue, ProducerBatch]]:
        """Return the batches whose answers count."""
        return (pair for pair in self.batches if pair[0] not in self.taken_back)


class ProduceStream:
    """See above. Run :meth:`run` as a task.

    Args:
        connection: to the broker.
        settings: sizes and times.
        lock: guards the queues.
        shared_round: of all streams of the producer.
        answered: called, with the lock held, for each partition answered:
            ``(queue, error or None)``; the queue knows already.
        doubted: called every now and then while an answer is overdue.
        cautious_requests: send so many requests one at a time, with one batch each: the last
            stream was refused as a whole, and this way it becomes clear because of which batch.
    """

    def __init__(
        self,
        connection: BrokerConnection,
        settings: ProducerSettings,
        *,
        lock: AbstractContextManager[object],
        shared_round: SharedRound,
        answered: Callable[[PartitionQueue, OttlaError | None], None],
        doubted: Callable[[], None],
        cautious_requests: int,
    ) -> None:
        self.offered: deque[PartitionQueue] = deque()
        """Queues with something to send."""
        self.unanswered: deque[SentRequest] = deque()
        self.answered_count = 0
        self.was_connected = False
        self.cautious_requests = cautious_requests
        self.address = connection.address
        self._connection = connection
        self._settings = settings
        self._lock = lock
        self._shared_round = shared_round
        self._answered = answered
        self._doubted = doubted
        self._loop = asyncio.get_running_loop()
        self._idle_writer: asyncio.Future[None] | None = None
        self._round_timer: asyncio.TimerHandle | None = None
        self._is_hurried = False
        self._round_trip_ms = 0.0
        self._acks = settings.required_acks
        self._patience_ms = max(1, int(settings.request_timeout_ms * BROKER_PATIENCE))
        self._correlation_id = 0
        self._tasks = StreamTasks(connection.address)

    def offer(self, queue: PartitionQueue) -> None:
        """Send what the queue has with the next request."""
        assert not queue.is_offered
        queue.is_offered = True
        self.offered.append(queue)
        self._is_hurried |= queue.is_urgent()
        self.wake_writer()

    def hurry(self) -> None:
        """Write the next request without waiting for a response: an offered queue is urgent."""
        self._is_hurried = True
        self.wake_writer()

    def withdraw(self, queue: PartitionQueue) -> None:
        """Send nothing more of a queue; what is in flight stays."""
        if queue in self.offered:
            self.offered.remove(queue)
            queue.is_offered = False

    def take_back(self, queue: PartitionQueue) -> list[ProducerBatch]:
        """Return the batches of a queue that are in flight; their answers count no more."""
        taken = []
        for sent in self.unanswered:
            taken += [batch for other, batch in sent.open_batches() if other is queue]
            sent.taken_back.add(queue)
        return taken

    def queues(self) -> set[PartitionQueue]:
        """Return those that are offered, or have something in flight."""
        queues = set(self.offered)
        for sent in self.unanswered:
            queues.update(queue for queue, _ in sent.open_batches())
        return queues

    async def run(self) -> OttlaError:
        """Send and receive until the stream breaks; return why it did."""
        call = self._connection.log.ProduceStream(request_iterator=None)

        async def write_requests() -> None:
            if await self._is_served():
                self.was_connected = True
                with suppress(*rpc.call_errors(), asyncio.InvalidStateError):  # see the reader
                    await self._write(call)

        try:
            return await self._tasks.run(call, self._receive, (write_requests, self._watch))
        finally:
            if self._round_timer is not None:
                self._round_timer.cancel()

    # --- Out ------------------------------------------------------------------------

    async def _is_served(self) -> bool:
        """Return whether a broker of the cluster responds; otherwise end the stream."""
        try:
            await rpc.call(
                self._connection.cluster.DescribeCluster,
                cluster_pb2.DescribeClusterRequest(only_cluster_id=True),
                address=self.address,
                timeout_ms=self._settings.request_timeout_ms,
            )
        except OttlaError as error:
            self._tasks.end(error)
            return False
        return True

    async def _write(self, call: ProduceCall) -> None:
        while True:
            request = self._next_request() if self.offered else None
            if request is None:
                self._idle_writer = self._loop.create_future()
                await self._idle_writer
                continue
            size_bytes = request.ByteSize()
            if size_bytes >= ANNOUNCED_REQUEST_BYTES_MIN:
                await call.write(log_pb2.ProduceRequest(next_request_bytes=size_bytes))
            await call.write(request)

    def wake_writer(self) -> None:
        """Resume the writer if it is idle and a request may be written."""
        writer = self._idle_writer
        if writer is not None and not writer.done() and self._may_write():
            self._idle_writer = None
            writer.set_result(None)

    def _may_write(self) -> bool:
        """Whether a request may be written now; sets a timer if only time is missing for that."""
        is_held = self._round_trip_ms > self._shared_round.holds_above_ms
        if not self.offered or (is_held and not self._is_hurried):
            return False
        if not self.unanswered:
            return True
        if self.cautious_requests:
            return False
        if self._is_hurried:
            return True
        # A timer of an earlier round is kept: it expires too early, and is then set again.
        if self._round_timer is None:
            left_ms = self.unanswered[-1].sent_ms + ROUND_WAIT_MAX_MS - self._loop.time() * 1000
            if left_ms <= 0:
                return True
            self._round_timer = self._loop.call_later(left_ms / 1000, self._round_timer_expired)
        return False

    def _round_timer_expired(self) -> None:
        self._round_timer = None
        self.wake_writer()

    def _next_request(self) -> log_pb2.ProduceRequest | None:
        if not self._may_write():
            return None
        with self._lock:
            batches = self._collect()
        if not batches:
            return None
        self._correlation_id += 1
        request = log_pb2.ProduceRequest(
            acks=self._acks,
            skip_acks=not self._acks,
            timeout_ms=self._patience_ms,
            correlation_id=self._correlation_id,
            transactional_id=self._settings.transactional_id,
        )
        add = request.partitions.add
        for queue, batch in batches:
            topic, partition = queue.topic_partition
            add(topic=topic, partition=partition, batches=batch.seal())
        self.unanswered.append(SentRequest(self._correlation_id, self._loop.time() * 1000, batches))
        return request

    def _collect(self) -> list[tuple[PartitionQueue, ProducerBatch]]:
        """Take one batch from each queue, in turn, until the request is full."""
        batches: list[tuple[PartitionQueue, ProducerBatch]] = []
        room_bytes = self._settings.request_fill_bytes
        batches_max = 1 if self.cautious_requests else PARTITIONS_PER_REQUEST_MAX
        while self.offered and len(batches) < batches_max:
            if batches and room_bytes < max(self._settings.batch_size, self.offered[0].next_bytes):
                break
            queue = self.offered.popleft()
            queue.is_offered = False
            queue.move_to(self)
            batch = queue.next_to_send()
            if batch is not None:
                batches.append((queue, batch))
                room_bytes -= batch.size_bytes + _ENTRY_BYTES + len(queue.topic_partition.topic)
        # What did not fit follows at once.
        self._is_hurried = bool(self.offered)
        # A request names a partition once.
        for queue, _ in batches:
            if queue.can_send():
                self.offer(queue)
        return batches

    # --- In -------------------------------------------------------------------------

    def _receive(self, response: log_pb2.ProduceResponse) -> None:
        correlation_id, results = response.correlation_id, response.partitions[:]
        if not self.unanswered or not _answers(correlation_id, results, self.unanswered[0]):
            self._tasks.end(self._unavailable("responded out of order"))
            return
        sent = self.unanswered[0]
        self.answered_count += 1
        has_waiters = any(batch.waiters for _, batch in sent.batches)
        with self._lock:
            for (queue, batch), result in zip(sent.batches, results, strict=True):
                if queue in sent.taken_back:
                    continue
                if result.HasField("error") and result.error.code:
                    error = rpc.error_from_message(result.error)
                    if isinstance(error, RefusedBatchError):
                        error.records = {each.index: each.reason for each in result.refused_records}
                    will_repeat = queue.refused(batch, error)
                    self._answered(queue, error if will_repeat else None)
                else:
                    queue.acknowledged(
                        batch, Appended(result.base_offset, result.log_append_time_ms)
                    )
                    self._answered(queue, None)
        if self.cautious_requests:
            self.cautious_requests -= 1
        # Last, so that the tasks that waited for these records run before the writer does: what
        # they send next is part of the next request.
        self.unanswered.popleft()
        self._round_trip_ms = self._loop.time() * 1000 - sent.sent_ms
        took_ms = min(self._round_trip_ms, ROUND_WAIT_MAX_MS)
        self._shared_round.responded(sent, wait_max_ms=took_ms if has_waiters else 0)
        self.wake_writer()

    # --- Time -----------------------------------------------------------------------

    async def _watch(self) -> None:
        """End the stream if the oldest request waits for longer than the request time-out.

        The time of slow transfers does not count. grpcio does not report it, so after a large
        request the next stream uses a connection that does.
        """
        timeout_ms = self._settings.request_timeout_ms
        while True:
            now_ms = self._loop.time() * 1000
            oldest_ms = now_ms
            if self.unanswered:
                oldest = self.unanswered[0]
                oldest_ms = oldest.sent_ms + slow_links.transfer_ms() - oldest.transfer_ms
            if oldest_ms + timeout_ms <= now_ms:
                if sum(batch.size_bytes for _, batch in oldest.batches) > _LARGE_REQUEST_BYTES:
                    slow_links.suspect(self.address)
                self._tasks.end(
                    RequestTimedOutError(
                        f"{self._connection.address} did not respond within {timeout_ms / 1000:g} s"
                    )
                )
                return
            pause_ms = oldest_ms + SLOW_ANSWER_MS - now_ms
            if pause_ms <= 0:
                self._doubted()
                pause_ms = SLOW_ANSWER_MS
            await asyncio.sleep(min(pause_ms, oldest_ms + timeout_ms - now_ms) / 1000)

    def _unavailable(self, what: str) -> BrokerUnavailableError:
        return BrokerUnavailableError(f"the broker at {self._connection.address} {what}")


def _answers(
    correlation_id: int, results: list[log_pb2.PartitionAppended], sent: SentRequest
) -> bool:
    """Whether a response belongs to a request: the same number, the same partitions in order."""
    if correlation_id != sent.correlation_id or len(results) != len(sent.batches):
        return False
    for result, (queue, _) in zip(results, sent.batches, strict=True):
        if (result.topic, result.partition) != queue.topic_partition:
            return False
    return True
