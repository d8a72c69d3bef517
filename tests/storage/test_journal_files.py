"""Which files a journal reads, resumes, reuses and asks for, and which of them are damage."""

import errno

import pytest

from ottla.common.runtime.witness import Witness
from ottla.model.limits import KIB
from ottla.storage.journal.contents import WITNESS_FILE, file_name, read_journal
from ottla.storage.journal.entries import ENTRY_HEADER_BYTES, encode_entry, entries_in
from ottla.storage.journal.replay import continuation
from tests.storage.test_journal import (
    DATA,
    TOKEN,
    first_file,
    found,
    grown,
    journal_on,
    new_disk,
    part,
    write,
)
from tests.storage.test_journal_edges import LARGEST, SIZE, two_records_at

JOURNAL = DATA / "journal"


def contents_of(disk, **options):
    return read_journal(DATA, file_system=disk, file_bytes=[SIZE], **options)


def path_of(index):
    return JOURNAL / file_name(TOKEN, index)


def resumed(disk, sizes=(SIZE, SIZE)):
    journal = journal_on(disk, sizes)
    journal.resume(contents_of(disk))
    return journal


def with_files(count, *, sizes):
    journal = journal_on(new_disk(), sizes)
    for _ in range(count):
        assert journal.grow()
    return journal


# --- Reading ---


@pytest.mark.parametrize("token", [b"\x01" * 8, b"\xff" * 8])
def test_file_of_another_journal_than_the_witness_names_is_damage_but_is_replayed(token):
    disk = new_disk()
    write(grown(disk, (SIZE, SIZE)), 0)
    foreign = JOURNAL / file_name(token, 0)
    entry = encode_entry(token, number=0, first_needed=0, body=part(5).encode())
    disk.replace(foreign, b"".join(entry))

    assert found(disk) == (
        [0, 5],
        f"{foreign} belongs to an earlier journal, or to that of another broker",
    )


def test_witness_without_a_journal_is_damage():
    disk = new_disk()
    grown(disk, (SIZE, SIZE))

    disk.remove(JOURNAL)

    assert found(disk) == ([], f"{JOURNAL} is missing or empty, but it was in use")


@pytest.mark.parametrize("has_records", [False, True])
def test_records_in_the_journal_after_a_clean_shutdown_are_damage(has_records):
    disk = new_disk()
    write(grown(disk), *range(has_records))

    assert contents_of(disk, stopped_cleanly=True).damage == (
        f"{JOURNAL} has records, but a clean shutdown removes the journal" if has_records else None
    )


