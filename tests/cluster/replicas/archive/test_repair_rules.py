"""An inspection reads only what it must, and a repair stores only what fits the lost entry."""

import pytest

from ottla.cluster.replicas.archive.inspection import LISTINGS_MAX, SPARES_MAX
from ottla.cluster.replicas.archive.repair import Repair
from ottla.model.archive import Archive
from ottla.model.archive_repair import ArchiveCheck, Piece
from ottla.storage.chunks.names import VERSIONS_PER_FOLDER, ObjectNames, marker_of
from ottla.storage.chunks.rebuilding import placeholder
from tests.cluster.replicas.archive.directory import Directory, path
from tests.storage.stored_chunks import batches, outline


class Repairing(Directory):
    async def repair(self, root, *, start=0, local=None, **options):
        """Return the offsets and source of each fault. The start advances after the inspection."""

        async def put(name, content):
            self.bucket.put(f"web/{name}", content)

        async def commit(step):
            self.commits.append(await step(ObjectNames(9 + len(self.commits), 0, "r")))

        async def read_replica(_offsets, _max_bytes):
            return local

        self.commits = []
        repair = Repair(
            await self.inspect(root),
            ArchiveCheck(repairs=True, **options),
            start_offset=start,
            put=put,
            commit=commit,
            read_replica=read_replica,
        )
        await repair.run()
        return sorted((it.start_offset, it.end_offset, it.source) for it in repair.faults)

    def gap(self, start, end, kind=".missing"):
        return placeholder(self.lose(self.chunk(start, end)), range(start, end), kind)


@pytest.fixture
def web():
    return Repairing()


def piece(start, end, **options):
    return Piece(range(start, end), batches(*range(start, end), **options))


# --- Inspections ---


@pytest.mark.parametrize(("start", "offsets"), [(0, range(1, 2)), (1, range(2))])
async def test_only_requested_offsets_that_are_not_deleted_are_read(web, start, offsets):
    root = web.page(*(chunks := web.chunks(0, 3)))

    await web.inspect(root, start=start, offsets=offsets)

    assert (web.read, web.report.objects) == ([path(root), path(chunks[1])], 2)


async def test_check_by_listings_reads_only_suspects_and_chunks_of_another_size(web):
    _, suspect, emptied = chunks = web.chunks(0, 3)
    web.bucket.put(path(emptied), b"")

    await web.inspect(web.page(*chunks), reads_chunks=False, suspects=[suspect])

    assert web.read[1:] == [path(suspect), path(emptied)]


@pytest.mark.parametrize(("last", "repeated"), [(0, 0), (1, 1), (2, 0)])
async def test_least_recently_used_listing_is_evicted(web, last, repeated):
    folders = enumerate([*range(LISTINGS_MAX), 0, LISTINGS_MAX, last])
    chunks = [web.chunk(n, n + 1, version=it * VERSIONS_PER_FOLDER) for n, it in folders]

    await web.inspect(web.page(*chunks), reads_chunks=False)

    assert web.bucket.calls["list"] == LISTINGS_MAX + 1 + repeated


@pytest.mark.parametrize(("first", "next_offset"), [(0, 2), (3, 3)])
async def test_outdated_check_continues_at_the_collected_object(web, first, next_offset):
    collected = web.lose(web.chunk(2, 4))
    root = web.page(web.chunk(0, 2), collected, web.lose(web.chunk(4, 5)))

    found = await web.inspect(root, offsets=range(first, 5), garbage=[collected])

    assert (found.faults, web.report.next_offset) == ({}, next_offset)


async def test_cached_page_keeps_the_entries_of_lost_chunks(web):
    root = web.lose(web.page(chunk := web.lose(web.chunk(0, 1))))

    found = await web.inspect(root, cached={root: [chunk]})

    assert (found.rebuilt, list(found.faults)) == ({root: [chunk]}, [root, chunk])


@pytest.mark.parametrize(("wrong", "is_found"), [(SPARES_MAX - 1, True), (SPARES_MAX, False)])
async def test_search_for_a_repeated_upload_is_bounded(web, wrong, is_found):
    web.bucket.damage(path(chunk := web.chunk(1, 2)))
    for _ in range(wrong):
        web.chunk(1, 2, batches(1, text=b"wrong"), version=2)
    web.chunk(1, 2, version=3)

    found = await web.inspect(web.page(web.chunk(0, 1), chunk))

    assert await found.spare(chunk) == (batches(1) if is_found else None)


