"""Fetches the batches of one partition without copying them, for backups and tables."""

from ottla.client.addresses import Address
from ottla.client.admin.session import AdminSession
from ottla.client.routing import omitted
from ottla.client.rpc import error_from_message
from ottla.common.grpc.fields import take_field
from ottla.model.ids import TopicPartition
from ottla.v1.log_pb2 import FetchPartition, FetchRequest, FetchResponse, PartitionFetched


async def fetch_raw(
    session: AdminSession,
    address: Address,
    requested: FetchPartition,
    *,
    max_wait_ms: int,
    read_committed: bool = False,
) -> tuple[memoryview, PartitionFetched]:
    """Ask one broker once; return the batches and the other fields, or raise its error."""
    request = FetchRequest(
        partitions=[requested],
        max_bytes=requested.max_bytes,
        max_wait_ms=max_wait_ms,
        read_committed=read_committed,
    )
    response = await session.call_at(address, lambda to: to.fetch_serialized, request)
    rest, entry = take_field(memoryview(response), FetchResponse.PARTITIONS_FIELD_NUMBER)
    if len(rest) == len(response):
        raise omitted(address, TopicPartition(requested.topic, requested.partition))
    fields, batches = take_field(entry, PartitionFetched.BATCHES_FIELD_NUMBER)
    found = PartitionFetched.FromString(fields)
    if found.error.code:
        raise error_from_message(found.error)
    return batches, found
