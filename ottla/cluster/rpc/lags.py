"""``ottla.v1.Lags``, both ends: a coordinator requests lags in partitions that it does not host."""

from collections.abc import Sequence
from typing import Final
from uuid import UUID

import grpc

from ottla.cluster.replicas.partitions.lag_meter import Lag, LagMeter, Position
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.serving import for_brokers
from ottla.common.config.addresses import Address
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import BrokerId, LeaderEpoch, TopicId
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.v1 import lags_pb2 as pb
from ottla.v1 import lags_pb2_grpc as pb_grpc

LAG_ANSWER_TIMEOUT_MS: Final = 2_000
"""How long a scrape waits for lags from other brokers. Prometheus gives a scrape ten seconds."""


async def measure_remotely(
    channels: BrokerChannels, address: Address, positions: Sequence[Position], *, asker: BrokerId
) -> dict[Position, Lag]:
    """Return the lags that another broker knows; none if it does not answer in time."""
    request = pb.MeasureLagsRequest(broker_id=asker)
    async for topic_id, partition, offset, log_epoch in paced(positions):
        request.positions.add(
            topic_id=topic_id.bytes, partition=partition, offset=offset, log_epoch=log_epoch
        )
    response = await channels.ask(
        address,
        lambda it: pb_grpc.LagsStub(it).MeasureLags,
        request,
        timeout_ms=LAG_ANSWER_TIMEOUT_MS,
    )
    if response is None:
        return {}
    return {
        position: Lag(
            lag.records,
            lag.seconds if lag.HasField("seconds") else None,
            lag.valid_offset if lag.HasField("valid_offset") else None,
            range(lag.start_offset, lag.stable_offset) if lag.HasField("start_offset") else None,
        )
        async for position, lag in paced(zip(positions, response.lags, strict=True))
        if lag.HasField("records")
    }


class LagsServicer(pb_grpc.LagsServicer):
    """Serves other brokers."""

    def __init__(self, meter: LagMeter) -> None:
        self._meter = meter

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_LagsServicer_to_server(self, server)

    @for_brokers
    async def MeasureLags(self, request: pb.MeasureLagsRequest) -> pb.MeasureLagsResponse:
        positions = await _positions(request)
        lags = await self._meter.measure(positions)
        response = pb.MeasureLagsResponse()
        async for position in paced(positions):
            records, seconds, valid_offset, offsets = lags.get(position, (None, None, None, None))
            lag = response.lags.add(records=records, seconds=seconds, valid_offset=valid_offset)
            if offsets is not None:
                lag.start_offset, lag.stable_offset = offsets.start, offsets.stop
        return response


async def _positions(request: pb.MeasureLagsRequest) -> list[Position]:
    if len(request.positions) > GROUP_LAG_SERIES_MAX:
        raise InvalidRequestError(f"request the lags of at most {GROUP_LAG_SERIES_MAX} positions")
    try:
        return [
            Position(
                TopicId(UUID(bytes=each.topic_id)),
                each.partition,
                each.offset,
                LeaderEpoch(each.log_epoch) if each.HasField("log_epoch") else None,
            )
            async for each in paced(request.positions)
        ]
    except ValueError:
        raise InvalidRequestError("specify each topic by its 16-byte id") from None
