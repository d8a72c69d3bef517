"""``ottla.v1.LogEnds``, both ends: the broker that starts an erasure asks the leaders."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Final

import grpc

from ottla.cluster.api.erasures import LogEnds, PartitionId
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.config.addresses import Address
from ottla.grpc_common.errors import abort
from ottla.grpc_common.mapping import value_of
from ottla.model.erasures import PartitionReach
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import BrokerId
from ottla.runtime.scheduler import paced
from ottla.security.identity import check_broker
from ottla.v1 import log_ends_pb2 as pb
from ottla.v1 import log_ends_pb2_grpc as pb_grpc

if TYPE_CHECKING:
    from ottla.grpc_common.errors import Context

RESPONSE_TIMEOUT_MS: Final = 3_000
"""A leader that hangs for longer is about to be replaced."""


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
    timeout_s = RESPONSE_TIMEOUT_MS / 1000
    try:
        async with asyncio.timeout(timeout_s):  # includes resolving the name
            stub = pb_grpc.LogEndsStub(await channels.current(address))
            response = await stub.GetLogEnds(request, timeout=timeout_s)
    except (grpc.aio.AioRpcError, TimeoutError):
        return {}
    return {
        value_of(PartitionId, end): value_of(PartitionReach, end, start_offset=0)
        async for end in paced(response.ends)
    }


class LogEndsServicer(pb_grpc.LogEndsServicer):
    """Serves other brokers."""

    def __init__(
        self, led_here: Callable[[str, Sequence[PartitionId]], Awaitable[LogEnds]]
    ) -> None:
        self._led_here = led_here

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_LogEndsServicer_to_server(self, server)

    async def GetLogEnds(
        self, request: pb.GetLogEndsRequest, context: Context
    ) -> pb.GetLogEndsResponse:
        try:
            check_broker(context.auth_context(), BrokerId(request.broker_id))
            partitions = [value_of(PartitionId, each) async for each in paced(request.partitions)]
        except ValueError:
            await abort(context, InvalidRequestError("specify each topic by its 16-byte id"))
        except OttlaError as error:
            await abort(context, error)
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
