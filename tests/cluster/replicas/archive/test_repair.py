"""Harm to an object loses at most its records, they are named, and uploads go on."""

import asyncio
from functools import partial
from itertools import combinations, count
from uuid import UUID

import pytest

from ottla.cluster.replicas.archive.repairer import DELAYS_PER_CHECK
from ottla.common.record.batch import with_header
from ottla.common.runtime.objects import StoreError
from ottla.model.archive_repair import ALL_OFFSETS, Piece
from ottla.model.replacing import replace
from ottla.storage.chunks.names import ObjectNames, directory_of
from tests.cluster.replicas.archive.damaged import END, HARMS, Damaged, offset_of, pair, records
from tests.cluster.replicas.archive.keeping import DELAY_MS
from tests.cluster.world import ME

slow = pytest.mark.slow


@pytest.fixture
async def with_disk():
    running = Damaged()
    await running.start()
    yield running
    await running.stop()


@pytest.fixture
def world(with_disk):
    with_disk.empty_the_disk()
    return with_disk


def offsets_in(names):
    starts = [offset_of(each) for each in names if each.endswith(".log")]
    return {n for start in starts for n in (start, start + 1)}


async def judge(world, harm, groups):
    await world.write(pair(END))
    saved = world.saved()
    for names in groups:
        await world.return_to(saved)
        for name in names:
            HARMS[harm](world.bucket, name)

        await world.round()
        await world.repairer.check_suspects()
        await world.round()
        assert world.archived == range(END + 2), (names, world.backlog)

        lost = await world.repair()
        named = sorted(n for offsets in lost for n in offsets)
        found, failed = await world.read()
        assert (found, failed) == (records(end=END + 2, without=offsets_in(names)), named), names

        for offsets in lost:
            await world.repair(give_up=offsets)
        world.bucket.denied.clear()
        await world.collect_all()
        assert await world.read() == (found, []), names
        assert (await world.check()).faults == [], names


@pytest.mark.extended
@pytest.mark.parametrize(
    "harm",
    ["delete", "damage", "deny", *(pytest.param(it, marks=slow) for it in ("truncate", "empty"))],
)
async def test_harm_to_any_object_loses_only_its_records(world, harm):
    assert len(world.bucket.objects) == 13 + 6 + 2  # chunks, pages, the identity and a claim
    await judge(world, harm, [[name] for name in world.bucket.objects])


@slow
@pytest.mark.parametrize("harm", ["delete", "empty"])
async def test_harm_to_any_two_objects_loses_only_their_records(world, harm):
    await judge(world, harm, list(combinations(world.bucket.objects, 2)))


@slow
@pytest.mark.parametrize("harm", ["delete", "damage"])
async def test_harm_to_all_pages_and_any_chunk_loses_only_that_chunk(world, harm):
    pages = world.stored(".page")
    await judge(world, harm, [pages, *([*pages, each] for each in world.stored(".log"))])


async def test_everything_but_the_chunks_is_rebuilt(world):
    await judge(world, "delete", [[it for it in world.bucket.objects if not it.endswith(".log")]])


@pytest.mark.extended
@pytest.mark.parametrize("has_pages", [True, False])
async def test_swapped_chunks_lose_nothing(world, has_pages):
    objects, one, other = world.bucket.objects, world.chunk(2), world.chunk(12)
    objects[one], objects[other] = objects[other], objects[one]
    if not has_pages:
        world.lose_pages()

    assert await world.repair() == []

    await world.collect_all()
    assert await world.read() == (records(), [])


@pytest.mark.extended
async def test_foreign_files_are_ignored_and_stay(world):
    foreign = [world.path(it) for it in ("README", "000000/notes.log", "old/1.page", "000009/x")]
    world.lose_pages()
    for name in foreign:
        world.bucket.put(name, b"text")

    assert await world.repair() == []

    await world.collect_all()
    assert set(foreign) <= set(world.bucket.objects)


async def test_preview_changes_nothing(world):
    world.lose_pages()
    world.bucket.lose(world.chunk(4))
    world.bucket.lose(*world.stored("identity"))
    before = world.saved()

    report = await world.check(give_up=range(4, 6))

    assert [each.source for each in report.faults][:3] == ["store", "store", "nothing"]
    assert world.saved() == before


async def test_lost_root_is_rebuilt_without_reading_the_chunks_below_other_pages(world):
    world.bucket.lose(world.path(world.root.name))
    read = []
    world.bucket.before_call = lambda _kind, name: read.append(name)

    assert await world.repair(reads_chunks=False) == []

    assert offsets_in(read) == {24, 25}


