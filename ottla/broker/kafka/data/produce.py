"""``Produce``: appends the batches of Kafka clients to logs.

A request is appended as soon as it is handled, and acknowledged later
(:class:`~ottla.broker.kafka.handling.Begun`), so a client with several requests in flight does not
wait for the disk between them. The request has no future or task: the commit of its last partition
builds and sends the response. A connection's requests wait for each other in three cases: when
records must be decoded, when a transaction's first records need its coordinator, and when the
client exceeds its quota (:class:`~ottla.broker.kafka.handling.Throttled`).

All that a request says apart from its records is in its route
(:mod:`ottla.broker.kafka.data.produce_routes`), which is mostly known already.

This module makes Kafka's checks of the message itself, which the services cannot see: one batch per
partition, the batch's format version, and codecs that are newer than the request's version.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct

from ottla.broker.kafka.data.current_leaders import CODES, CurrentLeaders
from ottla.broker.kafka.data.lost_brokers import Brokers, reject_if_broker_is_lost
from ottla.broker.kafka.data.produce_routes import Destination, Records, Route, Routes, TopicNames
from ottla.broker.kafka.handling import (
    Api,
    Begun,
    DisconnectError,
    KnownResponse,
    RequestContext,
    Throttled,
)
from ottla.cluster.api.request_errors import unknown_topic_id
from ottla.cluster.api.services import (
    ClientByteRate,
    PartitionAppended,
    PartitionToAppend,
    PendingProduce,
    ProduceService,
    QuotasService,
)
from ottla.common.record.batch import (
    CODEC_MASK,
    HEADER_BYTES,
    MAGIC,
    MAGIC_POSITION,
    RecordBatch,
)
from ottla.common.record.compression import Codec
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.files import Buffer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.frames import EncodedResponse
from ottla.common.wire.messages.produce import (
    BatchIndexAndErrorMessage,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceResponse,
)
from ottla.common.wire.produce_layout import produce_layout
from ottla.model.errors import (
    CorruptMessageError,
    InvalidRecordError,
    InvalidTransactionStateError,
    NotLeaderOrFollowerError,
    OttlaError,
    PolicyViolationError,
    RefusedBatchError,
    RequestTimedOutError,
    Result,
    StaleMetadataError,
    StorageError,
    ThrottlingQuotaExceededError,
    TopicFullError,
    TransactionAbortableError,
    UnsupportedCompressionError,
)
from ottla.model.ids import NO_OFFSET, BrokerId, TopicPartition
from ottla.model.replacing import replace

_ABORTABLE_FROM: Final = 11
_LEADERS_FROM: Final = 10
_ZSTD_FROM: Final = 7
_STORAGE_ERROR_FROM: Final = 4

type _Begun = Begun[EncodedResponse]
type _Outcome = EncodedResponse | Throttled[EncodedResponse | None] | None
""":class:`~ottla.broker.kafka.handling.Throttled` has no response if ``acks`` is 0."""


class ProduceHandler:
    api = Api(ApiKey.PRODUCE, 3, 13, takes_bytes=True)

    def __init__(
        self,
        produce: ProduceService,
        cluster: TopicNames,
        leaders: CurrentLeaders,
        quotas: QuotasService,
        *,
        brokers: Brokers,
        clock: Clock,
    ) -> None:
        self._brokers = brokers
        self._clock = clock
        self._produce = produce
        self._routes = Routes(cluster)
        self._leaders = leaders
        self._quotas = quotas

    def __call__(
        self, context: RequestContext, body: memoryview
    ) -> Awaitable[_Outcome | _Begun] | _Begun:
        """Append now and respond later."""
        route, records = self._routes.find(produce_layout(context.api_version), body)
        request = _Request(context, route, self._leaders, [])
        request.take(records)
        known, now_ms = context.connection.known_brokers, self._clock.now_ms()
        if now_ms >= known.next_check_ms and route.acks != 0:
            reject_if_broker_is_lost(request.parts, known, self._brokers, now_ms)
        if not self._quotas.has_quotas:
            return self._append(request)
        topics = (part.topic_partition.topic for part in request.parts)
        rate = self._quotas.producer_rate(context.user, context.client_id, topics)
        if rate is None:
            return self._append(request)
        is_new, context.connection.quota.has_begun = not context.connection.quota.has_begun, True
        if is_new and rate.wait_ms():
            return self._append_in_turn(request, rate, records)
        begun = self._append(request)
        rate.spend(_sizes(route, records))  # also for rejected batches: they were sent
        return _throttled(begun, rate) if rate.wait_ms() else begun

    async def _append_in_turn(
        self, request: _Request, rate: ClientByteRate, records: Records
    ) -> _Begun:
        """Wait for the quota before appending, or a client could evade it by reconnecting."""
        try:
            await rate.wait_turn(_sizes(request.route, records))
        except ThrottlingQuotaExceededError as error:
            await asyncio.sleep(rate.wait_ms() / 1000)
            # The service rejects them, so that it lets no later batch overtake them.
            request.parts = [replace(part, refusal=error) for part in request.parts]
        begun = self._append(request)
        return begun if isinstance(begun, Begun) else await begun

    def _append(self, request: _Request) -> _Begun | Awaitable[_Begun]:
        route = request.route
        try:
            pending = self._produce.begin_produce(
                request.parts, acks=route.acks, timeout_ms=route.timeout_ms
            )
        except OttlaError as error:
            return request.rejected(error)
        if pending is None:
            return self._prepare_and_append(request)
        return request.appended(pending)

    async def _prepare_and_append(self, request: _Request) -> _Begun:
        route = request.route
        try:
            pending = await self._produce.prepare_and_begin(
                request.parts, acks=route.acks, timeout_ms=route.timeout_ms
            )
        except OttlaError as error:
            return request.rejected(error)
        return request.appended(pending)


def _sizes(route: Route, records: Records) -> Iterator[tuple[str, int]]:
    """Yield the topic of each partition with the size of its records."""
    for destination, sent in zip(route.destinations, records, strict=True):
        yield destination.topic_partition.topic, len(sent or b"")


async def _throttled(begun: _Begun | Awaitable[_Begun], rate: ClientByteRate) -> _Outcome:
    if not isinstance(begun, Begun):
        begun = await begun
    response = await begun.response()
    mute_ms = rate.wait_ms()  # what is left after the acknowledgement
    if response is not None:
        response.throttle_time_ms = mute_ms
    return Throttled(response, mute_ms) if mute_ms else response


class _Request(Struct, Begun[EncodedResponse], eq=False):
    """One request, from its translation until its results are turned into the response."""

    context: RequestContext
    route: Route
    leaders: CurrentLeaders
    parts: list[PartitionToAppend]
    """What the service gets, in the order of the request, which is that of the results."""
    invalid: dict[int, OttlaError] | None = None
    """The errors of the other destinations, by their positions in the route."""
    pending: PendingProduce | None = None
    named: dict[BrokerId, None] | None = None
    """The leaders that errors refer to."""

    def take(self, records: Records) -> None:
        """Add a part for the service for each destination, unless its records are invalid."""
        route = self.route
        for position, destination in enumerate(route.destinations):
            partition = destination.topic_partition
            try:
                if not destination.is_known:
                    raise unknown_topic_id(destination.topic_key)
                batch = _only_batch(partition, records[position], self.context.api_version)
            except CorruptMessageError as error:
                self.parts.append(PartitionToAppend(partition, (), error.with_traceback(None)))
            except OttlaError as error:
                self.invalid = self.invalid or {}
                self.invalid[position] = error.with_traceback(None)
            else:
                self.parts.append(PartitionToAppend(partition, (batch,), None, route.transaction))

    def rejected(self, error: OttlaError) -> _Begun:
        """Return the response to a request of which nothing was appended."""
        return KnownResponse(self._response([error] * len(self.parts)))

    def appended(self, pending: PendingProduce) -> _Begun:
        """Return the response that is ready when every partition has its result."""
        self.pending = pending
        # A failure with acks=0 closes the connection before the next request starts.
        return KnownResponse(self.build()) if self.route.acks == 0 else self

    def when_ready(self, ready: Callable[[], None]) -> None:
        assert self.pending is not None
        self.pending.when_done(ready)

    def build(self) -> EncodedResponse | None:
        assert self.pending is not None
        results = self.pending.results()
        assert results is not None, self.pending
        return self._response(results)

    def _response(self, results: Sequence[Result[PartitionAppended]]) -> EncodedResponse | None:
        route, parts, entries = self.route, self.parts, []
        if self.invalid:
            parts, results = self._with_invalid(self.invalid, results)
        for position, part in enumerate(parts):
            result = results[position]
            if isinstance(result, PartitionAppended):
                entries.append(self._appended_entry(part, result))
            else:
                entries.append(self._failed_entry(route.destinations[position], part, result))
        if route.acks == 0:
            return None
        tail = route.layout.no_tags if self.named is None else self._tail_with(self.named)
        return EncodedResponse([tail], 0, route.response_template % tuple(entries))

    def _with_invalid(
        self, invalid: dict[int, OttlaError], results: Sequence[Result[PartitionAppended]]
    ) -> tuple[list[PartitionToAppend], list[Result[PartitionAppended]]]:
        """Return a part and a result for every destination."""
        valid = zip(self.parts, results, strict=True)
        merged = [
            (PartitionToAppend(each.topic_partition, ()), invalid[position])
            if position in invalid
            else next(valid)
            for position, each in enumerate(self.route.destinations)
        ]
        return [part for part, _ in merged], [result for _, result in merged]

    def _appended_entry(self, part: PartitionToAppend, result: PartitionAppended) -> bytes:
        return self.route.layout.appended_entry(
            part.topic_partition.partition,
            result.base_offset,
            result.log_append_time_ms,
            result.log_start_offset,
        )

    def _failed_entry(
        self, destination: Destination, part: PartitionToAppend, error: OttlaError
    ) -> bytes:
        if isinstance(error, StaleMetadataError):  # A connected client would ask this broker again.
            raise DisconnectError(str(error))
        layout, partition = self.route.layout, part.topic_partition
        entry = PartitionProduceResponse(
            index=partition.partition,
            error_code=_code(error, layout.version),
            base_offset=NO_OFFSET,
        )
        # A message names the topic, of which the caller may know nothing but its id.
        if not layout.by_id or not partition.topic or self.leaders.is_visible(partition.topic):
            entry.error_message = str(error)
        if self.route.acks == 0:
            raise DisconnectError(
                f"partition {entry.index} of {destination.topic_key}: {entry.error_message}; the "
                "connection is closed, because a producer with acks=0 gets no response"
            )
        if isinstance(error, RefusedBatchError):
            entry.record_errors = [
                BatchIndexAndErrorMessage(batch_index=index, batch_index_error_message=reason)
                for index, reason in error.records.items()
            ]
        if layout.version >= _LEADERS_FROM and entry.error_code in CODES:
            entry.current_leader = self._name_leader(partition)
        return layout.entry(entry)

    def _name_leader(self, partition: TopicPartition) -> LeaderIdAndEpoch | None:
        leader = self.leaders.of(partition)
        if leader is None:
            return None
        self.named = self.named or {}
        self.named[leader.broker_id] = None
        return LeaderIdAndEpoch(leader_id=leader.broker_id, leader_epoch=leader.epoch)

    def _tail_with(self, named: Iterable[BrokerId]) -> bytes:
        endpoints = self.leaders.endpoints(named, self.context.connection)
        return self.route.layout.response_tail(
            [
                NodeEndpoint(node_id=broker_id, host=address.host, port=address.port, rack=rack)
                for broker_id, address, rack in endpoints
            ]
        )


def _only_batch(partition: TopicPartition, records: Buffer | None, version: int) -> RecordBatch:
    """Return the batch of one entry of the request, without examining its records.

    Raises:
        CorruptMessageError: the batch is incomplete.
        InvalidRecordError: the entry has no batch, several, or one of another format.
        UnsupportedCompressionError: the request's version does not support the codec.
    """
    if not records:
        raise InvalidRecordError(f"there is no batch for {partition}; send exactly one")
    try:
        batch = RecordBatch.at(records)
    except CorruptMessageError:
        if len(records) >= HEADER_BYTES and records[MAGIC_POSITION] != MAGIC:
            raise InvalidRecordError(
                f"the batch for {partition} has magic {records[MAGIC_POSITION]}; only {MAGIC} is "
                "supported"
            ) from None
        raise
    if version < _ZSTD_FROM and batch.header.attributes & CODEC_MASK == Codec.ZSTD:
        raise UnsupportedCompressionError(
            f"the batch for {partition} is compressed with zstd, which needs Produce version "
            f"{_ZSTD_FROM} or later; the request has version {version}"
        )
    size_bytes = batch.view.nbytes
    if rest_bytes := len(records) - size_bytes:
        raise InvalidRecordError(
            f"a batch of {size_bytes} bytes for {partition} is followed by {rest_bytes} more; "
            "send exactly one batch"
        )
    return batch


def _code(error: OttlaError, version: int) -> int:
    if version < _STORAGE_ERROR_FROM and isinstance(error, StorageError):
        return NotLeaderOrFollowerError.code
    if version < _ABORTABLE_FROM and isinstance(error, TransactionAbortableError):
        return InvalidTransactionStateError.code
    if isinstance(error, ThrottlingQuotaExceededError):
        # Every client retries this error, which is safe because nothing was appended.
        return RequestTimedOutError.code
    return PolicyViolationError.code if isinstance(error, TopicFullError) else error.code
