"""Readers get archived records unchanged, wait for a slow store, and never skip what it lacks."""

import asyncio
import errno
from random import Random

import pytest

from ottla.cluster.api.services import (
    EpochToFind,
    FetchFailed,
    FetchLimits,
    FirstFrom,
    PartitionToFetch,
    SpecialPosition,
)
from ottla.cluster.coordination.delivery.jobs import change_jobs, list_jobs
from ottla.cluster.replicas.archive.cache import (
    CACHE_DIRECTORY,
    DOWNLOADS_AT_ONCE,
    GRACE_MS,
    RETRY_MS,
    ArchiveReadError,
)
from ottla.cluster.replicas.partitions.lag_meter import Lag, LagMeter, Position
from ottla.cluster.serving.forwarding.repeats import confirm_repeat
from ottla.cluster.serving.services.backups import UNARCHIVED_SEGMENTS_MAX, BrokerBackupsService
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.rewriting import gap
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.acls import Operation
from ottla.model.errors import (
    OffsetNotAvailableError,
    OffsetOutOfRangeError,
    OutOfOrderSequenceError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import TopicPartition
from ottla.model.jobs import DeliveryState, JobAction, JobRange
from ottla.model.share_delivery import AcknowledgeType
from tests.cluster.coordination.delivery.sharing import GROUP, JOBS, settle
from tests.cluster.no_quotas import NoQuotas
from tests.cluster.replicas.archive.archived import WEB, Archived, numbered, records_of, value
from tests.cluster.world import DIRECTORY, ME, OTHER, START_MS, BusyReaders, until
from tests.support.batches import batch


@pytest.fixture
async def world(request):
    running = type("World", (Archived,), getattr(request, "param", {}))()
    await running.start()
    yield running
    await running.stop()


def marker(producer_id, *, aborted):
    record = MarkerRecord(aborted=aborted, coordinator_epoch=0)
    return marker_batch(record, producer_id=producer_id, producer_epoch=0, timestamp_ms=0)


def transactional(producer_id, sequence=0):
    return batch(
        bytes(300), producer_id=producer_id, producer_epoch=0, sequence=sequence, transactional=True
    )


async def write_randomly(world, random, records):
    """Add to ``records`` the offset, time and value of each record that is not aborted."""
    for _ in range(random.randint(1, 15)):
        first, kind = world.log_end(), random.choice(("plain", "plain", "commit", "abort"))
        producer = {"producer_id": first, "producer_epoch": 0, "base_sequence": 0}
        builder = BatchBuilder(**({} if kind == "plain" else producer | {"is_transactional": True}))
        times = [START_MS + 2_000 * random.randrange(50) for _ in range(random.randint(1, 6))]
        for offset, time_ms in enumerate(sorted(times), first):
            builder.append(key=None, value=value(offset), timestamp_ms=time_ms)
            records += [(offset, time_ms, value(offset))] * (kind != "abort")
        ending = [] if kind == "plain" else [marker(first, aborted=kind == "abort")]
        await world.write(builder.build(), *ending)


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(8))
async def test_reads_lookups_and_counts_equal_those_in_a_list_of_the_records(world, seed):
    random, records = Random(seed), []
    for _ in range(3):
        await write_randomly(world, random, records)
        await world.archive(chunk_bytes=random.choice((100, 1_000, 5_000)))
    start = random.choice((0, random.randrange(world.log_end())))
    await world.delete_before(start)
    for _ in range(random.randrange(4)):
        records.append((world.log_end(), START_MS + 2_000 * random.randrange(55), b"local"))
        await world.write(batch(b"local", timestamp_ms=records[-1][1]))
    records, end = [each for each in records if each[0] >= start], world.log_end()

    for _ in range(10):
        offset, time_ms = random.randrange(start, end), START_MS + 1_000 * random.randrange(110)
        later = [each for each in records if each[0] >= offset]
        options = {"max_bytes": random.choice((1, 700, 0)), "read_committed": random.random() < 0.5}
        assert await world.read_all(offset, **options) == [(at, it) for at, _, it in later]

        by_time = await world.find(time_ms)
        assert by_time.offset == next((at for at, ms, _ in records if ms >= time_ms), -1)

        stop = random.randint(offset, end)
        within = [each for each in later if each[0] < stop]
        counted = await world.find(FirstFrom(offset, stop, counts_exactly=True))
        assert (counted.records, counted.is_upper_bound) == (len(within), False)
        assert (counted.offset, counted.timestamp_ms) == (within[0][:2] if within else (-1, -1))
    if records:
        latest = await world.find(SpecialPosition.MAX_TIMESTAMP)
        assert latest.offset == max(records, key=lambda each: each[1])[0]