async def test_denied_page_is_not_exchanged_for_placeholders(world):
    world.bucket.denied |= set(world.stored((".log", ".page")))

    assert await world.repair(give_up=ALL_OFFSETS) == [range(END)]

    world.bucket.denied.clear()
    assert await world.read() == (records(), [])


# --- Sources ---


@pytest.mark.extended
@pytest.mark.parametrize("lost", [".log", (".log", ".page")])
async def test_leader_restores_what_its_disk_has_without_a_command(with_disk, lost):
    for name in with_disk.stored(lost):
        with_disk.bucket.lose(name)

    await with_disk.repairer.check_due()

    assert await with_disk.read() == (records(), [])


def wrong(offset, epoch=0, text=b"wrong"):
    made = pair(offset, text)
    header = replace(made.header, base_offset=offset, partition_leader_epoch=epoch)
    return bytes(with_header(header, made.records).view)


async def test_supplied_batches_need_the_checksum_of_the_chunk(world):
    right = world.bucket.objects.pop(world.chunk(4))

    assert await world.repair(supplied=Piece(range(4, 6), wrong(4))) == [range(4, 6)]
    assert await world.repair(supplied=Piece(range(4, 6), right)) == []
    assert await world.read() == (records(), [])


@pytest.mark.extended
@pytest.mark.parametrize("content", [wrong(4, epoch=1), wrong(6), b"text"], ids=range(3))
async def test_placeholder_rejects_batches_of_another_epoch_or_offset(world, content):
    world.lose_pages()
    world.bucket.lose(world.chunk(4))

    assert range(4, 6) in await world.repair(supplied=Piece(range(4, 6), content))


async def test_chunk_that_returns_replaces_its_placeholder_and_is_not_collected(world):
    world.lose_pages()
    content = world.bucket.objects.pop(name := world.chunk(4))
    await world.repair()
    world.bucket.put(name, content)
    await world.collect_all()

    await world.repairer.check_due()

    assert (await world.read())[0] == records()


async def test_only_chunks_within_the_range_are_given_up(world):
    for offset in (4, 8):
        world.bucket.lose(world.chunk(offset))

    assert await world.repair(give_up=range(9)) == [range(8, 10)]
    assert await world.read() == (records(without=(4, 5, 8, 9)), [8, 9])


# --- Wrong and deleted records ---


def leave_upload(world, content):
    """Store an uncommitted rival of the chunk at offset 8."""
    world.bucket.put(name := world.path(ObjectNames(2, 0, "zz").next(8, "log")), content)
    return name


async def test_upload_of_another_leader_epoch_is_not_adopted_even_without_a_rival(world):
    world.bucket.lose(world.chunk(8))
    leave_upload(world, wrong(8, epoch=1))
    world.lose_pages()

    assert range(8, 10) in await world.repair()
    assert (await world.read())[0] == records(without=(8, 9))


@pytest.mark.extended
async def test_totals_of_the_lost_page_decide_between_rivals(world):
    leave_upload(world, wrong(8, text=b"longer"))
    world.lose_pages()

    assert await world.repair() == []
    assert await world.read() == (records(), [])


async def test_rivals_with_equal_totals_are_undecidable_and_stay_even_if_given_up(world):
    rivals = {world.chunk(8), leave_upload(world, wrong(8))}
    world.lose_pages()

    for give_up in (range(0), ALL_OFFSETS):
        report = await world.check(repairs=True, give_up=give_up)
        await world.collect_all()

        undecided = [it.offsets for it in report.faults if "cannot be decided" in it.problem]
        assert undecided == [range(8, 10)]
        assert rivals <= set(world.bucket.objects)


async def test_repeated_upload_may_be_collected_after_a_repair_has_chosen_it(world):
    repeated = leave_upload(world, world.bucket.objects[world.chunk(8)])
    world.lose_pages()

    await world.repair()
    world.bucket.lose(repeated)

    assert await world.read() == (records(), [])


async def test_deleted_records_are_neither_revived_nor_missed(world):
    await world.archiver.advance_start(world.partition(), 7, timeout_ms=1)
    world.bucket.lose(world.chunk(2))
    world.bucket.lose(world.path(world.root.name))

    assert await world.repair() == []
    assert await world.read() == (records(without=range(7)), [])


