"""What the requests of groups have in common."""

import asyncio
import ipaddress
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.handling import Connection, RequestContext
from ottla.common.wire.messages.offset_commit import OffsetCommitRequestTopic
from ottla.common.wire.messages.txn_offset_commit import TxnOffsetCommitRequestTopic
from ottla.coordinator.requests import OffsetToCommit
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.model.ids import LeaderEpoch, Offset, TopicId, TopicPartition

GROUPS_PER_REQUEST_MAX: Final = 1_000
"""Groups in one request. Each hundred takes a few milliseconds of the event loop."""


CommittedTopic = OffsetCommitRequestTopic | TxnOffsetCommitRequestTopic


def code_of(error: OttlaError | None) -> int:
    """Return the code of an outcome; 0: none went wrong."""
    return 0 if error is None else error.code


def client_host(connection: Connection) -> str:
    """Return a client's host as Kafka shows it: as Java prints an address that has no name."""
    host = connection.client.host.partition("%")[0]
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return f"/{host}"
    if isinstance(address, ipaddress.IPv6Address):
        if address.ipv4_mapped is not None:
            return f"/{address.ipv4_mapped}"
        groups = address.exploded.split(":")
        return "/" + ":".join(f"{int(group, 16):x}" for group in groups)
    return f"/{address}"


def names_of(
    topics: Sequence[CommittedTopic], cluster: Cluster, *, by_id: bool
) -> list[str | None]:
    """Return the name of each topic; ``None`` where nothing has the id."""
    if not by_id:
        return [topic.name for topic in topics]
    names = cluster.image.topic_names
    return [names.get(TopicId(topic.topic_id)) for topic in topics]


def offsets_to_commit(
    topics: Sequence[CommittedTopic], names: Sequence[str | None], *, by_id: bool
) -> list[OffsetToCommit]:
    """Return the offsets of the topics that have a name."""
    return [
        OffsetToCommit(
            topic_partition=TopicPartition(name, partition.partition_index),
            topic_id=TopicId(topic.topic_id) if by_id else None,
            offset=Offset(partition.committed_offset),
            leader_epoch=LeaderEpoch(partition.committed_leader_epoch),
            metadata=partition.committed_metadata or "",
        )
        for topic, name in zip(topics, names, strict=True)
        if name is not None
        for partition in topic.partitions
    ]


@asynccontextmanager
async def barrier(context: RequestContext) -> AsyncIterator[None]:
    """Do what waits for other members, which says nothing of how fast the broker is."""
    loop = asyncio.get_running_loop()
    began_s = loop.time()
    try:
        yield
    finally:
        context.leave_out(loop.time() - began_s)


async def of_each[Requested, Answered](
    requested: Sequence[Requested],
    answer: Callable[[Requested], Awaitable[Answered]],
    refuse: Callable[[Requested, OttlaError], Answered],
    *,
    group_of: Callable[[Requested], object] = lambda one: one,
) -> list[Answered]:
    """Answer each part of a request by itself; with its error if it fails.

    A group that is named again, by ``group_of``, is not answered again: one small request
    would have a thousand times the largest answer there is.
    """
    if len(requested) > GROUPS_PER_REQUEST_MAX:
        error = InvalidRequestError(
            f"the request has {len(requested)} groups; specify at most {GROUPS_PER_REQUEST_MAX}"
        )
        return [refuse(one, error) for one in requested]

    async def result(number: int, one: Requested) -> Answered:
        try:
            if first[group_of(one)] != number:
                raise InvalidRequestError(f"the request has {group_of(one)} twice; specify it once")
            return await answer(one)
        except OttlaError as error:
            return refuse(one, error)

    first: dict[object, int] = {}
    for number, one in enumerate(requested):
        first.setdefault(group_of(one), number)
    return list(await asyncio.gather(*map(result, range(len(requested)), requested, strict=False)))
