"""The cache bounds its downloads and its disk, and the reader asks the store for little."""

import asyncio
import errno
from contextlib import nullcontext
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.building import next_version
from ottla.cluster.replicas.archive.cache import (
    CACHE_DIRECTORY,
    CHUNKS_MAX,
    DOWNLOADS_AT_ONCE,
    GRACE_MS,
    RETRY_MS,
    UNUSED_MAX_MS,
    WANTED_MAX,
    ArchivedChunk,
    ArchiveReadError,
    ChunkCache,
)
from ottla.cluster.replicas.archive.cutting import GatheredChunks
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.reader import READ_AHEAD_CHUNKS, ArchiveReader
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.common.record.batch import split_batches
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.errors import DiskFullError, DiskStalledError, OffsetNotAvailableError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.storage.chunks.names import ObjectNames
from ottla.storage.chunks.writer import ChunkWriter
from simulation.loop import let_pass, now_ms
from simulation.machines.disk import SimulatedDisk
from simulation.machines.store import SimulatedStore, StoreFaults
from tests.cluster.world import DIRECTORY, ManualClock
from tests.support.batches import batch
from tests.support.virtual_time import Threads, in_virtual_time

SIZE = len(batch())
CACHE = DIRECTORY / CACHE_DIRECTORY


class Site:
    """A broker that reads one archive, and is also its partition and its counters."""

    topic_id, topic_partition = UUID(int=1), TopicPartition("web", 0)

    def __init__(self, chunks_max=1_000, *, memory_bytes=0, threads=None):
        self.bucket, self.disk, self.clock = SimulatedStore(), SimulatedDisk(seed=0), ManualClock()
        self.threads, self.directory = threads or Threads(), DataDirectory(DIRECTORY)
        self.downloads, self.entries, self.woken = [], [], 0
        self.downloaded_bytes = self.failures = self.local_start_offset = 0
        self.archive = Archive(start_offset=0, end_offset=0)
        self.bucket.put("c/identity", b"")
        self.bucket.before_call = self._called
        self.disk.make_directory(CACHE / "left")
        image = ClusterImage(cluster_id="c", archive=ClusterArchive(prefix="c"))
        self.cache = ChunkCache(
            ArchiveObjects(self.bucket.client(), MetadataCache(image), self.clock),
            directory=self.directory,
            file_system=self.disk,
            threads=lambda: self.threads,
            clock=self.clock,
            instruments=self,
            bytes_max=chunks_max * SIZE,
            in_memory_bytes_max=memory_bytes,
        )
        self.reader = ArchiveReader(self.cache, self.clock)
        self.running = asyncio.create_task(self.reader.run())

    def _called(self, kind, name):
        if kind == "get" and name.endswith(".log"):
            self.downloads.append(int(name.rpartition("/")[2][:20]))

    def archive_downloaded(self, size_bytes):
        self.downloaded_bytes += size_bytes

    def archive_read_failed(self):
        self.failures += 1

    def notify_readers(self):
        self.woken += 1

    async def add(self, *chunks, epochs=()):
        """A chunk is the times of its records; ``None`` is an offset without one."""
        names, offset = ObjectNames(self.archive.version + 1, 0, "u"), self.archive.end_offset
        new = []
        for times in chunks:
            gathered, offsets = GatheredChunks(), range(offset, offset := offset + len(times))
            writer = ChunkWriter(gathered, offsets)
            batches = (
                at.to_bytes(8) + batch(timestamp_ms=time_ms)[8:]
                for at, time_ms in zip(offsets, times, strict=True)
                if time_ms is not None
            )
            writer.add(memoryview(b"".join(batches)), offset)
            for entry, buffers in gathered.take(writer, names, arrived_ms=0):
                self.bucket.put(self.name_of(entry), buffers)
                new.append(entry)
        load = self.cache.loader(self)
        change = await next_version(
            self.archive, new, epochs=epochs, names=names, load=load, page_entries=3
        )
        for page in change.pages:
            self.bucket.put(self.name_of(page.entry), page.content)
        self.archive, self.local_start_offset = change.archive, offset
        self.entries += new
        return self

    def name_of(self, entry):
        return f"{self.cache.objects.directory(self)}/{entry.name}"

    def get(self, number):
        return self.cache.get(ArchivedChunk(self, self.entries[number]), self.notify_readers)

    async def fetch(self, *numbers):
        """Ask for chunks, and return the first if it has arrived a moment later."""
        for number in numbers:
            self.get(number)
        await let_pass(1)
        return self.get(numbers[0])

    async def ahead(self, *numbers):
        self.cache.read_ahead([ArchivedChunk(self, self.entries[n]) for n in numbers])
        await let_pass(1)

    async def after(self, duration_ms):
        self.clock.passed_ms += duration_ms
        await let_pass(RETRY_MS + 1)

    async def read_now(self, offset, max_bytes=1):
        options = {"max_bytes": max_bytes, "end_offset": 1 << 40, "minimum_one": True}
        return await self.reader.read(self, offset, **options)

    async def read(self, offset):
        for _ in range(3):
            read = await self.read_now(offset)
            await let_pass(1)
            if not read.is_downloading:
                return split_batches(read.records)[0].header.max_timestamp
        return None

    def files(self):
        return len(self.disk.list(CACHE)) if self.disk.exists(CACHE) else 0


