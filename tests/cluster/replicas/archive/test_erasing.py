"""An erasure leaves no object with its records, changes no other record, and is reported so."""

import pytest

from ottla.cluster.replicas.archive.erasing import CHUNKS_PER_STEP
from ottla.model.archive_repair import Piece
from ottla.model.replacing import replace
from ottla.storage.chunks.names import ObjectNames
from tests.cluster.replicas.archive.archived import records_of
from tests.cluster.replicas.archive.damaged import offset_of
from tests.cluster.replicas.archive.erased import KEYS, Erased, value, without
from tests.cluster.world import ME, OTHER, broker, until


@pytest.fixture
async def world():
    running = Erased()
    await running.start()
    yield running
    await running.stop()


def note_downloads(world):
    names = []
    world.bucket.before_call = lambda kind, name: (
        names.append(name) if kind == "get" and name.endswith(".log") else None
    )
    return names


async def read_cached(world, offset):
    while True:
        read = await world.reader.read(
            world.partition(), offset, max_bytes=1 << 20, end_offset=len(KEYS), minimum_one=True
        )
        if not read.is_downloading:
            return records_of(read.records)
        await world.reader.wait(world.partition(), offset)


async def test_erased_key_leaves_all_objects_and_other_records_keep_their_offsets(world):
    await world.erase(b"ann")
    await world.work()
    assert not world.has(b"ann")
    assert await world.read() == (without(b"ann"), [])
    assert await world.holdings() == []


async def test_chunks_without_a_match_are_not_rewritten(world):
    before = world.stored(".log")
    await world.erase(b"ann")
    await world.work()
    assert [offset_of(each) for each in before if each in world.bucket.objects] == [2, 8]


async def test_range_reads_only_the_chunks_of_its_offsets(world):
    downloads = note_downloads(world)
    await world.erase(start_offset=3, end_offset=5)
    await world.work()
    assert [offset_of(each) for each in downloads] == [2, 4]
    assert sorted((await world.read())[0]) == [0, 1, 2, 5, 6, 7, 8, 9]


async def test_archive_is_a_holding_until_the_replaced_objects_are_deleted(world):
    await world.erase(b"ann")
    await world.work(delays=0)
    await world.scan()
    for _ in range(8):
        assert await world.holdings() or not world.has(b"ann")
        await world.erasing.sweep_due()
        await world.collect(300)
    assert await world.holdings() == []


async def test_finished_erasure_is_not_repeated_after_a_restart(world):
    await world.erase(b"ann")
    await world.work()
    world.restart()
    downloads, version = note_downloads(world), world.partition().archive.version
    await world.work()
    assert (downloads, world.partition().archive.version) == ([], version)


async def test_restart_between_the_commit_and_the_deletion_still_deletes_the_objects(world):
    await world.erase(b"ann")
    await world.scan()
    world.restart()
    assert await world.holdings()
    await world.work()
    assert (world.has(b"ann"), await world.holdings()) == (False, [])


async def test_upload_leaves_out_erased_records_that_the_segments_still_have(world):
    await world.write_keys(b"dee", b"bob")
    await world.erase(b"dee")
    await world.round()
    assert (world.archived.stop, world.has(b"dee")) == (12, False)


async def test_upload_that_began_before_the_erasure_is_scanned_too(world):
    async def erase():
        world.after_chunk = None
        await world.erase(b"dee")

    await world.write_keys(b"dee", b"bob", b"dee", b"dee")
    world.after_chunk = erase
    await world.round()
    assert world.has(b"dee")
    await world.work()
    assert (world.has(b"dee"), await world.holdings()) == (False, [])


async def test_later_record_of_an_erased_key_is_archived(world):
    await world.erase(b"ann")
    await world.write_keys(b"ann", b"bob")
    await world.work()
    assert (await world.read())[0][10] == value(10, b"ann")


@pytest.mark.extended
async def test_scan_of_several_steps_reaches_the_last_chunk(world):
    await world.write_keys(*[b"cy", b"ann"] * CHUNKS_PER_STEP)
    await world.round()
    await world.erase(b"ann")
    await world.work()
    assert (world.has(b"ann"), await world.holdings()) == (False, [])


async def test_scan_whose_commit_failed_is_repeated(world):
    await world.erase(b"ann")
    world.has_controller = False
    await world.scan()
    world.has_controller = True
    await world.work(delays=6)
    assert (world.has(b"ann"), await world.read()) == (False, (without(b"ann"), []))


