"""Fetches whole batches with an admin client, which unlike a consumer is already connected."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.session import AdminSession, session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.backoff import Backoff
from ottla.client.offset_lookup import EARLIEST
from ottla.client.rpc import call, error_from_message
from ottla.model.errors import OffsetOutOfRangeError, OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.record.batch import RecordBatch, split_batches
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
) -> dict[TopicPartition, Piece]:
    """Fetch from these offsets; with ``committed``, as a ``read_committed`` consumer.

    A partition that returns nothing stays at its offset. Deleted records are skipped. Raises
    the error of a leader that has not responded within ``request_timeout_ms``.
    """
    session = session_of(admin)
    deadline_s = time.monotonic() + session.settings.request_timeout_ms / 1000
    for topic in sorted({partition.topic for partition in begins}):
        await session.metadata.topic(topic, timeout_ms=session.settings.request_timeout_ms)
    backoff = Backoff(session.settings.retry_backoff_ms, session.settings.retry_backoff_max_ms)
    found: dict[TopicPartition, Piece] = {}
    while left := {each: at for each, at in begins.items() if each not in found}:
        request = _Request(session, committed=committed, bytes_max=bytes_max)
        await request.read(left)
        found |= request.found
        if request.gone:
            starts = await admin.list_offsets(dict.fromkeys(request.gone, EARLIEST))
            for each, start in starts.items():
                begin = max(begins[each], start.offset)
                found[each] = Piece((), begin, begin)
        if request.failure is not None:
            delay_s = backoff.next_delay_ms() / 1000
            if not request.failure.retriable or time.monotonic() + delay_s > deadline_s:
                raise request.failure
            await asyncio.sleep(delay_s)
            await session.metadata.renew()
    return found


class _Request:
    """Asks each leader once."""

    def __init__(self, session: AdminSession, *, committed: bool, bytes_max: int) -> None:
        self._session = session
        self._committed = committed
        self._bytes_max = bytes_max
        self.found: dict[TopicPartition, Piece] = {}
        self.gone: list[TopicPartition] = []
        """The partitions in which the offset is out of range."""
        self.failure: OttlaError | None = None

    async def read(self, begins: Mapping[TopicPartition, int]) -> None:
        snapshot = self._session.metadata.snapshot
        by_leader: dict[int, list[TopicPartition]] = defaultdict(list)
        for partition in begins:
            leader = snapshot.leader_of(partition)
            if leader is None:
                self.failure = snapshot.why_no_leader(partition)
            else:
                by_leader[leader.broker_id].append(partition)
        await asyncio.gather(
            *(
                self._ask(broker_id, {each: begins[each] for each in part})
                for broker_id, partitions in by_leader.items()
                for part in _parts(partitions)
            )
        )

    async def _ask(self, broker_id: int, begins: Mapping[TopicPartition, int]) -> None:
        session = self._session
        address = session.metadata.snapshot.brokers[broker_id]
        request = log_pb2.FetchRequest(
            partitions=[
                log_pb2.FetchPartition(topic=topic, partition=number, offset=offset)
                for (topic, number), offset in begins.items()
            ],
            max_bytes=self._bytes_max,
            read_committed=self._committed,
        )
        try:
            response = await call(
                session.connections.to(address).log.Fetch,
                request,
                address=address,
                timeout_ms=session.settings.request_timeout_ms,
            )
        except OttlaError as error:
            self.failure = error
            return
        for part in response.partitions:
            partition = TopicPartition(part.topic, part.partition)
            if not part.error.code:
                piece = Piece(
                    split_batches(part.batches), part.next_offset, part.last_stable_offset
                )
                self.found[partition] = piece
                continue
            reported = error_from_message(part.error)
            if isinstance(reported, OffsetOutOfRangeError):
                self.gone.append(partition)
            else:
                self.failure = reported


def _parts(partitions: Sequence[TopicPartition]) -> list[Sequence[TopicPartition]]:
    return [
        partitions[start : start + PARTITIONS_PER_REQUEST_MAX]
        for start in range(0, len(partitions), PARTITIONS_PER_REQUEST_MAX)
    ]
