"""Fetches whole batches with an admin client, which unlike a consumer is already connected."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ottla.client.addresses import Address
from ottla.client.admin.session import session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.backoff import Retries
from ottla.client.offset_lookup import EARLIEST
from ottla.client.routing import ask_leaders, leaders_in
from ottla.common.record.batch import RecordBatch, split_batches
from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import TopicPartition
from ottla.v1 import log_pb2

PIECE_BYTES_MAX: Final = 2 << 20
"""Per fetch from one leader: a few milliseconds of work."""


class Piece(NamedTuple):
    """A part of the log of one partition."""

    batches: Sequence[RecordBatch]
    """The first may begin below the offset that was asked for."""
    next_offset: int
    """Where the next fetch starts."""
    last_stable_offset: int
    """Transactions below it are committed or aborted."""


async def read_pieces(
    admin: TopicAdmin,
    begins: Mapping[TopicPartition, int],
    *,
    committed: bool = False,
    bytes_max: int = PIECE_BYTES_MAX,
    partition_bytes_max: int = 0,
) -> dict[TopicPartition, Piece]:
    """Fetch from these offsets; with ``committed``, as a ``read_committed`` consumer.

    ``partition_bytes_max`` is each partition's share; 0 is the broker's default.
    A partition that returns nothing stays at its offset. Deleted records are skipped. Raises
    the error of a leader that has not responded within ``request_timeout_ms``.
    """
    session = session_of(admin)

    async def fetch(
        address: Address, partitions: Sequence[TopicPartition]
    ) -> Sequence[log_pb2.PartitionFetched]:
        request = log_pb2.FetchRequest(max_bytes=bytes_max, read_committed=committed)
        for each in partitions:
            request.partitions.add(
                topic=each.topic,
                partition=each.partition,
                offset=begins[each],
                max_bytes=partition_bytes_max,
            )
        return (await session.call_at(address, lambda to: to.log.Fetch, request)).partitions

    retries = Retries(session.connections, session.settings.request_timeout_ms)
    for topic in sorted({partition.topic for partition in begins}):
        await session.metadata.topic(topic, timeout_ms=session.settings.request_timeout_ms)
    found: dict[TopicPartition, Piece] = {}
    while left := [each for each in begins if each not in found]:
        entries, errors = await ask_leaders(leaders_in(session.metadata.snapshot, left), fetch)
        for each, entry in entries.items():
            batches = split_batches(entry.batches)
            found[each] = Piece(batches, entry.next_offset, entry.last_stable_offset)
        if gone := [each for each in errors if isinstance(errors[each], OffsetOutOfRangeError)]:
            for each, start in (await admin.list_offsets(dict.fromkeys(gone, EARLIEST))).items():
                begin = max(begins[each], start.offset)
                found[each] = Piece((), begin, begin)
                del errors[each]
        if errors:
            await retries.wait_or_raise(*errors.values())
            await session.metadata.renew()
    return found
