"""``ottla.v1.Log``: append, read, find positions."""

from functools import partial
from typing import TYPE_CHECKING, Final, cast

from ottla.broker.grpc import convert
from ottla.broker.grpc.admitted_calls import AdmittedContext
from ottla.broker.grpc.calls import Call, Calls
from ottla.broker.grpc.expected_topics import check_topic_ids
from ottla.broker.grpc.fetch_stream import serve_fetch_stream, size_of
from ottla.broker.grpc.produce_stream import ProduceStream, begin_produce
from ottla.broker.grpc.slow_readers import start_sending
from ottla.cluster.api.services import (
    EpochToFind,
    FetchLimits,
    FirstFrom,
    OffsetToFind,
    Services,
    SpecialPosition,
)
from ottla.common.grpc.errors import to_message
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.decoding import SlicedDecoding
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import (
    NO_OFFSET,
    NO_TIMESTAMP_MS,
    LeaderEpoch,
    Offset,
    ProducerEpoch,
    ProducerId,
    TopicPartition,
)
from ottla.v1 import log_pb2, log_pb2_grpc

if TYPE_CHECKING:
    from ottla.broker.grpc.fetch_stream import FetchContext
    from ottla.broker.grpc.produce_stream import ProduceContext
    from ottla.common.grpc.errors import Context

GRPC_RESPONSE_COPIES: Final = 2
"""Copies of the records in memory while gRPC sends them: Python's bytes and gRPC's buffer."""

GRPC_STRUCTURED_RESPONSE_COPIES: Final = 6
"""Copies of the records in memory while gRPC sends them as ``Record`` messages: Python's bytes,
gRPC's buffer, the batch, and three more during the conversion.
"""


