"""Queues batches by partition, and sends them to each partition's current leader.

A partition with queued batches has one task, and one run in flight: everything that was queued
while the previous run was being committed. That keeps the order through retries, and makes many
small appends cost few messages. Partitions do not wait for each other. Batches that may use the
disk reserve have their own queue, so that they do not wait behind those that a full disk rejects.

A run, or the pause before a retry, is abandoned when the partition gets a new leader. The abandoned
run names the old leader epoch, so it cannot arrive late at a later leader.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec import Struct, field

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import PartitionAppended
from ottla.cluster.serving.forwarding.leader import Leader, Run, is_transient
from ottla.model.errors import (
    BrokerNotAvailableError,
    LeaderNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    Result,
    ThrottlingQuotaExceededError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, LeaderEpoch, TopicId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import BATCHES_REMEMBERED_PER_PRODUCER, MIB
from ottla.record.batch import read_header
from ottla.runtime.backoff import backoff_delay_ms

RUN_BYTES_MAX: Final = 1 * MIB
"""The size of a run, unless its first batch is larger."""

RUN_BATCHES_MAX: Final = 200
"""Batches in a run. A leader appends them without yielding, in a few milliseconds."""

BATCH_OVERHEAD_BYTES: Final = 600
"""Memory of a queued batch besides its bytes: its future and its timer."""

PARTITION_SHARE: Final = 8
"""One partition may fill one part in this many of the forwarder's memory."""

RETRY_MIN_MS: Final = 20
RETRY_MAX_MS: Final = 500
"""The pause before a retry doubles between these. A change of leader ends it early."""


class _Leadership(NamedTuple):
    topic_id: TopicId
    leader: BrokerId
    epoch: LeaderEpoch


class _Queued(Struct):
    batch: bytes
    producer_id: int
    topic_id: TopicId
    committed: asyncio.Future[PartitionAppended]
    timer: asyncio.TimerHandle
    in_wave: bool


class _Queue(Struct):
    """The batches of one partition; those in flight are at the front."""

    name: TopicPartition
    uses_reserve: bool
    batches: deque[_Queued] = field(default_factory=deque)
    size_bytes: int = 0
    failure: OttlaError | None = None
    """Why the latest run failed."""
    attempt: tuple[asyncio.Timeout, _Leadership] | None = None