@pytest.mark.extended
async def test_late_upload_of_a_deposed_leader_is_deleted_before_the_erasure_is_done(world):
    await world.publish(brokers={ME: broker(ME), OTHER: broker(OTHER, fenced=True)})
    await world.erase(b"ann")
    await world.work()
    assert "not serving" in (await world.holdings())[0].reason

    world.bucket.put(world.path(ObjectNames(1, 0, "late").next(0, "log")), b"ann")
    await world.publish(brokers={ME: broker(ME), OTHER: broker(OTHER)})
    await world.work()
    assert (world.has(b"ann"), await world.holdings()) == (False, [])


async def test_objects_that_a_copy_of_the_cluster_uses_stay_and_are_reported(world):
    world.bucket.put(f"{world.objects.prefix}/claims/foreign", b"")
    await world.erase(b"ann")
    await world.scan()
    for _ in range(4):
        await world.erasing.sweep_due()
        await world.collect()
    assert world.has(b"ann")
    assert "another cluster uses this archive" in (await world.holdings())[0].reason


async def test_unreadable_chunk_is_reported_and_does_not_delay_the_others(world):
    world.bucket.deny(world.chunk(2))
    await world.erase(b"ann")
    await world.work()
    assert not world.has(b"ann")
    assert "offsets 2 to 3" in (await world.holdings())[0].reason


async def test_given_up_chunk_that_stays_in_the_store_is_reported(world):
    world.partition().delete_records_before(len(KEYS))
    world.bucket.damage(world.chunk(4), 0)
    await world.erase(b"ann")
    await world.repair(give_up=range(4, 6))
    await world.work()
    assert "delete the markers" in (await world.holdings())[0].reason


@pytest.mark.parametrize("delays", [0, 4])
async def test_repair_from_a_replica_does_not_bring_erased_records_back(world, delays):
    await world.erase(b"ann")
    await world.work(delays)
    world.bucket.lose(world.chunk(0))
    assert await world.repair() == []
    assert b"ann" not in world.bucket.objects[world.chunk(0)]
    await world.work()
    assert (await world.read(), await world.holdings()) == ((without(b"ann"), []), [])


async def test_repair_from_an_older_backup_does_not_bring_erased_records_back(world):
    piece = Piece(range(2), world.bucket.objects[world.chunk(0)])
    world.partition().delete_records_before(len(KEYS))
    await world.erase(b"ann")
    await world.work()
    world.bucket.lose(world.chunk(0))
    assert await world.repair(supplied=piece) == []
    assert (world.has(b"ann"), await world.read()) == (False, (without(b"ann"), []))


async def test_reader_gets_the_replaced_chunk_and_its_cached_copy_is_removed(world):
    world.partition().delete_records_before(len(KEYS))
    assert await read_cached(world, 0) == [(0, value(0, b"ann")), (1, value(1, b"bob"))]
    await world.erase(b"ann")
    await world.work()
    assert await read_cached(world, 0) == [(1, value(1, b"bob"))]
    await until(lambda: all(each.erasures_collected for each in world.chunk_cache.copies()))
    assert await world.holdings() == []
    assert not world.reader.failures.within(world.partition(), range(len(KEYS)))


async def test_first_record_is_not_an_erased_one(world):
    await world.erase(b"ann")
    await world.scan()
    assert (await world.reader.first(world.partition(), range(len(KEYS)))).offset == 1


async def test_follower_reports_the_archive_of_a_partition_without_a_leader(world):
    await world.erase(b"ann")
    await world.set_archive(world.partition().archive, leader=-1, leader_epoch=1)
    assert [(each.topic, each.partition) for each in await world.holdings()] == [("web", 0)]


async def test_deleted_topic_is_a_holding_until_its_objects_are_deleted(world):
    await world.erase(b"ann")
    await world.delete_topic("web")
    assert [each.topic for each in await world.holdings()] == ["web"]
    world.bucket.delete([*world.stored(".log"), *world.stored(".page")])
    assert await world.holdings() == []


@pytest.mark.extended
async def test_erasure_of_other_partitions_changes_nothing(world):
    await world.erase(b"ann")
    (erasure,) = world.image.erasures
    other = replace(erasure.topics[0], partitions=())
    await world.publish(erasures=(replace(erasure, topics=(other,)),))
    version = world.partition().archive.version
    await world.work()
    assert (world.partition().archive.version, await world.holdings()) == (version, [])
