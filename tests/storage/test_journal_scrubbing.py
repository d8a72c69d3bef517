"""Scrubbing removes every byte of released entries, and no byte of needed ones."""

import errno
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.storage.journal.contents import read_journal
from ottla.storage.journal.journal_file import SCRUB_STEP_BYTES
from simulation.machines.disk import SimulatedCrash
from tests.storage.test_journal import DATA, first_file, found, grown, journal_on, new_disk, part

SIZES = (2_048,) * 3


def marked(offset, size_bytes=200):
    return part(offset, b"<%03d>" % offset * (size_bytes // 5)).encode()


def offsets_in_files(disk, among):
    content = b"".join(disk.read(DATA / "journal" / name) for name in disk.list(DATA / "journal"))
    return [offset for offset in among if b"<%03d>" % offset in content]


def scrub(journal, number):
    while journal.scrub(number):
        pass


def resumed(disk):
    journal = journal_on(disk, SIZES)
    journal.resume(read_journal(DATA, file_system=disk, file_bytes=SIZES))
    return journal


@given(st.lists(st.integers(5, 1_500) | st.sampled_from(["release", "scrub"]), max_size=60))
def test_files_have_exactly_the_needed_entries_after_any_writes_and_releases(steps):
    disk = new_disk()
    journal = grown(disk, SIZES)
    needed, released_below = {}, 0
    for offset, step in enumerate(steps):
        if step == "scrub":
            journal.scrub(released_below)
        elif step != "release":
            if journal.write(marked(offset, step)):
                needed[offset] = journal.next_number - 1
        elif len(needed) > 1 and journal.write(b""):
            journal.release(released_below := sorted(needed.values())[len(needed) // 2])
            needed = {at: number for at, number in needed.items() if number >= released_below}

    scrub(journal, released_below)
    disk.crash()

    assert offsets_in_files(disk, range(len(steps))) == list(needed)
    assert found(disk) == (list(needed), None)


@pytest.mark.parametrize("crash_at", range(1, 40))
def test_power_cut_while_scrubbing_is_no_damage_and_the_next_scrubbing_is_complete(crash_at):
    disk = new_disk(crash_at)
    journal, written = grown(disk, SIZES), 0
    disk.crash_at_operation = disk.operations + 2 + crash_at
    with suppress(SimulatedCrash):
        while True:
            assert journal.write(marked(written, 500))
            written += 1
            journal.release(number := journal.next_number - 1)
            scrub(journal, number)
    disk.crash()
    offsets, damage = found(disk)

    journal = resumed(disk)
    journal.release(number := journal.next_number)
    scrub(journal, number)
    disk.crash()

    assert (written - 1 in offsets, damage) == (True, None)
    assert offsets_in_files(disk, range(written + 1)) == []


@pytest.mark.parametrize("seed", range(5))
def test_bytes_of_a_failed_write_are_scrubbed(seed):
    disk = new_disk(seed)
    journal = grown(disk, SIZES)
    disk.fail("overwrite", errno.ENOSPC)
    with pytest.raises(OSError, match="No space"):
        journal.write(marked(0, 1_500))

    journal.release(0)
    scrub(journal, 0)

    assert offsets_in_files(disk, [0]) == []


def test_entries_that_later_ones_have_overwritten_cost_no_write():
    journal = grown(new_disk(), SIZES)
    for offset in range(6):
        assert journal.write(marked(offset, 1_500))
        journal.release(journal.next_number)

    assert not journal.scrub(5)


def test_one_step_writes_a_bounded_number_of_bytes():
    disk = new_disk()
    journal = grown(disk, (4 * SCRUB_STEP_BYTES,))
    journal.write(b"x" * 3 * SCRUB_STEP_BYTES)
    journal.release(1)

    journal.scrub(1)

    assert disk.read(first_file(disk)).count(b"xxxx") == 2 * SCRUB_STEP_BYTES // 4