async def test_records_that_were_given_up_do_not_return_with_a_rebuilt_page(world):
    world.bucket.deny(world.chunk(4))
    await world.repair(give_up=ALL_OFFSETS)
    world.bucket.denied.clear()
    world.lose_pages()
    world.restart()

    assert await world.repair() == []
    assert await world.read() == (records(without=(4, 5)), [])


# --- Beside other work ---


@pytest.mark.extended
async def test_repair_that_is_cancelled_at_any_write_can_be_repeated(with_disk):
    def cancel_at(task, numbers, kind, _name):
        if kind == "put" and not next(numbers):
            task.cancel()

    world = with_disk
    world.lose_pages()
    world.bucket.lose(world.chunk(4))
    saved = world.saved()
    await world.repair()
    for writes in range(len(world.bucket.objects) - len(saved[0])):
        await world.return_to(saved)
        task = asyncio.create_task(world.repair())
        world.bucket.before_call = partial(cancel_at, task, count(-writes))
        await asyncio.wait([task])
        assert task.cancelled()

        assert await world.repair() == []
        assert await world.read() == (records(), [])


@pytest.mark.extended
async def test_uploads_and_garbage_collection_run_beside_a_repair(with_disk):
    async def work():
        for _ in range(3):
            await with_disk.upload()
            await with_disk.collect_all()

    for name in with_disk.stored(".log"):
        with_disk.bucket.damage(name)

    await asyncio.gather(with_disk.repair(), work())

    await with_disk.round()
    await with_disk.collect_all()
    assert await with_disk.read() == (records(end=END + 6), [])


async def test_outage_is_not_taken_for_damage(world):
    world.lose_pages()
    world.fail_calls("get", ".log", after=3)
    before = world.saved()

    with pytest.raises(StoreError, match="unavailable"):
        await world.repair(give_up=ALL_OFFSETS)
    assert world.saved() == before


async def test_regular_check_finds_a_lost_chunk_by_listings(world):
    await world.repairer.check_due()
    world.bucket.lose(name := world.chunk(4))
    read = []
    world.bucket.before_call = lambda _kind, name: read.append(name)
    await world.repairer.check_due()
    assert read == []

    world.clock.passed_ms += DELAYS_PER_CHECK * DELAY_MS
    await world.repairer.check_due()

    (failure,) = world.failures.within(world.partition(), ALL_OFFSETS)
    assert "offsets 4 to 5 of web-0" in failure.message
    assert [each for each in read if each.endswith(".log")] == [name]


async def test_regular_check_does_not_forget_damage_that_listings_hide(world):
    world.bucket.damage(world.chunk(4))
    await world.check()

    await world.repairer.check_due()

    assert len(world.failures.within(world.partition(), ALL_OFFSETS)) == 1


# --- Garbage collection ---


async def test_no_chunk_is_collected_while_pages_are_lost(world):
    chunks = world.stored(".log")
    world.lose_pages()

    await world.collect_all()

    assert world.stored(".log") == chunks


@pytest.mark.extended
@pytest.mark.parametrize(("uploads", "collects"), [(1, True), (2, False)])
async def test_older_metadata_keeps_later_uploads_until_their_offsets_are_deleted(
    world, uploads, collects
):
    older = world.saved()
    for _ in range(uploads):
        await world.upload()
    if collects:
        await world.collect_all()
    chunks = set(world.stored(".log"))
    await world.return_to(older, objects=False)
    world.bucket.delete([each for each in world.bucket.objects if "/claims/" in each])

    await world.repairer.check_due()
    for _ in range(3):
        await world.upload()
    world.restart()
    await world.collect_all()

    assert await world.read() == (records(end=world.log_end()), [])
    assert chunks <= set(world.bucket.objects)
    assert (await world.check()).kept

    await world.archiver.advance_start(world.partition(), world.log_end(), timeout_ms=1)
    await world.round()
    for _ in range(2):
        world.restart()
        await world.collect_all()
    assert world.bucket.list(world.objects.directory(world.partition())) == []


async def test_older_metadata_keeps_later_topics_until_their_markers_are_deleted(world):
    await world.publish(controller_id=ME)
    chunk = f"{directory_of(world.objects.prefix, UUID(int=99), 0)}/000000/chunk.log"
    world.bucket.put(chunk, b"")
    world.bucket.put(claim := f"{world.objects.prefix}/claims/later", b"")
    await world.collect()
    world.bucket.lose(claim)

    await world.collect_all()
    (marker,) = world.stored("/kept")
    assert chunk in world.bucket.objects
    assert f"delete {marker}" in world.collector.problem

    world.bucket.lose(marker)
    await world.collect()
    assert chunk not in world.bucket.objects