class LogServicer(log_pb2_grpc.LogServicer):
    """Translates; see ``proto/ottla/v1/log.proto`` for what each method means."""

    def __init__(self, services: Services, clock: Clock, calls: Calls) -> None:
        self._services = services
        self._clock = clock
        self._calls = calls
        self._decoding = SlicedDecoding()

    async def Produce(
        self, request: log_pb2.ProduceRequest, context: Context
    ) -> log_pb2.ProduceResponse:
        async with self._calls.call("Produce", context):
            begun = await begin_produce(self._services.produce, request, self._clock)
            return begun.response(await begun.pending.wait())

    # The stubs know streams as generators only; reading and writing through the context, as the two
    # streams here do, is the other form that grpc.aio serves.

    async def ProduceStream(  # type: ignore[override]
        self, request_iterator: object, context: ProduceContext
    ) -> None:
        del request_iterator  # the context reads, so that reading can stop while we are behind
        async with self._calls.stream("ProduceStream", context) as call:
            reception = cast("AdmittedContext", context).reception
            stream = ProduceStream(self._services.produce, context, self._clock, call, reception)
            await stream.run()

    async def Fetch(  # type: ignore[override]
        self, request: log_pb2.FetchRequest, context: Context
    ) -> log_pb2.FetchResponse | bytes:
        async with self._calls.call("Fetch", context) as call:
            reservation = self._reservation(context, structured=request.structured)
            response = await self._fetch(request, call, reservation)
            start_sending(reservation, context)
            return response

    async def FetchStream(  # type: ignore[override]
        self, request_iterator: object, context: FetchContext
    ) -> None:
        del request_iterator
        async with self._calls.stream("FetchStream", context) as call:
            await serve_fetch_stream(
                self._services.fetch,
                context,
                call.end,
                partial(self._reservation, context),
                self._decoding,
            )

    async def ListOffsets(
        self, request: log_pb2.ListOffsetsRequest, context: Context
    ) -> log_pb2.ListOffsetsResponse:
        async with self._calls.call("ListOffsets", context):
            results = await self._services.offsets.list_offsets(
                [
                    _offset_to_find(requested, read_committed=request.read_committed)
                    async for requested in paced(request.partitions)
                ]
            )
            response = log_pb2.ListOffsetsResponse()
            async for requested, result in paced(zip(request.partitions, results, strict=True)):
                answer = response.partitions.add(
                    topic=requested.topic, partition=requested.partition
                )
                if isinstance(result, OttlaError):
                    answer.error.CopyFrom(to_message(result))
                    answer.offset, answer.timestamp_ms = NO_OFFSET, NO_TIMESTAMP_MS
                else:
                    answer.offset, answer.timestamp_ms = result.offset, result.timestamp_ms
                    answer.leader_epoch = result.leader_epoch
                    if result.records is not None:
                        answer.records = result.records
                        answer.is_upper_bound = result.is_upper_bound
                    if result.uncompacted_bytes is not None:
                        answer.uncompacted_bytes = result.uncompacted_bytes
                    if result.rewritten_end is not None:
                        answer.rewritten_end = result.rewritten_end
                    if requested.HasField("last_leader_epoch"):
                        self._add_epoch_end(requested, answer)
            return response

    def _add_epoch_end(
        self,
        requested: log_pb2.ListOffsetsRequest.Partition,
        answer: log_pb2.ListOffsetsResponse.Partition,
    ) -> None:
        query = EpochToFind(
            topic_partition=TopicPartition(requested.topic, requested.partition),
            epoch=LeaderEpoch(requested.last_leader_epoch),
            leader_epoch=_current_epoch(requested),
        )
        (end,) = self._services.offsets.end_offsets_of_epochs([query])
        if isinstance(end, OttlaError):
            answer.error.CopyFrom(to_message(end))
        elif end is not None:
            answer.epoch_end_offset = end.end_offset

    async def DeleteRecords(
        self, request: log_pb2.DeleteRecordsRequest, context: Context
    ) -> log_pb2.DeleteRecordsResponse:
        async with self._calls.call("DeleteRecords", context):
            check_topic_ids(self._services.cluster.image, request.topic_ids)
            results = await self._services.offsets.delete_records(
                [
                    (
                        TopicPartition(requested.topic, requested.partition),
                        Offset(requested.before_offset),
                    )
                    for requested in request.partitions
                ]
            )
            response = log_pb2.DeleteRecordsResponse()
            for requested, result in zip(request.partitions, results, strict=True):
                answer = response.partitions.add(
                    topic=requested.topic, partition=requested.partition
                )
                if isinstance(result, OttlaError):
                    answer.error.CopyFrom(to_message(result))
                    answer.log_start_offset = NO_OFFSET
                else:
                    answer.log_start_offset = result
            return response

    async def InitProducerId(
        self, request: log_pb2.InitProducerIdRequest, context: Context
    ) -> log_pb2.InitProducerIdResponse:
        async with self._calls.call("InitProducerId", context):
            if request.HasField("producer_id") != request.HasField("producer_epoch"):
                raise InvalidRequestError("specify both producer_id and producer_epoch, or neither")
            current = None
            if request.HasField("producer_id"):
                current = ProducerId(request.producer_id), ProducerEpoch(request.producer_epoch)
            producer_id, epoch = await self._services.producer_ids.init_producer_id(current)
            return log_pb2.InitProducerIdResponse(producer_id=producer_id, producer_epoch=epoch)

    def _reservation(self, context: Context, *, structured: bool) -> Reservation:
        """Return the memory for the responses of a call, which is released when that has ended."""
        copies = GRPC_STRUCTURED_RESPONSE_COPIES if structured else GRPC_RESPONSE_COPIES
        reservation = self._calls.memory.responses.reservation(copies=copies)
        context.add_done_callback(lambda _: reservation.release())  # type: ignore[arg-type]
        return reservation

    async def _fetch(
        self, request: log_pb2.FetchRequest, call: Call, reservation: Reservation
    ) -> log_pb2.FetchResponse | bytes:
        results = await self._services.fetch.fetch(
            convert.to_fetch(request, is_structured=request.structured),
            FetchLimits(
                max_wait_ms=request.max_wait_ms,
                min_bytes=request.min_bytes,
                max_bytes=request.max_bytes
                or convert.record_bytes_max(each.topic for each in request.partitions),
                waited=call.leave_out,
                reservation=reservation,
            ),
        )
        if not request.structured:
            return convert.fetched(results)
        steps = convert.fetched_records(results, max_bytes=request.max_bytes)
        response = await self._decoding.next_result(steps, size_of(results))
        assert response is not None
        reservation.keep(response.ByteSize())
        return response


def _offset_to_find(
    requested: log_pb2.ListOffsetsRequest.Partition, *, read_committed: bool
) -> OffsetToFind:
    match requested.WhichOneof("position"):
        case "earliest":
            position: SpecialPosition | FirstFrom | int = SpecialPosition.EARLIEST
        case "latest":
            position = SpecialPosition.LATEST
        case "max_timestamp":
            position = SpecialPosition.MAX_TIMESTAMP
        case "timestamp_ms":
            position = requested.timestamp_ms
        case "from_offset":
            if requested.from_offset < 0:
                raise InvalidRequestError(
                    f"from_offset is {requested.from_offset}; it must be 0 or more"
                )
            position = FirstFrom(
                Offset(requested.from_offset),
                Offset(requested.count_until) if requested.HasField("count_until") else None,
                requested.count_aborted,
                requested.count_exactly,
                requested.measure_bytes,
            )
        case None:
            raise InvalidRequestError(
                f"{requested.topic}-{requested.partition}: specify a position (earliest, latest, "
                "timestamp_ms, max_timestamp or from_offset)"
            )
    return OffsetToFind(
        TopicPartition(requested.topic, requested.partition),
        position,
        _current_epoch(requested),
        read_committed,
    )


def _current_epoch(requested: log_pb2.ListOffsetsRequest.Partition) -> LeaderEpoch | None:
    has_epoch = requested.HasField("current_leader_epoch")
    return LeaderEpoch(requested.current_leader_epoch) if has_epoch else None
