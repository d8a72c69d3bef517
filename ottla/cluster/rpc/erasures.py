"""``ottla.v1.ErasurePeers``, both ends: how far an erasure reaches, and what still holds it."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import grpc

from ottla.cluster.api.erasures import LogEnds, PartitionId
from ottla.cluster.api.holdings import Holdings
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.serving import for_brokers
from ottla.common.config.addresses import Address
from ottla.common.grpc.mapping import message_of, value_of
from ottla.common.runtime.scheduler import paced
from ottla.model.erasures import Holding, PartitionReach
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId
from ottla.v1 import erasure_peers_pb2 as pb
from ottla.v1 import erasure_peers_pb2_grpc as pb_grpc

LOG_ENDS_TIMEOUT_MS: Final = 3_000
"""A leader that hangs for longer is about to be replaced."""

HOLDINGS_TIMEOUT_MS: Final = 5_000
"""A broker that takes longer counts as one that still has the records."""


async def get_log_ends(
    channels: BrokerChannels,
    address: Address,
    erasure_id: str,
    partitions: Sequence[PartitionId],
    *,
    caller: BrokerId,
) -> LogEnds:
    """Return the logs that another broker leads; none if it does not respond in time."""
    request = pb.GetLogEndsRequest(broker_id=caller, erasure_id=erasure_id)
    async for topic_id, partition in paced(partitions):
        request.partitions.add(topic_id=topic_id.bytes, partition=partition)
    response = await channels.ask(
        address,
        lambda it: pb_grpc.ErasurePeersStub(it).GetLogEnds,
        request,
        timeout_ms=LOG_ENDS_TIMEOUT_MS,
    )
    if response is None:
        return {}
    return {
        value_of(PartitionId, end): value_of(PartitionReach, end, start_offset=0, unclean_epoch=-1)
        async for end in paced(response.ends)
    }


async def list_holdings(
    channels: BrokerChannels,
    address: Address,
    erasure_ids: Sequence[str],
    *,
    caller: BrokerId,
    called: BrokerId,
) -> Sequence[Holding] | None:
    """Return the holdings of broker ``called``; ``None`` if it does not respond in time."""
    request = pb.ListHoldingsRequest(broker_id=caller, erasure_ids=erasure_ids)
    response = await channels.ask(
        address,
        lambda it: pb_grpc.ErasurePeersStub(it).ListHoldings,
        request,
        timeout_ms=HOLDINGS_TIMEOUT_MS,
    )
    if response is None or response.broker_id != called:
        return None
    return [value_of(Holding, each) async for each in paced(response.holdings)]


class ErasurePeersServicer(pb_grpc.ErasurePeersServicer):
    """Serves other brokers."""

    def __init__(
        self,
        broker_id: BrokerId,
        led_here: Callable[[str, Sequence[PartitionId]], Awaitable[LogEnds]],
        holdings: Holdings,
    ) -> None:
        self._broker_id = broker_id
        self._holdings = holdings
        self._led_here = led_here

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ErasurePeersServicer_to_server(self, server)

    @for_brokers
    async def GetLogEnds(self, request: pb.GetLogEndsRequest) -> pb.GetLogEndsResponse:
        try:
            partitions = [value_of(PartitionId, each) async for each in paced(request.partitions)]
        except ValueError:
            raise InvalidRequestError("specify each topic by its 16-byte id") from None
        response = pb.GetLogEndsResponse()
        ends = await self._led_here(request.erasure_id, partitions)
        async for (topic_id, partition), end in paced(ends.items()):
            response.ends.add(
                topic_id=topic_id.bytes,
                partition=partition,
                leader_epoch=end.leader_epoch,
                end_offset=end.end_offset,
            )
        return response

    @for_brokers
    async def ListHoldings(self, request: pb.ListHoldingsRequest) -> pb.ListHoldingsResponse:
        found = await self._holdings.of(request.erasure_ids)
        holdings = [message_of(pb.ListHoldingsResponse.Holding, it) async for it in paced(found)]
        return pb.ListHoldingsResponse(broker_id=self._broker_id, holdings=holdings)
