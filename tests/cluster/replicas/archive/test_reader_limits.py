"""The reader bounds what it reads ahead and remembers, and its lookups break ties by offset."""

import asyncio
from contextlib import suppress
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.cache import WANTED_MAX, ArchiveReadError
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.reader import (
    LOCATED_AT_ONCE,
    LOCATED_MAX,
    READ_AHEAD_BYTES,
    ArchiveReader,
)
from ottla.common.runtime.cache import IDLE_MS
from ottla.model.archive import Archive
from ottla.model.errors import OffsetNotAvailableError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import encode_page
from simulation.loop import let_pass
from tests.cluster.replicas.archive.test_cache import Site, singles
from tests.cluster.world import ManualClock
from tests.storage.test_archive_manifest import entry
from tests.support.virtual_time import in_virtual_time

# --- Reading ahead ---


@pytest.mark.parametrize(("offset", "downloads"), [(1, [0]), (2, [0, 6])])
@in_virtual_time
async def test_next_chunk_is_read_ahead_once_half_of_a_chunk_is_read(offset, downloads):
    site = await Site().add(range(6), [6])

    await site.read(offset)

    assert site.downloads == downloads


@in_virtual_time
async def test_reading_ahead_is_bounded_in_bytes():
    site = await singles(4, chunks_max=READ_AHEAD_BYTES)
    sizes = site.entries[0].size_bytes, READ_AHEAD_BYTES - 1, 1, 1
    entries = [replace(each, size_bytes=n) for each, n in zip(site.entries, sizes, strict=True)]
    root, content = encode_page("root.page", entries)
    site.bucket.put(site.name_of(root), content)
    site.archive = replace(site.archive, manifest=root)

    await site.read(0)

    assert site.downloads == [0, 1, 2]


@in_virtual_time
async def test_manifest_is_not_searched_for_offsets_that_are_on_the_disk():
    site = await singles(1)
    await site.read(0)
    await site.add([1])
    site.local_start_offset = 1
    site.bucket.calls.clear()

    await site.read(0)

    assert not site.bucket.calls


# --- Lookups ---


@in_virtual_time
async def test_first_record_at_time_zero_without_a_leader_epoch_needs_no_download():
    site = await singles(1)

    assert (await site.reader.first(site, range(1)), site.downloads) == ((0, 0, -1), [])


@pytest.mark.parametrize(
    ("times", "offsets", "expected"),
    [
        (([5], [5, 9]), range(2), (0, 5)),
        (([9, 5], [1, 9]), range(1, 3), (1, 5)),
        (([9, 1], [5, 9]), range(1, 3), (2, 5)),
    ],
    ids=str,
)
@in_virtual_time
async def test_latest_is_the_first_with_the_largest_time_whatever_lies_outside_the_range(
    times, offsets, expected
):
    site = await Site().add(*times)

    assert (await site.reader.latest(site, offsets, from_ms=0))[:2] == expected


@in_virtual_time
async def test_broker_whose_metadata_lacks_the_archive_lets_readers_retry():
    site = Site()
    site.archive = None

    assert (await site.read_now(0)).is_downloading
    with pytest.raises(OffsetNotAvailableError, match="does not cover offsets 0 to 0"):
        await site.reader.count(site, range(1))


# --- What is remembered ---


