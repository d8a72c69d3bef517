"""The cache keeps chunks in memory up to its limit, and downloads each once and without delay."""

import asyncio

import pytest

from ottla.cluster.replicas.archive.cache import CHUNKS_MAX, UNUSED_MAX_MS, ArchivedChunk
from simulation.loop import let_pass
from simulation.machines.store import StoreFaults
from tests.cluster.replicas.archive.test_cache import SIZE, singles
from tests.cluster.world import UPTIME_MS
from tests.support.virtual_time import Threads, in_virtual_time


async def read_to_its_end(site, number):
    site.cache.release(cached := await site.fetch(number), is_finished=True)
    return cached


def written(site):
    return site.disk.counts["append"]


@pytest.mark.parametrize(
    ("memory_bytes", "on_disk"), [(SIZE - 1, 3), (SIZE, 2), (2 * SIZE - 1, 2), (2 * SIZE, 1)]
)
@in_virtual_time
async def test_unfinished_chunks_beyond_the_memory_limit_go_to_the_disk(memory_bytes, on_disk):
    site = await singles(3, memory_bytes=memory_bytes)

    await site.fetch(0, 1, 2)

    assert written(site) == on_disk


@pytest.mark.parametrize(
    ("memory_bytes", "kept"),
    [
        (SIZE, [False, False, True]),
        (3 * SIZE - 1, [False, True, True]),
        (3 * SIZE, [True, True, True]),
    ],
)
@in_virtual_time
async def test_finished_chunks_give_up_only_the_memory_that_is_needed(memory_bytes, kept):
    site = await singles(3, memory_bytes=memory_bytes)

    read = [await read_to_its_end(site, number) for number in range(3)]

    assert ([each.copy is not None for each in read], written(site)) == (kept, 0)


@in_virtual_time
async def test_chunk_that_is_wanted_again_after_leaving_the_memory_goes_to_the_disk():
    site = await singles(2, memory_bytes=SIZE)

    for number in (0, 1, 0, 1, 0):
        await read_to_its_end(site, number)

    assert (site.downloads, written(site)) == ([0, 1, 0], 1)


@in_virtual_time
async def test_waiting_download_starts_as_soon_as_a_reader_has_finished_its_chunk():
    site = await singles(2, chunks_max=1)
    cached = await site.fetch(0, 1)

    site.cache.release(cached, is_finished=True)
    await let_pass(1)

    assert site.downloads == [0, 1]


@in_virtual_time
async def test_first_download_is_not_delayed_when_the_clock_begins_at_zero():
    site = await singles(1)
    site.clock.passed_ms = -UPTIME_MS

    assert await site.fetch(0)


@in_virtual_time
async def test_chunk_that_a_reader_wants_while_it_waits_to_be_read_ahead_is_downloaded_once():
    site = await singles(1)
    site.cache.read_ahead([ArchivedChunk(site, site.entries[0])])

    await site.fetch(0)

    assert (site.downloads, site.cache.size_bytes) == ([0], SIZE)


@in_virtual_time
async def test_chunks_beyond_the_limit_are_not_read_ahead():
    site = await singles(CHUNKS_MAX + 1)
    await site.ahead(*range(CHUNKS_MAX + 1))

    await read_to_its_end(site, 0)
    await let_pass(1)

    assert sorted(site.downloads) == list(range(CHUNKS_MAX))


@in_virtual_time
async def test_download_that_takes_longer_than_a_minute_is_not_started_twice():
    site = await singles(1)
    site.bucket.faults = StoreFaults(hangs=1)
    await site.fetch(0)

    await site.after(UNUSED_MAX_MS)
    await site.fetch(0)

    assert (site.woken, site.cache.size_bytes) == (0, SIZE)


@in_virtual_time
async def test_lookup_whose_download_request_has_expired_asks_again():
    site = await singles(2, chunks_max=1)
    cached = await site.fetch(0)
    site.threads.hold()
    reading = asyncio.create_task(site.cache.use(cached, str))
    finding = asyncio.create_task(site.reader.first_at_or_after(site, range(2), 1))
    await let_pass(1)

    await site.after(UNUSED_MAX_MS)
    site.threads.release()
    await reading

    assert (await finding).offset == 1


class StalledThreads(Threads):
    def shutdown(self, wait=True, *, cancel_futures=False):  # noqa: FBT002
        assert not wait, "the event loop would wait for the disk"
        if cancel_futures:
            self.held.clear()


@in_virtual_time
async def test_stopping_drops_the_queued_reads_and_does_not_wait_for_the_disk():
    site, read = await singles(1, threads=StalledThreads()), []
    cached = await site.fetch(0)
    site.threads.hold()
    reading = asyncio.create_task(site.cache.use(cached, read.append))
    await let_pass(1)

    site.running.cancel()
    await let_pass(1)
    site.threads.release()
    reading.cancel()

    assert (site.running.cancelled(), read) == (True, [])


@in_virtual_time
async def test_chunk_stays_in_memory_if_the_disk_has_no_spare_space():
    site = await singles(1)
    spare = site.directory.spare
    spare.claim(spare.available_bytes() - 1, what="a merge")
    free_bytes = site.disk.usable_bytes(site.directory.path)

    assert await site.read(0) is not None
    assert site.disk.usable_bytes(site.directory.path) == free_bytes
