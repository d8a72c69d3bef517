"""``ottla.v1.Archives``: checks and repairs of the archive."""

from typing import TYPE_CHECKING

from msgspec import to_builtins

from ottla.broker.grpc.calls import Calls
from ottla.cluster.api.archives import ArchivesService
from ottla.common.grpc.archives import check_in, offsets_in, piece_message
from ottla.model.ids import TopicPartition
from ottla.v1 import archives_pb2, archives_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ArchivesServicer(archives_pb2_grpc.ArchivesServicer):
    """Translates; see ``proto/ottla/v1/archives.proto`` for what each method means."""

    def __init__(self, archives: ArchivesService, calls: Calls) -> None:
        self._archives = archives
        self._calls = calls

    async def CheckArchive(
        self, request: archives_pb2.CheckArchiveRequest, context: Context
    ) -> archives_pb2.CheckArchiveResponse:
        async with self._calls.call("CheckArchive", context):
            partition = TopicPartition(request.topic, request.partition)
            report = await self._archives.check(
                partition, request.topic_id, request.check_id, check_in(request)
            )
            return archives_pb2.CheckArchiveResponse(**to_builtins(report))

    async def ReadReplica(
        self, request: archives_pb2.ReadReplicaRequest, context: Context
    ) -> archives_pb2.ReadReplicaResponse:
        async with self._calls.call("ReadReplica", context):
            partition = TopicPartition(request.topic, request.partition)
            piece = await self._archives.read_replica(
                partition, request.topic_id, offsets_in(request.offsets), request.max_bytes
            )
            return archives_pb2.ReadReplicaResponse(piece=piece_message(piece))
