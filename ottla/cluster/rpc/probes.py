"""``ottla.v1.Probes``, both ends: a round trip between two brokers, and a broker's standing."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.rpc.channels import BrokerChannels, is_refused
from ottla.common.config.addresses import Address
from ottla.controller.staleness import NoResponse, Standing
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.v1 import probes_pb2 as pb
from ottla.v1 import probes_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

    ProbeCall = grpc.aio.StreamStreamCall[pb.ProbeLinkRequest, pb.ProbeLinkResponse]

PROBE_BYTES: Final = 2_000
"""More than an Ethernet packet holds, because some links lose only large packets."""

PROBE_TIMEOUT_MS: Final = 3_000


class LinkProbes:
    """Keeps a stream open to each broker that it probes.

    A server of grpcio accepts one new call at a time. A call per probe would wait behind those of
    all clients, for hundreds of milliseconds, and a busy broker would seem to have slow links.
    """

    def __init__(self, channels: BrokerChannels) -> None:
        """Closing ``channels`` ends the streams."""
        self._channels = channels
        self._idle: dict[Address, ProbeCall] = {}

    async def probe(self, address: Address) -> bool:
        """Make one round trip; return whether the broker has responded."""
        self._idle = {key: call for key, call in self._idle.items() if not call.done()}
        call = self._idle.pop(address, None)
        if call is None:
            call = pb_grpc.ProbesStub(self._channels.to(address)).ProbeLink(request_iterator=None)
        has_responded = False
        try:
            with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError, TimeoutError):
                async with asyncio.timeout(PROBE_TIMEOUT_MS / 1000):
                    await call.write(pb.ProbeLinkRequest(padding=bytes(PROBE_BYTES)))
                    has_responded = isinstance(await call.read(), pb.ProbeLinkResponse)
        finally:
            if has_responded and address not in self._idle:
                self._idle[address] = call
            else:
                call.cancel()
        return has_responded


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
        return NoResponse.REFUSED if is_refused(error.details()) else NoResponse.SILENT
    offset = MetadataOffset(response.metadata_offset)
    return Standing(offset, response.is_fenced, response.is_demoted)


class ProbesServicer(pb_grpc.ProbesServicer):
    """Responds to other brokers."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata
        self._reads: list[asyncio.Timeout] = []
        self._is_closed = False

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ProbesServicer_to_server(self, server)

    def close(self) -> None:
        """End the streams, so that the server can stop at once."""
        self._is_closed = True
        for read in self._reads:
            read.reschedule(0)

    async def ProbeLink(  # type: ignore[override]  # it writes its responses
        self, request_iterator: AsyncIterator[pb.ProbeLinkRequest], context: Context
    ) -> None:
        # A write is never interrupted: grpcio cannot end a call whose first write was cancelled.
        while not self._is_closed and (request := await self._read(request_iterator)) is not None:
            await context.write(pb.ProbeLinkResponse(padding=request.padding[:PROBE_BYTES]))

    async def _read(
        self, requests: AsyncIterator[pb.ProbeLinkRequest]
    ) -> pb.ProbeLinkRequest | None:
        """Return ``None`` if the caller or :meth:`close` ends the stream."""
        self._reads.append(read := asyncio.timeout(None))
        try:
            async with read:
                return await anext(requests, None)
        except TimeoutError:
            return None
        finally:
            self._reads.remove(read)

    async def GetStanding(
        self, request: pb.GetStandingRequest, _: Context
    ) -> pb.GetStandingResponse:
        standing = Standing.of(BrokerId(request.broker_id), self._metadata.image)
        return pb.GetStandingResponse(
            metadata_offset=standing.metadata_offset,
            is_fenced=standing.is_fenced,
            is_demoted=standing.is_demoted,
        )