def test_file_that_a_crash_left_unfilled_is_unused_and_is_not_damage():
    disk = new_disk()
    write(grown(disk, (SIZE,)), 0)

    disk.replace(path_of(1), bytes(SIZE // 2))

    assert (found(disk), contents_of(disk).unused) == (([0], None), [path_of(1)])


def test_statement_of_another_size_is_ignored():
    disk = new_disk()
    write(grown(disk, (SIZE, SIZE)), 0)

    Witness(DATA / WITNESS_FILE, file_system=disk).record(b"short")

    assert found(disk) == ([0], None)


def test_files_are_listed_by_age_also_after_one_was_reused():
    disk = new_disk()
    write(journal := grown(disk), 0, 1, 2, 3)

    journal.release(2)
    write(journal, 4)

    assert [each.path for each in contents_of(disk).files] == [path_of(1), path_of(0)]


def test_entry_is_found_one_byte_after_something_that_looks_like_its_token():
    token = b"a" * 8
    content = b"".join([b"a", *encode_entry(token, number=4, first_needed=0, body=b"body")])

    assert [each.number for each in entries_in(content, token)] == [4, 5]


def test_replay_skips_all_batches_of_a_part_that_the_log_has():
    whole = part(0, b"".join(map(two_records_at, (0, 2, 4))), records=6, previous_epoch=-1)

    assert continuation([whole], end_offset=4, last_epoch=-1) == two_records_at(4)


# --- Resuming ---


def test_resumed_journal_syncs_its_files_and_counts_them_towards_its_limit():
    disk = new_disk()
    write(grown(disk), 0, 1, 2)
    disk.counts.clear()

    journal = resumed(disk)

    # One sync is for the witness.
    assert (disk.counts["sync"], journal.is_half_full, journal.wants_file) == (3, True, False)
    assert (journal.grow(), len(disk.list(JOURNAL))) == (True, 2)


def test_witness_of_a_resumed_journal_has_the_size_of_all_its_files():
    disk = new_disk()
    write(grown(disk, (SIZE, SIZE)), 0, 1, 2)
    resumed(disk)

    disk.remove(path_of(0))

    assert found(disk)[1] == f"the files in {JOURNAL} have {SIZE} bytes, but had {2 * SIZE}"


def test_interrupted_removal_of_spare_files_is_not_damage():
    disk = new_disk()
    write(grown(disk, (SIZE,) * 3), 0)
    disk.fail("remove", errno.EIO, name_suffix=path_of(2).name)

    with pytest.raises(OSError, match="Input/output"):
        resumed(disk)

    assert found(disk) == ([0], None)


@pytest.mark.parametrize("restarts", [False, True])
def test_entries_after_a_release_repeat_the_first_needed_number(restarts):
    disk = new_disk()
    write(journal := grown(disk), 0)
    journal.release(1)

    write(resumed(disk) if restarts else journal, 1)

    entries = entries_in(disk.read(first_file(disk)), TOKEN)
    assert [each.first_needed for each in entries] == [0, 1, 1, 1]


# --- Growth and checkpoints ---


def test_new_journal_wants_a_file_and_no_checkpoint():
    journal = journal_on(new_disk())

    assert (journal.wants_file, journal.is_half_full) == (True, False)


def test_journal_that_may_have_no_files_stops_asking_for_one():
    journal = journal_on(new_disk(), ())

    assert (journal.grow(), journal.wants_file) == (True, False)


def test_entry_that_fits_into_no_file_asks_for_the_next_one():
    journal = with_files(1, sizes=(SIZE, 2 * SIZE))

    assert not journal.write(bytes(SIZE))
    assert (journal.wants_file, journal.is_half_full) == (True, False)


def test_journal_with_a_spare_file_asks_for_no_other():
    journal = with_files(2, sizes=(SIZE,) * 3)

    assert journal.write(bytes(LARGEST))
    assert not journal.wants_file


@pytest.mark.parametrize(("files", "limit"), [(1, 1), (2, 6)])
def test_no_checkpoint_is_due_with_one_file_in_use_or_while_the_journal_can_grow(files, limit):
    journal = with_files(files, sizes=(SIZE,) * limit)

    for _ in range(files):
        assert journal.write(bytes(LARGEST))

    assert not journal.is_half_full


@pytest.mark.parametrize("missing_bytes", [0, 1])
def test_checkpoint_is_due_beyond_half_of_the_size_or_when_an_entry_is_rejected(missing_bytes):
    rest_bytes = 2 * (LARGEST + ENTRY_HEADER_BYTES) - SIZE - KIB - missing_bytes
    journal = grown(new_disk(), (SIZE, KIB, rest_bytes))

    assert journal.write(bytes(LARGEST))
    assert journal.write(b"")
    assert journal.is_half_full == bool(missing_bytes)
    assert not journal.write(bytes(LARGEST))
    assert journal.is_half_full


def test_new_file_has_exactly_its_size():
    disk = new_disk()

    grown(disk, (33 * KIB,))

    assert disk.read(path_of(0)) == bytes(33 * KIB)


def test_removed_journal_gets_no_new_witness():
    disk = new_disk()
    (journal := grown(disk, (SIZE, SIZE))).remove()

    journal.sync_witness()

    assert not disk.list(DATA)
