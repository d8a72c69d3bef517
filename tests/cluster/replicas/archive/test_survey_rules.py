"""A survey finds what a lost page named, and what was uploaded after a known version."""

import pytest

from ottla.cluster.replicas.archive.survey import DamagedObjectError, matches
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.objects import ObjectMissingError, StoreUnavailableError
from ottla.model.replacing import replace
from ottla.storage.chunks.rebuilding import covering, placeholder
from tests.cluster.replicas.archive.directory import EPOCHS, Directory, archive_of, path
from tests.storage.stored_chunks import batches, named, outline


@pytest.fixture
def web():
    return Directory()


# --- Objects ---


async def test_checksum_covers_all_of_a_large_object(web):
    content = bytes(range(251)) * 5_000
    entry = replace(web.chunk(0, 1), size_bytes=len(content), crc32c=crc32c(content))

    assert await matches(memoryview(content), entry)
    assert not await matches(memoryview(content[:-1] + b"x"), entry)


async def test_object_of_another_size_is_damaged_and_its_bytes_count_as_read(web):
    chunk, sizes = web.chunk(0, 1), []

    with pytest.raises(DamagedObjectError, match=path(chunk)):
        await web.survey(has_read=sizes.append).read(replace(chunk, size_bytes=1))
    assert sizes == [chunk.size_bytes]


@pytest.mark.parametrize(
    ("kind", "reason"), [(".missing", "no readable chunk"), (".undecided", "cannot be decided")]
)
async def test_reading_a_placeholder_explains_it(web, kind, reason):
    with pytest.raises(ObjectMissingError, match=reason):
        await web.survey().read(placeholder(web.chunk(0, 1), range(1), kind))


@pytest.mark.parametrize(("options", "reads"), [({}, 1), ({"attempts": 3}, 3)])
async def test_retries_of_an_unavailable_store_are_bounded(web, options, reads):
    chunk, web.bucket.is_down = web.chunk(0, 1), True

    with pytest.raises(StoreUnavailableError):
        await web.survey(**options).read(chunk)
    assert len(web.read) == reads


async def test_listing_has_only_chunks_and_pages_of_the_offsets_in_their_order(web):
    _, second, _ = web.chunk(0, 1), web.chunk(2, 3), web.chunk(3, 4)
    first = web.chunk(1, 2, version=256)
    web.chunk(1, 2, suffix="log.tmp")

    assert [it.name for it in await web.survey().listed(range(1, 3))] == [first.name, second.name]


async def test_folders_are_listed_once(web):
    survey = web.survey()
    for chunk in web.chunks(0, 2):
        await survey.listed(chunk.offsets)

    assert web.bucket.calls["list"] == 1


@pytest.mark.parametrize(("damaged", "has_first"), [(0, False), (1, True)])
async def test_first_chunk_must_be_readable_to_count(web, damaged, has_first):
    chunks = web.chunks(0, 2)
    web.bucket.damage(path(chunks[damaged]))

    assert await web.survey().has_first_chunk(web.page(*chunks)) is has_first


@pytest.mark.parametrize(("start_offset", "skipped"), [(1, 0), (2, 1), (4, 2)])
async def test_chunks_before_the_start_are_skipped(web, start_offset, skipped):
    chunks = [web.chunk(0, 2), web.chunk(2, 4)]
    archive = archive_of(web.page(*chunks), start_offset)

    assert [each async for each in web.survey().chunks(archive)] == chunks[skipped:]


# --- Lost pages ---


async def test_lost_root_is_reassembled_from_the_highest_pages_and_the_loose_chunks(web):
    high = web.page(*(web.page(*web.chunks(n, n + 3)) for n in (0, 3, 6)))
    entries = [
        high,
        web.chunk(9, 10),
        web.chunk(10, 13, batches(11)),
        web.chunk(13, 15, batches(13)),
    ]

    assert await web.survey().rebuilt(web.lose(web.page(*entries)), ()) == entries


@pytest.mark.parametrize("offset", [3, 4])
async def test_earlier_failed_upload_does_not_prevent_reassembly(web, offset):
    web.chunk(offset, 5)
    entries = [web.page(*web.chunks(0, 3)), web.chunk(3, 5, version=2)]

    assert await web.survey().rebuilt(web.lose(web.page(*entries, version=2)), ()) == entries


async def test_empty_chunk_ends_at_the_next_object(web):
    empty = replace(web.chunk(3, 4, b""), newest_ms=web.bucket.wall_ms())
    entries = [web.page(*web.chunks(0, 3)), empty, web.chunk(4, 5)]

    assert await web.survey().rebuilt(web.lose(web.page(*entries)), ()) == entries


async def test_chunk_of_a_later_version_is_not_adopted(web):
    lost = web.lose(web.page(web.lose(web.chunk(0, 1))))
    web.chunk(0, 1, version=2)

    assert outline(await web.survey().rebuilt(lost, EPOCHS)) == [(0, 1, "missing")]


@pytest.mark.parametrize(("kind", "becomes"), [(".missing", "log"), (".undecided", "undecided")])
async def test_only_a_missing_placeholder_is_replaced_by_its_chunk(web, kind, becomes):
    lost = placeholder(web.lose(web.page(web.chunk(0, 1), version=2)), range(1), kind)

    assert outline(await web.survey().rebuilt(lost, EPOCHS)) == [(0, 1, becomes)]


