"""``ShareGroups.Consume`` and ``ShareGroups.DescribeDelivery``, which go to partition leaders.

A Consume call has three tasks. The *reader* applies the client's messages as they arrive. The
*confirmer* sends the results of acknowledgements when they are replicated, in order, and the
*deliverer* sends records while the stream has capacity. So new records never wait for the commit of
earlier acknowledgements.
"""

import asyncio
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import grpc
from msgspec.structs import asdict

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.log import GRPC_RESPONSE_COPIES, GRPC_STRUCTURED_RESPONSE_COPIES
from ottla.broker.grpc.share_records import (
    CONSUME_RESPONSE_BYTES_MAX,
    Undeliverable,
    batch_responses,
    record_responses,
)
from ottla.broker.grpc.slow_readers import start_sending
from ottla.cluster.api.access import CALLER, CLIENT_ID
from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.services import QuotasService, Services
from ottla.cluster.api.share import (
    AcquireLimits,
    PartitionAcknowledged,
    PartitionAcquired,
    PartitionToAcknowledge,
    PartitionToShare,
    ShareSession,
)
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.streams import WRITE_ENDS_MS, next_request
from ottla.common.runtime.busy_time import measured
from ottla.common.runtime.decoding import decode_off_loop
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, start_scheduled, turn
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_OFFSET, NO_TIMESTAMP_MS, TopicPartition
from ottla.model.limits import FETCH_WAIT_MAX_MS, PARTITIONS_PER_REQUEST_MAX
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType, Reclaim
from ottla.v1 import share_groups_pb2 as pb

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

    ConsumeContext = grpc.aio.ServicerContext[pb.ShareConsumeRequest, pb.ShareConsumeResponse]

UNCONFIRMED_REQUESTS_MAX: Final = 1_000
"""Requests of one stream whose acknowledgements are not yet confirmed; then reading pauses."""

RECORDS_PER_RESPONSE_MAX: Final = 2_000
"""So that a client with many free slots can start before it has received all their records."""

RESULTS_LINGER_MS: Final = 100
"""How long results that the client does not wait for may wait for records to travel with."""

_Pending = tuple[int, bool, asyncio.Future[list[PartitionAcknowledged]]]


class ShareConsumeMethods:
    """The leader's methods of the ``ShareGroups`` servicer."""

    _services: Services
    _calls: Calls

    async def Consume(self, request_iterator: object, context: ConsumeContext) -> None:
        del request_iterator  # The context reads, so that reading can pause.
        async with self._calls.stream("Consume", context) as call:
            first = await next_request(context)
            if first is None:
                return
            session = self._services.delivery.open_session(first.group_id, first.member_id)
            copies = GRPC_STRUCTURED_RESPONSE_COPIES if first.structured else GRPC_RESPONSE_COPIES
            reservation = self._calls.memory.responses.reservation(copies=copies)
            stream = _ConsumeStream(session, context, self._services.quotas, reservation)
            try:
                await stream.run(first, call.end)
            finally:
                session.close()
                reservation.release()

    async def DescribeDelivery(
        self, request: pb.DescribeDeliveryRequest, context: Context
    ) -> pb.DescribeDeliveryResponse:
        async with self._calls.call("DescribeDelivery", context):
            partitions = [TopicPartition(each.topic, each.partition) for each in request.partitions]
            results = await self._services.delivery.describe(request.group_id, partitions)
            response = pb.DescribeDeliveryResponse()
            for (topic, partition), result in zip(partitions, results, strict=True):
                if isinstance(result, OttlaError):
                    response.partitions.add(
                        topic=topic,
                        partition=partition,
                        error=to_message(result),
                        start_offset=NO_OFFSET,
                        oldest_timestamp_ms=NO_TIMESTAMP_MS,
                    )
                else:
                    response.partitions.add(topic=topic, partition=partition, **asdict(result))
            return response


