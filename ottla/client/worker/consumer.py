"""A share consumer: receives a topic's records up to a capacity, and acknowledges them one by one.

It reads every partition, with one stream to each leader, so that no record waits behind a busy
member while another is idle. When a leader fails or changes, its partitions move to another
stream, which reclaims their deliveries (:mod:`ottla.client.worker.locks`). A delivery that has lost
its lock still counts against the capacity until it is settled; its record is delivered again.

After :meth:`ShareConsumer.start`, every error is retried, and logged if it persists.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from itertools import chain
from typing import Final

from ottla.client.addresses import Address
from ottla.client.backoff import Backoff
from ottla.client.clock import loop_time_ms
from ottla.client.connections import Connections
from ottla.client.coordinators import GroupCoordinator
from ottla.client.metadata import MetadataCache
from ottla.client.settings import ConnectionSettings
from ottla.client.tasks import ClientTasks
from ottla.client.worker.creation import QueueCheck
from ottla.client.worker.credit import HEAD_START_MS, divide
from ottla.client.worker.delivery import RETURNED, Delivery, Outcome
from ottla.client.worker.membership import Membership
from ottla.client.worker.problems import Problems
from ottla.client.worker.stream import ShareStream
from ottla.model.errors import LeaderNotAvailableError, OttlaError, StorageError
from ottla.model.ids import TopicPartition

LINGER_MS: Final = 5
"""How long acknowledgements may be gathered while the application has other records."""

BUSY_LINGER_MS: Final = 50
"""The same while more records wait in the application than were settled since the last message.