def singles(count, chunks_max=1_000, **options):
    return Site(chunks_max, **options).add(*([time_ms] for time_ms in range(count)))


@in_virtual_time
async def test_chunk_is_downloaded_once_and_its_readers_are_woken():
    site = await singles(1)
    assert site.get(0) is site.get(0) is None

    await let_pass(1)
    await site.ahead(0)

    assert (site.woken, site.downloads, site.files()) == (1, [0], 1)
    assert site.downloaded_bytes == site.cache.size_bytes == SIZE


@in_virtual_time
async def test_few_downloads_run_at_once_and_readers_go_before_reading_ahead():
    site = await singles(2 * DOWNLOADS_AT_ONCE + 1)
    site.bucket.faults = StoreFaults(delay_ms=(10, 10))
    await let_pass(1)
    await site.ahead(*range(len(site.entries)))
    assert site.cache.size_bytes == DOWNLOADS_AT_ONCE * SIZE

    site.get(0)
    site.get(8)
    await let_pass(34)

    assert sorted(site.downloads) == [*range(7), 8]


@in_virtual_time
async def test_unfinished_chunk_is_evicted_only_after_its_grace_and_only_for_a_reader():
    site = await singles(3, chunks_max=1)
    await site.fetch(0)
    await site.fetch(1)
    await site.after(GRACE_MS - 1)
    assert site.downloads == [0]
    await site.after(1)
    assert (site.downloads, site.files()) == ([0, 1], 1)

    site.clock.passed_ms += GRACE_MS
    await site.ahead(2)

    assert site.downloads == [0, 1]


@in_virtual_time
async def test_finished_chunks_make_space_at_once_least_recently_used_first():
    site = await singles(4, chunks_max=2)
    await site.fetch(0, 1)
    await site.ahead(2)

    for number in (1, 0):
        site.cache.release(site.get(number), is_finished=True)
    await let_pass(1)

    assert (site.downloads, bool(site.get(0)), site.get(1)) == ([0, 1, 2], True, None)


@in_virtual_time
async def test_chunk_that_was_only_read_ahead_gives_way_to_a_reader():
    site = await singles(2, chunks_max=1)
    await site.ahead(0)

    assert await site.fetch(1)


@in_virtual_time
async def test_full_disk_keeps_one_chunk():
    site = await singles(2)
    site.directory.fail(DiskFullError("full"))

    await site.fetch(0, 1)

    assert site.downloads == [0]


@in_virtual_time
async def test_open_files_and_waiting_downloads_are_bounded():
    site = await singles(1)
    content = site.bucket.objects[site.name_of(site.entries[0])]
    site.entries = [replace(site.entries[0], name=f"{n:020}.log") for n in range(CHUNKS_MAX + 1)]
    for entry in site.entries:
        site.bucket.put(site.name_of(entry), content)

    await site.ahead(*range(CHUNKS_MAX + 1))
    await site.fetch(*range(CHUNKS_MAX + 1))
    assert site.files() == CHUNKS_MAX

    site.entries = [SimpleNamespace(name=n, size_bytes=1) for n in range(WANTED_MAX)]
    for number in range(WANTED_MAX - 1):
        site.get(number)
    with pytest.raises(OffsetNotAvailableError, match="downloads from the archive are waiting"):
        site.get(-1)


@in_virtual_time
async def test_chunk_leaves_the_disk_a_minute_after_its_last_use():
    site = await singles(1)
    await site.fetch(0)
    await site.after(1)
    site.get(0)
    await site.after(UNUSED_MAX_MS - 1)
    assert site.files() == 1

    await site.after(1)

    assert (site.files(), site.cache.size_bytes, site.get(0)) == (0, 0, None)


@in_virtual_time
async def test_chunk_stays_while_a_thread_reads_it_and_requests_expire_meanwhile():
    site = await singles(3, chunks_max=1)
    cached = await site.fetch(0)
    site.cache.release(cached, is_finished=True)
    site.threads.hold()
    reading = asyncio.create_task(site.cache.use(cached, lambda copy: copy.count(range(1))))
    await site.fetch(1)
    await site.ahead(2)
    site.woken = 0

    await site.after(UNUSED_MAX_MS)
    site.threads.release()

    assert (await reading, site.woken) == (1, 1)
    await site.after(0)
    assert (site.downloads, site.files()) == ([0], 0)


