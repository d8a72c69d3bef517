"""The journal at the edges of its sizes, of its witness, and of replay."""

import errno

import pytest

from ottla.common.record.batch import RecordBatch, with_header
from ottla.model.replacing import replace
from ottla.storage.journal.contents import WITNESS_FILE, read_journal
from ottla.storage.journal.entries import (
    ENTRY_HEADER_BYTES,
    NO_EPOCH,
    encode_entry,
    entries_in,
    parts_in,
)
from ottla.storage.journal.journal import JOURNAL_SHARE_OF_FREE_SPACE
from ottla.storage.journal.replay import continuation
from simulation.machines.disk import SimulatedDisk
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
from tests.support.batches import batch

SIZE = 2_048
LARGEST = SIZE - 5 * ENTRY_HEADER_BYTES


def test_largest_entry_leaves_space_for_three_releases():
    journal = grown(new_disk(), (SIZE,))

    assert [journal.write(bytes(size)) for size in (LARGEST + 1, LARGEST, 0)] == [
        False,
        True,
        False,
    ]
    assert (journal.wants_file, journal.is_half_full) == (False, False)


def test_entry_that_just_fits_stays_in_its_file():
    journal = grown(new_disk(), (SIZE,))

    assert journal.write(bytes(100))
    assert journal.write(bytes(LARGEST - 100 - ENTRY_HEADER_BYTES))


