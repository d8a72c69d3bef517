"""Sends the accumulator's batches to the leaders of their partitions.

There is one task per broker (a :class:`~ottla.client.producer.stream.ProduceStream`), opened when
first needed. Everything else is done by :meth:`Sender.step`, an ordinary function that runs on the
event loop after each event or timer: it marks batches as due, fails expired ones, and offers each
queue that can send to its leader's stream.

A queue is not offered
    * while its partition has no known leader, until new metadata arrives;
    * while it backs off after a failure, until a timer fires or a newer leader replaces the one
      that failed;
    * while its batches are in flight on the stream of a former leader, until they get responses or
      that stream ends. A broker that hangs causes neither, so after ``ANSWER_GRACE_MS`` the batches
      are withdrawn, and resent to the current leader with the same sequence numbers. Either that
      leader already has them, or the former leader's copies will be discarded.

No task fails silently: if one ends unexpectedly, the producer and all pending records fail, and the
next call raises.
"""

import asyncio
import logging
import random
from typing import Any, Final

from ottla.client.addresses import Address
from ottla.client.backoff import backoff_delay_ms
from ottla.client.connections import Connections
from ottla.client.metadata import MetadataCache
from ottla.client.producer.accumulator import Accumulator
from ottla.client.producer.delivery import ProducerBatch
from ottla.client.producer.partition_queue import PartitionQueue
from ottla.client.producer.shared_round import SharedRound
from ottla.client.producer.stream import ProduceStream
from ottla.client.settings import ProducerSettings
from ottla.client.tasks import ClientTasks
from ottla.model.errors import (
    ConcurrentTransactionsError,
    NotLeaderOrFollowerError,
    OttlaError,
    UnknownTopicOrPartitionError,
)

_log = logging.getLogger(__name__)

ANSWER_GRACE_MS: Final = 50
"""How long a broker that leads no more may take to answer so. One that works does when it learns of
it, and all that it has not answered by then it never will as a leader. No longer than the settings'
``retry_backoff_ms``."""

LEADER_BACKOFF_MS: Final = 10
"""Before the first retry after "not the leader": brokers apply an election within a few
milliseconds of each other, and the client may learn of it in between. Likewise after "the last
transaction is still being ended", which takes as long."""

PRODUCE_STREAM_ENDED: Final = "produce_stream_ended"
"""Log event, with the broker's id and the reason. The batches in flight are sent again."""