@pytest.mark.parametrize(("version", "proves"), [(1, False), (2, True), (3, False)])
async def test_later_page_proves_a_chunk_committed_unless_the_page_is_kept(web, version, proves):
    web.page(chunk := web.chunk(0, 1), version=version)
    web.keep("3-0-u")
    lost = web.lose(web.page(chunk, web.lose(web.chunk(1, 2)), version=4))

    assert (chunk in await web.survey().rebuilt(lost, ())) is proves


@pytest.mark.parametrize(
    ("rival", "is_at_risk"),
    [
        pytest.param({"version": 1}, False, id="earlier"),
        pytest.param({"version": 2, "unique": "v"}, True, id="same version"),
        pytest.param({"version": 3}, True, id="later"),
        pytest.param({"version": 3, "unique": "kept"}, False, id="kept"),
        pytest.param({"version": 3, "suffix": "page"}, False, id="page"),
    ],
)
async def test_chunks_from_a_rival_on_may_be_garbage(web, rival, is_at_risk):
    *chunks, last = web.chunks(0, 4, version=2)
    web.chunk(1, 3, **rival)
    web.keep("3-0-kept")
    lost = web.page(*chunks, web.lose(last), version=4)

    found = await web.survey().possible_garbage(lost, [*chunks, placeholder(lost, last.offsets)])

    assert found == (chunks[1:] if is_at_risk else [])


async def test_chunk_that_is_named_after_another_offset_may_be_garbage(web):
    lost, moved = web.page(web.lose(web.chunk(0, 2))), covering(web.chunk(1, 2), range(2))

    assert await web.survey().possible_garbage(lost, [moved]) == [moved]


async def test_chunks_that_give_the_checksum_of_their_page_are_not_garbage(web):
    chunk, _ = web.chunk(0, 1), web.chunk(0, 1, version=2)

    assert await web.survey().possible_garbage(web.page(chunk, version=3), [chunk]) == []


# --- Later uploads ---


async def latest_chunks(web, after=None, **options):
    survey = web.survey()
    return [each async for each in survey.chunks(await survey.latest(after, **options))]


@pytest.mark.parametrize(
    "attempt",
    [
        pytest.param({"version": 1, "epoch": 1}, id="known version"),
        pytest.param({"version": 2, "epoch": 0}, id="deposed leader"),
        pytest.param({"version": 3, "epoch": 1}, id="kept"),
    ],
)
async def test_upload_that_cannot_be_committed_does_not_extend_the_archive(web, attempt):
    known = archive_of(web.page(web.chunk(0, 1)))
    web.chunk(1, 2, **attempt)
    web.keep("3-1-u")

    assert await web.survey().latest(known, leader_epoch=1) == known


async def test_directory_without_readable_objects_has_no_archive(web):
    web.bucket.damage(path(web.chunk(0, 1)))

    assert await web.survey().latest(None) is None


async def test_archive_without_pages_begins_at_its_first_chunk(web):
    chunks = web.chunks(5, 7)

    assert await latest_chunks(web) == chunks


async def test_gap_before_a_later_chunk_is_missing(web):
    known = archive_of(web.page(web.chunk(0, 1)))
    web.chunk(2, 3, version=3)

    found = await latest_chunks(web, known)

    assert outline(found) == [(0, 1, "log"), (1, 2, "missing"), (2, 3, "log")]


async def test_last_leader_that_used_a_version_wins(web):
    web.page(web.chunk(0, 2))
    chunk = web.chunk(0, 1, epoch=1)

    assert await latest_chunks(web) == [chunk]


@pytest.mark.parametrize(("known_start", "start"), [(0, 1), (2, 2)])
async def test_newest_root_can_only_advance_the_start(web, known_start, start):
    expired, chunk = web.chunk(0, 1), web.chunk(1, 3)
    known = archive_of(web.page(expired, chunk), known_start)
    web.page(expired, chunk, version=2)
    web.page(chunk, version=3)
    web.chunk(3, 4, version=4)

    found = await web.survey().latest(known)

    assert (found.version, found.start_offset, found.end_offset) == (4, start, 4)


async def test_full_page_is_not_taken_for_a_root(web):
    chunks = web.chunks(0, 4)
    web.page(*chunks[1:])

    assert await latest_chunks(web) == chunks


async def test_root_is_the_last_page_of_its_attempt(web):
    chunks = [web.chunk(0, 1), web.lose(web.chunk(1, 2))]
    web.page(web.page(chunks[0]), chunks[1])

    assert await latest_chunks(web) == chunks


@pytest.mark.parametrize("field", ["name", "size_bytes", "crc32c", "end_offset"])
async def test_root_that_misstates_a_chunk_is_used_only_for_an_estimate(web, field):
    chunk = web.chunk(0, 3)
    value = named(0, unique="v") if field == "name" else getattr(chunk, field) ^ 1
    web.page(misstated := replace(chunk, **{field: value}))

    assert await latest_chunks(web) == [chunk]
    assert await latest_chunks(web, is_estimate=True) == [misstated]


@pytest.mark.parametrize("content", [batches(0), batches(0, 1, epoch=1)], ids=["short", "epoch"])
async def test_root_is_trusted_over_a_chunk_that_has_changed(web, content):
    web.page(chunk := web.chunk(0, 2))
    web.bucket.put(path(chunk), content)

    assert await latest_chunks(web) == [chunk]
