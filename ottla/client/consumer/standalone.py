"""The offsets of a consumer that has a group, but assigns its partitions itself.

It is not a member, so the coordinator accepts its commits only while the group has none. Like a
member, it begins at the committed offsets, and commits processed records automatically.
"""

import asyncio
import logging
from collections.abc import Mapping, Sequence

from ottla.client.consumer.delivered import DeliveredRecords
from ottla.client.consumer.fetcher import Fetcher
from ottla.client.consumer.group_commits import COMMIT_FAILED
from ottla.client.consumer.partition_reader import PartitionReader
from ottla.client.consumer.uncommitted import Offsets, after_commits
from ottla.client.coordinators import GroupCoordinator
from ottla.client.errors import ACCESS_REFUSALS
from ottla.client.group_offsets import Committer, OffsetAndMetadata, commit_offsets, stable_offsets
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition

_log = logging.getLogger(__name__)


class StandaloneOffsets:
    """Finds and commits the offsets of manually assigned partitions."""

    def __init__(
        self, coordinator: GroupCoordinator, fetcher: Fetcher, handed: DeliveredRecords
    ) -> None:
        self._coordinator = coordinator
        self._settings = coordinator.settings
        self._fetcher = fetcher
        self._handed = handed
        self._committed: dict[TopicPartition, int] = {}
        self._lock = asyncio.Lock()

    def add(self, partitions: Sequence[TopicPartition], reset_policy: str) -> None:
        """Read partitions from their committed offsets, unless the application seeks first."""
        readers = [self._fetcher.add(partition) for partition in partitions]
        for reader in readers:
            self._fetcher.positions.forget(reader)
        self._committed = {
            each: offset
            for each, offset in self._committed.items()
            if each in self._fetcher.readers and each not in partitions
        }
        self._fetcher.tasks.spawn(self._resume(readers, reset_policy), name="ottla-consumer-resume")

    async def _resume(self, readers: list[PartitionReader], reset_policy: str) -> None:
        while readers := [each for each in readers if self._needs_position(each)]:
            partitions = [each.topic_partition for each in readers]
            try:
                found = await stable_offsets(
                    self._coordinator, partitions, reset_policy=reset_policy
                )
            except OttlaError as error:
                if not (error.retriable or isinstance(error, ACCESS_REFUSALS)):
                    raise
                self._fetcher.note_refusal(self, error)
                await asyncio.sleep(self._settings.retry_backoff_max_ms / 1000)
                continue
            for reader in filter(self._needs_position, readers):
                self._fetcher.seek_to_commit(reader, found.get(reader.topic_partition))
                self._fetcher.release(reader)
        self._fetcher.refusals.clear(self)

    def _needs_position(self, reader: PartitionReader) -> bool:
        return (
            self._fetcher.readers.get(reader.topic_partition) is reader
            and reader.position is None
            and reader.blocked_by is None
            and not self._fetcher.positions.is_finding(reader)
        )

    async def commit(self, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> None:
        """Commit these offsets."""
        async with self._lock:
            await self._commit(offsets)

    async def commit_processed(self) -> None:
        """Commit the returned records that are certainly processed; log a failure."""
        async with self._lock:
            unsettled, offsets = self._handed.unsettled(), {}
            for partition, returned in self._handed.returned().items():
                end = min(returned.stop, unsettled.get(partition, returned.stop))
                committed = self._committed.get(partition, -1)
                # A manual commit of the records in hand holds, unless the position went back.
                if end > returned.start and not end <= committed <= returned.stop:
                    epoch = self._fetcher.readers[partition].epochs.before(end)
                    offsets[partition] = OffsetAndMetadata(end, epoch)
            try:
                if offsets:
                    await self._commit(offsets)
            except OttlaError as error:
                _log.warning(
                    COMMIT_FAILED, extra={"group": self._coordinator.group_id, "reason": str(error)}
                )

    async def _commit(self, offsets: Mapping[TopicPartition, OffsetAndMetadata]) -> None:
        await commit_offsets(self._coordinator, offsets, Committer())
        self._committed |= {partition: each.offset for partition, each in offsets.items()}

    def uncommitted(self) -> Offsets:
        """Return the offsets that the application has received, and that are not committed."""
        return after_commits(self._handed.returned(), self._committed)
