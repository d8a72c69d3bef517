"""Hosted partitions whose old records the test moves to a simulated store."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing

from ottla.cluster.api.services import FetchLimits, OffsetToFind, PartitionToFetch
from ottla.cluster.replicas.archive.building import next_version
from ottla.cluster.replicas.archive.cache import ChunkCache
from ottla.cluster.replicas.archive.cutting import UploadJob, upload
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.reader import ArchiveReader
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.chunks.names import ObjectNames, identity_name
from ottla.storage.compaction.rules import SegmentToCompact
from simulation.machines.store import SimulatedStore
from tests.cluster.coordination.delivery.sharing import Sharing
from tests.cluster.world import START_MS, until
from tests.support.batches import batch

WEB = TopicPartition("web", 0)


class HeldStore:
    """Holds the downloads of chunks until the test lets them go."""

    def __init__(self, store):
        self._store = store
        self.location = store.location
        self.is_open = asyncio.Event()
        self.is_open.set()
        self.downloads = []
        self.in_progress = 0

    async def get(self, name):
        if name.endswith(".log"):
            self.downloads.append(name)
            self.in_progress += 1
            try:
                await self.is_open.wait()
            finally:
                self.in_progress -= 1
        return await self._store.get(name)


class Archived(Sharing):
    """Also has the topic ``web``, of 20 partitions."""

    cache_bytes = 1 << 20
    in_memory_bytes = 0

    def make_archive_reader(self):
        self.bucket = SimulatedStore()
        self.bucket.put(identity_name("cluster"), b"")
        self.held = HeldStore(self.bucket.client())
        self.chunk_cache = ChunkCache(
            ArchiveObjects(self.held, self.metadata, self.clock),
            directory=self.directory,
            file_system=self.disk,
            threads=lambda: ThreadPoolExecutor(1),
            clock=self.clock,
            instruments=self.counted,
            bytes_max=self.cache_bytes,
            in_memory_bytes_max=self.in_memory_bytes,
        )
        self.archive_reader = ArchiveReader(self.chunk_cache, self.clock)
        return self.archive_reader

    async def start(self):
        await super().start()
        self._tasks.append(asyncio.create_task(self.archive_reader.run()))
        await self.publish(archive=ClusterArchive(prefix="cluster"))
        await self.create_topic("web", partitions=20)

    async def write(self, *batches, where=WEB):
        """Append as the broker does for itself, so that markers may be among the batches."""
        partition = self.partition(*where)
        for each in batches:
            partition.append(split_batches(each) if isinstance(each, bytes) else [each], acks=1)
        await self.flushed()
        await until(lambda: partition.high_watermark == partition.log.log_end_offset)

    async def fill(self, count, *, where=WEB):
        """Write and archive records whose values and times follow from their offsets."""
        first = self.log_end(*where)
        offsets = range(first, first + count)
        await self.write(
            *(batch(value(n), timestamp_ms=START_MS + n) for n in offsets), where=where
        )
        await self.archive(where)

    async def archive(self, where=WEB, *, chunk_bytes=1_000, deletes=True):
        """Upload all that is written; with ``deletes``, remove it from the disk."""
        partition, objects = self.partition(*where), self.archive_reader.objects
        log = partition.log
        log.roll(now_ms=START_MS)
        start = log.log_start_offset
        before = partition.archive or Archive(start_offset=start, end_offset=start)
        job = UploadJob(
            log_directory=str(log.directory),
            segments=tuple(
                SegmentToCompact(
                    base_offset=each.base_offset,
                    next_offset=each.next_offset,
                    size_bytes=each.size_bytes,
                )
                for each in log.closed_segments()
                if each.next_offset > before.end_offset
            ),
            start_offset=before.end_offset,
            aborted=log.aborted_transactions(start_offset=start, end_offset=log.log_end_offset),
            directory=objects.directory(partition),
            version=before.version + 1,
            leader_epoch=0,
            unique="chunk",
            arrivals_ms=(START_MS,) * log.segment_count,
            chunk_bytes=chunk_bytes,
        )
        async with aclosing(upload(job, file_system=self.disk, store=self.bucket.client())) as made:
            chunks = [each async for each in made]
        change = await next_version(
            before,
            chunks,
            epochs=log.leader_epochs.entries,
            names=ObjectNames(job.version, 0, "page"),
            load=objects.loader(partition),
            page_entries=3,
        )
        for page in change.pages:
            self.bucket.put(f"{job.directory}/{page.entry.name}", page.content)
        await self.change_partition(*where, archive=change.archive)
        if deletes:
            partition.delete_records_before(change.archive.end_offset)

    async def delete_before(self, offset, where=WEB):
        archive = replace(self.partition(*where).archive, start_offset=offset)
        await self.change_partition(*where, archive=archive)

    def chunk_names(self):
        names = [name for name in self.bucket.objects if name.endswith(".log")]
        return sorted(names, key=lambda name: name.rpartition("/")[2])

    async def read(self, offset, where=WEB, *, wait_ms=10_000, max_bytes=0, **options):
        requested = PartitionToFetch(where, offset, max_bytes, **options)
        async with asyncio.timeout(20):
            (result,) = await self.fetch.fetch(
                [requested], FetchLimits(max_wait_ms=wait_ms, min_bytes=0, max_bytes=0)
            )
        return result

    async def read_all(self, offset=0, where=WEB, **options):
        """Return the offsets and values up to the end, advancing by batches as Kafka clients do."""
        found = []
        while offset < self.log_end(*where):
            records = (await self.read(offset, where, **options)).records
            found += [each for each in records_of(records) if each[0] >= offset]
            offset = split_batches(records)[-1].header.next_offset
        return found

    async def find(self, position, where=WEB):
        (found,) = await self.offsets.list_offsets([OffsetToFind(where, position)])
        return found


def value(offset):
    return b"%0100d" % offset


def numbered(offsets):
    return [(offset, value(offset)) for offset in offsets]


def records_of(batches):
    return [
        (record.offset, record.value)
        for each in split_batches(batches)
        if not each.header.is_control
        for record in iterate_records(each)
    ]
