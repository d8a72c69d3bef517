"""Describes this broker's replicas, for descriptions and metrics."""

from collections.abc import AsyncIterator, Callable, Collection, Mapping
from typing import Final

from ottla.cluster.api.services import PartitionDescription
from ottla.cluster.replicas.partitions.data_directory import DataDirectory, Use
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.serving.services.directory_survey import DirectorySurvey
from ottla.common.metrics.instruments import Instruments
from ottla.common.metrics.samples import BrokerSample, DirectorySample, PartitionSample
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.machine import describe_machine, disk_inodes
from ottla.common.runtime.scheduler import give_way, paced
from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.model.administration import (
    ArchiveStatus,
    CompactionProgress,
    DirectoryContents,
    HostedPartition,
    KeptTruncation,
    LogDirectory,
    Machine,
    SizeLimitStatus,
)
from ottla.model.errors import StorageError
from ottla.model.ids import NO_BROKER, NO_OFFSET, MetadataOffset, TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.directory.kept_directories import KeptDirectories

SURVEYED_BELOW_FREE_SHARE: Final = 0.25
"""The share of free bytes or inodes below which the disk is surveyed. With more free, nobody needs
to know which files take the rest."""


class ReplicaDescription:
    """The partitions and the directory of one broker."""

    def __init__(
        self,
        replicas: ReplicaManager,
        directory: DataDirectory,
        file_system: FileSystem,
        instruments: Instruments,
        archive_of: Callable[[Partition], ArchiveStatus | None],
        *,
        kept: KeptDirectories,
    ) -> None:
        self._kept = kept
        self.load = instruments.load
        self.producers = instruments.producers
        self._archive_of = archive_of
        self.transferred = instruments.transferred
        self._replicas = replicas
        self._directory = directory
        self._file_system = file_system
        self._survey = DirectorySurvey(directory.path)

    def describe_partition(self, topic_partition: TopicPartition) -> HostedPartition | None:
        """Describe a partition that this broker leads; ``None`` for any other."""
        partition = self._replicas.partitions.get(topic_partition)
        if partition is None or not partition.is_leader:
            return None
        return self._describe(partition)

    def why_offline(self, topic_partition: TopicPartition) -> StorageError | None:
        """Return why a partition that should be here is not; ``None`` if there is no reason."""
        return self._replicas.offline.get(topic_partition)

    def max_message_bytes(self, topic: TopicImage, image: ClusterImage) -> int:
        """Return the size limit that producers check large records against; 0 for none."""
        return (
            0 if topic.name in INTERNAL_TOPICS else self._replicas.max_message_bytes(topic, image)
        )

    @property
    def directory_failure(self) -> StorageError | None:
        """Why the directory takes no records, not even in its reserve; else ``None``."""
        return (
            None if self._directory.available_bytes(Use.COORDINATION) else self._directory.trouble
        )

    def machine(self) -> Machine:
        """Describe the machine, and the disk with the directory."""
        return replace(
            describe_machine(self._directory.path),
            disk_growth_bytes_per_hour=self._directory.growth_bytes_per_hour,
        )

    @property
    def partitions_max(self) -> int:
        """How many partitions this broker takes."""
        return self._replicas.partitions_max

    async def describe_log_directories(
        self, *, with_partitions: bool = True, only: Collection[TopicPartition] | None = None
    ) -> tuple[LogDirectory, ...]:
        """Describe the directory with all partitions in it, with ``only`` some, or without them."""
        partitions, contents = [], None
        if with_partitions:
            contents = await self._contents()
            partitions = [self._describe(each) async for each in self._hosted(only)]
        usable_bytes, total_bytes = self._space()
        return (
            LogDirectory(
                path=str(self._directory.path),
                error=self._directory.trouble,
                is_full=self._directory.is_full,
                is_stalled=self._directory.stall is not None,
                kept_truncations=self._kept_truncations(),
                stray_directories=self._stray_directories(),
                damaged_files=len(self._directory.damaged),
                latest_damage=self._directory.damaged.latest,
                damaged_partitions=tuple(map(str, self._replicas.damaged_in_use())),
                total_bytes=total_bytes,
                usable_bytes=usable_bytes,
                partitions=tuple(partitions),
                contents=contents,
            ),
        )

    def disk_usage(self, partitions: Collection[TopicPartition] | None) -> DiskUsage:
        """Measure the disk, and this broker's replicas of ``partitions``; ``None`` means all."""
        usable_bytes, total_bytes = self._space()
        hosted = self._replicas.partitions
        return DiskUsage(
            usable_bytes=usable_bytes,
            total_bytes=total_bytes,
            withheld_bytes=max(0, usable_bytes - self._directory.spare.available_bytes()),
            replicas={
                name: _measured(hosted[name])
                for name in (hosted if partitions is None else partitions)
                if name in hosted
            },
        )

    async def sample(self, image: ClusterImage) -> BrokerSample:
        """Take the figures that are measured at each scrape."""
        usable_bytes, total_bytes = self._space()
        return BrokerSample(
            metadata_offset=MetadataOffset(image.metadata_offset),
            offline_partitions=len(self._replicas.offline),
            kept_truncations=len(self._kept_truncations()),
            partitions=[
                _sampled(p, self._archive_of(p), self._replicas.size_limits.status(p))
                async for p in self._hosted()
            ],
            directories=[
                DirectorySample(
                    path=str(self._directory.path),
                    total_bytes=total_bytes,
                    usable_bytes=usable_bytes,
                    has_failed=self._directory.failure is not None,
                    damaged_files=len(self._directory.damaged),
                    is_stalled=self._directory.stall is not None,
                    is_full=self._directory.is_full,
                )
            ],
        )

    def _describe(self, partition: Partition) -> HostedPartition:
        size_limit = self._replicas.size_limits.status(partition)
        archive = self._archive_of(partition)
        return _described(partition, self._directory.compaction, archive, size_limit)

    async def _hosted(
        self, only: Collection[TopicPartition] | None = None
    ) -> AsyncIterator[Partition]:
        """Yield the partitions by name and in turns, except those that are removed meanwhile."""
        await give_way()
        async for name in paced(sorted(self._replicas.partitions if only is None else only)):
            if (partition := self._replicas.partitions.get(name)) is not None:
                yield partition

    async def _contents(self) -> DirectoryContents | None:
        if self._directory.stall is not None:
            return None
        usable_bytes, total_bytes = self._space()
        inodes, free_inodes = disk_inodes(self._directory.path)
        is_short = (
            usable_bytes < SURVEYED_BELOW_FREE_SHARE * total_bytes
            or free_inodes < SURVEYED_BELOW_FREE_SHARE * inodes
        )
        return await self._survey.contents() if is_short else None

    def _kept_truncations(self) -> tuple[KeptTruncation, ...]:
        try:
            return self._kept.truncations()
        except OSError:
            return ()  # an operator removes one, or the disk has failed, which is reported

    def _stray_directories(self) -> tuple[str, ...]:
        try:
            return tuple(map(str, self._kept.strays()))
        except OSError:
            return ()  # the disk has failed, which is reported

    def _space(self) -> tuple[int, int]:
        """Return usable and total bytes; -1 each if the disk does not report them."""
        try:
            return self._file_system.usable_bytes(self._directory.path)
        except OSError:
            return -1, -1