# --- The start ---


async def test_clients_see_the_start_of_the_archive(world):
    await world.fill(30)
    await world.delete_before(7)

    assert (await world.read(7)).log_start_offset == 7
    assert (await world.appended()).log_start_offset == 7
    assert world.offsets.log_start_here(WEB) == 7
    assert isinstance((await world.read(6)).error, OffsetOutOfRangeError)


@pytest.mark.extended
async def test_deleted_records_that_are_still_on_the_disk_are_neither_read_nor_found(world):
    await world.write(*(batch(value(n), timestamp_ms=START_MS - n) for n in range(10)))
    await world.archive(deletes=False)
    await world.delete_before(4)

    assert isinstance((await world.read(3)).error, OffsetOutOfRangeError)
    assert (await world.find(0)).offset == 4
    assert (await world.find(SpecialPosition.MAX_TIMESTAMP)).offset == 4


async def test_special_positions_distinguish_the_archive_from_the_disk(world):
    positions = (
        SpecialPosition.EARLIEST,
        SpecialPosition.EARLIEST_LOCAL,
        SpecialPosition.LATEST_ARCHIVED,
        SpecialPosition.EARLIEST_UNARCHIVED,
    )
    assert [(await world.find(each)).offset for each in positions] == [0, 0, -1, -1]
    await world.fill(10)
    await world.write(batch(), batch())
    await world.archive(deletes=False)
    await world.write(batch())

    assert [(await world.find(each)).offset for each in positions] == [0, 10, 11, 12]


async def test_leader_epochs_of_archived_records_still_detect_truncation(world):
    await world.change_partition(*WEB, replicas=(ME, OTHER))
    await world.write(batch(), batch())
    for leader in (OTHER, ME):
        await world.change_partition(*WEB, leader=leader, in_sync_replicas=(leader,))
    await world.fill(8)

    assert (await world.find(SpecialPosition.EARLIEST)).leader_epoch == 0
    assert world.offsets.end_offsets_of_epochs([EpochToFind(WEB, 0)]) == [(0, 2)]
    assert (await world.read(5, last_fetched_epoch=0)).diverging == (0, 2)
    assert records_of((await world.read(5, last_fetched_epoch=2)).records)[0][0] == 5


async def test_a_segment_that_leaves_the_disk_during_a_read_is_read_from_the_archive(world):
    await world.write(transactional(1), marker(1, aborted=True), batch(value(2)))
    await world.archive(deletes=False)
    world.make_cold(world.partition().log.segments.all[0].log.path)
    busy = BusyReaders(world.readers)
    reading = asyncio.create_task(world.read_all(read_committed=True, without_aborted=True))
    finding = asyncio.create_task(world.find(FirstFrom(0, 3)))
    await settle()

    world.partition().delete_records_before(3)
    busy.end()

    assert await reading == numbered([2])
    assert (await finding).records == 1


async def test_a_follower_reads_the_archive(world):
    await world.change_partition(*WEB, replicas=(ME, OTHER))
    await world.fill(20)
    await world.change_partition(*WEB, leader=OTHER, in_sync_replicas=(ME, OTHER))

    assert await world.read_all(from_follower=True) == numbered(range(20))