class BrokerForwarder:
    """See :class:`~ottla.cluster.api.forwarding.Forwarder`. Used on one event loop."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        leader_at: Callable[[BrokerId], Leader],
        bytes_max: int,
    ) -> None:
        """Queue at most ``bytes_max``, or one larger batch."""
        self._metadata = metadata
        self._leader_at = leader_at
        self._bytes_max = bytes_max
        self._queues: dict[tuple[TopicPartition, bool], _Queue] = {}
        self._tasks: asyncio.TaskGroup | None = None
        self.queued_bytes = 0
        metadata.subscribe(self._abandon_outdated)

    async def run(self) -> None:
        """Forward until cancelled; batches that are still queued then fail."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            try:
                await asyncio.Event().wait()
            finally:
                self._tasks = None
                for queue in self._queues.values():
                    for queued in queue.batches:
                        _settle(queued, _not_running())

    def append(
        self,
        topic_partition: TopicPartition,
        batch: bytes,
        *,
        timeout_ms: int,
        topic_id: TopicId | None = None,
        in_wave: bool = False,
        uses_reserve: bool = False,
    ) -> asyncio.Future[PartitionAppended]:
        loop = asyncio.get_running_loop()
        committed: asyncio.Future[PartitionAppended] = loop.create_future()
        size_bytes = len(batch) + BATCH_OVERHEAD_BYTES
        try:
            producer_id = read_header(batch, 0).producer_id
            leadership = _leadership(self._metadata.image, topic_partition)
            if leadership is None or topic_id not in (None, leadership.topic_id):
                raise _unknown(topic_partition)
            queue = self._queue_with_space(topic_partition, size_bytes, uses_reserve=uses_reserve)
        except OttlaError as error:
            committed.set_exception(error.with_traceback(None))
            return committed
        timer = loop.call_later(timeout_ms / 1000, _expire, committed, queue, timeout_ms)
        queue.batches.append(
            _Queued(batch, producer_id, leadership.topic_id, committed, timer, in_wave)
        )
        queue.size_bytes += size_bytes
        self.queued_bytes += size_bytes
        return committed

    def _queue_with_space(
        self, name: TopicPartition, size_bytes: int, *, uses_reserve: bool
    ) -> _Queue:
        """Half of the memory is kept for idle partitions, so unavailable ones cannot fill it."""
        if self._tasks is None:
            raise _not_running()
        queue, total_bytes = self._queues.get((name, uses_reserve)), self.queued_bytes + size_bytes
        if queue is None or not queue.batches:
            is_full = self.queued_bytes > 0 and total_bytes > self._bytes_max
        else:
            is_full = (
                total_bytes > self._bytes_max // 2
                or queue.size_bytes + size_bytes > self._bytes_max // PARTITION_SHARE
            )
        if is_full:
            raise ThrottlingQuotaExceededError(
                f"this broker cannot queue more records for {name}: {self.queued_bytes} bytes "
                "are waiting for partition leaders; retry later"
            )
        if queue is None:
            queue = self._queues[name, uses_reserve] = _Queue(name, uses_reserve)
            self._tasks.create_task(self._drain(queue))
        return queue

    async def _drain(self, queue: _Queue) -> None:
        failures = 0
        while (leadership := self._prune(queue)) is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as attempt:
                    queue.attempt = attempt, leadership
                    queue.failure = await self._send(queue, leadership)
                    if queue.failure is not None:
                        delay_ms = backoff_delay_ms(failures, RETRY_MIN_MS, RETRY_MAX_MS)
                        await asyncio.sleep(delay_ms / 1000)
                        failures += 1
                        continue
            failures = 0
        del self._queues[queue.name, queue.uses_reserve]

    def _prune(self, queue: _Queue) -> _Leadership | None:
        """Remove finished batches at the front; return where to send the rest, if any are left."""
        queue.attempt = None
        while queue.batches:
            first = queue.batches[0]
            if not first.committed.done():
                leadership = _leadership(self._metadata.image, queue.name)
                if leadership is not None and leadership.topic_id == first.topic_id:
                    return leadership
                _settle(first, _unknown(queue.name))
            queue.batches.popleft().timer.cancel()
            size_bytes = len(first.batch) + BATCH_OVERHEAD_BYTES
            queue.size_bytes -= size_bytes
            self.queued_bytes -= size_bytes
        return None

    async def _send(self, queue: _Queue, leadership: _Leadership) -> OttlaError | None:
        """Send one run; return the failure if some of it must be retried."""
        if leadership.leader == NO_BROKER:
            return LeaderNotAvailableError("it has no leader")
        sent = _next_run(queue)
        batches = [each.batch for each in sent]
        run = Run(
            queue.name,
            leadership.topic_id,
            leadership.epoch,
            batches,
            sent[0].in_wave,
            uses_reserve=queue.uses_reserve,
        )
        results = await self._leader_at(leadership.leader).append(run)
        failure = None
        for queued, result in zip(sent, results, strict=True):
            if isinstance(result, OttlaError) and is_transient(result):
                failure = result
            else:
                _settle(queued, result)
        return failure

    def _abandon_outdated(self, image: ClusterImage) -> None:
        for queue in self._queues.values():
            if queue.attempt is not None:
                attempt, leadership = queue.attempt
                if self._tasks is not None and leadership != _leadership(image, queue.name):
                    queue.attempt = None
                    attempt.reschedule(asyncio.get_running_loop().time())


def _next_run(queue: _Queue) -> list[_Queued]:
    """Return the first batches; of one producer, only as many as a leader recognises in a retry."""
    run: list[_Queued] = []
    by_producer: dict[int, int] = {}
    size_bytes = 0
    for queued in queue.batches:
        if queued.committed.done():
            continue
        size_bytes += len(queued.batch)
        if queued.producer_id >= 0:
            count = by_producer[queued.producer_id] = by_producer.get(queued.producer_id, 0) + 1
            if count > BATCHES_REMEMBERED_PER_PRODUCER:
                break
        if run and (size_bytes > RUN_BYTES_MAX or len(run) == RUN_BATCHES_MAX):
            break
        run.append(queued)
    return run


def _leadership(image: ClusterImage, name: TopicPartition) -> _Leadership | None:
    part = image.partition(name)
    if part is None:
        return None
    return _Leadership(image.topics[name.topic].topic_id, part.leader, part.leader_epoch)


def _settle(queued: _Queued, result: Result[PartitionAppended]) -> None:
    queued.timer.cancel()
    if queued.committed.done():
        return
    if isinstance(result, OttlaError):
        queued.committed.set_exception(result)
    else:
        queued.committed.set_result(result)


def _expire(committed: asyncio.Future[PartitionAppended], queue: _Queue, timeout_ms: int) -> None:
    if not committed.done():
        why = "" if queue.failure is None else f" ({queue.failure})"
        committed.set_exception(
            RequestTimedOutError(
                f"the records for {queue.name} were not committed within {timeout_ms} ms{why}; "
                "they may still be committed"
            )
        )


def _unknown(name: TopicPartition) -> OttlaError:
    return UnknownTopicOrPartitionError(f"partition {name} does not exist, or was deleted")


def _not_running() -> OttlaError:
    return BrokerNotAvailableError(
        "the broker is starting or stopping; retry here or on another broker"
    )