async def test_objects_of_another_size_do_not_end_the_search_for_a_repeated_upload(web):
    chunk = web.lose(web.chunk(1, 2))
    for _ in range(SPARES_MAX):
        web.chunk(1, 3, version=2)
    web.chunk(1, 2, version=3)

    found = await web.inspect(web.page(web.chunk(0, 1), chunk))

    assert await found.spare(chunk) == batches(1)


@pytest.mark.parametrize(("text", "suffix"), [(b"right", "log"), (b"wrong", "undecided")])
async def test_longer_upload_is_adopted_only_if_it_continues_the_shorter(web, text, suffix):
    first = web.chunk(0, 2, batches(0, 1, text=b"right"))
    web.chunk(0, 3, batches(0, text=b"right") + batches(1, 2, text=text))
    root = web.lose(web.page(first, web.lose(web.chunk(2, 4))))

    found = await web.survey().rebuilt(root, ())

    assert found[0].name.endswith(suffix)


async def test_root_of_a_failed_attempt_does_not_hide_the_longer_retry(web):
    web.page(web.chunk(0, 2))
    web.chunk(0, 4)

    assert (await web.survey().latest(None)).end_offset == 4


async def restored_after_a_deletion(web, described_start):
    survey = web.survey()
    known = Archive(start_offset=described_start, end_offset=described_start)
    return [each async for each in survey.chunks(await survey.latest(known))]


@pytest.mark.parametrize("described_start", [0, 2])
async def test_root_of_a_failed_attempt_does_not_hide_a_retry_after_a_deletion(
    web, described_start
):
    web.page(web.chunk(0, 3))
    web.page(*(retry := [web.chunk(2, 5), web.chunk(5, 6)]))

    assert await restored_after_a_deletion(web, described_start) == retry


async def test_retry_after_a_deletion_is_restored_without_its_root(web):
    web.page(web.chunk(0, 3))
    retry = [web.chunk(2, 4), web.chunk(4, 5)]

    assert await restored_after_a_deletion(web, 2) == retry


async def test_half_deleted_longer_attempt_does_not_hide_an_intact_retry(web):
    web.page(web.chunk(0, 2), web.lose(web.chunk(2, 6)))
    web.page(*(retry := [web.chunk(0, 2), web.chunk(2, 4)]))

    assert await restored_after_a_deletion(web, 0) == retry


async def test_lost_chunk_after_the_end_of_a_shorter_attempt_is_named(web):
    web.page(web.chunk(0, 2))
    web.page(*(retry := [web.chunk(0, 2), web.lose(web.chunk(2, 4))]))

    assert await restored_after_a_deletion(web, 0) == retry


async def test_chunks_of_another_size_or_offset_are_not_read_as_spares(web):
    chunk, *_ = web.lose(web.chunk(0, 1)), web.chunk(0, 2), web.chunk(1, 2)
    found = await web.inspect(web.page(chunk))
    web.read.clear()

    assert (await found.spare(chunk), web.read) == (None, [])


# --- Pages ---


async def test_intact_archive_gets_no_commit(web):
    assert (await web.repair(web.page(web.chunk(0, 1)), give_up=range(1)), web.commits) == ([], [])


@pytest.mark.parametrize(("lacks_chunk", "source"), [(False, "store"), (True, "")])
async def test_denied_page_is_replaced_only_if_all_its_chunks_are_found(web, lacks_chunk, source):
    web.bucket.deny(path(root := web.page(*(chunks := web.chunks(0, 2)))))
    if lacks_chunk:
        web.lose(chunks[1])

    assert await web.repair(root, local=piece(0, 2), give_up=range(2)) == [(0, 2, source)]


async def test_lost_page_without_chunks_is_replaced_by_a_placeholder(web):
    await web.repair(root := web.lose(web.page(web.lose(web.chunk(0, 2)))))

    assert [outline(each[root]) for each in web.commits] == [[(0, 2, "missing")]]


