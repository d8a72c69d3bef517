"""A broker reports no holdings only when none of its files has the erased bytes."""

import errno
from contextlib import suppress

import pytest

from ottla.cluster.replicas.compaction.messages import GroupCompacted, JobFinished
from ottla.cluster.replicas.erasure.replica_eraser import CACHED_MS, ERASURE_RETRY_MS
from ottla.common.erasing.digests import digests_of
from ottla.common.record.batch import RecordBatch
from ottla.common.record.checksum import crc32c
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.erasure_requests import HolderKind
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.log.erasure_note import FILE_NAME, ErasedTo
from ottla.storage.text_checkpoint import encode_lines
from simulation.machines.disk import SimulatedCrash
from tests.cluster.compactions import CompactionsHere
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.replicas.rounds.test_rounds import running
from tests.cluster.world import DIRECTORY, OTHER, START_MS, until
from tests.storage.compacting import keyed, records_in
from tests.support.batches import batch
from tests.support.erasures import erase, eraser_of, reach_of, request

ADA = b"ada@people.example"
KEPT = [(0, b"bob", b"0"), (2, b"bob", b"2"), (3, b"eve", b"3"), (5, b"bob", b"5")]


def files_with(disk, text=ADA, directory=DIRECTORY):
    found = []
    for name in disk.list(directory):
        try:
            found += [name] * (text in disk.read(directory / name))
        except IsADirectoryError:
            found += files_with(disk, text, directory / name)
    return found


def of(*keys, first=0):
    pairs = [(key, b"%d" % offset) for offset, key in enumerate(keys, start=first)]
    return bytes(keyed(*pairs, at_ms=START_MS).view)


async def fill(world):
    """Make three segments; the first and the active one have Ada."""
    await world.create_topic("web")
    log = world.partition().log
    for sent in (of(b"bob", ADA, b"bob"), of(b"eve", first=3)):
        await world.appended(sent)
        log.roll(now_ms=START_MS)
    await world.appended(of(ADA, b"bob", first=4))
    return world.partition()


def segment_files(world):
    log = world.partition().log
    return [world.disk.identity(each.log.path) for each in log.segments.all]


async def held(eraser, world):
    return {(each.place, each.reason) for each in await eraser.holdings(world.image.erasures)}


@pytest.fixture
async def world():
    async with running() as made:
        yield made


@pytest.fixture
async def pair():
    pair = Pair()
    await pair.start()
    await pair.put_orders()
    yield pair
    await pair.stop()


async def test_erased_key_leaves_all_files_and_other_records_keep_their_offsets(world):
    partition = await fill(world)
    assert len(files_with(world.disk)) >= 2

    await erase(world, reach_of(partition), keys=[ADA])

    assert files_with(world.disk) == []
    assert records_in(partition.log) == KEPT


async def test_replica_and_journal_are_held_until_the_erasure_has_run(world):
    await request(world, reach_of(await fill(world)), keys=[ADA])

    assert await held(eraser_of(world), world) == {
        (HolderKind.REPLICA, ""),
        (HolderKind.JOURNAL, ""),
    }


async def test_erased_records_count_as_cached_until_the_caches_of_subscribers_expire(world):
    await request(world, reach_of(await fill(world)), keys=[ADA])
    eraser = eraser_of(world)

    await eraser.run_due()

    assert [each.topic for each in await eraser.cached(world.image.erasures)] == ["web"]
    world.clock.passed_ms += CACHED_MS
    assert not await eraser.cached(world.image.erasures)


async def test_records_of_an_erasure_that_arrives_during_a_pass_count_as_cached_too(world):
    first = await request(world, reach_of(await fill(world)), keys=[ADA])
    later = replace(first, erasure_id="later", key_digests=digests_of([b"eve"], first.salt))
    image, compactions = replace(world.image, erasures=(first, later)), CompactionsHere(world.disk)
    compactions.between = lambda _: world.metadata.publish(image)
    eraser = eraser_of(world, compactions)

    await eraser.run_due()
    await eraser.run_due()

    assert files_with(world.disk, b"eve") == []
    assert [each.topic for each in await eraser.cached([later])] == ["web"]


async def test_record_written_after_the_request_stays(world):
    partition = await fill(world)
    reach = reach_of(partition)
    await world.appended(of(ADA, first=6))

    await erase(world, reach, keys=[ADA])

    assert records_in(partition.log) == [*KEPT, (6, ADA, b"6")]


async def test_segments_without_a_match_are_neither_rewritten_nor_closed(world):
    partition = await fill(world)
    before = segment_files(world)

    await erase(world, reach_of(partition), keys=[b"eve"])

    after = segment_files(world)
    assert [one == other for one, other in zip(before, after, strict=True)] == [True, False, True]


