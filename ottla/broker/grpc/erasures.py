"""``ottla.v1.Erasures``: starts erasures, and reports on them."""

from typing import TYPE_CHECKING

import grpc

from ottla.broker.grpc.calls import Calls
from ottla.cluster.api.erasures import ErasuresService
from ottla.common.grpc.mapping import message_of, value_of
from ottla.common.runtime.scheduler import paced
from ottla.model.erasure_requests import ErasureRequest
from ottla.model.errors import InvalidRequestError
from ottla.model.external_copies import ExternalCopy
from ottla.v1 import erasures_pb2, erasures_pb2_grpc
from ottla.v1.metadata_record_pb2 import ErasureRecorded

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ErasuresServicer(erasures_pb2_grpc.ErasuresServicer):
    """Translates; see ``proto/ottla/v1/erasures.proto`` for what each method means."""

    def __init__(self, erasures: ErasuresService, calls: Calls) -> None:
        self._erasures = erasures
        self._calls = calls

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        erasures_pb2_grpc.add_ErasuresServicer_to_server(self, server)

    async def Erase(
        self, request: erasures_pb2.EraseRequest, context: Context
    ) -> erasures_pb2.EraseResponse:
        async with self._calls.call("Erase", context):
            try:
                erasure = value_of(ErasureRequest, request)
            except ValueError:
                raise InvalidRequestError("specify each of topic_ids as 16 bytes") from None
            await self._erasures.erase(erasure)
            return erasures_pb2.EraseResponse()

    async def DescribeErasures(
        self, request: erasures_pb2.DescribeErasuresRequest, context: Context
    ) -> erasures_pb2.DescribeErasuresResponse:
        async with self._calls.call("DescribeErasures", context):
            page = await self._erasures.describe(request.erasure_ids, request.after_id)
            return message_of(erasures_pb2.DescribeErasuresResponse, page)

    async def ReportCopy(
        self, request: erasures_pb2.ReportCopyRequest, context: Context
    ) -> erasures_pb2.ReportCopyResponse:
        async with self._calls.call("ReportCopy", context):
            page = await self._erasures.copies.report(
                value_of(ExternalCopy, request.copy),
                cluster_id=request.cluster_id,
                first=request.first,
            )
            erasures = [
                message_of(ErasureRecorded, each).SerializeToString()
                async for each in paced(page.erasures)
            ]
            return message_of(erasures_pb2.ReportCopyResponse, page, erasures=erasures)

    async def ForgetCopies(
        self, request: erasures_pb2.ForgetCopiesRequest, context: Context
    ) -> erasures_pb2.ForgetCopiesResponse:
        async with self._calls.call("ForgetCopies", context):
            await self._erasures.copies.forget(request.name)
            return erasures_pb2.ForgetCopiesResponse()

    async def RepeatErasure(
        self, request: erasures_pb2.RepeatErasureRequest, context: Context
    ) -> erasures_pb2.RepeatErasureResponse:
        async with self._calls.call("RepeatErasure", context):
            await self._erasures.repeat(request.erasure_id, request.topics, request.repeat_id)
            return erasures_pb2.RepeatErasureResponse()

    async def CheckOrigin(
        self, request: erasures_pb2.CheckOriginRequest, context: Context
    ) -> erasures_pb2.CheckOriginResponse:
        async with self._calls.call("CheckOrigin", context):
            return erasures_pb2.CheckOriginResponse(erased=self._erasures.is_erased(request.origin))
