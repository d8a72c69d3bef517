"""The archiver's rounds are timely, bounded in size, and do nothing that is not needed."""

import asyncio
from collections import Counter
from types import SimpleNamespace
from uuid import UUID

import pytest

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.archiver import (
    CHANGE_BYTES_MAX,
    CHANGE_SEGMENTS_MAX,
    IDLE_PROCESS_MS,
    ROUND_INTERVAL_MS,
    Archiver,
    ArchiveSizes,
    Backlog,
)
from ottla.cluster.replicas.archive.building import empty_chunk
from ottla.cluster.replicas.archive.worker import JobEnded
from ottla.cluster.replicas.partitions.settings import ArchiveSettings
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.metadata_levels import LATEST_LEVEL
from ottla.model.replacing import replace
from ottla.storage.chunks.names import ObjectNames, parse_name
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.archive.keeping import Keeping
from tests.cluster.replicas.archive.turns import Turns
from tests.cluster.world import (
    DIRECTORY,
    ME,
    START_MS,
    UPTIME_MS,
    ManualClock,
    broker,
    partition,
)
from tests.support.virtual_time import Threads, in_virtual_time

WEB_ID = UUID(int=1)
CHECK_MS = 100
EMPTY = Archive(start_offset=0, end_offset=0)


class LoopClock(ManualClock):
    def now_ms(self):
        return UPTIME_MS + self.passed_ms + now_ms()


class Log:
    """Has only the extents of its segments, so they may be huge. Each has one offset."""

    directory, config = DIRECTORY, SimpleNamespace(file_delete_delay_ms=0)
    leader_epochs = SimpleNamespace(entries=())
    arrivals = SimpleNamespace(of_segment=lambda _segment: START_MS)

    def __init__(self):
        self.segments, self.all = self, []
        self.log_start_offset = self.closed_end_offset = 0
        self.verified, self.after_verifying = [], lambda: None
        self._begin(-1)

    def _begin(self, begun_ms):
        offset = self.closed_end_offset
        extent = SimpleNamespace(next_offset=offset, size_bytes=0)
        self.all.append(SimpleNamespace(base_offset=offset, extent=extent, begun_ms=begun_ms))

    def write(self, *sizes, closed_ms=START_MS):
        for size_bytes in sizes:
            self.closed_end_offset += 1
            extent = SimpleNamespace(next_offset=self.closed_end_offset, size_bytes=size_bytes)
            self.all[-1].extent = extent
            self._begin(closed_ms)

    def from_offset(self, offset):
        return self.all[offset:]

    def last_stable_offset(self, high_watermark):
        return high_watermark

    def aborted_transactions(self, **_offsets):
        return ()

    def verify(self, offset, **_limits):
        self.verified.append(offset)
        self.after_verifying()
        return offset + 1


class Led:
    """A partition, and its leader's state."""

    topic_id, leader_epoch, is_leader = WEB_ID, 0, True

    def __init__(self, site, number):
        self.topic_partition = TopicPartition("web", number)
        self.leader = self.leadership = self
        self.high_watermark = self.served_high_watermark = 1_000
        self.durable_start_offset = 0
        self._site, self._log = site, Log()
        self.configure()

    def configure(self, **settings):
        self.settings = SimpleNamespace(archive=ArchiveSettings(**{"is_copying": True} | settings))

    @property
    def log(self):
        self._site.checked.add((self._site.turns.number, self))
        return self._log

    @property
    def archive(self):
        return self._site.image.partition(self.topic_partition).archive

    @property
    def start_offset(self):
        archive = self.archive or EMPTY
        return max(archive.start_offset, self.log.log_start_offset if archive.is_empty else 0)

    def delete_records_before(self, offset):
        self._log.log_start_offset = offset

    def keep_log_start(self):
        self.durable_start_offset = self._log.log_start_offset

    def resign(self):
        self.is_leader, self.leadership = False, None