@in_virtual_time
async def test_failed_download_is_tried_three_times_and_again_after_a_pause():
    site = await singles(1)
    site.bucket.is_down = True
    with pytest.raises(ArchiveReadError, match="unavailable"):
        await site.fetch(0)
    assert (len(site.downloads), site.failures, site.cache.size_bytes) == (3, 1, 0)
    site.bucket.is_down = False

    for passed_ms, downloads in ((RETRY_MS - 1, 3), (1, 4)):
        site.clock.passed_ms += passed_ms
        with pytest.raises(ArchiveReadError):
            site.get(0)
        await let_pass(1)
        assert len(site.downloads) == downloads

    await site.after(GRACE_MS)
    assert site.get(0)


@pytest.mark.parametrize("passed_ms", [GRACE_MS - 1, GRACE_MS])
@in_virtual_time
async def test_failure_is_forgotten_when_no_reader_asks(passed_ms):
    site = await singles(1)
    site.bucket.is_down = True
    await site.ahead(0)

    await site.after(passed_ms)

    with pytest.raises(ArchiveReadError) if passed_ms < GRACE_MS else nullcontext():
        assert site.get(0) is None


@in_virtual_time
async def test_request_that_hangs_is_repeated_after_ten_seconds():
    site = await singles(1)
    site.bucket.faults = StoreFaults(hangs=1)
    await site.fetch(0)
    site.bucket.faults = StoreFaults()

    await let_pass(9_997)
    assert site.get(0) is None
    await let_pass(4)
    assert site.get(0)


@in_virtual_time
async def test_copy_that_cannot_be_written_leaves_no_file():
    site = await singles(1)
    site.disk.fail("append", errno.ENOSPC)

    with pytest.raises(ArchiveReadError, match="offsets 0 to 0 of web-0: their copy in"):
        await site.fetch(0)

    assert (site.files(), site.failures) == (0, 1)


@in_virtual_time
async def test_unreadable_copy_is_replaced_and_removed():
    site = await singles(1)
    await site.read(0)
    site.disk.fail("read", errno.EIO, times=4)  # cached, waiting, direct, and by block
    with pytest.raises(ArchiveReadError, match="their copy in"):
        await site.read_now(0)

    assert await site.read(0) == 0
    await site.after(0)
    assert (await site.read(0), site.downloads, site.files()) == (0, [0, 0], 1)


@in_virtual_time
async def test_stalled_disk_fails_the_read_but_keeps_the_copy():
    site = await singles(1)
    cached = await site.fetch(0)
    site.threads.hold()
    site.directory.stalled(SimpleNamespace(operation="read", path=CACHE), timeout_ms=1)

    with pytest.raises(DiskStalledError):
        await site.cache.use(cached, str)

    assert site.get(0) is cached


@in_virtual_time
async def test_stopping_closes_the_copies_and_ends_the_lookups():
    site = await singles(2)
    await site.reader.first(site, range(2))
    cached, site.bucket.faults = await site.fetch(0), StoreFaults(hangs=1)
    finding = asyncio.create_task(site.reader.first_at_or_after(site, range(2), 1))
    await let_pass(1)

    site.running.cancel()
    await let_pass(1)

    assert (site.threads.is_shut_down, finding.cancelled()) == (True, True)
    with pytest.raises(ValueError, match="is closed"):
        cached.copy.count(range(1))


# --- Reading ---


@in_virtual_time
async def test_reading_ahead_begins_in_the_middle_of_a_chunk_and_ends_at_the_local_log():
    site = await Site().add([0, 1, 2, 3], [4], [5], [6])
    site.local_start_offset = 6
    await site.read(0)
    assert site.downloads == [0]

    await site.read(1)

    assert site.downloads == [0, 4, 5]


@in_virtual_time
async def test_reading_ahead_is_bounded_in_chunks():
    site = await singles(READ_AHEAD_CHUNKS + 2)

    await site.read(0)

    assert site.downloads == list(range(READ_AHEAD_CHUNKS + 1))


@in_virtual_time
async def test_sequential_reader_finds_later_chunks_before_it_needs_them():
    site = await singles(1)
    await site.read(0)
    await site.add([1], [2])

    for _ in range(2):
        await site.read(0)

    assert site.downloads == [0, 1, 2]


@in_virtual_time
async def test_reader_may_go_back():
    site = await singles(4)

    assert [await site.read(offset) for offset in (2, 0, 3, 1, 2)] == [2, 0, 3, 1, 2]