async def test_a_read_waits_for_metadata_that_is_older_than_the_local_start(world):
    await world.fill(10)
    older = world.partition().archive
    await world.fill(10)
    newer = world.partition().archive
    await world.change_partition(*WEB, archive=older)
    reading = asyncio.create_task(world.read_all(15))
    await settle()

    await world.change_partition(*WEB, archive=newer)

    assert await reading == numbered(range(15, 20))


async def test_chunks_of_aborted_records_only_are_passed_in_one_read(world):
    await world.write(*(transactional(1, n) for n in range(9)), marker(1, aborted=True), batch())
    await world.archive(chunk_bytes=1)

    assert await world.read_all() == [(10, b"value")]


# --- A slow store ---


async def test_a_slow_store_gives_an_empty_response_and_the_download_continues(world):
    await world.fill(5)
    world.held.is_open.clear()
    reading = asyncio.create_task(world.read(0, wait_ms=1))
    await until(lambda: world.held.in_progress)
    world.clock.passed_ms += 1
    assert (await reading).records == b""

    world.held.is_open.set()

    assert await world.read_all() == numbered(range(5))
    assert len(world.held.downloads) == 1


async def test_a_fetch_that_does_not_wait_is_told_to_retry(world):
    await world.fill(5)

    assert isinstance((await world.read(0, wait_ms=0)).error, OffsetNotAvailableError)


async def test_downloads_run_side_by_side_and_hold_up_no_local_partition(world):
    partitions = [TopicPartition("web", number) for number in range(DOWNLOADS_AT_ONCE + 1)]
    for each in partitions[:-1]:
        await world.fill(5, where=each)
    world.held.is_open.clear()
    requested = [PartitionToFetch(each, 0) for each in partitions]
    fetch = asyncio.create_task(
        world.fetch.fetch(requested, FetchLimits(max_wait_ms=10_000, min_bytes=0, max_bytes=0))
    )
    await until(lambda: world.held.in_progress == DOWNLOADS_AT_ONCE)

    await world.write(batch(b"new"), where=partitions[-1])

    assert records_of((await fetch)[-1].records) == [(0, b"new")]


async def test_a_stream_continues_when_its_chunk_arrives(world):
    await world.fill(40)
    stream, found = (
        world.fetch.open_stream(FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=0)),
        [],
    )
    stream.add([PartitionToFetch(WEB, 0)])
    stream.grant(1 << 20)

    async with asyncio.timeout(10):
        async for fetched, *_ in stream.responses():
            found += records_of(fetched.records)
            if fetched.next_offset == 40:
                stream.close()

    assert found == numbered(range(40))


async def test_the_next_chunks_are_downloaded_ahead(world):
    await world.fill(40)

    await world.read(0)

    await until(lambda: world.held.downloads == world.chunk_names())


@pytest.mark.extended
@pytest.mark.parametrize("world", [{"cache_bytes": 4_000}], indirect=True)
async def test_more_readers_than_the_cache_holds_download_each_chunk_about_once(world):
    partitions = [TopicPartition("web", number) for number in range(12)]
    for each in partitions:
        await world.fill(30, where=each)
    sizes = []
    world.bucket.before_call = lambda *_: sizes.append(world.chunk_cache.size_bytes)

    found = await asyncio.gather(*(world.read_all(0, each, max_bytes=1) for each in partitions))

    assert found == [numbered(range(30))] * len(partitions)
    assert max(sizes) <= 4_000
    assert len(world.held.downloads) < 1.5 * len(world.chunk_names())
    await until(lambda: len(world.disk.list(DIRECTORY / CACHE_DIRECTORY)) <= 4)


@pytest.mark.parametrize("world", [{"cache_bytes": 1}], indirect=True)
async def test_a_reader_that_leaves_does_not_keep_the_cache_from_others(world):
    await world.fill(30)
    await world.read(0, max_bytes=1)

    world.clock.passed_ms += GRACE_MS

    assert await world.read_all(20) == numbered(range(20, 30))


