"""One Consume stream to one leader: partitions, credit and acknowledgements out, records in.

Everything that comes up while a message is being written travels in the next one. The stream renews
its locks automatically. When it ends, its locks are lost, and the broker releases their records.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import grpc

from ottla.client.clock import loop_time_ms
from ottla.client.connections import BrokerConnection
from ottla.client.rpc import error_from_message
from ottla.client.stream_tasks import StreamTasks, write
from ottla.client.worker.credit import is_close_enough
from ottla.client.worker.delivery import Delivery
from ottla.client.worker.locks import Locks
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.v1.share_groups_pb2 import ShareConsumeRequest, ShareConsumeResponse, SharePartition

if TYPE_CHECKING:
    ConsumeCall = grpc.aio.StreamStreamCall[ShareConsumeRequest, ShareConsumeResponse]

RENEWALS_PER_LOCK: Final = 3
"""A lock survives a renewal that is late by two thirds of its duration."""

RENEWAL_INTERVAL_MAX_MS: Final = 5_000
"""Long locks are renewed this often, because the group's lock duration can be lowered meanwhile."""


class ShareStream:
    """See above. Run :meth:`run` as a task.

    Args:
        connection: to the leader.
        group_id: the share group.
        member_id: this consumer's id in it.
        received: called after each response, with its new deliveries.
        dropped: called when the broker drops a partition.
        unconfirmed: called when acknowledgements did not count, or may not have.
    """

    def __init__(
        self,
        connection: BrokerConnection,
        group_id: str,
        member_id: str,
        *,
        received: Callable[[ShareStream, list[Delivery]], None],
        dropped: Callable[[OttlaError], None],
        unconfirmed: Callable[[OttlaError], None],
    ) -> None:
        self.address = connection.address
        self.partitions: set[TopicPartition] = set()
        self.locks = Locks()
        self._connection = connection
        self._request = ShareConsumeRequest(group_id=group_id, member_id=member_id)
        self._received = received
        self._dropped = dropped
        self._unconfirmed = unconfirmed
        self._sent_partitions: set[TopicPartition] = set()
        self._held_max = 0
        self._results_due = 0
        self._is_finishing = False
        self._renewal: asyncio.TimerHandle | None = None
        self._renewal_interval_ms: float = RENEWAL_INTERVAL_MAX_MS
        self._wake = asyncio.Event()
        self._tasks = StreamTasks(connection.address)

    @property
    def credit(self) -> int:
        """How many more records the broker may send."""
        return max(0, self._held_max - self.locks.count)

    def read(self, partitions: set[TopicPartition]) -> None:
        """Read exactly these partitions from now on."""
        if partitions != self.partitions:
            self.partitions = partitions
            self._wake.set()

    def send(self, credit: int) -> None:
        """Send the gathered acknowledgements, and let the broker send ``credit`` more records."""
        if self.locks.has_unsent or not is_close_enough(self.credit, credit):
            self._held_max = self.locks.count + credit
            self._wake.set()

    def finish(self) -> None:
        """Send the last acknowledgements. The broker ends the stream once they are replicated.

        With a limit of 0, the broker returns the records in flight without counting an attempt.
        """
        self._is_finishing = True
        self._held_max = 0
        self._wake.set()

    async def run(self) -> OttlaError:
        """Receive until the stream ends; return why it did."""
        call = self._connection.share_groups.Consume(request_iterator=None)

        async def write_requests() -> None:
            await self._write(call)

        try:
            error = await self._tasks.run(call, self._receive, (write_requests,))
            # After the last message, only records that arrived too late are left.
            if self._results_due or (self.locks.has_unsent and not self._is_finishing):
                self._unconfirmed(error)
            return error
        finally:
            self.locks.lose_all()
            if self._renewal is not None:
                self._renewal.cancel()

    async def _write(self, call: ConsumeCall) -> None:
        is_last = False
        while not is_last:
            await self._wake.wait()
            self._wake.clear()
            is_last = self._is_finishing
            if not await write(call, self._next_request()):
                return
        with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):
            await call.done_writing()

    def _next_request(self) -> ShareConsumeRequest:
        request, self._request = self._request, ShareConsumeRequest()
        request.max_records_held = self._held_max
        if self.partitions != self._sent_partitions:
            request.add.extend(_messages(self.partitions - self._sent_partitions))
            request.remove.extend(_messages(self._sent_partitions - self.partitions))
            self._sent_partitions = set(self.partitions)
        self._results_due += self.locks.has_unsent
        self.locks.write_into(request)
        return request

    def _receive(self, response: ShareConsumeResponse) -> None:
        self._results_due -= len(response.results)
        for results in response.results:
            for result in results.partitions:
                if result.error.code:
                    partition = TopicPartition(result.topic, result.partition)
                    self.locks.expired(partition, result.rejected, results.correlation_id)
                    self._unconfirmed(error_from_message(result.error))
        deliveries: list[Delivery] = []
        now_ms = loop_time_ms()
        for acquired in response.partitions:
            if acquired.error.code:
                partition = TopicPartition(acquired.topic, acquired.partition)
                error = error_from_message(acquired.error)
                if self.locks.lose(partition):
                    self._unconfirmed(error)
                self.partitions.discard(partition)
                self._sent_partitions.discard(partition)
                self._dropped(error)
            else:
                deliveries += self.locks.acquire(acquired, response.delivery_count_limit, now_ms)
        if deliveries:
            self._renew_in_time(response.lock_duration_ms)
        self._received(self, deliveries)

    def _renew_in_time(self, lock_duration_ms: int) -> None:
        interval_ms = min(lock_duration_ms / RENEWALS_PER_LOCK, RENEWAL_INTERVAL_MAX_MS)
        if self._renewal is not None and interval_ms < self._renewal_interval_ms:
            self._renewal.cancel()
            self._renewal = None
        self._renewal_interval_ms = interval_ms
        if self._renewal is None:
            self._renewal = asyncio.get_running_loop().call_later(interval_ms / 1000, self._renew)

    def _renew(self) -> None:
        self._renewal = None
        if self.locks.count:
            self.locks.renew()
            self._wake.set()
            self._renewal = asyncio.get_running_loop().call_later(
                self._renewal_interval_ms / 1000, self._renew
            )


def _messages(partitions: Iterable[TopicPartition]) -> list[SharePartition]:
    return [SharePartition(topic=topic, partition=number) for topic, number in sorted(partitions)]