A partition's locks are divided among its members. If they were freed a few at a time, they would
be delivered a few at a time, and many members would spend their time on messages.
"""

FINISH_TIMEOUT_MS: Final = 3_000
"""How long ``stop`` waits for the last acknowledgements to be replicated, and then for streams."""

RECLAIM_TIMEOUT_MS: Final = 60_000
"""Deliveries are given up when their partition has had no leader for this long. Those that get no
retry are kept, because no other worker could finish them."""

_NOT_READ: Final = "a partition cannot be read; retrying"
_STORAGE_FAILED: Final = "the jobs of a partition wait until they can be read"
_NOT_CONFIRMED: Final = "an acknowledgement was not confirmed, so its job may run again"


class ShareConsumer:
    """See above. It belongs to the running event loop.

    Args:
        topic: the topic to read.
        group_id: the share group.
        settings: how to reach brokers.
        received: called with new deliveries, each of which must be settled once. It may get a few
            more than the capacity; see :mod:`ottla.client.worker.credit`.
        crashed: called with the error if a task of the consumer crashes.
        waiting: returns how many deliveries the application has not begun to process.
        creates_queue: whether to create the missing parts of the queue before each join.
        blocked_timeout_ms: how late a renewal may be while this process stays connected.
    """

    def __init__(
        self,
        topic: str,
        group_id: str,
        settings: ConnectionSettings,
        *,
        received: Callable[[list[Delivery]], None],
        crashed: Callable[[OttlaError], None],
        waiting: Callable[[], int] = lambda: 0,
        creates_queue: bool = False,
        blocked_timeout_ms: int = 0,
    ) -> None:
        self._blocked_timeout_ms = blocked_timeout_ms
        self._check_queue = QueueCheck(topic, group_id, settings, creates=creates_queue)
        self.unsettled = 0
        self._unsent = 0
        self._waiting = waiting
        self._topic = topic
        self._group_id = group_id
        self._settings = settings
        self._received = received
        self._loop = asyncio.get_running_loop()
        self._capacity = 0
        self._is_draining = self._is_stopping = False
        self._connections = Connections(settings, is_lasting=True)
        self._changed = asyncio.Event()
        self._metadata = MetadataCache(self._connections, settings, on_update=self._changed.set)
        self._problems = Problems(topic)
        self._membership = Membership(
            GroupCoordinator(group_id, self._connections, self._metadata, settings),
            topic,
            self._problems,
            self._check_queue,
        )
        self._streams: dict[ShareStream, asyncio.Task[None]] = {}
        """Starting with the stream that was served longest ago."""
        self._moving: dict[TopicPartition, list[Delivery]] = {}
        """Deliveries that wait for a stream to reclaim them."""
        self._moving_since_ms: dict[TopicPartition, float] = {}
        self._responded = asyncio.Event()
        self._tasks = ClientTasks("worker", crashed)
        self._readers = ClientTasks("worker", crashed)
        """Of the streams, which outlive the other tasks to confirm the last acknowledgements."""
        self._backoff = Backoff(settings.retry_backoff_ms, settings.retry_backoff_max_ms)
        self._failed_ms = 0.0
        self._retry: asyncio.TimerHandle | None = None
        self._is_send_scheduled = False
        self._linger: asyncio.TimerHandle | None = None
        self._linger_ms = 0
        self._head_start: asyncio.TimerHandle | None = None

    async def start(self) -> None:
        """Connect and join the group. Call :meth:`stop` even if this raises."""
        await self._check_queue()
        await self._metadata.connect()
        await self._metadata.topic(self._topic, timeout_ms=self._settings.request_timeout_ms)
        await self._membership.join()
        for work in (self._metadata.run, self._membership.run, self._follow_leaders):
            self._tasks.spawn(work(), name=f"ottla-worker-{self._topic}")

    def set_capacity(self, capacity: int) -> None:
        """Receive records while fewer than ``capacity`` are unsettled. It starts at 0."""
        self._capacity = capacity

    def settle(self, delivery: Delivery, outcome: Outcome) -> bool:
        """Acknowledge a delivery; return false if it has lost its lock."""
        self.unsettled -= 1
        self._unsent += 1
        for stream in self._streams:
            if stream.locks.holds(delivery):
                stream.locks.settle(delivery, outcome)
                return True
        was_locked, delivery.is_locked, delivery.outcome = delivery.is_locked, False, outcome
        return was_locked

    def forbid_retry(self, delivery: Delivery) -> None:
        """Have a delivery become a dead letter if its lock is lost, instead of running again."""
        delivery.no_retry = True
        for stream in self._streams:
            if stream.locks.holds(delivery):
                stream.locks.renew_one(delivery)

    def send(self, *, may_linger: bool = False) -> None:
        """Send acknowledgements and the capacity in the loop's next turn, or a little later."""
        if self._is_send_scheduled:
            return
        if not may_linger:
            self._is_send_scheduled = True
            self._loop.call_soon(self._send)
            return
        linger_ms = BUSY_LINGER_MS if self._waiting() > self._unsent else LINGER_MS
        if self._linger is not None and linger_ms < self._linger_ms:
            self._linger.cancel()
            self._linger = None
        if self._linger is None:
            self._linger_ms = linger_ms
            self._linger = self._loop.call_later(linger_ms / 1000, self._send)

    async def stop(self) -> None:
        """Send the last acknowledgements, leave, and disconnect. Unsettled records are returned."""
        self._is_draining, self._capacity = True, 0
        try:
            self._send()
            with suppress(TimeoutError):
                async with asyncio.timeout(FINISH_TIMEOUT_MS / 1000):
                    while self._has_unconfirmed():  # They may have to follow a new leader.
                        self._responded.clear()
                        await self._responded.wait()
        finally:
            await self._disconnect()

    def _has_unconfirmed(self) -> bool:
        return any(stream.locks.has_unconfirmed for stream in self._streams) or any(
            map(_is_unconfirmed, chain.from_iterable(self._moving.values()))
        )

    async def _disconnect(self) -> None:
        self._is_stopping = True
        for timer in (self._retry, self._linger, self._head_start):
            if timer is not None:
                timer.cancel()
        self._tasks.cancel()
        for stream in self._streams:
            stream.finish()
        reading = list(self._streams.values())
        try:
            if reading and not self._has_unconfirmed():
                await asyncio.wait(reading, timeout=FINISH_TIMEOUT_MS / 1000)
            await self._membership.leave()
        finally:
            self._readers.cancel()
            await self._readers.wait()
            await self._tasks.wait()
            for partition in list(self._moving):
                self._give_up(partition, "when the worker stopped")
            await self._connections.close()

    # --- Credit ---------------------------------------------------------------------------------

    def _send(self) -> None:
        self._is_send_scheduled, self._unsent = False, 0
        if self._linger is not None:
            self._linger.cancel()
            self._linger = None
        self._divide(has_waited=False)

    def _end_head_start(self) -> None:
        self._head_start = None
        self._divide(has_waited=True)

    def _divide(self, *, has_waited: bool) -> None:
        if self._is_stopping:
            return
        free = self._capacity - self.unsettled
        reading = [stream for stream in self._streams if stream.partitions]
        shares = divide(free, [stream.credit for stream in reading], has_waited=has_waited)
        credit_of = dict(zip(reading, shares, strict=True))
        for stream in self._streams:
            stream.send(credit_of.get(stream, 0))
        if free > 0 and not all(shares):
            if self._head_start is None:
                self._head_start = self._loop.call_later(HEAD_START_MS / 1000, self._end_head_start)
        elif self._head_start is not None:
            self._head_start.cancel()
            self._head_start = None

    def _stream_received(self, stream: ShareStream, deliveries: list[Delivery]) -> None:
        self.unsettled += len(deliveries)
        self._responded.set()
        if self._is_draining:
            for delivery in deliveries:
                self.settle(delivery, RETURNED)
        elif deliveries:
            self._streams[stream] = self._streams.pop(stream)
            self._problems.solved(_NOT_READ)
            self._received(deliveries)
            self.send(may_linger=self._capacity - self.unsettled >= len(self._streams))
        else:
            self.send(may_linger=True)  # locks may have been lost, or gaps found

    # --- Leaders --------------------------------------------------------------------------------

    async def _follow_leaders(self) -> None:
        while True:
            self._changed.clear()
            self._assign()
            await self._changed.wait()

    def _assign(self) -> None:
        """Have each partition read from its current leader."""
        snapshot = self._metadata.snapshot
        topic = snapshot.topics.get(self._topic)
        topic_id = topic.topic_id if topic else b""
        led: dict[Address, list[TopicPartition]] = {}
        for number in range(max(1, len(topic.partitions) if topic else 0)):
            partition = TopicPartition(self._topic, number)
            if (leader := snapshot.leader_of(partition)) is None:
                self._partition_failed(snapshot.why_no_leader(partition))
            else:
                led.setdefault(snapshot.brokers[leader.broker_id], []).append(partition)
        for stream in self._streams:
            kept = led.pop(stream.address, [])
            for partition in stream.partitions:
                if partition not in kept:
                    self._move(stream.locks.take(partition))
            stream.read(kept, topic_id)
        for address, partitions in led.items():
            stream = ShareStream(
                self._connections.to(address),
                self._group_id,
                self._membership.member_id,
                blocked_timeout_ms=self._blocked_timeout_ms,
                received=self._stream_received,
                dropped=self._dropped,
                unconfirmed=self._unconfirmed,
            )
            stream.read(partitions, topic_id)
            self._streams[stream] = self._readers.spawn(
                self._read(stream), name=f"ottla-worker-{self._topic}"
            )
        self._reclaim()
        self.send()

    async def _read(self, stream: ShareStream) -> None:
        try:
            error = await stream.run()
        finally:
            del self._streams[stream]
            self._move(stream.locks.take_all())
        if stream.partitions:
            self._partition_failed(self._metadata.stream_ended(stream.address, error))
        self.send()

    def _dropped(self, error: OttlaError, deliveries: list[Delivery]) -> None:
        self._move(deliveries)
        self._partition_failed(error)

    def _move(self, deliveries: list[Delivery]) -> None:
        for delivery in deliveries:
            self._moving.setdefault(delivery.partition, []).append(delivery)
            self._moving_since_ms.setdefault(delivery.partition, loop_time_ms())

    def _reclaim(self) -> None:
        for partition, since_ms in list(self._moving_since_ms.items()):
            stream = next((each for each in self._streams if partition in each.partitions), None)
            if loop_time_ms() - since_ms > RECLAIM_TIMEOUT_MS:
                kept = [each for each in self._moving[partition] if each.no_retry]
                self._moving[partition] = [it for it in self._moving[partition] if not it.no_retry]
                self._give_up(partition, f"for {RECLAIM_TIMEOUT_MS} ms")
                self._move(kept)
            if stream is not None and partition in self._moving:
                del self._moving_since_ms[partition]
                stream.reclaim(self._moving.pop(partition))

    def _give_up(self, partition: TopicPartition, when: str) -> None:
        del self._moving_since_ms[partition]
        deliveries = self._moving.pop(partition)
        for delivery in deliveries:
            delivery.is_locked = False
        if any(map(_is_unconfirmed, deliveries)):
            self._unconfirmed(LeaderNotAvailableError(f"{partition} was unavailable {when}"))

    def _partition_failed(self, error: OttlaError) -> None:
        """Assign the partitions again after a back-off, or as soon as the metadata changes."""
        if self._is_stopping:
            return
        now_ms = loop_time_ms()
        if now_ms - self._failed_ms > 2 * self._settings.retry_backoff_max_ms:
            self._backoff.succeeded()
            self._problems.solved(_NOT_READ)
        self._failed_ms = now_ms
        if isinstance(error, StorageError):  # Jobs from other partitions do not show its end.
            self._problems.note(_STORAGE_FAILED, error, is_urgent=True)
        else:
            self._problems.note(_NOT_READ, error)
        if self._retry is None:
            self._retry = self._loop.call_later(self._backoff.next_delay_ms() / 1000, self._again)

    def _again(self) -> None:
        self._retry = None
        self._metadata.request_refresh()
        self._changed.set()

    def _unconfirmed(self, error: OttlaError) -> None:
        self._problems.note(_NOT_CONFIRMED, error, is_urgent=True)


def _is_unconfirmed(delivery: Delivery) -> bool:
    return delivery.outcome is not None and delivery.outcome is not RETURNED
