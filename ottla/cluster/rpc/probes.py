"""``ottla.v1.Probes``, both ends: a round trip between two brokers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.config.addresses import Address
from ottla.v1 import probes_pb2 as pb
from ottla.v1 import probes_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

PROBE_BYTES: Final = 2_000
"""More than an Ethernet packet holds, because some links lose only large packets."""

PROBE_TIMEOUT_MS: Final = 3_000


async def probe_link(channels: BrokerChannels, address: Address) -> bool:
    """Make one round trip; return whether the broker has responded."""
    stub = pb_grpc.ProbesStub(channels.to(address))
    request = pb.ProbeLinkRequest(padding=bytes(PROBE_BYTES))
    try:
        await stub.ProbeLink(request, timeout=PROBE_TIMEOUT_MS / 1000)
    except grpc.aio.AioRpcError:
        return False
    return True


class ProbesServicer(pb_grpc.ProbesServicer):
    """Responds to other brokers."""

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ProbesServicer_to_server(self, server)

    async def ProbeLink(self, request: pb.ProbeLinkRequest, _: Context) -> pb.ProbeLinkResponse:
        return pb.ProbeLinkResponse(padding=request.padding[:PROBE_BYTES])