def test_journal_wants_a_file_when_it_is_new_beyond_half_or_full_but_none_beyond_its_last():
    journal, wants = journal_on(new_disk()), []
    for step in (
        lambda: None,
        journal.grow,
        lambda: journal.write(bytes(SIZE // 2 - ENTRY_HEADER_BYTES)),
        lambda: journal.write(b""),
        journal.grow,
        lambda: journal.write(b""),
        lambda: journal.write(bytes(LARGEST)),
        journal.grow,
    ):
        step()
        wants.append(journal.wants_file)

    assert wants == [True, False, False, True, False, False, False, False]
    assert journal.grow()


@pytest.mark.parametrize(("files", "entries"), [(2, 2), (3, 3), (6, 5)])
def test_checkpoint_is_due_in_the_last_file_or_beyond_half_of_all_until_a_release(files, entries):
    journal, states = grown(new_disk(), (SIZE,) * files), []
    for _ in range(entries):
        journal.write(bytes(LARGEST))
        states.append(journal.is_half_full)

    journal.release(journal.next_number)

    assert (states, journal.is_half_full) == ([False] * (entries - 1) + [True], False)


@pytest.mark.parametrize("missing_bytes", [0, 1])
def test_new_file_takes_at_most_its_share_of_the_free_space(missing_bytes):
    disk = new_disk()
    disk.capacity_bytes = JOURNAL_SHARE_OF_FREE_SPACE * SIZE - missing_bytes

    assert journal_on(disk).grow() == (not missing_bytes)


def test_pinned_journal_is_neither_written_nor_released_nor_removed():
    disk = new_disk()
    write(journal := grown(disk), 0)
    journal.pin()

    assert not journal.write(b"")
    with pytest.raises(OSError, match="no free space"):
        journal.release(1)
    journal.remove()

    assert found(disk) == ([0], None)


def test_witness_notices_a_spare_file_that_is_missing():
    disk = new_disk()
    write(journal := grown(disk, (SIZE, SIZE)), 0)
    journal.record_end()

    disk.remove(DATA / "journal" / disk.list(DATA / "journal")[-1])

    assert found(disk) == (
        [0],
        f"the files in {DATA}/journal have {SIZE} bytes, but had {2 * SIZE}",
    )


def test_resumed_journal_drops_its_spare_files_and_keeps_its_witness_current():
    disk = new_disk()
    write(first := grown(disk, (SIZE, SIZE)), 0)
    first.close()
    journal = journal_on(disk)

    journal.resume(read_journal(DATA, file_system=disk, file_bytes=[SIZE]))
    write(journal, 1)

    contents = read_journal(DATA, file_system=disk, file_bytes=[SIZE])
    assert (found(disk), contents.has_witness, contents.unused) == (([0, 1], None), True, [])


def test_witness_may_lack_space_but_not_fail():
    disk = new_disk()
    journal = journal_on(disk)
    disk.fail("create", errno.ENOSPC, name_suffix=f"{WITNESS_FILE}.tmp")
    assert journal.grow()
    disk.fail("create", errno.EIO)

    with pytest.raises(OSError, match="Input/output"):
        journal.sync_witness()


def test_removed_journal_leaves_nothing_also_after_an_interrupted_removal():
    disk = new_disk()
    write(journal := grown(disk, (SIZE, SIZE)), 0)
    disk.make_directory(DATA / "journal.removed" / "left")

    journal.remove()

    assert not disk.list(DATA)


def test_entries_and_parts_are_read_to_the_last_byte_and_only_if_they_are_whole():
    body = part(0, b"a").encode() + part(1, b"").encode()
    content = b"".join(encode_entry(TOKEN, number=4, first_needed=2, body=body))

    assert [(each.number, each.body) for each in entries_in(content, TOKEN)] == [
        (4, body),
        (5, None),
    ]
    assert len(list(entries_in(content[:-1], TOKEN))) == 1
    assert list(parts_in(memoryview(body))) == [part(0, b"a"), part(1, b"")]
    assert list(parts_in(memoryview(part(0, b"a").encode()[:-1]))) == []


def two_records_at(offset):
    built = RecordBatch.at(batch(b"a", b"b"))
    return bytes(with_header(replace(built.header, base_offset=offset), built.records).view)


@pytest.mark.parametrize("content", [two_records_at(0), b"damaged"])
def test_replay_skips_a_part_that_has_no_batch_at_the_end_of_the_log(content):
    parts = [part(0, content, records=2), part(1, b"next")]

    assert continuation(parts, end_offset=1, last_epoch=0) == b"next"


@pytest.mark.parametrize(("previous_epoch", "last_epoch"), [(NO_EPOCH, 3), (3, NO_EPOCH)])
def test_replay_continues_where_an_epoch_is_unknown(previous_epoch, last_epoch):
    parts = [part(0, b"old"), part(1, b"next", previous_epoch)]

    assert continuation(parts, end_offset=1, last_epoch=last_epoch) == b"next"


class Watching(SimulatedDisk):
    def open(self, path, *, create=False):
        file = super().open(path, create=create)
        if path.suffix != ".tmp":  # The disk's own, for a replacement.
            self.opened.append(file)
        return file


@pytest.mark.parametrize("end", ["close", "remove", "failed growth"])
def test_journal_leaves_no_file_open(end):
    disk = Watching(seed=0)
    disk.opened = []
    disk.make_directory(DATA)
    if end == "failed growth":
        disk.fail("sync", errno.EIO)
        assert not journal_on(disk).grow()
    else:
        write(journal := grown(disk, (SIZE, SIZE)), 0)
        getattr(journal, end)()

    assert disk.opened
    for file in disk.opened:
        with pytest.raises(ValueError, match="is closed"):
            file.read_at(0, 1)


def test_witness_notices_that_the_last_entry_is_lost():
    disk = new_disk()
    write(journal := grown(disk, (SIZE, SIZE)), 0)
    journal.record_end()

    disk.open(first_file(disk)).overwrite(0, [bytes(SIZE)])

    assert found(disk) == (
        [],
        f"entry 0 in {DATA}/journal is damaged or missing, but it was synced",
    )


def test_entries_that_were_released_stay_void_after_resuming():
    disk = new_disk()
    write(first := grown(disk), 0)
    first.release(1)
    write(first, 1)
    journal = journal_on(disk)

    journal.resume(read_journal(DATA, file_system=disk, file_bytes=[SIZE]))
    journal.grow()
    write(journal, 2)
    disk.crash()

    assert found(disk) == ([1, 2], None)


def test_removed_journal_stays_removed_after_a_power_failure():
    for seed in range(5):
        disk = new_disk(seed)
        write(journal := grown(disk, (SIZE, SIZE)), 0)
        journal.remove()

        disk.crash()

        assert found(disk) == ([], None)


def test_journal_wants_no_file_once_a_release_has_freed_one():
    journal = journal_on(new_disk(), (SIZE,) * 3)
    for _ in range(2):
        assert journal.grow()
        assert journal.write(bytes(LARGEST))
    assert journal.wants_file

    journal.release(1)

    assert not journal.wants_file