async def test_finished_erasure_is_not_searched_for_after_a_power_cut():
    async with running() as world:
        await erase(world, reach_of(await fill(world)), keys=[ADA])
    world.disk.crash()

    async with running(world.disk) as world:
        await until(lambda: world.partition().high_watermark == 6)
        compactions = CompactionsHere(world.disk)
        eraser = eraser_of(world, compactions)
        await eraser.run_due()
        assert (compactions.gave_way, await held(eraser, world)) == ([], set())
        assert files_with(world.disk) == []


async def test_damaged_note_makes_the_replica_search_again():
    async with running() as world:
        await erase(world, reach_of(await fill(world)), keys=[ADA])
    path = DIRECTORY / "web-0" / FILE_NAME
    world.disk.replace(path, world.disk.read(path).replace(b"#1 6", b"#1 7"))

    async with running(world.disk) as world:
        await until(lambda: world.partition().high_watermark == 6)
        assert (HolderKind.REPLICA, "") in await held(eraser_of(world), world)


async def test_note_with_the_id_of_an_erasure_keeps_its_offset_and_is_searched_once_more():
    async with running() as world:
        await erase(world, reach_of(await fill(world)), keys=[ADA])
    line = f"1 6 0 {crc32c(b'web 0 1 6 0')}"
    world.disk.replace(DIRECTORY / "web-0" / FILE_NAME, encode_lines([line]))

    async with running(world.disk) as world:
        await until(lambda: world.partition().high_watermark == 6)
        note = world.partition().log.erasure_note
        assert note.done == ErasedTo(offset=6)
        await eraser_of(world).run_due()
        assert note.done == ErasedTo(erasures_applied=1, offset=6)


async def test_pass_after_many_finished_erasures_gets_only_the_new_one(world):
    class Recording(CompactionsHere):
        def run(self, job, ask):
            applied.update(each.erasure_id for each in job.erasures.erasures)
            return super().run(job, ask)

    applied, reach = set(), reach_of(await fill(world))
    for number in range(50):
        await request(world, reach, keys=[b"%d" % number])
    await eraser_of(world).run_due()
    new = await request(world, reach, keys=[ADA])

    await eraser_of(world, Recording(world.disk)).run_due()

    assert applied == {new.erasure_id}


async def test_deleted_segments_and_topics_do_not_wait_for_their_delay(world):
    partition = await fill(world)
    await world.create_topic("gone")
    await world.appended(of(ADA), name="gone")
    world.write_behind()
    reaches = reach_of(partition), reach_of(world.partition("gone"))
    partition.log.sync_names()
    world.maintenance.remove_later(partition.delete_records_before(Offset(3)), 60_000)
    await world.delete_topic("gone")

    await erase(world, *reaches, keys=[ADA])

    assert files_with(world.disk) == []


async def test_retry_of_a_wholly_erased_batch_is_still_a_duplicate():
    sent = batch(b"a", b"b", key=ADA, producer_id=7, producer_epoch=0, sequence=0)
    async with running() as world:
        await world.create_topic("web")
        await world.appended(sent)
        await erase(world, reach_of(world.partition()), keys=[ADA])
    world.disk.crash()
    for name in world.disk.list(DIRECTORY / "web-0"):
        if name.endswith((".snapshot", ".producers")):
            world.disk.remove(DIRECTORY / "web-0" / name)

    async with running(world.disk) as world:
        assert (await world.appended(sent)).base_offset == 0
        assert (world.log_end(), records_in(world.partition().log)) == (2, [])


async def test_transaction_is_erased_while_open_and_can_then_abort(world):
    await world.create_topic("web")
    partition = world.partition()
    sent = keyed((ADA, b"0"), (b"bob", b"1"), producer=7, transactional=True, at_ms=START_MS)
    partition.append([sent], acks=-1)
    await world.flushed()

    await erase(world, reach_of(partition), keys=[ADA])
    assert partition.log.last_stable_offset(partition.high_watermark) == 0
    abort = MarkerRecord(aborted=True, coordinator_epoch=0)
    marker = marker_batch(abort, producer_id=7, producer_epoch=0, timestamp_ms=START_MS)
    partition.append([RecordBatch.at(marker.view)], acks=-1)
    await world.flushed()
    await erase(world, reach_of(partition), keys=[b"bob"])

    (aborted,) = partition.log.aborted_transactions(start_offset=0, end_offset=3)
    assert (aborted.first_offset, aborted.last_offset, files_with(world.disk)) == (0, 2, [])


async def test_count_of_records_omits_the_erased_ones(world):
    await world.create_topic("web")
    for offset in range(100):
        await world.appended(of(ADA if offset == 37 else b"bob"))

    await erase(world, reach_of(world.partition()), keys=[ADA])

    assert world.partition().log.count_records(range(100), stable_offset=100).records == 99