class Site(Keeping):
    """Also the archiver's upload process, collector and maintenance. A segment is a chunk."""

    def __init__(self, archive=EMPTY, *, partitions=1):
        images = (replace(partition(), archive=archive),) * partitions
        self.image = ClusterImage(
            cluster_id="c",
            metadata_level=LATEST_LEVEL,
            brokers={ME: broker(ME)},
            topics={"web": TopicImage(topic_id=WEB_ID, name="web", partitions=images, configs={})},
            topic_names={WEB_ID: "web"},
            archive=ClusterArchive(prefix="c"),
        )
        self.turns, self.checked = Turns(), set()
        self.replicas = SimpleNamespace(partitions={n: Led(self, n) for n in range(partitions)})
        self.web = self.replicas.partitions[0]
        self.metadata, self.clock = MetadataCache(self.image), LoopClock()
        self.keep_archive()
        self.bucket.put("c/identity", b"")
        self.jobs, self.is_running, self.sweeps, self.guard_refreshes = [], False, 0, 0
        self.chunks_max, self.end, self.newest_ms = None, JobEnded(), START_MS
        self.archiver = Archiver(
            self.replicas,
            self.objects,
            claims=self.claims,
            **dict.fromkeys(("collector", "runner", "controller", "maintenance"), self),
            metadata=self.metadata,
            readers=Threads(),
            clock=self.clock,
            unique=self.unique,
            retention_check_ms=CHECK_MS,
            sizes=ArchiveSizes(),
        )

    async def publish(self, **changes):
        self.image = replace(self.image, metadata_offset=self.image.metadata_offset + 1, **changes)
        self.metadata.publish(self.image)

    async def run(self, job, uploaded):
        self.is_running = True
        self.jobs.append((now_ms(), len(job.segments)))
        names = ObjectNames(job.version, job.leader_epoch, job.unique)
        for each in job.segments[: self.chunks_max]:
            sizes = dict.fromkeys(("size_bytes", "chunk_bytes"), each.size_bytes)
            chunk = empty_chunk(range(each.base_offset, each.next_offset), names)
            uploaded(replace(chunk, newest_ms=self.newest_ms, **sizes))
        return self.end

    async def stop(self):
        self.is_running = False

    async def keep_later_uploads(self, _partition):
        pass

    def sweep_soon(self, _partition):
        self.sweeps += 1

    async def first_needed(self):
        self.guard_refreshes += 1
        return {}

    def discard(self, *_):
        """Garbage stays."""

    def retain_soon(self):
        """So do segments."""

    def remove_later(self, *_):
        """They have no files."""

    async def round(self, after_ms=0):
        self.clock.passed_ms += after_ms
        return await self.archiver.run_due()

    async def upload(self, *sizes):
        self.web.log.write(*sizes)
        await self.round()
        return self

    @property
    def backlog(self):
        return self.archiver.backlog(self.web)


# --- The schedule ---


@in_virtual_time
async def test_rounds_pause_only_when_nothing_was_uploaded():
    site = Site()
    site.web.log.write(CHANGE_BYTES_MAX, CHANGE_BYTES_MAX)
    running = asyncio.create_task(site.archiver.run())
    await let_pass(1)

    site.web.log.write(1)
    await let_pass(2 * ROUND_INTERVAL_MS)

    assert (site.jobs, running.done()) == ([(0, 1), (0, 1), (ROUND_INTERVAL_MS, 1)], False)


@in_virtual_time
async def test_upload_process_is_stopped_after_a_minute_without_work():
    site = Site()
    site.web.log.write(1)
    running = asyncio.create_task(site.archiver.run())
    await let_pass(1)
    site.clock.passed_ms += IDLE_PROCESS_MS - ROUND_INTERVAL_MS

    await let_pass(ROUND_INTERVAL_MS)
    assert site.is_running
    await let_pass(ROUND_INTERVAL_MS)
    assert (site.is_running, running.done()) == (False, False)


@pytest.mark.parametrize("sizes", [(), (1,)], ids=["never started", "running"])
@in_virtual_time
async def test_upload_process_is_stopped_with_the_archiver(sizes):
    site = Site()
    site.web.log.write(*sizes)
    running = asyncio.create_task(site.archiver.run())
    await let_pass(ROUND_INTERVAL_MS + 1)

    running.cancel()
    await let_pass(1)

    assert (site.is_running, running.cancelled()) == (False, True)


@in_virtual_time
async def test_round_checks_a_bounded_number_of_partitions_in_each_turn_of_the_event_loop():
    site = Site(partitions=100)

    with site.turns:
        await site.round()

    assert max(Counter(turn for turn, _ in site.checked).values()) <= 25


# --- The backlog ---


@pytest.mark.parametrize(
    ("closed_ms", "before_ms", "after_ms"),
    [(-1, START_MS, START_MS + 1), (0, 0, 0), (5, 5, 5)],
    ids=["before the start", "at time 0", "later"],
)
@in_virtual_time
async def test_backlog_dates_from_the_roll_or_else_from_the_first_round_of_the_leader(
    closed_ms, before_ms, after_ms
):
    site = Site(None)
    site.web.log.write(3, 4, closed_ms=closed_ms)
    assert site.backlog == Backlog(7, before_ms)
    site.has_controller = False

    await site.round(1)
    site.clock.passed_ms += 1

    assert site.backlog == Backlog(7, after_ms, "no controller for 10000 ms")


# --- What is uploaded ---


@pytest.mark.parametrize(
    ("sizes", "high_watermark", "segments"),
    [
        ((CHANGE_BYTES_MAX - 1, 1, 1), 3, [2]),
        ((1,) * (CHANGE_SEGMENTS_MAX + 1), 1_000, [CHANGE_SEGMENTS_MAX]),
        ((1, 1, 1), 2, [2]),
        ((1, 1), None, []),
    ],
    ids=["bytes", "segments", "not committed", "unknown high watermark"],
)
@in_virtual_time
async def test_change_takes_only_committed_segments_up_to_its_limits(
    sizes, high_watermark, segments
):
    site = Site()
    site.web.served_high_watermark = high_watermark

    await site.upload(*sizes)

    assert [count for _, count in site.jobs] == segments


