"""The client's part of verifying and repairing one partition's archive.

The leader repairs from the store and from its local log. For each chunk that is still missing, the
client sends batches from the followers, then from each backup, and the leader validates them.
Offsets are given up only after all these sources have failed.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from ottla.client import TopicDescription
from ottla.client.addresses import Address
from ottla.common.grpc.archives import check_message, offsets_message, piece_in, report_in
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.model.archive_repair import GIVEN_UP, ArchiveCheck, ArchiveFault, Piece
from ottla.model.errors import OttlaError, StorageError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.chunks.chunk import Chunk
from ottla.storage.chunks.pieces import piece_bytes_for
from ottla.tools.backup.archive_pieces import pieces_in
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.store import BackupStore
from ottla.v1.archives_pb2 import CheckArchiveRequest, CheckArchiveResponse, ReadReplicaRequest

RESTARTS_MAX: Final = 3
"""A check begins again after a transient failure of the store."""

_Pieces = Callable[[ArchiveFault], AsyncIterator[Piece]]


class PartitionRepair:
    """Its methods raise :exc:`OttlaError` if the leader or its store fails."""

    def __init__(self, leaders: Leaders, topic: TopicDescription, number: int) -> None:
        self.partition: Final = TopicPartition(topic.name, number)
        self.faults: list[ArchiveFault] = []
        self.warnings: list[str] = []
        self.kept = ""
        """See :attr:`ArchiveReport.kept`."""
        self._leaders = leaders
        self._topic_id = topic.topic_id
        described = topic.partitions[number]
        self._followers = [each for each in described.replicas if each != described.leader]

    @property
    def lost(self) -> list[ArchiveFault]:
        """The faults for which no source was found."""
        return [each for each in self.faults if not each.source]

    async def check(self, check: ArchiveCheck, advance: Callable[[int, int], None]) -> None:
        """Run the leader's part; ``advance`` takes numbers of objects and bytes."""
        self.faults = await self._ask(check, advance)

    async def supply(self, backups: BackupStore | None, *, repairs: bool) -> None:
        """Offer what the other replicas and the backups have of the lost chunks."""
        for broker_id in self._followers:
            await self._offer(
                f"broker {broker_id}", partial(self._of_replica, broker_id), repairs=repairs
            )
        if backups is None or not self.lost:
            return
        has_topic = False
        async for manifest in _on_a_thread(backups.newest_first()):
            topic, number = manifest.topic(self.partition.topic), self.partition.partition
            if topic and topic.topic_id == self._topic_id and number < len(topic.partitions):
                has_topic = True
                pieces = partial(_of_backup, backups, topic.partitions[number].chunks)
                await self._offer(f"backup {manifest.number}", pieces, repairs=repairs)
            if not self.lost:
                break
        if not has_topic:
            self.warnings.append(
                f"no backup in {backups.location} has {self.partition} of this cluster"
            )

    async def give_up(self, offsets: range, *, repairs: bool) -> None:
        """Have readers skip the lost chunks that lie within ``offsets``."""
        sources = {
            each: GIVEN_UP
            for each in self.lost
            if not each.is_page and each.start_offset in offsets and each.end_offset - 1 in offsets
        }
        if not repairs:
            self.faults = [replace(it, source=sources.get(it, it.source)) for it in self.faults]
            return
        for run in ranges_of(sources):
            found = await self._ask(ArchiveCheck(offsets=run, repairs=True, give_up=run))
            others = (it for it in self.faults if it not in sources or it.start_offset not in run)
            self.faults = [*others, *found]

    async def _offer(self, source: str, pieces: _Pieces, *, repairs: bool) -> None:
        for fault in [each for each in self.lost if not each.is_page]:
            async for piece in pieces(fault):
                check = ArchiveCheck(offsets=piece.offsets, repairs=repairs, supplied=piece)
                left = (each for each in await self._ask(check) if not each.source)
                if not any(piece.offsets.start in each.offsets for each in left):
                    self._settle(piece.offsets, source, fault.name)
                    if piece.offsets.stop == fault.end_offset:
                        break

    def _settle(self, offsets: range, source: str, name: str) -> None:
        """Record the source of some offsets of a fault, which may divide it."""
        fault = next(it for it in self.lost if it.name == name and offsets.start in it.offsets)
        parts = (
            replace(fault, end_offset=offsets.start),
            replace(fault, start_offset=offsets.start, end_offset=offsets.stop, source=source),
            replace(fault, start_offset=offsets.stop),
        )
        index = self.faults.index(fault)
        self.faults[index : index + 1] = [each for each in parts if each.offsets]

    async def _of_replica(self, broker_id: int, lost: ArchiveFault) -> AsyncIterator[Piece]:
        left, call = lost.offsets, self._leaders.session.call_one
        while left and broker_id in self._followers:
            request = ReadReplicaRequest(
                topic=self.partition.topic,
                topic_id=self._topic_id.bytes,
                partition=self.partition.partition,
                offsets=offsets_message(left),
                max_bytes=piece_bytes_for(lost.name),
            )
            try:
                response = await call(broker_id, lambda it: it.archives.ReadReplica, request)
            except OttlaError as error:
                self._followers = [each for each in self._followers if each != broker_id]
                self.warnings.append(
                    f"cannot search {self.partition} on broker {broker_id}: {error}"
                )
                return
            if (piece := piece_in(response.piece)) is None:
                return
            yield piece
            left = range(piece.offsets.stop, left.stop)

    async def _ask(
        self, check: ArchiveCheck, advance: Callable[[int, int], None] = lambda _n, _bytes: None
    ) -> list[ArchiveFault]:
        request = check_message(check)
        request.topic, request.partition = self.partition
        request.topic_id, request.check_id = self._topic_id.bytes, secrets.randbits(64)
        faults: dict[ArchiveFault, None] = {}
        objects = read_bytes = 0
        restarts = 0
        while True:
            try:
                report = report_in(await self._poll(request))
            except StoreUnavailableError:
                if (restarts := restarts + 1) > RESTARTS_MAX:
                    raise
                continue
            advance(report.objects - objects, report.read_bytes - read_bytes)
            objects, read_bytes = report.objects, report.read_bytes
            if report.is_done:
                faults |= dict.fromkeys(report.faults)
                self.kept = report.kept
                if report.next_offset is None:
                    return list(faults)
                request.offsets.start_offset, objects, read_bytes = report.next_offset, 0, 0

    async def _poll(self, request: CheckArchiveRequest) -> CheckArchiveResponse:
        async def at(address: Address) -> CheckArchiveResponse:
            call_at = self._leaders.session.call_at
            try:
                return await call_at(address, lambda it: it.archives.CheckArchive, request)
            except StorageError as error:
                # A retry would succeed with the progress of a new check, without end.
                raise StoreUnavailableError(str(error)) from None

        return await self._leaders.call(self.partition, at)


def ranges_of(faults: Iterable[ArchiveFault]) -> list[range]:
    """Return their offsets, with adjacent ranges joined."""
    ranges: list[range] = []
    for fault in sorted(faults, key=lambda each: each.start_offset):
        is_adjacent = ranges and ranges[-1].stop == fault.start_offset
        start = ranges.pop().start if is_adjacent else fault.start_offset
        ranges.append(range(start, fault.end_offset))
    return ranges


def _of_backup(
    store: BackupStore, chunks: Sequence[Chunk], lost: ArchiveFault
) -> AsyncIterator[Piece]:
    return _on_a_thread(pieces_in(store, chunks, lost))


async def _on_a_thread[T](items: Iterator[T]) -> AsyncIterator[T]:
    while (item := await asyncio.to_thread(lambda: next(items, None))) is not None:
        yield item
