"""``ottla.v1.UnreadRecords``, both ends: a leader asks what other groups have not read."""

from collections.abc import Awaitable, Callable, Collection
from typing import Final

import grpc

from ottla.cluster.coordination.coordinator.unread import Unread
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.serving import for_brokers
from ottla.common.config.addresses import Address
from ottla.model.ids import BrokerId, TopicPartition
from ottla.v1 import unread_records_pb2 as pb
from ottla.v1 import unread_records_pb2_grpc as pb_grpc

UNREAD_TIMEOUT_MS: Final = 3_000
"""The maintenance of the logs waits this long for a coordinator that does not respond."""


async def find_unread_remotely(
    channels: BrokerChannels, address: Address, topics: Collection[str], *, asker: BrokerId
) -> Unread:
    """Return what another broker knows; no shards if it does not respond in time."""
    request = pb.FindUnreadRequest(broker_id=asker, topics=topics)
    response = await channels.ask(
        address,
        lambda it: pb_grpc.UnreadRecordsStub(it).FindUnread,
        request,
        timeout_ms=UNREAD_TIMEOUT_MS,
    )
    if response is None:
        return Unread()
    offsets = {TopicPartition(one.topic, one.partition): one.offset for one in response.positions}
    return Unread(list(response.shards), offsets)


class UnreadRecordsServicer(pb_grpc.UnreadRecordsServicer):
    """Serves the leaders on other brokers."""

    def __init__(self, find: Callable[[Collection[str]], Awaitable[Unread]]) -> None:
        self._find = find

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_UnreadRecordsServicer_to_server(self, server)

    @for_brokers
    async def FindUnread(self, request: pb.FindUnreadRequest) -> pb.FindUnreadResponse:
        unread = await self._find(request.topics)
        response = pb.FindUnreadResponse(shards=unread.shards)
        for (topic, partition), offset in unread.offsets.items():
            response.positions.add(topic=topic, partition=partition, offset=offset)
        return response
