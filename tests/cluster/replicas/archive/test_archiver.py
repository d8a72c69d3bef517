"""A leader uploads committed, closed segments, expires them, and retries without losing any."""

import asyncio
from contextlib import aclosing
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.archive.archiver import CHANGES_AT_ONCE, Archiver, ArchiveSizes, Backlog
from ottla.cluster.replicas.archive.cutting import upload
from ottla.cluster.replicas.archive.worker import JobEnded, ended_by
from ottla.cluster.replicas.partitions.maintenance import (
    RETENTION_AFTER_UPLOAD_MS,
    Intervals,
    Maintenance,
)
from ottla.cluster.replicas.partitions.truncation import LogTruncator
from ottla.common.record.batch import split_batches
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.controller.requests import AdvanceArchiveStart
from ottla.model.errors import InvalidRequestError, OttlaError, UnknownTopicIdError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.storage.chunks import manifest
from tests.cluster.coordination.delivery.sharing import settle
from tests.cluster.replicas.archive.keeping import Keeping
from tests.cluster.world import ME, OTHER, START_MS, NoPartitionFetcher, World, broker
from tests.support.batches import batch

WEB = TopicPartition("web", 0)
CHECK_MS = 100
SIZE = len(batch())
OFF = {"remote_storage_enable": "false"}


class TruncatingFetcher(NoPartitionFetcher):
    """Copies nothing, but truncates logs."""

    def __init__(self, truncator):
        self._truncator = truncator

    def truncate(self, planned):
        self._truncator.truncate(planned)


class Archiving(Keeping, World):
    """Is also the archiver's upload process. Each batch is a segment, and a chunk."""

    def make_fetcher(self):
        self.truncator = LogTruncator(
            logs=self.logs,
            rounds=self.rounds,
            spare=self.directory.spare,
            clock=self.clock,
            log_thread=self.log_thread,
        )
        return TruncatingFetcher(self.truncator)

    async def start(self):
        await super().start()
        self._tasks.append(asyncio.create_task(self.truncator.run()))
        self.keep_archive()
        self.maintenance = Maintenance(
            replicas=self.replicas,
            logs=self.logs,
            directory=self.directory,
            rounds=self.rounds,
            clock=self.clock,
            log_thread=self.log_thread,
            intervals=Intervals(retention_check_ms=600_000, checkpoint_ms=600_000),
        )
        self.after_chunk, self.end = None, JobEnded()
        self.make_archiver()
        await self.publish(broker_configs={None: {"archive.location": "/store"}})
        await self.create_topic("web", remote_storage_enable="true")

    def make_archiver(self):
        self.archiver = Archiver(
            self.replicas,
            self.objects,
            claims=self.claims,
            collector=self.collector,
            runner=self,
            controller=self,
            metadata=self.metadata,
            maintenance=self.maintenance,
            readers=self.readers,
            clock=self.clock,
            unique=self.unique,
            retention_check_ms=CHECK_MS,
            sizes=ArchiveSizes(chunk_bytes=1, page_entries=3),
        )

    async def run(self, job, uploaded):
        try:
            async with aclosing(
                upload(job, file_system=self.disk, store=self.objects.store)
            ) as made:
                async for chunk in made:
                    if self.after_chunk:
                        await self.after_chunk()
                    if not uploaded(chunk):
                        break
        except (OttlaError, OSError) as error:
            return ended_by(error)
        return self.end

    async def configure(self, **configs):
        await self.alter_topic("web", **{"remote_storage_enable": "true", **configs})

    async def write(self, *batches, count=1, number=0):
        """Each segment takes a millisecond."""
        partition = self.partition("web", number)
        for each in batches or [None] * count:
            each = each or split_batches(batch(timestamp_ms=self.clock.wall_ms()))[0]  # noqa: PLW2901
            partition.append([each], acks=1)
            await self.flushed()
            self.clock.passed_ms += 1
            partition.log.roll(now_ms=self.clock.wall_ms())

    async def round(self, after_ms=0):
        self.clock.passed_ms += after_ms
        return await self.archiver.run_due()

    async def archive(self, count):
        await self.write(count=count)
        if self.image.archive is None:
            await self.round()
        await self.round()
        assert self.archived.stop == self.log_end(), self.backlog

    async def clean_up(self):
        await self.allow_deletion()
        await self.collect()
        await self.collect()

    @property
    def archived(self):
        archive = self.partition().archive
        return range(archive.start_offset, archive.end_offset) if archive else range(-1, -1)

    @property
    def backlog(self):
        return self.archiver.backlog(self.partition())

    async def chunks(self):
        root, load = self.partition().archive.manifest, self.objects.loader(self.partition())
        return [(c.start_offset, c.records) async for c in manifest.chunks(root, load)]

    def stored_offsets(self):
        return [int(name.rpartition("/")[2][:20]) for name in self.stored(".log")]


