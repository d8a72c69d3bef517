"""Without its entry, a chunk is judged by its name and its batches."""

from uuid import UUID

import pytest

from ottla.common.record.checksum import crc32c
from ottla.common.record.transaction_markers import MarkerRecord, marker_batch
from ottla.model.archive import ArchivedEpoch, ArchiveEntry
from ottla.storage.chunks import names
from tests.storage.stored_chunks import UPLOADED_MS, batches, examined, named, placed

PAGE = named(0, 5, epoch=2, serial=3, suffix="page")

# --- Names ---


def test_stored_names_do_not_change():
    attempt = names.ObjectNames(256, 2, "ab")

    assert names.identity_name("shop") == "shop/identity"
    assert names.claims_directory("shop") == "shop/claims"
    assert names.directory_of("shop", UUID(int=0), 3) == f"shop/{'A' * 22}/3"
    assert attempt.next(7, "log") == "000001/00000000000000000007-256-2-ab-0.log"
    assert attempt.next(7, "page") == "000001/00000000000000000007-256-2-ab-1.page"


@pytest.mark.parametrize(("name", "serial"), [(named(4, serial=12), 12), ("notes.page", -1)])
def test_serial_is_the_last_number_of_a_name(name, serial):
    assert names.serial_of(name) == serial


@pytest.mark.parametrize(
    ("marker", "keeps"), [("5-2-u", True), ("5-2-u-3", True), ("5-2-u-4", False), ("5-2-v", False)]
)
def test_marker_keeps_one_attempt_or_one_object(marker, keeps):
    assert names.is_kept(PAGE, {marker}) is keeps


@pytest.mark.parametrize(
    ("name", "page", "is_possible"),
    [
        pytest.param(named(0, 4, epoch=2), PAGE, True, id="earlier version"),
        pytest.param(named(0, 4, epoch=1), PAGE, True, id="earlier leader"),
        pytest.param(named(0, 5, epoch=2), PAGE, True, id="same attempt"),
        pytest.param(named(0, 5, epoch=2, unique="v"), PAGE, False, id="other attempt"),
        pytest.param(named(0, 6, epoch=2), PAGE, False, id="later version"),
        pytest.param(named(0, 4, epoch=3), PAGE, False, id="later leader"),
        pytest.param(PAGE, PAGE, False, id="itself"),
        pytest.param("notes.log", PAGE, False, id="foreign object"),
        pytest.param(named(0), "notes.page", False, id="foreign page"),
    ],
)
def test_page_can_name_only_older_objects_and_those_of_its_attempt(name, page, is_possible):
    assert names.may_be_below(name, page) is is_possible


@pytest.mark.parametrize("kind", [".missing", ".undecided"])
def test_name_of_a_placeholder_has_its_offsets_its_kind_and_the_attempt_of_its_page(kind):
    name = names.placeholder_name(PAGE, range(7, 9), kind)

    assert name == f"000000/00000000000000000007-5-2-u-2{kind}"
    assert (names.is_placeholder(name), names.placeholder_kind(name)) == (True, kind)


# --- Contents ---


def test_entry_is_derived_from_the_batches_and_counts_no_markers():
    commit = MarkerRecord(aborted=False, coordinator_epoch=0)
    marker = marker_batch(commit, producer_id=7, producer_epoch=0, timestamp_ms=20)
    content = batches(4, records=2, timestamp_ms=[10, 30]) + placed(marker, 8)

    assert examined(content, 4, name="a.log").entry == ArchiveEntry(
        name="a.log",
        size_bytes=len(content),
        crc32c=crc32c(content),
        height=0,
        start_offset=4,
        end_offset=9,
        records=2,
        chunk_bytes=len(content),
        max_timestamp_ms=30,
        first_record_ms=10,
        newest_ms=30,
    )


@pytest.mark.parametrize(("named_offset", "start_offset"), [(3, 4), (4, 4), (5, 5), (6, 4)])
def test_name_gives_the_start_only_within_the_first_batch(named_offset, start_offset):
    assert examined(batches(4, 6, records=2), named_offset).entry.start_offset == start_offset


def test_empty_chunk_covers_no_offsets():
    entry = examined(b"", 4).entry

    assert (entry.start_offset, entry.end_offset, entry.records) == (4, 4, 0)


def test_chunk_without_timestamps_expires_by_the_time_of_its_upload():
    assert examined(batches(0, timestamp_ms=-1)).entry.newest_ms == UPLOADED_MS


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(batches(0, 1)[:-1], id="truncated"),
        pytest.param(batches(0, 1)[:-1] + b"x", id="checksum"),
        pytest.param(batches(1, 0), id="descending"),
        pytest.param(batches(0, 1, records=2), id="overlapping"),
        pytest.param(batches(-1), id="negative"),
    ],
)
def test_damaged_chunk_is_not_a_candidate(content):
    assert examined(content) is None


@pytest.mark.parametrize(
    ("last_offset", "accepted"), [(3, [1, 2, 3]), (4, [2]), (7, [2]), (8, [3])]
)
def test_batch_needs_the_leader_epoch_of_its_last_offset_if_that_is_known(last_offset, accepted):
    epochs = [ArchivedEpoch(2, 4), ArchivedEpoch(3, 8)]
    contents = {n: batches(last_offset - 1, records=2, epoch=n) for n in (1, 2, 3)}

    assert [n for n, it in contents.items() if examined(it, epochs=epochs)] == accepted
