"""Sends a request to the brokers that can serve it: any broker, or the leaders of partitions.

The caller of :func:`ask_leaders` names the leaders, because some callers must ask those of one
metadata image. It also decides whether to retry, with :class:`~ottla.client.backoff.Retries`.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Final, Protocol

from ottla.client.addresses import Address
from ottla.client.backoff import Retries
from ottla.client.cluster_metadata import ClusterMetadata
from ottla.client.connections import BrokerConnection, Connections
from ottla.client.errors import NoResponseError, WrongClusterError
from ottla.client.metadata import MetadataCache
from ottla.client.rpc import call, error_from_message
from ottla.client.settings import ConnectionSettings
from ottla.model.errors import LeaderNotAvailableError, OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.v1 import types_pb2

if TYPE_CHECKING:
    import grpc


class _Entry(Protocol):
    """What a response has for one partition."""

    topic: str
    partition: int

    @property
    def error(self) -> types_pb2.Error: ...


LAST_WORD_MS: Final = 500
"""Beyond the time of a request. A broker that waits for a controller, or for other brokers, does so
for the same time by default, and its answer then names what was missing."""


async def call_any_broker[Request, Response](
    connections: Connections,
    metadata: MetadataCache,
    settings: ConnectionSettings,
    method: Callable[[BrokerConnection], grpc.aio.UnaryUnaryMultiCallable[Request, Response]],
    request: Request,
    *,
    failed: Callable[[OttlaError], None] | None = None,
) -> Response:
    """Return a broker's answer; ``failed`` gets the error of each attempt.

    What fails in a way that may pass is tried again, at the next broker, for
    ``request_timeout_ms`` in all, and a moment for the last answer. Then, or at once if it will
    not pass, the error is raised.
    """
    retries = Retries(connections, settings.request_timeout_ms)
    turn = 0
    while True:
        addresses = metadata.addresses()
        connection = connections.to(addresses[turn % len(addresses)])
        turn += 1
        try:
            return await call(
                method(connection),
                request,
                address=connection.address,
                timeout_ms=retries.left_ms + LAST_WORD_MS,
            )
        except WrongClusterError:
            await metadata.find_cluster()
            if not await retries.wait():
                raise
            turn = 0  # that address is the last now
        except OttlaError as error:
            if failed is not None:
                failed(error)
            if isinstance(error, NoResponseError):
                metadata.timed_out(connection.address)
            await retries.wait_or_raise(error)


async def ask_leaders[Entry: _Entry](
    leaders: Mapping[TopicPartition, Result[Address]],
    ask: Callable[[Address, Sequence[TopicPartition]], Awaitable[Iterable[Entry]]],
) -> tuple[dict[TopicPartition, Entry], dict[TopicPartition, OttlaError]]:
    """Ask all leaders once, concurrently, in requests of bounded size.

    ``ask`` makes one request, and returns the entries of its response. Each partition is in one of
    the two results: with its entry, or with the error of its leader, request or entry.
    """
    entries: dict[TopicPartition, Entry] = {}
    errors: dict[TopicPartition, OttlaError] = {}
    by_leader: dict[Address, list[TopicPartition]] = defaultdict(list)
    for partition, leader in leaders.items():
        if isinstance(leader, OttlaError):
            errors[partition] = leader
        else:
            by_leader[leader].append(partition)

    async def ask_one(address: Address, partitions: Sequence[TopicPartition]) -> None:
        try:
            found = {(each.topic, each.partition): each for each in await ask(address, partitions)}
        except OttlaError as error:
            errors.update(dict.fromkeys(partitions, error))
            return
        for partition in partitions:
            if (entry := found.get(partition)) is None:
                errors[partition] = omitted(address, partition)
            elif entry.error.code:
                errors[partition] = error_from_message(entry.error)
            else:
                entries[partition] = entry

    await asyncio.gather(
        *(
            ask_one(address, partitions[start : start + PARTITIONS_PER_REQUEST_MAX])
            for address, partitions in by_leader.items()
            for start in range(0, len(partitions), PARTITIONS_PER_REQUEST_MAX)
        )
    )
    return entries, errors


def leaders_in(
    snapshot: ClusterMetadata, partitions: Iterable[TopicPartition]
) -> dict[TopicPartition, Result[Address]]:
    """Return the address of each partition's leader, or why it has none."""
    return {
        each: snapshot.brokers[leader.broker_id]
        if (leader := snapshot.leader_of(each))
        else snapshot.why_no_leader(each)
        for each in partitions
    }


def no_leader(what: TopicPartition | str) -> OttlaError:
    """Return the error for a partition without a leader."""
    return LeaderNotAvailableError(f"{what} has no leader; start a broker that has a replica of it")


def omitted(address: Address, partition: TopicPartition) -> OttlaError:
    """Return the error for a partition that a response lacks."""
    return LeaderNotAvailableError(f"{address} returned no result for {partition}")