def _measured(partition: Partition) -> ReplicaSize:
    partition.apply_journaled()
    index_bytes = 0 if partition.key_index is None else partition.key_index.size_bytes
    return ReplicaSize(partition.log.size_bytes + index_bytes, partition.log.log_end_offset)


def _described(
    partition: Partition,
    progress: Mapping[TopicPartition, CompactionProgress],
    archive: ArchiveStatus | None,
    size_limit: SizeLimitStatus | None,
) -> HostedPartition:
    partition.apply_journaled()
    log, name = partition.log, partition.topic_partition
    return HostedPartition(
        topic_partition=name,
        size_bytes=log.size_bytes,
        segments=log.segment_count,
        log_start_offset=partition.start_offset,
        log_end_offset=log.log_end_offset,
        durable_end_offset=log.durable_end_offset,
        high_watermark=partition.high_watermark,
        compaction=None if log.config.compaction is None else progress.get(name),
        key_index=partition.key_index,
        archive=archive,
        size_limit=size_limit,
        mirror=partition.mirror_status,
    )


def _sampled(
    partition: Partition, archive: ArchiveStatus | None, size_limit: SizeLimitStatus | None
) -> PartitionSample:
    partition.apply_journaled()
    log = partition.log
    return PartitionSample(
        topic=partition.topic_partition.topic,
        partition=partition.topic_partition.partition,
        log_start_offset=partition.start_offset,
        log_end_offset=log.log_end_offset,
        durable_end_offset=log.durable_end_offset,
        high_watermark=partition.high_watermark,
        size_bytes=log.size_bytes,
        segments=log.segment_count,
        is_leader=partition.is_leader,
        is_under_replicated=partition.is_under_replicated,
        is_under_min_insync=partition.is_leader and partition.leader.is_under_min_insync,
        key_index=partition.key_index,
        archive=archive,
        size_limit=size_limit,
        mirror=partition.mirror_status,
    )


WhyOffline = Callable[[TopicPartition], StorageError | None]
"""Returns why a partition that should be here is offline, or ``None`` if there is no reason."""


def described_elsewhere(
    topic: TopicImage, number: int, why_offline: WhyOffline
) -> PartitionDescription:
    """Describe a partition without the figures of the moment, which its leader has."""
    image = topic.partitions[number]
    reason = None
    if image.leader == NO_BROKER:
        reason = why_offline(TopicPartition(topic.name, number))
    return PartitionDescription(
        number, image, NO_OFFSET, NO_OFFSET, -1, "" if reason is None else str(reason)
    )