@in_virtual_time
async def test_manifest_is_named_for_the_version_that_it_creates():
    site = await Site(replace(EMPTY, version=7)).upload(1)

    assert (site.web.archive.version, parse_name(site.web.archive.manifest.name).version) == (8, 8)


@pytest.mark.parametrize(
    ("sizes", "log_start"), [((), 0), ((1,), 0), ((1,), 1)], ids=["empty", "local", "archived only"]
)
@in_virtual_time
async def test_archive_that_is_up_to_date_causes_no_request(sizes, log_start):
    site = await Site().upload(*sizes)
    site.web.delete_records_before(log_start)
    site.requests.clear()
    site.bucket.calls.clear()

    await site.round(CHECK_MS)

    assert (site.requests, site.bucket.calls, site.guard_refreshes, site.sweeps) == ([], {}, 0, 0)


@in_virtual_time
async def test_nothing_is_uploaded_until_an_empty_archive_has_moved_up_to_the_log_start():
    site = Site()
    site.web.delete_records_before(1)
    site.has_controller = False

    await site.upload(1, 1)

    assert site.jobs == []


@pytest.mark.parametrize(("start_offset", "end_offset"), [(0, 1), (1, 2)])
@in_virtual_time
async def test_unreadable_manifest_prevents_uploads_unless_all_its_records_are_deleted(
    start_offset, end_offset
):
    site = await Site().upload(1)
    missing = replace(site.web.archive.manifest, name="missing")
    await site.set_archive(replace(site.web.archive, manifest=missing, start_offset=start_offset))

    await site.upload(1)

    assert (len(site.jobs), site.web.archive.end_offset) == (end_offset, end_offset)


# --- Failures ---


@pytest.mark.parametrize("stored", [0, 1])
@in_virtual_time
async def test_failed_upload_commits_its_stored_chunks_is_reported_and_asks_for_a_sweep(stored):
    site = Site()
    site.chunks_max, site.end = stored, JobEnded(failure="no space")

    await site.upload(1, 1)

    assert (site.web.archive.end_offset, site.backlog.error, site.sweeps) == (stored, "no space", 1)


@in_virtual_time
async def test_version_of_a_failed_change_is_committed_even_without_chunks_and_then_swept():
    """Until then, a sweep must keep the objects that are named for it."""
    site = Site()
    site.chunks_max, site.end = 0, JobEnded(failure="no space")
    await site.upload(1)
    site.web.configure(is_copying=False)

    for _ in range(2):
        await site.round(ROUND_INTERVAL_MS)

    assert (site.web.archive.version, site.sweeps) == (1, 2)


@pytest.mark.parametrize(
    ("stored", "resigns", "verified"),
    [(0, False, [0, 1, 2, 3]), (3, False, [3]), (0, True, [0])],
    ids=str,
)
@in_virtual_time
async def test_leader_that_cannot_read_its_log_verifies_the_rest_of_the_closed_segments(
    stored, resigns, verified
):
    site = Site()
    site.chunks_max, site.end = stored, JobEnded(failure="bad batch", is_of_log=True)
    if resigns:
        site.web.log.after_verifying = site.web.resign

    await site.upload(1, 1, 1, 1)

    assert site.web.log.verified == verified


# --- The start ---


@pytest.mark.parametrize(("high_watermark", "log_start"), [(1, 0), (2, 2), (3, 2)])
@in_virtual_time
async def test_log_start_follows_that_of_the_archive_durably_once_that_is_committed(
    high_watermark, log_start
):
    site = Site(Archive(start_offset=2, end_offset=2))
    site.web.high_watermark = high_watermark

    await site.round()

    assert (site.web.log.log_start_offset, site.web.durable_start_offset) == (log_start, log_start)


@in_virtual_time
async def test_empty_archive_does_not_move_if_copying_is_disabled_during_the_round():
    site = Site()
    site.web.log.write(1)
    site.web.delete_records_before(1)
    asyncio.get_running_loop().call_soon(lambda: site.web.configure(is_copying=False))

    await site.round()

    assert site.requests == []


@in_virtual_time
async def test_retention_is_checked_once_per_interval():
    site, starts = await Site().upload(1), []
    site.web.configure(retention_ms=0)

    for passed_ms in (CHECK_MS - 1, 1):
        await site.round(passed_ms)
        starts.append(site.web.start_offset)

    assert starts == [0, 1]


@pytest.mark.parametrize(
    ("limit", "newest_ms"),
    [({"retention_bytes": 1}, -1), ({"retention_ms": 10 * CHECK_MS}, START_MS)],
    ids=str,
)
@in_virtual_time
async def test_retention_without_the_other_limit_keeps_even_an_empty_chunk(limit, newest_ms):
    site = Site()
    site.newest_ms = newest_ms
    await site.upload(0)
    site.web.configure(**limit)

    await site.round(CHECK_MS)

    assert site.web.archive.start_offset == 0


@in_virtual_time
async def test_discarded_archive_loses_its_manifest_although_all_records_are_still_local():
    site = await Site().upload(1)
    site.web.configure(is_copying=False, is_discarded=True)

    await site.round()

    assert site.web.archive == replace(EMPTY, version=2)
