"""``ottla.v1.Holdings``, both ends: what a broker may still have of erased records."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.api.holdings import Holdings
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.config.addresses import Address
from ottla.grpc_common.errors import abort
from ottla.model.erasures import BrokerHoldings, Holding, Place
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.security.identity import check_broker
from ottla.v1 import holdings_pb2 as pb
from ottla.v1 import holdings_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

HOLDINGS_TIMEOUT_MS: Final = 5_000
"""A broker that takes longer counts as one that still has the records."""


async def list_holdings(
    channels: BrokerChannels, address: Address, erasure_ids: Sequence[str], *, caller: BrokerId
) -> BrokerHoldings | None:
    """Return the holdings of another broker; ``None`` if it does not respond in time."""
    request = pb.ListHoldingsRequest(broker_id=caller, erasure_ids=erasure_ids)
    timeout_s = HOLDINGS_TIMEOUT_MS / 1000
    try:
        async with asyncio.timeout(timeout_s):  # includes resolving the name
            stub = pb_grpc.HoldingsStub(await channels.current(address))
            response = await stub.ListHoldings(request, timeout=timeout_s)
    except (grpc.aio.AioRpcError, TimeoutError):
        return None
    return BrokerHoldings(
        broker_id=BrokerId(response.broker_id),
        metadata_offset=MetadataOffset(response.metadata_offset),
        holdings=tuple(
            Holding(
                erasure_id=each.erasure_id,
                place=Place(each.place),
                topic=each.topic,
                partition=each.partition,
                reason=each.reason,
            )
            for each in response.holdings
        ),
    )


class HoldingsServicer(pb_grpc.HoldingsServicer):
    """Serves the broker that reports the status of erasures."""

    def __init__(self, holdings: Holdings) -> None:
        self._holdings = holdings

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_HoldingsServicer_to_server(self, server)

    async def ListHoldings(
        self, request: pb.ListHoldingsRequest, context: Context
    ) -> pb.ListHoldingsResponse:
        try:
            check_broker(context.auth_context(), BrokerId(request.broker_id))
            found = await self._holdings.of(request.erasure_ids)
        except OttlaError as error:
            await abort(context, error)
        response = pb.ListHoldingsResponse(
            broker_id=found.broker_id, metadata_offset=found.metadata_offset
        )
        for each in found.holdings:
            response.holdings.add(
                erasure_id=each.erasure_id,
                place=each.place.value,
                topic=each.topic,
                partition=each.partition,
                reason=each.reason,
            )
        return response