@pytest.mark.parametrize("world", [{"in_memory_bytes": 1 << 20}], indirect=True)
async def test_chunks_that_fit_into_memory_are_not_written_to_the_disk(world):
    await world.fill(30)
    world.disk.fail("append", errno.ENOSPC, name_suffix=".log")

    assert (await world.find(START_MS + 17)).offset == 17
    assert await world.read_all(3) == numbered(range(3, 30))


@pytest.mark.parametrize("world", [{"in_memory_bytes": 4_000}], indirect=True)
async def test_chunk_that_has_left_the_memory_is_downloaded_only_once_more(world):
    await world.fill(200)

    for _ in range(4):
        assert await world.read_all() == numbered(range(200))

    assert max(map(world.held.downloads.count, world.chunk_names())) == 2


# --- A store that fails ---


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["missing", "flipped", "truncated"])
async def test_a_bad_chunk_is_an_error_that_names_its_offsets_until_it_is_restored(
    world, fault, caplog
):
    await world.fill(30)
    name = world.chunk_names()[1]
    intact = world.bucket.objects.pop(name)
    if fault != "missing":
        world.bucket.objects[name] = intact[:-1] + (b"x" if fault == "flipped" else b"")
    first, *_, last = (offset for offset, _ in records_of(intact))

    errors = [(await world.read(first)).error, await world.find(START_MS + last)]

    for error in errors:
        assert isinstance(error, ArchiveReadError)
        assert error.retriable
        assert f"offsets {first} to {last} of web-0" in str(error)
    assert "archive.read_failed" in caplog.messages
    assert await world.read_all(last + 1) == numbered(range(last + 1, 30))
    world.bucket.objects[name] = intact
    world.clock.passed_ms += RETRY_MS
    async with asyncio.timeout(10):
        while isinstance(await world.read(first), FetchFailed):  # noqa: ASYNC110
            await asyncio.sleep(0)
    assert await world.read_all() == numbered(range(30))


@pytest.mark.extended
async def test_a_missing_manifest_is_an_error_and_local_records_stay_readable(world):
    await world.fill(30)
    await world.write(batch(value(30)))
    for name in [name for name in world.bucket.objects if name.endswith(".page")]:
        del world.bucket.objects[name]

    assert "offsets 0 to 29 of web-0" in str((await world.read(0)).error)
    assert await world.read_all(30) == numbered([30])
    assert (await world.find(START_MS + 100)).offset == -1


async def test_while_the_store_is_down_a_count_is_an_upper_bound_unless_it_must_be_exact(world):
    await world.fill(30)
    world.bucket.is_down = True

    estimate = await world.find(FirstFrom(3, 30))

    assert (estimate.records, estimate.is_upper_bound) == (27, True)
    assert isinstance(await world.find(FirstFrom(3, 30, counts_exactly=True)), ArchiveReadError)


async def test_a_copy_that_cannot_be_written_is_an_error_and_does_not_fail_the_directory(world):
    await world.fill(5)
    world.disk.fail("append", errno.ENOSPC, name_suffix=".log")

    assert "offsets 0 to 4 of web-0" in str((await world.read(0)).error)
    assert world.directory.trouble is None


async def test_a_damaged_copy_is_downloaded_again_and_does_not_count_against_the_log(world):
    await world.fill(5)
    await world.read(0)
    directory = DIRECTORY / CACHE_DIRECTORY / "0"
    (name,) = world.disk.list(directory)
    world.disk.open(directory / name).truncate(100)

    assert isinstance((await world.read(0)).error, ArchiveReadError)
    assert await world.read_all() == numbered(range(5))
    assert world.partition().is_leader


def unreadable(world, offsets=range(1_000)):
    failures = world.archive_reader.failures.within(world.partition(), offsets)
    return [each.entry.start_offset for each in failures]


async def read_when_restored(world, offset):
    world.clock.passed_ms += RETRY_MS
    async with asyncio.timeout(10):
        while isinstance(await world.read(offset), FetchFailed):  # noqa: ASYNC110
            await asyncio.sleep(0)