class _ConsumeStream:
    def __init__(
        self,
        session: ShareSession,
        context: ConsumeContext,
        quotas: QuotasService,
        reservation: Reservation,
    ) -> None:
        self._session = session
        self._context = context
        self._quotas = quotas
        self._names = CALLER.get().principal.removeprefix("User:"), CLIENT_ID.get()
        self._reservation = reservation
        self._topics: dict[str, None] = {}
        """The topics of the last response and any added since; the next waits for their quotas."""
        self._pending: asyncio.Queue[_Pending | None] = asyncio.Queue(UNCONFIRMED_REQUESTS_MAX)
        self._writing = asyncio.Lock()
        self._results = pb.ShareConsumeResponse()
        """Those that the next response carries."""
        self._results_due_s = 0.0
        self._has_results = asyncio.Event()
        self._wants_records = False
        self._is_ending = False

    async def run(self, first: pb.ShareConsumeRequest, end: StreamEnd) -> None:
        """Serve until the client's acknowledgements are all confirmed, or something fails."""
        self._session.limit_records_held(0)
        self._await_quotas_of(first)  # Delivery may be scheduled before the request is applied.
        tasks = [
            start_scheduled(self._read(first), Work.CONTROL),
            start_scheduled(self._deliver(structured=first.structured), Work.READ),
            start_scheduled(self._confirm(), Work.CONTROL),
            asyncio.create_task(self._write_lingering_results()),
            asyncio.create_task(self._end_when_closing(end)),
        ]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            # A call whose message is under way cannot be given its status.
            with suppress(TimeoutError):
                async with asyncio.timeout(WRITE_ENDS_MS / 1000):
                    await self._writing.acquire()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        for task in tasks:
            if task in done:
                task.result()

    async def _end_when_closing(self, end: StreamEnd) -> None:
        await end.wait_closing()
        self._session.close(counts_as_attempt=False, is_expected_back=True)
        raise end.refusal()

    async def _write(self, response: pb.ShareConsumeResponse) -> None:
        async with self._writing:
            if self._results.results:
                response.results.extend(self._results.results)
                self._results.Clear()
            await self._context.write(response)

    # --- Requests ---

    async def _read(self, first: pb.ShareConsumeRequest) -> None:
        request: pb.ShareConsumeRequest | None = first
        while request is not None:
            began_s = time.perf_counter()
            pending = self._apply(request)
            rate = self._quotas.time_rate(*self._names) if self._quotas.has_quotas else None
            if rate is not None:
                rate.spend((time.perf_counter() - began_s) * 1_000_000)
            if pending is not None:
                await self._pending.put(pending)
            if rate is not None:
                await asyncio.sleep(rate.wait_ms() / 1000)
            request = await next_request(self._context)
        self._is_ending = True
        # A client that asked for no more records cannot return those that were on their way.
        self._session.close(counts_as_attempt=self._wants_records)
        await self._pending.put(None)
        await asyncio.Event().wait()  # The confirmer ends the call.

    def _apply(self, request: pb.ShareConsumeRequest) -> _Pending | None:
        session = self._session
        if request.HasField("max_records_held"):
            session.limit_records_held(request.max_records_held)
            self._wants_records = request.max_records_held > 0
        if request.HasField("lock_grace_ms"):
            session.extend_locks(request.lock_grace_ms)
        if request.add or request.remove:
            session.update(
                [PartitionToShare(TopicPartition(one.topic, one.partition)) for one in request.add],
                [TopicPartition(one.topic, one.partition) for one in request.remove],
            )
            self._await_quotas_of(request)
        if not request.acknowledgements:
            return None
        partitions = [
            PartitionToAcknowledge(
                TopicPartition(each.topic, each.partition),
                [_acknowledgement(one) for one in each.ranges],
                may_linger=request.may_linger,
            )
            for each in request.acknowledgements
        ]
        return request.correlation_id, request.may_linger, session.acknowledge(partitions)

    def _await_quotas_of(self, request: pb.ShareConsumeRequest) -> None:
        if len(self._topics) < PARTITIONS_PER_REQUEST_MAX:
            self._topics |= dict.fromkeys(one.topic for one in request.add)

    async def _confirm(self) -> None:
        """Gather the results in order, and write them unless all of them may linger."""
        loop, is_urgent = asyncio.get_running_loop(), False
        while (pending := await self._pending.get()) is not None:
            correlation_id, may_linger, acknowledged = pending
            if is_urgent and not acknowledged.done():
                await self._write_results()
                is_urgent = False
            results = await acknowledged
            if not self._results.results:
                self._results_due_s = loop.time() + RESULTS_LINGER_MS / 1000
            _add_results(self._results, correlation_id, results)
            is_urgent = is_urgent or not may_linger
            if is_urgent and self._pending.empty():
                await self._write_results()
                is_urgent = False
            self._has_results.set()
        await self._write_results()

    async def _write_lingering_results(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            while not self._results.results:
                self._has_results.clear()
                await self._has_results.wait()
            due_s = self._results_due_s
            await asyncio.sleep(due_s - loop.time())
            if self._results_due_s == due_s:
                await self._write_results()

    async def _write_results(self) -> None:
        async with self._writing:
            response, self._results = self._results, pb.ShareConsumeResponse()
            if response.results:
                await self._context.write(response)

    # --- Records ---

    async def _deliver(self, *, structured: bool) -> None:
        while not self._is_ending:
            await self._deliver_once(structured=structured)
            self._reservation.release()
        await asyncio.Event().wait()  # The confirmer ends the call.

    async def _deliver_once(self, *, structured: bool) -> None:
        results = await self._acquire()
        if not results:
            await turn(Work.READ)  # While the broker stops, a fetch does not wait.
        elif structured:
            failed: list[Undeliverable] = []
            size_bytes = sum(len(each.records) for each in results)
            await self._send(record_responses(results, failed), size_bytes)
            _release(self._session, failed)
        else:
            await self._send(batch_responses(results), 0)

    async def _send(self, responses: Iterator[pb.ShareConsumeResponse], decoded_bytes: int) -> None:
        reservation = self._reservation
        while response := await decode_off_loop(decoded_bytes, partial(next, responses, None)):
            response.lock_duration_ms = self._session.lock_duration_ms
            response.delivery_count_limit = self._session.delivery_count_limit
            if decoded_bytes:
                reservation.keep(max(reservation.held_bytes, response.ByteSize()))
            start_sending(reservation, self._context)
            await self._write(response)

    async def _acquire(self) -> list[PartitionAcquired]:
        """Acquire within the client's quotas. It waits beforehand, when it holds no new locks."""
        quotas, max_bytes = self._quotas, CONSUME_RESPONSE_BYTES_MAX
        time_rate = None
        if quotas.has_quotas:
            time_rate = quotas.time_rate(*self._names)
            rate = quotas.consumer_rate(*self._names, self._topics)
            if wait_ms := max((each.wait_ms() for each in (rate, time_rate) if each), default=0):
                await asyncio.sleep(wait_ms / 1000)
            if rate is not None:
                max_bytes = min(max_bytes, rate.portion_bytes)
        limits = AcquireLimits(
            max_wait_ms=FETCH_WAIT_MAX_MS, max_records=RECORDS_PER_RESPONSE_MAX, max_bytes=max_bytes
        )
        acquiring = self._session.acquire(limits, reservation=self._reservation)
        results = await (acquiring if time_rate is None else measured(acquiring, time_rate.spend))
        if quotas.has_quotas and results:
            self._topics = {each.topic_partition.topic: None for each in results}
            if (rate := quotas.consumer_rate(*self._names, self._topics)) is not None:
                rate.spend((each.topic_partition.topic, len(each.records)) for each in results)
        return results


def _release(session: ShareSession, failed: Sequence[Undeliverable]) -> None:
    """Count an attempt for records that cannot be sent, so that they end as dead letters."""
    for topic_partition, first, end, reason in failed:
        ranges = [Acknowledgement(first, end, AcknowledgeType.RELEASE, reason=reason)]
        session.acknowledge([PartitionToAcknowledge(topic_partition, ranges)])


def _acknowledgement(message: pb.Acknowledgement) -> Acknowledgement:
    kind, reclaim = message.type, None
    if message.HasField("reclaim"):
        sent = message.reclaim
        reclaim = Reclaim(sent.topic_id, sent.leader_epoch, sent.delivery_count)
    elif kind == pb.Acknowledgement.ACCEPT:
        return Acknowledgement(message.first_offset, message.end_offset, kind)
    return Acknowledgement(
        message.first_offset,
        message.end_offset,
        kind,
        message.retry_after_ms if message.HasField("retry_after_ms") else None,
        message.reason,
        message.traceback,
        reclaim,
        message.no_retry,
    )


def _add_results(
    response: pb.ShareConsumeResponse, correlation_id: int, results: list[PartitionAcknowledged]
) -> None:
    partitions = response.results.add(correlation_id=correlation_id).partitions
    for result in results:
        topic, partition = result.topic_partition
        message = partitions.add(topic=topic, partition=partition)
        if result.error is not None:
            message.error.CopyFrom(to_message(result.error))
            for each in result.rejected:
                message.rejected.add(first_offset=each.first_offset, end_offset=each.end_offset)