@pytest.fixture
async def world():
    running = Archiving()
    await running.start()
    yield running
    await running.stop()


async def test_first_round_creates_the_archive_and_the_second_uploads(world, events):
    await world.write(count=2)
    await world.appended()
    assert world.backlog == Backlog(2 * SIZE, START_MS + 1)

    assert [await world.round() for _ in range(3)] == [False, True, False]

    assert (world.archived, world.backlog) == (range(2), Backlog())
    assert (world.archiver.uploaded_bytes, world.archiver.failures) == (2 * SIZE, 0)
    assert (world.partition().archive.version, len(world.requests)) == (1, 3)
    assert events("archive.uploaded") == [
        {"partition": WEB, "size_bytes": 2 * SIZE, "end_offset": 2}
    ]
    assert events("archive.discarded") == events("archive.offsets_skipped") == []


async def test_all_partitions_get_an_archive_and_the_topic_is_reported_once(world, events):
    await world.delete_topic("web")
    await world.create_topic("web", partitions=CHANGES_AT_ONCE + 1, remote_storage_enable="true")

    await world.round()
    await world.round()

    assert all(each.archive for each in world.image.topics["web"].partitions)
    assert events("archive.topic_enabled") == [{"topic": "web"}]


async def test_later_changes_add_to_the_archive_and_leave_no_old_manifest(world):
    await world.archive(1)
    await world.archive(1)
    world.bucket.calls.clear()
    await world.round(CHECK_MS)
    assert not world.bucket.calls

    await world.clean_up()

    assert (await world.chunks(), len(world.stored(".page"))) == ([(0, 1), (1, 1)], 1)
    assert world.archiver.uploaded_bytes == 2 * SIZE


@pytest.mark.parametrize("reason", ["not archived", "follower"])
async def test_only_leaders_of_archived_topics_use_the_store(world, reason):
    await world.write()
    if reason == "follower":
        await world.change_partition(*WEB, leader=OTHER, replicas=(ME, OTHER))
    else:
        await world.configure(**OFF)
        assert world.backlog == Backlog()

    await world.round()

    assert not world.bucket.calls


async def test_open_transaction_waits_and_aborted_records_are_left_out(world):
    await world.archive(1)
    sent = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)
    await world.write(*split_batches(sent), None)
    await world.round()
    assert world.archived == range(1)

    record = MarkerRecord(aborted=True, coordinator_epoch=0)
    await world.write(marker_batch(record, producer_id=7, producer_epoch=0, timestamp_ms=START_MS))
    await world.round()

    assert (world.archived, world.partition().archive.manifest.records) == (range(4), 2)


async def test_failure_is_logged_once_and_retried_with_a_growing_delay(world, events):
    await world.archive(1)
    await world.write()
    world.bucket.is_down = True
    await world.round()

    for failures, delay_ms in enumerate((500, 1_000, 2_000, 4_000, 8_000, 10_000, 10_000), 1):
        await world.round(delay_ms - 1)
        assert world.archiver.failures == failures
        await world.round(1)
        assert world.archiver.failures == failures + 1

    assert "unavailable" in world.backlog.error
    assert len(events("archive.upload_failed")) == 1


async def test_success_clears_the_error_and_the_delay(world):
    await world.archive(1)
    for _ in range(2):
        await world.write()
        world.bucket.is_down = True
        await world.round()
        world.bucket.is_down = False

        assert await world.round(500)
        assert world.backlog == Backlog()


async def test_store_without_the_clusters_identity_gets_no_chunk(world):
    await world.archive(1)
    await world.write()
    world.bucket.objects.clear()

    await world.round()

    assert (world.bucket.objects, world.archived) == ({}, range(1))
    assert "is not this cluster's archive" in world.backlog.error


@pytest.mark.parametrize("stored", [0, 1])
async def test_chunks_before_a_failed_one_are_committed_and_the_rest_follow(world, stored):
    await world.archive(1)
    await world.write(count=3)
    world.fail_calls("put", ".log", after=stored)
    await world.round()
    assert (world.archived, bool(world.backlog.error)) == (range(1 + stored), True)
    assert world.partition().archive.version == 1 + stored

    world.mend_store()
    await world.round(500)

    assert await world.chunks() == [(offset, 1) for offset in range(4)]