@in_virtual_time
async def test_chunk_that_was_read_to_its_end_makes_space():
    site = await Site(chunks_max=2).add([0, 1], [2])

    await site.read(0)
    assert site.downloads == [0]
    await site.read(1)
    assert site.downloads == [0, 2]


@in_virtual_time
async def test_waiting_ends_with_each_step_of_the_download_or_after_a_second():
    site, times_ms = await singles(1), []

    for offset in (0, 0, 0, 1):
        await site.reader.wait(site, offset)
        times_ms.append(now_ms())

    assert (times_ms, site.downloads) == ([0, 0, 0, RETRY_MS], [0])


@in_virtual_time
async def test_offsets_that_were_archived_again_are_read_from_their_new_objects():
    site = await singles(1)
    await site.reader.wait(site, 0)
    site.bucket.delete([site.name_of(site.entries[0])])
    site.archive = Archive(version=5, start_offset=0, end_offset=0)
    await site.add([7])

    assert [await site.read(0) for _ in range(2)] == [None, 7]


@in_virtual_time
async def test_missing_page_fails_only_its_own_offsets_until_it_is_back():
    site = await singles(6)
    name = next(name for name in site.bucket.objects if f"{3:020}" in name and ".page" in name)
    content = site.bucket.objects.pop(name)
    assert await site.read(0) == 0
    with pytest.raises(ArchiveReadError, match="offsets 3 to 5"):
        await site.read(3)

    site.bucket.put(name, content)
    await let_pass(RETRY_MS - 10)
    with pytest.raises(ArchiveReadError):
        await site.read(3)
    await let_pass(20)

    assert await site.read(3) == 3


# --- Lookups ---

TIMES = [5_000, 9_000, 1_000], [None], [None, 9_000], [2_000, 3_000], [9_000], [4_000]


@pytest.mark.parametrize(
    ("lookup", "offsets", "argument", "expected", "downloads"),
    [
        ("first", range(10), None, (0, 5_000, 1), []),
        ("first", range(6, 10), None, (6, 2_000, 2), []),
        ("first", range(1, 10), None, (1, 9_000), [0]),
        ("first", range(3, 10), None, (5, 9_000), [4]),
        ("first", range(3, 4), None, None, []),
        ("first", range(3, 5), None, None, [4]),
        ("first_at_or_after", range(10), 9_000, (1, 9_000), [0]),
        ("first_at_or_after", range(2, 10), 9_000, (5, 9_000), [0, 4]),
        ("first_at_or_after", range(6, 8), 9_000, None, []),
        ("latest", range(10), 9_000, (1, 9_000), [0]),
        ("latest", range(10), 9_001, None, []),
        ("latest", range(2, 10), 0, (5, 9_000), [0, 4]),
        ("latest", range(1), 0, (0, 5_000), [0]),
        ("latest", range(2, 5), 0, (2, 1_000), [0, 4]),
        ("latest", range(2, 3), 1_001, None, [0]),
        ("latest", range(6, 7), 2_000, (6, 2_000), [6]),
        ("count", range(10), None, 8, []),
        ("count", range(1, 7), None, 4, []),
        ("count", range(5, 6), None, 1, [4]),
        ("size_bytes", range(10), None, 8 * SIZE, []),
        ("size_bytes", range(1, 2), None, SIZE, [0]),
        ("size_bytes", range(2, 5), None, SIZE, [0, 4]),
    ],
    ids=str,
)
@in_virtual_time
async def test_lookup_downloads_only_what_the_manifest_cannot_tell_and_only_once(
    lookup, offsets, argument, expected, downloads
):
    site = await Site(chunks_max=1).add(*TIMES, epochs=[(1, 0), (2, 6), (3, 7)])
    options = (
        {} if argument is None else {"from_ms" if lookup == "latest" else "timestamp_ms": argument}
    )

    for _ in range(2):
        found = await getattr(site.reader, lookup)(site, offsets, **options)
        assert (found[: len(expected)] if type(expected) is tuple else found) == expected

    assert site.downloads == downloads


@pytest.mark.parametrize("offsets", [range(-1, 1), range(3), range(1, 1)], ids=str)
@in_virtual_time
async def test_lookup_beyond_this_brokers_metadata_is_retried(offsets):
    site = await singles(2)

    with pytest.raises(OffsetNotAvailableError, match=f"{offsets.start} to {offsets.stop - 1} at"):
        await site.reader.count(site, offsets)


@pytest.mark.extended
@in_virtual_time
async def test_lookup_continues_after_its_caller_has_given_up():
    site = await singles(1)
    site.bucket.faults = StoreFaults(delay_ms=(10, 10))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(site.reader.latest(site, range(1), from_ms=0), 0.005)
    await let_pass(100)

    assert (await site.reader.latest(site, range(1), from_ms=0)).offset == 0
    assert site.downloads == [0]