async def test_failed_pass_reports_its_reason_and_is_retried(world):
    await request(world, reach_of(await fill(world)), keys=[ADA])
    eraser = eraser_of(world)
    world.disk.fail("append", errno.ENOSPC, name_suffix=".cleaned")

    await eraser.run_due()
    ((place, reason),) = await held(eraser, world)
    world.clock.passed_ms += ERASURE_RETRY_MS
    await eraser.run_due()

    assert (place, "space" in reason) == (HolderKind.REPLICA, True)
    assert (await held(eraser, world), files_with(world.disk)) == (set(), [])


async def test_starved_pass_is_repeated_at_normal_priority(world):
    await request(world, reach_of(await fill(world)), keys=[ADA])
    compactions = CompactionsHere(world.disk)
    compactions.is_starved = True

    await eraser_of(world, compactions).run_due()

    assert files_with(world.disk) == []


@pytest.mark.parametrize("reports", range(1, 6))
async def test_pass_that_a_power_cut_interrupts_is_finished_with_its_key_index(reports):
    discarded, seen = [], []

    async def discard(partition):
        discarded.append(records_in(partition.log))

    def cut_power(report):
        seen.append(report)
        assert isinstance(report, GroupCompacted | JobFinished)
        if len(seen) == reports:
            raise SimulatedCrash

    async with running() as world:
        partition = await fill(world)
        await world.alter_topic("web", key_index="true")
        await request(world, reach_of(partition), keys=[ADA])
        compactions = CompactionsHere(world.disk)
        compactions.between = cut_power
        with suppress(SimulatedCrash):
            await eraser_of(world, compactions, discard).run_due()
    world.disk.crash()

    async with running(world.disk) as world:
        await eraser_of(world, discard_index=discard).run_due()
        assert (len(seen), discarded, files_with(world.disk)) == (reports, [KEPT], [])


async def test_lagging_follower_holds_until_it_has_erased_what_it_copies_later(pair):
    await pair.two.disconnect()
    await pair.one.appended(of(ADA, b"bob"), name="orders", acks=1)
    await request(pair.two, reach_of(pair.one.partition("orders")), keys=[ADA])
    eraser = eraser_of(pair.two)

    await eraser.run_due()
    assert await held(eraser, pair.two) == {(HolderKind.REPLICA, "it is catching up")}
    pair.two.connected.set()
    await pair.copied()
    await eraser.run_due()

    assert (await held(eraser, pair.two), files_with(pair.two.disk)) == (set(), [])
    assert records_in(pair.two.partition("orders").log) == [(1, b"bob", b"1")]


async def test_leader_holds_until_its_followers_have_the_reach(pair):
    await pair.two.disconnect()
    await pair.one.appended(of(ADA), name="orders", acks=1)
    await request(pair.one, reach_of(pair.one.partition("orders")), keys=[ADA])
    eraser = eraser_of(pair.one)

    await eraser.run_due()

    reason = "its last records are not committed"
    assert await held(eraser, pair.one) == {(HolderKind.REPLICA, reason)}


async def test_record_that_takes_a_truncated_offset_of_the_reach_stays(pair):
    await pair.two.disconnect()
    await pair.one.appended(of(ADA, ADA), name="orders", acks=1)
    await request(pair.one, reach_of(pair.one.partition("orders")), keys=[ADA])
    eraser = eraser_of(pair.one)
    await eraser.run_due()

    await pair.put(erasures=pair.one.image.erasures)
    await pair.change(leader=OTHER)
    await pair.two.appended(of(ADA), name="orders")
    await until(lambda: pair.one.partition("orders").log.cuts)
    await pair.copied()
    await eraser.run_due()

    assert await held(eraser, pair.one) == set()
    assert records_in(pair.one.partition("orders").log) == [(0, ADA, b"0")]


@pytest.mark.extended
@pytest.mark.parametrize("method", ["truncate_to", "start_at"])
async def test_records_that_return_after_a_truncation_are_erased_again(world, method):
    partition = await fill(world)
    await world.flushed()
    log = partition.log
    original = log.read(Offset(4), max_bytes=1, end_offset=Offset(6)).records
    await erase(world, reach_of(partition), keys=[ADA])
    eraser = eraser_of(world)
    await eraser.run_due()

    await world.rounds.logs.release([log])
    getattr(log, method)(Offset(4), now_ms=START_MS).remove()
    log.append_replicated([RecordBatch.at(bytes(original))], now_ms=START_MS)
    assert await held(eraser, world) == {(HolderKind.REPLICA, "")}
    await eraser.run_due()

    assert files_with(world.disk) == []
