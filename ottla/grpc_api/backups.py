"""``ottla.v1.Backups``: what ``ottla backup`` and ``ottla restore`` need from a broker."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ottla.cluster.api.backups import BackupsService
from ottla.grpc_api.calls import Calls
from ottla.model.ids import TopicPartition
from ottla.record.batch import split_batches
from ottla.v1 import backups_pb2, backups_pb2_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context


class BackupsServicer(backups_pb2_grpc.BackupsServicer):
    """Translates; see ``proto/ottla/v1/backups.proto`` for what each method means."""

    def __init__(self, backups: BackupsService, calls: Calls) -> None:
        self._backups = backups
        self._calls = calls

    async def SettleTransactions(
        self, request: backups_pb2.SettleTransactionsRequest, context: Context
    ) -> backups_pb2.SettleTransactionsResponse:
        async with self._calls.call("SettleTransactions", context):
            settled = await self._backups.settle_transactions(request.time_ms)
            return backups_pb2.SettleTransactionsResponse(
                now_ms=settled.now_ms,
                partitions=settled.partitions,
                metadata_offset=settled.metadata_offset,
            )

    async def ExportMetadata(
        self, request: backups_pb2.ExportMetadataRequest, context: Context
    ) -> backups_pb2.ExportMetadataResponse:
        async with self._calls.call("ExportMetadata", context):
            exported = await self._backups.export_metadata(request.min_metadata_offset)
            return backups_pb2.ExportMetadataResponse(
                snapshot=exported.snapshot, compacted_topics=exported.compacted_topics
            )

    async def RestoreBatches(
        self, request: backups_pb2.RestoreBatchesRequest, context: Context
    ) -> backups_pb2.RestoreBatchesResponse:
        async with self._calls.call("RestoreBatches", context):
            await self._backups.restore_batches(
                TopicPartition(request.topic, request.partition),
                request.topic_id,
                split_batches(request.batches),
            )
            return backups_pb2.RestoreBatchesResponse()
