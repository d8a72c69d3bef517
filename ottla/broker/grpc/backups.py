"""``ottla.v1.Backups``: what ``ottla backup`` and ``ottla restore`` need from a broker."""

from typing import TYPE_CHECKING

import grpc
from msgspec import Struct

from ottla.broker.grpc.calls import Calls
from ottla.cluster.api.backups import BackupsService
from ottla.common.grpc.fields import take_field
from ottla.common.record.batch import split_batches
from ottla.model.ids import TopicPartition
from ottla.model.limits import BATCHES_PER_REQUEST_MAX
from ottla.model.mirroring import PROBLEM_CHARACTERS_MAX, MirrorReport
from ottla.v1 import backups_pb2, backups_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class RestoreRequest(Struct, frozen=True):
    """A ``RestoreBatchesRequest`` whose batches stay in the received message."""

    topic: str
    topic_id: bytes
    partition: int
    batches: bytes | memoryview
    mirror: MirrorReport | None = None

    @classmethod
    def parse(cls, message: bytes) -> RestoreRequest:
        """Parse as protobuf does, which would copy the batches twice."""
        kind = backups_pb2.RestoreBatchesRequest
        rest, batches = take_field(memoryview(message), kind.BATCHES_FIELD_NUMBER)
        fields = kind.FromString(rest)  # of a repeated field, the last value counts
        return cls.of(fields, batches)

    @classmethod
    def of(
        cls, fields: backups_pb2.RestoreBatchesRequest, batches: bytes | memoryview = b""
    ) -> RestoreRequest:
        """Convert a message, from which ``batches`` may have been taken."""
        mirror = None
        if fields.HasField("mirror"):
            problem = fields.mirror.problem[:PROBLEM_CHARACTERS_MAX]
            mirror = MirrorReport(fields.mirror.source_end_offset, problem)
        batches = fields.batches or batches
        return cls(fields.topic, fields.topic_id, fields.partition, batches, mirror)


class BackupsServicer(backups_pb2_grpc.BackupsServicer):
    """Translates; see ``proto/ottla/v1/backups.proto`` for what each method means."""

    def __init__(self, backups: BackupsService, calls: Calls) -> None:
        self._backups = backups
        self._calls = calls

    def add_to(self, server: grpc.aio.Server) -> None:
        """Serve these methods. gRPC uses the first handler that was added for a method."""
        restore = grpc.unary_unary_rpc_method_handler(
            self.RestoreBatches,
            request_deserializer=RestoreRequest.parse,
            response_serializer=backups_pb2.RestoreBatchesResponse.SerializeToString,
        )
        service = backups_pb2.DESCRIPTOR.services_by_name["Backups"].full_name
        first = grpc.method_handlers_generic_handler(service, {"RestoreBatches": restore})
        server.add_generic_rpc_handlers((first,))
        backups_pb2_grpc.add_BackupsServicer_to_server(self, server)

    async def SettleTransactions(
        self, request: backups_pb2.SettleTransactionsRequest, context: Context
    ) -> backups_pb2.SettleTransactionsResponse:
        async with self._calls.call("SettleTransactions", context):
            hold_ms = request.hold_ms if request.HasField("hold_ms") else None
            settled = await self._backups.settle_transactions(hold_ms)
            return backups_pb2.SettleTransactionsResponse(
                now_ms=settled.now_ms,
                partitions=settled.partitions,
                metadata_offset=settled.metadata_offset,
                has_settled_all=hold_ms is not None,
            )

    async def ExportMetadata(
        self, request: backups_pb2.ExportMetadataRequest, context: Context
    ) -> backups_pb2.ExportMetadataResponse:
        async with self._calls.call("ExportMetadata", context):
            exported = await self._backups.export_metadata(
                request.min_metadata_offset, request.max_metadata_level
            )
            return backups_pb2.ExportMetadataResponse(
                snapshot=exported.snapshot, compacted_topics=exported.compacted_topics
            )

    async def RestoreBatches(
        self, request: RestoreRequest | backups_pb2.RestoreBatchesRequest, context: Context
    ) -> backups_pb2.RestoreBatchesResponse:
        async with self._calls.call("RestoreBatches", context):
            if not isinstance(request, RestoreRequest):
                request = RestoreRequest.of(request)
            end_offset = await self._backups.restore_batches(
                TopicPartition(request.topic, request.partition),
                request.topic_id,
                split_batches(request.batches, count_max=BATCHES_PER_REQUEST_MAX),
                request.mirror,
            )
            return backups_pb2.RestoreBatchesResponse(end_offset=end_offset)