@pytest.mark.parametrize("then", ["is retried", "is switched off", "has another leader"])
async def test_objects_of_a_change_that_was_not_committed_are_deleted(world, then):
    await world.archive(1)
    await world.clean_up()
    await world.write()
    world.fail_calls("put", ".page")
    await world.round()
    world.mend_store()
    if then == "has another leader":
        await world.change_partition(*WEB, leader=OTHER, replicas=(ME, OTHER))
    else:
        await world.clean_up()
        await world.configure(**({} if then == "is retried" else OFF))

    await world.round(500)
    await world.clean_up()

    assert world.stored_offsets() == list(world.archived)
    assert not await world.round(500)


async def test_deposed_leader_stops_uploading_and_counts_no_failure(world, events):
    await world.archive(1)
    await world.write(count=3)
    stops = []

    async def depose():
        stops.append(world.archived)
        await world.change_partition(*WEB, leader=OTHER, replicas=(ME, OTHER))

    world.after_chunk = depose
    await world.round()

    assert (stops, world.archived) == ([range(1)], range(1))
    assert (world.archiver.failures, events("archive.upload_failed")) == (0, [])


async def test_leader_of_a_later_epoch_does_not_inherit_the_delay(world):
    await world.archive(1)
    await world.write()
    world.bucket.is_down = True
    await world.round()
    world.bucket.is_down = False

    await world.change_partition(*WEB, leader_epoch=1)

    assert await world.round()
    assert world.partition().archive.epochs == ((0, 0),)


async def test_starved_upload_asks_for_a_sweep(world):
    await world.archive(1)
    await world.clean_up()
    world.end, world.bucket.calls["list"] = JobEnded(is_starved=True), 0

    await world.archive(1)
    await world.collect()

    assert world.bucket.calls["list"] == 1


async def test_damaged_segment_takes_its_replica_offline_if_another_is_in_sync(world, events):
    await world.archive(1)
    await world.write()
    world.make_cold(path := world.partition().log.segments.all[1].log.path)
    world.disk.flip_bit(path, SIZE - 1)
    await world.change_partition(*WEB, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))

    await world.round()

    await settle()
    assert "cannot archive web-0" in events("archive.upload_failed")[0]["reason"]
    assert events("replica.partition_offline")


# --- The start ---


@pytest.mark.parametrize(
    ("configs", "start"),
    [
        ({"retention_ms": "-1"}, 0),
        ({"retention_ms": str(CHECK_MS + 5)}, 0),
        ({"retention_ms": str(CHECK_MS + 3)}, 2),
        ({"retention_ms": "0"}, 4),
        ({"retention_ms": "-1", "retention_bytes": str(5 * SIZE)}, 0),
        ({"retention_ms": "-1", "retention_bytes": str(3 * SIZE + 1)}, 1),
        ({"retention_ms": "-1", "retention_bytes": str(3 * SIZE)}, 2),
        ({"retention_ms": "-1", "retention_bytes": "0"}, 4),
    ],
    ids=str,
)
async def test_retention_counts_the_log_too_but_expires_only_archived_chunks(
    world, events, configs, start
):
    await world.archive(4)
    await world.appended()
    await world.configure(**configs)
    await world.round(CHECK_MS - 1)
    assert world.archived.start == 0

    world.clock.wall_set_by_ms = 1
    await world.round(1)
    await world.round()
    await world.clean_up()

    assert (world.archived.start, world.partition().log.log_start_offset) == (start, start)
    assert world.stored_offsets() == list(range(start, 4))
    assert events("archive.records_expired") == [{"partition": WEB, "start_offset": start}][:start]


@pytest.mark.parametrize("doubt", [{"is_confirmed": False}, {"jumped_by_ms": 10**10}], ids=str)
async def test_archived_records_do_not_expire_by_a_doubtful_time(world, doubt):
    await world.archive(4)
    await world.configure(retention_ms="86400000")
    vars(world.clock).update(doubt)

    await world.round(CHECK_MS if world.clock.is_confirmed else 10**10)

    assert world.archived.start == 0


@pytest.mark.parametrize("needed", [0, 1])
async def test_expiry_stops_at_what_a_queue_needs(world, events, needed):
    async def refresh():
        pass

    await world.archive(2)
    guard = SimpleNamespace(refresh=refresh, first_needed=lambda: {WEB: needed})
    world.maintenance.retention_guard = guard
    await world.configure(retention_ms="0")

    await world.round(CHECK_MS)

    assert (world.archived.start, len(events("archive.records_expired"))) == (needed, needed)


async def test_deletion_within_a_chunk_needs_no_new_manifest_and_is_checked_once(world):
    await world.write(*split_batches(batch(b"a", b"b")))
    await world.archive(0)
    await world.archiver.advance_start(world.partition(), 1, timeout_ms=1)
    await world.round()
    world.bucket.calls.clear()

    await world.round()

    assert (world.partition().archive.version, world.bucket.calls) == (1, {})
    assert world.partition().log.log_start_offset == 1


