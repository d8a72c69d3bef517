"""``ottla.v1.Probes``, both ends: a round trip between two brokers, and a broker's standing."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.metadata_cache import MetadataCache
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.config.addresses import Address
from ottla.controller.staleness import NoResponse, Standing
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.v1 import probes_pb2 as pb
from ottla.v1 import probes_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

PROBE_BYTES: Final = 2_000
"""More than an Ethernet packet holds, because some links lose only large packets."""

PROBE_TIMEOUT_MS: Final = 3_000

_REFUSED: Final = "connection refused"
"""gRPC has one status for all failures to connect, and quotes the system's error."""


async def probe_link(channels: BrokerChannels, address: Address) -> bool:
    """Make one round trip; return whether the broker has responded."""
    stub = pb_grpc.ProbesStub(channels.to(address))
    request = pb.ProbeLinkRequest(padding=bytes(PROBE_BYTES))
    try:
        await stub.ProbeLink(request, timeout=PROBE_TIMEOUT_MS / 1000)
    except grpc.aio.AioRpcError:
        return False
    return True


async def get_standing(
    channels: BrokerChannels, address: Address, broker_id: BrokerId
) -> Standing | NoResponse:
    """Return the standing of ``broker_id`` at the broker that has ``address``."""
    stub = pb_grpc.ProbesStub(channels.to(address))
    request = pb.GetStandingRequest(broker_id=broker_id)
    try:
        response = await stub.GetStanding(request, timeout=PROBE_TIMEOUT_MS / 1000)
    except grpc.aio.AioRpcError as error:
        if error.code() is grpc.StatusCode.UNIMPLEMENTED:
            return Standing()
        is_refused = _REFUSED in (error.details() or "").lower()
        return NoResponse.REFUSED if is_refused else NoResponse.SILENT
    offset = MetadataOffset(response.metadata_offset)
    return Standing(offset, response.is_fenced, response.is_demoted)


class ProbesServicer(pb_grpc.ProbesServicer):
    """Responds to other brokers."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ProbesServicer_to_server(self, server)

    async def ProbeLink(self, request: pb.ProbeLinkRequest, _: Context) -> pb.ProbeLinkResponse:
        return pb.ProbeLinkResponse(padding=request.padding[:PROBE_BYTES])

    async def GetStanding(
        self, request: pb.GetStandingRequest, _: Context
    ) -> pb.GetStandingResponse:
        standing = Standing.of(BrokerId(request.broker_id), self._metadata.image)
        return pb.GetStandingResponse(
            metadata_offset=standing.metadata_offset,
            is_fenced=standing.is_fenced,
            is_demoted=standing.is_demoted,
        )
