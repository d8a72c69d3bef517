"""The collector keeps its schedule, bounds its work, and sends the store no needless request."""

import asyncio
from collections import Counter
from types import SimpleNamespace

import pytest

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.archive.collector import ROUNDS_PER_DELAY, WAITING_MAX, Collector
from ottla.cluster.replicas.archive.objects import CACHED_ENTRIES_MAX, ArchiveObjects
from ottla.common.runtime.cache import IDLE_MS
from ottla.model.archive import Archive
from ottla.model.ids import TopicPartition
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.archive.keeping import DELAY_MS
from tests.cluster.replicas.archive.test_collector import WEB_ID, Site, created
from tests.cluster.replicas.archive.turns import Turns
from tests.support.virtual_time import in_virtual_time


def collector_of(site, kind=Collector, *, clock=None, delay_ms=DELAY_MS):
    parts = site.replicas, site.objects, site.claims, MetadataCatchUp(site, site.metadata)
    return kind(*parts, clock=clock or site.clock, delay_ms=lambda: delay_ms)


def other_partition(site):
    """Return a partition with one object."""
    other = SimpleNamespace(topic_id=WEB_ID, topic_partition=TopicPartition("web", 1))
    site.bucket.put(f"{site.objects.directory(other)}/000000/chunk", b"")
    return other


def listed_partitions(site):
    """Return a list that will have the number of the partition of each listed folder."""
    numbers = []

    def called(kind, name):
        if kind == "list":
            numbers.append(int(name.split("/")[2]))

    site.bucket.before_call = called
    return numbers


@in_virtual_time
async def test_rounds_and_renewals_are_due_at_equal_parts_of_the_delay():
    site, times_ms = await created(), set()
    site.bucket.before_call = lambda *_: times_ms.add(now_ms())
    running = asyncio.create_task(collector_of(site, delay_ms=ROUNDS_PER_DELAY * 60_000).run())

    await let_pass(120_001)

    assert (times_ms, running.done()) == ({60_000, 120_000}, False)


@in_virtual_time
async def test_first_failure_is_logged_at_once(events):
    site = await created()
    site.bucket.is_down = True

    await site.collect()

    assert events("archive.deletion_failed") == [{"reason": "s3://simulated is unavailable"}]


@pytest.mark.extended
@in_virtual_time
async def test_garbage_beyond_the_limit_is_left_to_a_sweep():
    class Watched(Collector):
        def sweep_soon(self, partition):
            super().sweep_soon(partition)
            swept.append(partition)

    site, swept = await created(), []

    collector_of(site, Watched).discard(site.web, [], [site.chunk()] * (WAITING_MAX + 1))

    assert swept == [site.web]


@in_virtual_time
async def test_renewal_stores_one_object():
    site = await created()
    site.bucket.calls.clear()

    await site.claims.renew()

    assert site.bucket.calls["put"] == 1


# --- Sweeps ---


@in_virtual_time
async def test_leader_does_not_sweep_a_partition_without_an_archive():
    site = await created()
    site.chunk()
    site.web.is_leader, site.web.archive, listed = True, None, listed_partitions(site)

    await site.collect()
    await site.collect()

    assert listed == []


@in_virtual_time
async def test_sweep_lists_only_folders():
    site = await created()
    site.chunk()
    site.bucket.put(f"{site.objects.directory(site.web)}/notes.txt", b"")
    listed = listed_partitions(site)

    await site.sweep()

    assert listed == [0]


@in_virtual_time
async def test_sweep_that_is_not_due_does_not_delay_others():
    site = await created()
    site.web.is_leader = True
    await site.sweep()
    site.collector.sweep_soon(other_partition(site))
    listed = listed_partitions(site)

    await site.collect()

    assert listed == [1]


@pytest.mark.parametrize(
    ("fault", "listings"), [("store", 1), ("missing manifest", 2), ("damaged manifest", 2)]
)
@in_virtual_time
async def test_failing_store_ends_the_round_but_an_unreadable_manifest_does_not(fault, listings):
    site = await created()
    await site.commit(root := site.page(site.chunk()))
    if fault == "store":
        site.fail_calls("list")
    elif fault == "missing manifest":
        site.bucket.delete([site.name_of(root)])
    else:
        site.bucket.put(site.name_of(root), b"")
    for partition in (site.web, other_partition(site)):
        site.collector.sweep_soon(partition)

    await site.collect()

    assert (site.bucket.calls["list"], bool(site.collector.problem)) == (listings, True)


@in_virtual_time
async def test_sweep_yields_to_the_event_loop_after_each_slice():
    site, turns, readings = await created(), Turns(), Counter()

    def read_clock():
        """The collector does this for each piece of garbage."""
        readings[turns.number] += 1
        return site.clock.now_ms()

    collector = collector_of(site, clock=SimpleNamespace(now_ms=read_clock))
    for offset in range(250):
        site.chunk(offset)
    collector.sweep_soon(site.web)
    site.clock.passed_ms += DELAY_MS

    with turns:
        await collector.run_due()

    assert max(readings.values()) <= 25


# --- The store ---


@in_virtual_time
async def test_cached_pages_stay_within_their_limit_after_several_evictions():
    site, half = await created(), CACHED_ENTRIES_MAX // 2
    chunk, load = site.chunk(), site.objects.loader(site.web)
    pages = [site.page(chunk) for _ in range(4)]

    for page in pages:
        site.objects.remember(site.web, page, [chunk] * half)

    assert [len(await load(page)) for page in reversed(pages)] == [half, half, 1, 1]


@in_virtual_time
async def test_replaced_root_leaves_the_cache_of_pages():
    site = await created()
    old, new = site.page(chunk := site.chunk()), site.page(chunk)
    site.objects.remember(site.web, old, [chunk])
    site.clock.passed_ms += IDLE_MS

    site.objects.remember(site.web, new, [chunk])

    assert [site.objects.cached(site.web, page) for page in (old, new)] == [None, [chunk]]


@in_virtual_time
async def test_downloaded_root_evicts_the_previous_root_but_no_other_page():
    site = await created()
    load, below = site.objects.loader(site.web), site.page(site.chunk())
    roots = site.page(below), site.page(below)

    for root in roots:
        await site.set_archive(Archive(start_offset=0, end_offset=root.end_offset, manifest=root))
        await load(below)
        await load(root)

    cached = [page for page in (below, *roots) if site.objects.cached(site.web, page)]
    assert cached == [below, roots[1]]


@in_virtual_time
async def test_broker_with_a_store_does_not_wait_for_the_archive_to_be_created():
    waiting = asyncio.create_task(Site().objects.wait_until_used())

    await let_pass(1)

    assert waiting.done()


@in_virtual_time
async def test_closing_releases_the_store():
    site, closed = Site(), asyncio.Event()

    ArchiveObjects(SimpleNamespace(close=closed.set), site.metadata, site.clock).close()

    assert closed.is_set()