@pytest.mark.parametrize(("idle_ms", "downloads"), [(IDLE_MS // 2, 1), (IDLE_MS + 1, 2)])
@in_virtual_time
async def test_new_lookup_displaces_only_a_result_that_has_long_been_idle(idle_ms, downloads):
    site = await Site().add([1, 2, 3], [4, 5, 6])
    await site.reader.latest(site, range(2), from_ms=0)
    site.clock.passed_ms += idle_ms  # the chunk itself expires in both cases
    await let_pass(idle_ms)

    for offsets in (range(3, 5), range(2)):
        await site.reader.latest(site, offsets, from_ms=0)

    assert site.downloads.count(0) == downloads


class Manifests:
    """A cache that has pages of one-offset chunks, but whose chunks never arrive."""

    failures = None

    def __init__(self):
        metadata = MetadataCache(ClusterImage(cluster_id="cluster"))
        self.objects = ArchiveObjects(None, metadata, ManualClock())
        self.reader = ArchiveReader(self, ManualClock())
        self.chunks = [entry(n, n + 1) for n in range(200)]
        self.asked, self.has_failed, self.partitions = 0, False, 0

    def partition(self, chunks, page="stored"):
        self.partitions += 1
        root = replace(self.chunks[0], name=page, height=1, end_offset=chunks)
        return SimpleNamespace(
            topic_id=UUID(int=1),
            topic_partition=TopicPartition("web", self.partitions),
            archive=Archive(start_offset=0, end_offset=chunks, manifest=root),
            notify_readers=lambda: None,
        )

    def loader(self, _partition):
        return self._load

    async def _load(self, page):
        if page.name == "missing":
            raise ArchiveReadError("missing page")
        if page.name == "slow":
            await asyncio.get_running_loop().create_future()
        return self.chunks[: page.end_offset]

    def get(self, _chunk, _wake):
        self.asked += 1
        if self.has_failed:
            raise ArchiveReadError("missing chunk")

    async def read(self, partition, offset=0):
        await self.reader.read(partition, offset, max_bytes=1, end_offset=1 << 40, minimum_one=True)

    async def is_located(self, partition, offset=0):
        """If it is not, a search has located it afterwards."""
        before = self.asked
        with suppress(ArchiveReadError):
            await self.read(partition, offset)
        await asyncio.sleep(0)
        return self.asked > before

    async def locate(self, count):
        """Locate so many chunks of new partitions."""
        for first in range(0, count, LOCATED_AT_ONCE):
            await self.is_located(self.partition(min(LOCATED_AT_ONCE, count - first)))


@in_virtual_time
async def test_search_locates_a_bounded_number_of_chunks():
    site = Manifests()
    web, offsets = site.partition(200), (0, LOCATED_AT_ONCE - 1, LOCATED_AT_ONCE)

    assert [await site.is_located(web, offset) for offset in offsets] == [False, True, False]


@in_virtual_time
async def test_failed_chunk_is_not_searched_for_again_in_the_same_manifest():
    site = Manifests()
    web, site.has_failed = site.partition(1), True

    assert [await site.is_located(web) for _ in range(3)] == [False, True, True]


@in_virtual_time
async def test_located_chunks_are_forgotten_each_time_that_they_reach_their_limit():
    site = Manifests()
    oldest, failed = site.partition(200), site.partition(5)
    for offset in (0, 100, 70):  # The last two searches overlap.
        await site.is_located(oldest, offset)
    await site.is_located(failed)
    site.has_failed, failed.archive = True, None
    assert [await site.is_located(failed) for _ in range(2)] == [True, False]

    site.has_failed = False
    for located in (2 * LOCATED_AT_ONCE + 30, LOCATED_AT_ONCE + 1):
        await site.locate(LOCATED_MAX - 1 - located)
        await site.locate(1)
        assert await site.is_located(oldest)
        await site.locate(1)
        assert not await site.is_located(oldest)


@in_virtual_time
async def test_located_chunks_that_have_expired_are_dropped_by_the_next_search():
    site = Manifests()
    web = site.partition(200)
    await site.is_located(web)
    web.archive = replace(web.archive, manifest=replace(web.archive.manifest, start_offset=10))

    await site.is_located(web, 100)

    assert [await site.is_located(web, offset) for offset in (9, 10, 100)] == [False, True, True]


@pytest.mark.extended
@in_virtual_time
async def test_searches_are_bounded_and_the_least_recently_used_result_gives_way():
    site = Manifests()
    slow, missing = site.partition(WANTED_MAX + 1, "slow"), site.partition(2, "missing")
    for partition, offset in ((slow, 0), (missing, 0), (missing, 1)):
        await site.read(partition, offset)
    await let_pass(1)
    with pytest.raises(ArchiveReadError):
        await site.read(missing, 0)

    for offset in range(1, WANTED_MAX - 1):
        await site.read(slow, offset)
    with pytest.raises(ArchiveReadError):
        await site.read(missing, 0)
    await site.read(slow, WANTED_MAX - 1)

    with pytest.raises(OffsetNotAvailableError, match="downloads from the archive are waiting"):
        await site.read(slow, WANTED_MAX)
