"""Reads the last hour that brokers keep for charts."""

from ottla.client.admin.admin import Admin
from ottla.client.admin.session import session_of
from ottla.v1 import cluster_pb2, groups_pb2


async def traffic_history(admin: Admin, broker_id: int) -> list[tuple[int, int, int]]:
    """Return a broker's samples, oldest first: age in milliseconds, bytes produced and fetched.

    The bytes count from the start of the broker, and the last sample is the present.
    """
    response = await session_of(admin).call_one(
        broker_id,
        lambda broker: broker.cluster.DescribeBroker,
        cluster_pb2.DescribeBrokerRequest(without_partitions=True, with_history=True),
    )
    history = response.history
    samples = zip(history.age_ms, history.produced_bytes, history.fetched_bytes, strict=True)
    return [*samples, (0, response.produced_bytes, response.fetched_bytes)]


async def lag_history(admin: Admin, group_id: str) -> list[tuple[int, int]]:
    """Return a group's samples, oldest first: age in milliseconds, and the lag in records."""
    coordinator = session_of(admin).group_coordinator(group_id)
    response = await coordinator.call(
        lambda connection: connection.groups.DescribeGroup,
        groups_pb2.DescribeGroupRequest(group_id=group_id, with_history=True),
    )
    return list(zip(response.history.age_ms, response.history.records, strict=True))