async def test_segments_of_deleted_records_leave_the_disk(world):
    await world.archive(2)
    await world.configure(file_delete_delay_ms="0")
    directory = world.partition().log.directory

    await world.archiver.advance_start(world.partition(), 1, timeout_ms=1)
    await world.round()
    world.clock.passed_ms += 1_000
    await world.maintenance.run_due()

    assert not any(name.startswith(f"{0:020}.log") for name in world.disk.list(directory))


async def test_empty_archive_moves_up_to_the_log_start_only_while_it_is_used(world, events):
    await world.archive(0)
    await world.configure(**OFF)
    await world.write(count=2)
    world.partition().delete_records_before(1)
    await world.round()
    assert (world.archived.start, world.stored(".log")) == (0, [])

    await world.configure()
    await world.round()

    assert (world.archived, len(events("archive.topic_enabled"))) == (range(1, 2), 1)


async def test_offsets_that_the_leader_lacks_become_an_empty_chunk_with_a_warning(world, events):
    await world.archive(1)
    await world.write(count=2)
    world.partition().delete_records_before(3)

    await world.round()

    assert (await world.chunks(), world.stored_offsets()) == ([(0, 1), (1, 0)], [0, 1])
    assert events("archive.offsets_skipped") == [
        {"partition": WEB, "start_offset": 1, "end_offset": 3}
    ]


async def test_discarded_archive_ends_at_the_local_start_and_its_objects_are_deleted(world, events):
    await world.archive(2)
    world.partition().delete_records_before(1)
    await world.configure(remote_log_delete_on_disable="true", **OFF)

    await world.round()
    await world.round()
    await world.clean_up()

    assert (world.partition().start_offset, world.stored((".log", ".page"))) == (1, [])
    assert events("archive.discarded") == [{"partition": WEB, "start_offset": 1}]


async def test_local_segments_expire_soon_after_their_upload(world):
    await world.configure(local_retention_ms="0")
    await world.maintenance.run_due()
    await world.archive(1)

    world.clock.passed_ms += RETENTION_AFTER_UPLOAD_MS
    await world.maintenance.run_due()

    assert (world.partition().local_start_offset, world.partition().start_offset) == (1, 0)


async def test_archive_within_its_size_has_no_limit_of_time(world):
    await world.configure(retention_ms="-1", retention_bytes=str(10 * SIZE))
    await world.archive(1)

    await world.round(10**12)

    assert world.archived == range(1)


async def test_controller_rejects_what_it_cannot_place_and_records_no_change_twice(world):
    request = AdvanceArchiveStart(
        topic_id=world.partition().topic_id, partition=0, leader_epoch=0, start_offset=0
    )
    with pytest.raises(InvalidRequestError, match="no archive yet"):
        await world.submit(request, timeout_ms=1)
    await world.archive(0)
    offset = world.image.metadata_offset

    await world.submit(request, timeout_ms=1)

    assert world.image.metadata_offset == offset
    for change in ({"partition": 1}, {"partition": -1}, {"topic_id": None}):
        with pytest.raises(UnknownTopicIdError):
            await world.submit(replace(request, **change), timeout_ms=1)
    await world.publish(brokers={ME: broker(ME, fenced=True)})
    with pytest.raises(InvalidRequestError, match="no broker is serving"):
        await world.claims.renew()


async def test_leader_with_another_history_than_the_archive_keeps_its_later_records_aside(
    world, events
):
    await world.archive(2)
    await world.write()
    end_offset, archive = world.log_end(), world.image.partition(WEB).archive
    other = replace(archive, epochs=tuple(each._replace(epoch=1) for each in archive.epochs))

    await world.change_partition("web", 0, archive=other, leader_epoch=2, unclean_epoch=2)

    (kept,) = events("replica.records_kept")
    assert (kept["first_offset"], kept["end_offset"], world.log_end()) == (2, end_offset, 2)


async def test_lower_local_retention_frees_the_active_segment_once_it_is_archived(world):
    large, log = batch(bytes(50_000), timestamp_ms=START_MS), world.partition().log
    for _ in range(10):
        await world.appended(large)
    await world.maintenance.run_due()
    await world.configure(local_retention_bytes=str(2 * len(large)))
    await world.maintenance.run_due()
    assert log.log_start_offset == 0

    await world.round()
    await world.round()
    world.clock.passed_ms += 10_000
    await world.maintenance.run_due()

    assert (world.archived, log.size_bytes) == (range(10), 2 * len(large))
