"""One Consume stream to one leader: partitions, credit and acknowledgements out, records in.

Everything that comes up while a message is being written travels in the next one. The stream renews
its locks automatically. When it ends or loses a partition, its owner takes the deliveries.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from ottla.client.clock import loop_time_ms
from ottla.client.connections import BrokerConnection
from ottla.client.rpc import call_errors, error_from_message
from ottla.client.tasks import StreamTasks, write
from ottla.client.worker.credit import is_close_enough
from ottla.client.worker.delivery import Delivery, Origin
from ottla.client.worker.locks import Locks
from ottla.model.errors import InvalidRecordStateError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.v1.share_groups_pb2 import (
    PartitionAcknowledged,
    ShareConsumeRequest,
    ShareConsumeResponse,
    SharePartition,
)

if TYPE_CHECKING:
    import grpc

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
        blocked_timeout_ms: how late a renewal may be while the stream is open.
        received: called after each response, with its new deliveries.
        dropped: called when the broker drops a partition, with the deliveries to reclaim.
        unconfirmed: called when acknowledgements did not count.
    """

    def __init__(
        self,
        connection: BrokerConnection,
        group_id: str,
        member_id: str,
        *,
        blocked_timeout_ms: int,
        received: Callable[[ShareStream, list[Delivery]], None],
        dropped: Callable[[OttlaError, list[Delivery]], None],
        unconfirmed: Callable[[OttlaError], None],
    ) -> None:
        self.address = connection.address
        self.partitions: dict[TopicPartition, bytes] = {}
        """Each with the id that its topic had when it was added."""
        self.locks = Locks()
        self._connection = connection
        self._request = ShareConsumeRequest(
            group_id=group_id, member_id=member_id, lock_grace_ms=blocked_timeout_ms
        )
        self._received = received
        self._dropped = dropped
        self._unconfirmed = unconfirmed
        self._sent_partitions: set[TopicPartition] = set()
        self._held_max = 0
        self._is_finishing = False
        self._renewal: asyncio.TimerHandle | None = None
        self._renewal_interval_ms: float = RENEWAL_INTERVAL_MAX_MS
        self._wake = asyncio.Event()
        self._tasks = StreamTasks(connection.address)

    @property
    def credit(self) -> int:
        """How many more records the broker may send."""
        return max(0, self._held_max - self.locks.count)

    def read(self, partitions: list[TopicPartition], topic_id: bytes) -> None:
        """Read exactly these partitions from now on."""
        if set(partitions) != self.partitions.keys():
            self.partitions = {each: self.partitions.get(each, topic_id) for each in partitions}
            self._wake.set()

    def reclaim(self, deliveries: list[Delivery]) -> None:
        """Continue with deliveries of a partition that :meth:`read` has just added."""
        self.locks.reclaim(deliveries)
        self._renew_in_time(deliveries[-1].origin.lock_duration_ms)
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
            return await self._tasks.run(call, self._receive, (write_requests,))
        finally:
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
        with suppress(*call_errors(), asyncio.InvalidStateError):
            await call.done_writing()

    def _next_request(self) -> ShareConsumeRequest:
        request, self._request = self._request, ShareConsumeRequest()
        request.max_records_held = self._held_max
        if self.partitions.keys() != self._sent_partitions:
            request.add.extend(_messages(self.partitions.keys() - self._sent_partitions))
            request.remove.extend(_messages(self._sent_partitions - self.partitions.keys()))
            self._sent_partitions = set(self.partitions)
        self.locks.write_into(request)
        return request

    def _receive(self, response: ShareConsumeResponse) -> None:
        for results in response.results:
            for result in results.partitions:
                self._take_result(result, results.correlation_id)
        deliveries: list[Delivery] = []
        now_ms = loop_time_ms()
        for acquired in response.partitions:
            partition = TopicPartition(acquired.topic, acquired.partition)
            if acquired.error.code:
                self.partitions.pop(partition, None)
                self._sent_partitions.discard(partition)
                self._dropped(error_from_message(acquired.error), self.locks.take(partition))
            elif partition in self.partitions:
                origin = Origin(self.partitions[partition], -1, response.lock_duration_ms)
                limit = response.delivery_count_limit
                deliveries += self.locks.acquire(acquired, limit, now_ms, origin)
            else:  # The next leader has already been told what this consumer holds.
                self.locks.give_back(acquired)
        if deliveries:
            self._renew_in_time(response.lock_duration_ms)
        self._received(self, deliveries)

    def _take_result(self, result: PartitionAcknowledged, request: int) -> None:
        partition = TopicPartition(result.topic, result.partition)
        error = error_from_message(result.error) if result.error.code else None
        if error is None or isinstance(error, InvalidRecordStateError):
            self.locks.confirmed(partition, result.rejected, request)
        # After a transient error, this leader stores the outcomes later, or the next one gets them.
        if error is not None and not error.retriable and partition in self.partitions:
            self._unconfirmed(error)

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
