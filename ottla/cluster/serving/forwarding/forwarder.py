"""Sends queued records to the current leaders of their partitions.

A partition has one queue, and one run in flight, which keeps the order through retries. Between
its runs, it waits for the next flight (:mod:`ottla.cluster.serving.forwarding.flights`). Batches
that may use the disk reserve have their own queue, so that they do not wait behind those that a
full disk rejects.

A run, or the pause before a retry, is abandoned when the partition gets a new leader. The abandoned
run names the old leader epoch, so it cannot arrive late at a later leader.
"""

import asyncio
import sys
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from typing import Any, Final, NamedTuple, cast

from msgspec import Struct

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.serving.forwarding.flights import Flights
from ottla.cluster.serving.forwarding.leader import Leader, Run, RunResults
from ottla.cluster.serving.forwarding.partition_queue import Destination, PartitionQueue
from ottla.cluster.serving.forwarding.pending import Chunk, PendingChunks
from ottla.common.record.batch import read_header
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.purgatory import Purgatory
from ottla.model.errors import (
    BrokerNotAvailableError,
    LeaderNotAvailableError,
    OttlaError,
    ThrottlingQuotaExceededError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, TopicId, TopicPartition
from ottla.model.image import ClusterImage

BATCH_OVERHEAD_BYTES: Final = 1_500
"""Memory of an appended batch besides its bytes: its future, its deadline and its chunk."""

PARTITION_SHARE: Final = 8
"""One partition may fill one part in this many of the memory for appended batches."""

RETRY_MIN_MS: Final = 20
RETRY_MAX_MS: Final = 500
"""The pause before a retry doubles between these. A change of leader ends it early."""


class _Leadership(NamedTuple):
    leader: BrokerId
    epoch: LeaderEpoch


type _Attempt = asyncio.Future[RunResults]


class _Partition(Struct):
    """A partition with queued chunks. It has an attempt, or waits for a flight."""

    queue: PartitionQueue
    leadership: _Leadership | None = None
    attempt: _Attempt | asyncio.TimerHandle | None = None
    """The run that is in flight, or the pause before its retry."""
    began_ms: int = 0
    failures: int = 0


class BrokerForwarder:
    """See :class:`~ottla.cluster.api.forwarding.Forwarder`. Used on one event loop."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        leader_at: Callable[[BrokerId], Leader],
        clock: Clock,
        producer_id: int,
        bytes_max: int,
    ) -> None:
        """Shared batches get ``producer_id``, which no other run of a broker may have.

        :meth:`append` queues at most ``bytes_max``, or one larger batch.
        """
        self._metadata = metadata
        self._leader_at = leader_at
        self._clock = clock
        self._producer_id = producer_id
        self._numbers = count(1)
        self._bytes_max = bytes_max
        self._partitions: dict[Destination, _Partition] = {}
        self._flights = Flights(self._send)
        # The bounds on memory limit the number of requests.
        self._deadlines: Purgatory[None] = Purgatory(clock, waiters_max=sys.maxsize)
        self._ended: asyncio.Queue[tuple[_Partition, _Attempt]] = asyncio.Queue()
        """Each partition has at most one attempt here that is not abandoned."""
        self._is_running = False
        self.queued_bytes = 0
        metadata.subscribe(self._follow_leaders)

    async def run(self) -> None:
        """Forward until cancelled; records that are still queued then fail."""
        self._is_running = True
        try:
            while True:
                partition, attempt = await self._ended.get()
                if attempt is partition.attempt:
                    self._settle(partition, attempt.result())
                del partition, attempt  # An idle forwarder keeps no records.
        finally:
            self._is_running = False
            for each in list(self._partitions.values()):
                self._redirect(each)

    def append(
        self,
        topic_partition: TopicPartition,
        batch: bytes,
        *,
        timeout_ms: int,
        topic_id: TopicId | None = None,
        uses_reserve: bool = False,
        erasure_count: int = 0,
    ) -> asyncio.Future[PartitionAppended]:
        name, number = topic_partition
        size_bytes = len(batch) + BATCH_OVERHEAD_BYTES
        chunk = Chunk(number, batch, size_bytes=size_bytes, erasure_count=erasure_count)
        request = PendingChunks(
            [chunk],
            timeout_ms=timeout_ms,
            result=lambda: cast("PartitionAppended", chunk.appended),
            released=self._released,
        )
        try:
            read_header(batch, 0)
            if (topic := self._metadata.image.topics.get(name)) is None:
                raise _unknown(topic_partition)
            destination = Destination(topic_partition, topic_id or topic.topic_id, uses_reserve)
            self._check_space(destination, chunk.size_bytes)
        except OttlaError as error:
            request.fail(error.with_traceback(None))
        else:
            self.queued_bytes += chunk.size_bytes
            self._queue([destination], [chunk], request, timeout_ms)
        return request.future

    def send(
        self,
        topic: str,
        topic_id: TopicId,
        chunks: Sequence[Chunk],
        request: PendingChunks[Any],
        *,
        left_ms: int,
        is_probe: bool = False,
    ) -> None:
        """Queue the chunks of a request, whose memory the caller bounds; see :class:`Run`."""
        destinations = [
            Destination(
                TopicPartition(topic, chunk.partition),
                topic_id,
                uses_reserve=False,
                is_probe=is_probe,
            )
            for chunk in chunks
        ]
        self._queue(destinations, chunks, request, left_ms)

    def _check_space(self, destination: Destination, size_bytes: int) -> None:
        """Half of the memory is kept for idle partitions, so unavailable ones cannot fill it."""
        partition, total_bytes = self._partitions.get(destination), self.queued_bytes + size_bytes
        if partition is None:
            is_full = self.queued_bytes > 0 and total_bytes > self._bytes_max
        else:
            is_full = (
                total_bytes > self._bytes_max // 2
                or partition.queue.size_bytes + size_bytes > self._bytes_max // PARTITION_SHARE
            )
        if is_full:
            raise ThrottlingQuotaExceededError(
                f"this broker cannot queue more records for {destination.name}: "
                f"{self.queued_bytes} bytes are waiting for partition leaders; retry later"
            )

    def _released(self, chunk: Chunk) -> None:
        self.queued_bytes -= chunk.size_bytes

    def _queue(
        self,
        destinations: Sequence[Destination],
        chunks: Sequence[Chunk],
        request: PendingChunks[Any],
        left_ms: int,
    ) -> None:
        deadline = self._deadlines.watch(
            (),
            deadline_ms=self._clock.now_ms() + left_ms,
            done=lambda _: self._expire(request, destinations),
        )
        self._flights.new_requests += 1
        request.on_released = partial(self._deadlines.cancel, deadline)
        for destination, chunk in zip(destinations, chunks, strict=True):
            if (partition := self._partitions.get(destination)) is not None:
                partition.queue.add(chunk, request)
                continue
            queue = PartitionQueue(destination, self._producer_id, self._numbers)
            queue.add(chunk, request)
            partition = self._partitions[destination] = _Partition(queue)
            self._enqueue(partition)

    def _expire(self, request: PendingChunks[Any], destinations: Sequence[Destination]) -> None:
        """Name a partition that is failing, if there is one."""
        queues = [self._partitions[each].queue for each in destinations if each in self._partitions]
        queue = max(queues, key=lambda each: each.failure is not None)
        request.expire(str(queue.destination.name), queue.failure)

    def _enqueue(self, partition: _Partition) -> None:
        """Let a partition wait for the next flight, or forget it."""
        queue, destination = partition.queue, partition.queue.destination
        partition.attempt = None
        partition.leadership = _leadership(self._metadata.image, destination)
        if not self._is_running:
            queue.fail_all(_not_running())
        elif partition.leadership is None:
            queue.fail_all(_unknown(destination.name))
        elif not queue.is_empty:
            self._flights.add(queue, partition.leadership.leader)
            return
        del self._partitions[destination]

    def _send(self, queue: PartitionQueue) -> None:
        partition, batches = self._partitions[queue.destination], queue.next_run()
        assert partition.leadership is not None
        leader, epoch = partition.leadership
        attempt: _Attempt
        if leader == NO_BROKER or not batches:
            attempt = asyncio.get_running_loop().create_future()
            attempt.set_result(LeaderNotAvailableError("it has no leader"))
        else:
            name, topic_id, uses_reserve, is_probe = queue.destination
            erasure_count = queue.erasure_count if uses_reserve else 0
            run = Run(name, topic_id, epoch, batches, uses_reserve, erasure_count, is_probe)
            attempt = asyncio.ensure_future(self._leader_at(leader).append(run))
        partition.attempt, partition.began_ms = attempt, self._clock.now_ms()
        attempt.add_done_callback(lambda ended: self._ended.put_nowait((partition, ended)))

    def _settle(self, partition: _Partition, results: RunResults) -> None:
        """Take the results of a run, and queue the next one or pause before a retry."""
        assert partition.leadership is not None
        queue, leader = partition.queue, partition.leadership.leader
        is_outdated = (
            queue.destination.uses_reserve
            and leader != NO_BROKER
            and queue.erasure_count < len(self._metadata.image.erasures)
        )
        if queue.has_run:
            self._flights.responded(leader, (self._clock.now_ms() - partition.began_ms) / 1000)
        queue.settle(results)
        if queue.failure is None:
            partition.failures = 0
            self._enqueue(partition)
        else:
            if is_outdated:
                # The later batches fail too, to keep the order.
                queue.fail_all(_outdated(queue.destination.name))
            delay_ms = backoff_delay_ms(partition.failures, RETRY_MIN_MS, RETRY_MAX_MS)
            partition.failures += 1
            loop = asyncio.get_running_loop()
            partition.attempt = loop.call_later(delay_ms / 1000, self._enqueue, partition)
        self._flights.landed(queue)

    def _follow_leaders(self, image: ClusterImage) -> None:
        for destination, partition in list(self._partitions.items()):
            if partition.leadership != _leadership(image, destination):
                self._redirect(partition)

    def _redirect(self, partition: _Partition) -> None:
        """Abandon a partition's attempt, or its place in the next flight, and begin again."""
        if partition.attempt is not None:
            partition.attempt.cancel()
        self._flights.waiting.pop(partition.queue, None)
        partition.failures = 0
        self._enqueue(partition)
        self._flights.landed(partition.queue)


def _leadership(image: ClusterImage, destination: Destination) -> _Leadership | None:
    part = image.partition(destination.name)
    if part is None or image.topics[destination.name.topic].topic_id != destination.topic_id:
        return None
    return _Leadership(part.leader, part.leader_epoch)


def _unknown(name: TopicPartition) -> OttlaError:
    return UnknownTopicOrPartitionError(f"partition {name} does not exist, or was deleted")


def _outdated(name: TopicPartition) -> OttlaError:
    return LeaderNotAvailableError(
        f"an erasure started while records were on their way to {name}; they are read again"
    )


def _not_running() -> OttlaError:
    return BrokerNotAvailableError(
        "the broker is starting or stopping; retry here or on another broker"
    )