class Sender:
    """See above. Belongs to the event loop that runs when :meth:`start` is called."""

    def __init__(
        self,
        accumulator: Accumulator[Any],
        connections: Connections,
        metadata: MetadataCache,
        settings: ProducerSettings,
    ) -> None:
        self.failure: OttlaError | None = None
        """Why the producer can do nothing more."""
        self._accumulator = accumulator
        self._connections = connections
        self._metadata = metadata
        self._settings = settings
        self._streams: dict[int, ProduceStream] = {}
        self._shared_round = SharedRound(self._streams.values())
        self._cautious_requests: dict[int, int] = {}
        self._broker_failures: dict[int, int] = {}
        self._leaderless: set[PartitionQueue] = set()
        self._backing_off: set[PartitionQueue] = set()
        self._leaving: set[PartitionQueue] = set()
        self.tasks = ClientTasks("producer", self.fail)
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = 0.0
        self._random = random.SystemRandom()
        self._loop = asyncio.get_running_loop()
        self._is_woken = False

    def wake(self) -> None:
        """Have :meth:`step` run soon. May be called on any thread."""
        if self._is_woken:
            return
        self._is_woken = True
        if asyncio._get_running_loop() is self._loop:  # noqa: SLF001 -- documented
            self._loop.call_soon(self.step)  # saves three system calls
        else:
            self._loop.call_soon_threadsafe(self.step)

    def send_soon(self, batch: ProducerBatch) -> None:
        """End the lingering of a batch: it goes with the next request to its leader."""
        with self._accumulator.lock:
            queue = self._accumulator.make_due_now(batch)
            if queue is not None:
                self._route(queue)

    def step(self) -> None:
        """Do what has become possible or necessary."""
        # Cleared first: what comes in from now on wakes us again.
        self._is_woken = False
        if self.failure is not None:
            return
        now_ms = self._loop.time() * 1000
        accumulator = self._accumulator
        with accumulator.lock:
            accumulator.expire(now_ms)
            accumulator.abandon_failed_transaction()
            accumulator.make_due(now_ms)
            touched, accumulator.touched = accumulator.touched, []
            for queue in touched:
                self._route(queue)
            next_ms = accumulator.next_due_ms()
        self._set_timer(next_ms)

    def metadata_updated(self) -> None:
        """There are new leaders, or new partitions."""
        accumulator = self._accumulator
        snapshot = self._metadata.snapshot
        deleted = []
        with accumulator.lock:
            for name in accumulator.topic_names():
                topic = snapshot.topics.get(name)
                if topic is not None and isinstance(topic.error, UnknownTopicOrPartitionError):
                    deleted.append(name)
                elif topic is not None and topic.error is None:
                    queues = accumulator.update_topic(
                        name,
                        partition_count=len(topic.partitions),
                        available=snapshot.available_partitions(name),
                        max_message_bytes=topic.max_message_bytes,
                        has_plain_keys=topic.has_plain_keys,
                    )
                    queues.contract.announce(topic)
            if deleted:
                self._metadata.forget(accumulator.unload(deleted))
            waiting, self._leaderless = self._leaderless, set()
            for queue in [*waiting, *filter(self._has_newer_leader, self._backing_off)]:
                self._route_now(queue)
            self._leave_old_leaders()

    def awaited_topics(self) -> set[str]:
        """Return the topics that have records to send, and that are not known to exist."""
        with self._accumulator.lock:
            names = {each.topic_partition.topic for each in self._leaderless if each.can_send()}
        known = self._metadata.snapshot.topics
        return {name for name in names if name not in known or known[name].error is not None}

    def fail(self, error: OttlaError) -> None:
        """End the producer because of ``error``: every record on its way fails with it."""
        if self.failure is not None:
            return
        self.failure = error
        # First, so that no answer is taken for batches that have failed.
        self.tasks.cancel()
        with self._accumulator.lock:
            self._accumulator.fail_everything(error)

    async def stop(self) -> None:
        """End all tasks; what is not settled by now never will be."""
        if self._timer is not None:
            self._timer.cancel()
        await self.tasks.stop()

    # --- Routing ----------------------------------------------------------------------

    def _route(self, queue: PartitionQueue) -> None:
        """Offer a queue to the stream of its leader, unless something must happen before."""
        if not queue.can_send():
            return
        if queue.is_offered:
            assert queue.leader is not None, "it was offered to its leader's stream"
            if queue.is_urgent():
                self._streams[queue.leader.broker_id].hurry()
            return
        if queue.retry_at_ms and queue.retry_at_ms > self._loop.time() * 1000:
            return
        leader = self._metadata.snapshot.leader_of(queue.topic_partition)
        if leader is None:
            queue.hindrance = queue.hindrance or self._metadata.snapshot.why_no_leader(
                queue.topic_partition
            )
            self._leaderless.add(queue)
            self._metadata.want([queue.topic_partition.topic])  # it may have been unloaded
            self._metadata.request_refresh()
            return
        stream = self._streams.get(leader.broker_id)
        if stream is None:
            stream = self._open_stream(leader.broker_id)
        if queue.in_flight_count and queue.stream is not stream:
            return
        queue.leader = leader
        stream.offer(queue)

    def _route_now(self, queue: PartitionQueue) -> None:
        """Route a queue that may be backing off."""
        queue.retry_at_ms = 0
        self._backing_off.discard(queue)
        self._route(queue)

    def _has_newer_leader(self, queue: PartitionQueue) -> bool:
        """Whether another leader was elected since the queue was last sent from."""
        snapshot = self._metadata.snapshot
        return snapshot.newer_leader(queue.topic_partition, queue.leader) is not None

    def _leave_old_leaders(self) -> None:
        """Take queues from the streams to brokers that lead their partitions no more."""
        for broker_id, stream in self._streams.items():
            for queue in stream.queues() - self._leaving:
                leader = self._metadata.snapshot.newer_leader(queue.topic_partition, queue.leader)
                if leader is None or leader.broker_id == broker_id:
                    continue
                stream.withdraw(queue)
                if queue.in_flight_count:
                    self._leaving.add(queue)
                    grace_ms = min(ANSWER_GRACE_MS, self._settings.retry_backoff_ms)
                    self._loop.call_later(grace_ms / 1000, self._leave, queue, stream)
                else:
                    self._accumulator.touched.append(queue)
        if self._accumulator.touched:
            self.wake()

    def _leave(self, queue: PartitionQueue, stream: ProduceStream) -> None:
        """Wait no longer for answers of a broker that leads a partition no more."""
        self._leaving.discard(queue)
        if self.failure is not None or queue.stream is not stream or not queue.in_flight_count:
            return
        with self._accumulator.lock:
            stream.withdraw(queue)
            for batch in stream.take_back(queue):
                queue.lost(
                    batch,
                    NotLeaderOrFollowerError(
                        f"{stream.address} no longer leads {queue.topic_partition}, and has not "
                        "reported the outcome of its batches"
                    ),
                )
            self._route_now(queue)

    def _open_stream(self, broker_id: int) -> ProduceStream:
        address = self._metadata.snapshot.brokers[broker_id]
        stream = ProduceStream(
            self._connections.to(address),
            self._settings,
            lock=self._accumulator.lock,
            shared_round=self._shared_round,
            answered=self._answered,
            doubted=self._metadata.request_refresh,
            cautious_requests=self._cautious_requests.pop(broker_id, 0),
        )
        self._streams[broker_id] = stream
        running = self._run_stream(broker_id, address, stream)
        self.tasks.spawn(running, name=f"ottla-produce-{broker_id}")
        return stream

    async def _run_stream(self, broker_id: int, address: Address, stream: ProduceStream) -> None:
        reason = self._metadata.stream_ended(address, await stream.run())
        _log.info(PRODUCE_STREAM_ENDED, extra={"broker_id": broker_id, "reason": str(reason)})
        del self._streams[broker_id]
        if stream.answered_count:
            self._broker_failures[broker_id] = 0
        failures = self._broker_failures.get(broker_id, 0)
        self._broker_failures[broker_id] = failures + 1
        with self._accumulator.lock:
            queues = self._take_back(broker_id, stream, reason)
            for queue in queues:
                self._back_off(queue, failures)

    def _take_back(
        self, broker_id: int, stream: ProduceStream, reason: OttlaError
    ) -> set[PartitionQueue]:
        """Report to the queues of a stream that ended what became of their batches."""
        queues = set(stream.offered)
        for queue in queues:
            queue.is_offered = False
            queue.hindrance = reason  # also if the stream ended before anything could be sent
            if not reason.retriable and not stream.was_connected:
                queue.fail_unsent(reason)
        unanswered = [pair for sent in stream.unanswered for pair in sent.open_batches()]
        suspects = sum(len(sent.batches) for sent in stream.unanswered)
        left = stream.cautious_requests
        if not reason.retriable and suspects > 1:
            # One of them was refused; send them one by one to see which.
            left = suspects
        self._cautious_requests[broker_id] = left
        for queue, batch in unanswered:
            queues.add(queue)
            if suspects == 1 and not reason.retriable:
                # The broker refused the one request it had, so it is clear which it means.
                queue.refused(batch, reason)
            else:
                queue.lost(batch, reason)
        return queues

    # --- Outcomes ---------------------------------------------------------------------

    def _answered(self, queue: PartitionQueue, error: OttlaError | None) -> None:
        """A broker answered for a queue; with ``error``, its batch is to be sent again."""
        if error is None:
            self._route(queue)
            return
        initial_ms = self._settings.retry_backoff_ms
        if error.refreshes_metadata:
            self._metadata.request_refresh()
        if error.refreshes_metadata or isinstance(error, ConcurrentTransactionsError):
            initial_ms = min(initial_ms, LEADER_BACKOFF_MS)
        self._back_off(queue, queue.failures - 1, initial_ms)

    def _back_off(
        self, queue: PartitionQueue, failures: int, initial_ms: int | None = None
    ) -> None:
        """Route the queue again after a delay, or now if a newer leader is known."""
        if self._has_newer_leader(queue):
            self._route_now(queue)
            return
        delay_ms = backoff_delay_ms(
            max(0, failures),
            initial_ms or self._settings.retry_backoff_ms,
            self._settings.retry_backoff_max_ms,
            self._random,
        )
        self._backing_off.add(queue)
        queue.retry_at_ms = self._loop.time() * 1000 + delay_ms
        self._loop.call_later(delay_ms / 1000, self._end_back_off, queue)

    def _end_back_off(self, queue: PartitionQueue) -> None:
        # A millisecond of tolerance: timers may ring a little early. A later failure has set a
        # later time, and a timer of its own.
        if self.failure is None and queue.retry_at_ms <= self._loop.time() * 1000 + 1:
            with self._accumulator.lock:
                self._route_now(queue)

    def _set_timer(self, next_ms: float | None) -> None:
        """Have :meth:`step` run at ``next_ms`` or earlier: an early step sets the timer again."""
        if next_ms is None:
            return
        if self._timer is not None:
            if self._timer_ms <= next_ms:
                return
            self._timer.cancel()
        self._timer_ms = next_ms
        self._timer = self._loop.call_at(next_ms / 1000, self._timer_expired)

    def _timer_expired(self) -> None:
        self._timer = None
        self.step()