async def test_a_missing_chunk_is_remembered_until_that_chunk_is_read(world):
    await world.fill(5)
    await world.fill(5)
    name = world.chunk_names()[0]
    intact = world.bucket.objects.pop(name)
    await world.read(0)

    await world.read(5)
    assert (unreadable(world), unreadable(world, range(5, 10))) == ([0], [])

    world.bucket.objects[name] = intact
    await read_when_restored(world, 0)
    assert unreadable(world) == []


async def test_failures_of_the_store_are_forgotten_after_any_download(world):
    await world.fill(5)
    await world.fill(5)
    world.bucket.is_down = True
    await world.read(0)
    assert unreadable(world) == [0]

    world.bucket.is_down = False
    await read_when_restored(world, 5)

    assert unreadable(world) == []


# --- Counts, lag and repeats ---


async def test_counting_a_whole_partition_downloads_no_chunk(world):
    await world.write(transactional(1), marker(1, aborted=False))
    await world.fill(30)

    counted = await world.find(FirstFrom(0, 32))

    assert (counted.records, counted.timestamp_ms, world.held.downloads) == (31, START_MS, [])


async def test_the_size_of_a_range_is_the_same_after_it_was_archived(world):
    await world.write(*(batch(value(n)) for n in range(40)))
    measure = FirstFrom(3, 37, measures_bytes=True)
    before = await world.find(measure)

    await world.archive()

    assert await world.find(measure) == before


async def test_lag_includes_archived_records(world):
    await world.fill(30)
    await world.write(batch(), batch())
    world.clock.passed_ms += 60_010
    position = Position(world.partition().topic_id, 0, 10)

    lags = await LagMeter(world.replicas.by_topic_id, world.clock).measure([position])

    assert lags == {position: Lag(22, 60, offsets=range(32))}


async def test_a_repeated_request_is_compared_with_its_archived_batch(world):
    sent = batch(b"first", producer_id=7, producer_epoch=0, sequence=0)
    await world.write(sent)
    await world.archive()
    first = range(1)
    other = RecordBatch.at(batch(b"other", producer_id=7, producer_epoch=0, sequence=0))

    with pytest.raises(OffsetNotAvailableError):
        await confirm_repeat(world.partition(), RecordBatch.at(sent), first, world.readers)
    await world.read(0)

    await confirm_repeat(world.partition(), RecordBatch.at(sent), first, world.readers)
    with pytest.raises(OutOfOrderSequenceError):
        await confirm_repeat(world.partition(), other, first, world.readers)


# --- Queues ---


async def test_a_queue_delivers_and_counts_archived_jobs(world):
    await world.fill(30, where=JOBS)
    member, found = world.member(), []
    assert (await world.described()).waiting == 30

    while len(found) < 30:
        (acquired,) = await member.fetch()
        found += records_of(acquired.records)

    assert found == numbered(range(30))


async def test_a_member_that_waits_for_a_download_does_not_spin(world):
    await world.fill(5, where=JOBS)
    world.held.is_open.clear()
    taking = await world.member().wait()
    await until(lambda: world.held.in_progress)
    await settle()
    shared = world.delivery.partition(GROUP, JOBS)

    assert (shared.turn, len(shared.queue)) == (None, 1)
    world.held.is_open.set()
    assert await taking == [(0, 5, 1)]


@pytest.mark.extended
async def test_a_failed_download_ends_no_lock_and_is_reported_once_the_member_holds_nothing(world):
    await world.fill(1, where=JOBS)
    await world.fill(1, where=JOBS)
    del world.bucket.objects[world.chunk_names()[1]]
    member = world.member()
    assert await member.take() == [(0, 1, 1)]
    shared = world.delivery.partition(GROUP, JOBS)

    fetching = asyncio.ensure_future(member.fetch())
    await until(lambda: len(world.held.downloads) > 1 and not world.held.in_progress)
    await settle()
    assert (fetching.done(), shared.state.machine.locked_records) == (False, 1)

    await member.acknowledge(0, 1, AcknowledgeType.ACCEPT)
    world.clock.passed_ms += RETRY_MS
    (failed,) = await fetching
    assert "archived offsets 1 to 1" in str(failed.error)