@pytest.mark.parametrize(("start", "copied"), [(0, [(0, 1, "log")]), (1, [])])
async def test_adopted_chunk_that_may_be_garbage_is_copied_unless_deleted(web, start, copied):
    root = web.lose(web.page(web.chunk(0, 1), web.lose(web.chunk(1, 2)), version=2))
    web.chunk(0, 1, unique="v")

    await web.repair(root, start=start)

    assert outline(web.commits[0]) == [(0, 2, "page"), *copied]


# --- Chunks ---


@pytest.mark.parametrize(
    ("spare", "supplied", "source"),
    [
        (b"right", b"right", "store"),
        (b"wrong", b"right", "request"),
        (b"wrong", b"wrong", "replica"),
    ],
)
async def test_chunk_is_taken_from_the_first_source_with_its_checksum(web, spare, supplied, source):
    root = web.page(lost := web.lose(web.chunk(0, 2)))
    web.chunk(0, 2, batches(0, 1, text=spare))

    faults = await web.repair(root, supplied=piece(0, 2, text=supplied), local=piece(0, 2))

    assert faults == [(0, 2, source)]
    assert [await web.survey().read(each) for each in web.commits[0][lost]] == [batches(0, 1)]


async def test_empty_chunk_needs_no_source(web):
    assert await web.repair(web.page(web.lose(web.chunk(0, 2, b"")))) == [(0, 2, "store")]


async def test_chunk_that_was_deleted_meanwhile_is_not_repaired(web):
    root = web.page(web.lose(web.chunk(0, 2)))

    assert (await web.repair(root, start=2, local=piece(0, 2)), web.commits) == ([], [])


async def test_partly_deleted_chunk_is_replaced_by_its_remaining_records(web):
    root = web.page(lost := web.lose(web.chunk(0, 4)))

    assert await web.repair(root, start=2, local=piece(2, 4)) == [(2, 4, "replica")]
    assert [(each.offsets, each.records) for each in web.commits[0][lost]] == [(range(4), 2)]


@pytest.mark.parametrize("local", [piece(2, 3), piece(3, 4), piece(2, 5), piece(2, 4, epoch=1)])
async def test_partly_deleted_chunk_rejects_other_records(web, local):
    root = web.page(web.lose(web.chunk(0, 4)))

    assert await web.repair(root, start=2, local=local) == [(2, 4, "")]


@pytest.mark.parametrize("kind", ["missing", "undecided"])
async def test_piece_divides_a_placeholder(web, kind):
    root = web.page(lost := web.gap(0, 4, f".{kind}"))

    faults = await web.repair(root, supplied=Piece(range(1, 3), batches(2)))

    assert faults == [(0, 1, ""), (1, 3, "request"), (3, 4, "")]
    assert outline(web.commits[0][lost]) == [(0, 1, kind), (1, 3, "log"), (3, 4, kind)]


@pytest.mark.parametrize("supplied", [piece(1, 1), piece(1, 3), Piece(range(1), batches(0, 1))])
async def test_placeholder_rejects_a_piece_without_offsets_or_with_too_many(web, supplied):
    assert await web.repair(web.page(web.gap(0, 2)), supplied=supplied) == [(0, 2, "")]


# --- Giving up ---


@pytest.mark.parametrize(
    ("give_up", "source"), [(range(1, 4), "nothing"), (range(2, 4), ""), (range(1, 3), "")]
)
async def test_chunk_is_given_up_only_with_all_its_remaining_offsets(web, give_up, source):
    root = web.page(web.lose(web.chunk(0, 4)))

    assert await web.repair(root, start=1, give_up=give_up) == [(1, 4, source)]


async def test_chunk_with_a_source_is_not_given_up(web):
    root = web.page(web.lose(web.chunk(0, 2)))

    assert await web.repair(root, local=piece(0, 2), give_up=range(2)) == [(0, 2, "replica")]


async def test_giving_up_stores_an_empty_chunk_and_keeps_the_damaged_one(web):
    web.bucket.damage(path(lost := web.chunk(0, 2)))

    await web.repair(web.page(lost, web.chunk(2, 3)), give_up=range(3))

    (empty,) = web.commits[0][lost]
    assert (empty.offsets, await web.survey().read(empty)) == (range(2), b"")
    assert web.markers() == [marker_of(lost.name)]