async def test_members_get_the_error_if_the_start_of_their_group_cannot_be_found(world):
    await world.configure(share__auto__offset__reset="by_duration:P1D")
    await world.fill(5, where=JOBS)
    del world.bucket.objects[world.chunk_names()[0]]

    (failed,) = await world.member().fetch()

    assert "archived offsets 0 to 4" in str(failed.error)


async def test_the_dead_letter_of_an_archived_job_has_its_record(world):
    await world.create_topic("dlq.jobs", errors_deadletterqueue_group_enable="true")
    await world.configure(
        errors__deadletterqueue__topic__name="dlq.jobs",
        errors__deadletterqueue__copy__record__enable="true",
    )
    await world.write(batch(b"job"), where=JOBS)
    member = world.member()
    await member.take()
    await world.archive(JOBS)
    shared = world.delivery.partition(GROUP, JOBS)
    shared.drop_windows()

    await member.acknowledge(0, 1, AcknowledgeType.REJECT)

    await world.described_when(lambda each: not each.archiving)
    assert ([each.value for each in world.letters()], shared.dead_letters.failures) == ([b"job"], 0)


async def test_archived_jobs_are_listed_and_purged(world):
    await world.fill(30, where=JOBS)
    await world.described()
    shared = world.delivery.partition(GROUP, JOBS)

    assert await list_jobs(shared, DeliveryState.WAITING, 0, 10) == [JobRange(0, 30)]
    assert await change_jobs(shared, JobAction.PURGE, ()) == 30


# --- Writing ---


class EverythingAllowed:
    def operations(self, _resource):
        return frozenset(Operation)

    def check(self, *_):
        pass

    async def check_batches(self, *_):
        pass


async def test_a_topic_that_is_being_restored_waits_for_its_uploads(world):
    await world.publish(broker_configs={None: {"archive.location": "/store"}})
    await world.alter_topic("web", remote_storage_enable="true", restore_incomplete="true")
    service = BrokerBackupsService(
        world.replicas,
        **dict.fromkeys(("transactions", "catch_up", "state", "settings_of", "workers")),
        metadata=world.metadata,
        access=EverythingAllowed(),
        quotas=NoQuotas(),
        commits=world.waiters.commits,
        clock=world.clock,
    )

    async def restore_next():
        gaps = [gap(world.log_end(), world.log_end() + 1, leader_epoch=0)]
        await service.restore_batches(WEB, world.partition().topic_id.bytes, gaps)

    for _ in range(UNARCHIVED_SEGMENTS_MAX):
        await restore_next()
        world.partition().log.roll(now_ms=START_MS)

    with pytest.raises(ThrottlingQuotaExceededError, match="wait for their upload"):
        await restore_next()
    await world.archive()
    await restore_next()


async def test_partitions_that_are_due_together_close_their_segments_a_few_at_a_time(world):
    await world.publish(broker_configs={None: {"archive.location": "/store"}})
    await world.alter_topic("web", remote_storage_enable="true", local_retention_ms="8000")
    for number in range(20):
        await world.write(batch(), where=TopicPartition("web", number))
    world.clock.passed_ms += 8_001
    closed = []

    for _ in range(7):
        await world.maintenance.run_due()
        closed.append(sum(world.partition("web", n).log.closed_end_offset for n in range(20)))

    assert closed == [3, 6, 9, 12, 15, 18, 20]


async def test_one_response_has_more_archived_batches_than_one_brief_read(world):
    await world.write(*[batch(value(offset)) for offset in range(900)])
    await world.archive(chunk_bytes=1_000_000)

    assert records_of((await world.read(0)).records) == numbered(range(900))
