"""What the journal has acknowledged is found after a crash, and nothing that is void."""

import errno
import os
from contextlib import suppress
from pathlib import Path
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.common.runtime.posix import PosixFileSystem
from ottla.storage.journal.contents import read_journal
from ottla.storage.journal.entries import NO_EPOCH, Part, encode_entry, log_key
from ottla.storage.journal.journal import Journal, JournalSettings
from ottla.storage.journal.replay import continuation
from ottla.storage.segment.tail import HeldBatches, SegmentFile
from simulation.machines.disk import SimulatedCrash, SimulatedDisk
from tests.support.batches import batch

DATA = Path("/data")
KEY = log_key(UUID(int=7), 0)
TOKEN = b"a token."


def new_disk(seed=0):
    disk = SimulatedDisk(seed=seed)
    disk.make_directory(DATA)
    disk.settle()
    return disk


def journal_on(disk, sizes=(2_048, 2_048), directory=DATA):
    settings = JournalSettings(token=TOKEN, file_bytes=sizes)
    return Journal(directory, file_system=disk, settings=settings)


def grown(disk, sizes=(2_048, 2_048), directory=DATA):
    journal = journal_on(disk, sizes, directory)
    for _ in sizes:
        assert journal.grow()
    return journal


def part(offset, content=bytes(600), previous_epoch=0, last_epoch=0, records=1):
    return Part(KEY, previous_epoch, last_epoch, offset, offset + records, memoryview(content))


def write(journal, *offsets):
    for offset in offsets:
        assert journal.write(part(offset).encode())


def found(disk, directory=DATA):
    contents = read_journal(directory, file_system=disk, file_bytes=[2_048])
    return [each.base_offset for each in contents.parts.get(KEY, [])], contents.damage


def first_file(disk):
    return DATA / "journal" / disk.list(DATA / "journal")[0]


def test_entries_survive_a_power_cut():
    disk = new_disk()
    write(grown(disk), 0, 1, 2)

    disk.crash()

    assert found(disk) == ([0, 1, 2], None)


def test_entry_costs_one_operation_of_the_disk():
    disk = new_disk()
    journal, before = grown(disk), disk.operations

    write(journal, 0, 1, 2)

    assert disk.operations - before == 3


def test_journal_works_on_real_files(tmp_path):
    journal = grown(PosixFileSystem(), directory=tmp_path)
    write(journal, 0, 1, 2)
    journal.close()

    assert found(PosixFileSystem(), tmp_path) == ([0, 1, 2], None)


def test_write_that_the_system_cannot_sync_in_one_call_is_written_and_synced(tmp_path):
    file = PosixFileSystem().open(tmp_path / "file", create=True)
    file.append([bytes(2_000)])
    more_buffers_than_one_call_takes = [b"x"] * (os.sysconf("SC_IOV_MAX") + 1)

    file.overwrite(10, more_buffers_than_one_call_takes)
    file.close()

    assert (tmp_path / "file").read_bytes()[9:-964] == b"\0" + b"x" * 1_025 + b"\0"


def test_full_journal_takes_no_entry():
    journal = grown(new_disk())
    write(journal, 0, 1, 2, 3)

    assert not journal.write(part(4).encode())
    assert journal.is_half_full


def test_full_journal_can_still_be_released():
    disk = new_disk()
    journal = grown(disk, sizes=(2_048,))
    while journal.write(b"x"):
        pass

    for _ in range(3):
        journal.release(journal.next_number)

    assert found(disk) == ([], None)


def test_old_entries_in_reused_space_do_not_come_back():
    disk = new_disk()
    journal = grown(disk)
    write(journal, 0, 1, 2, 3)
    journal.release(journal.next_number)

    write(journal, 4)

    assert found(disk) == ([4], None)


@pytest.mark.parametrize("seed", range(8))
def test_power_cut_at_any_write_keeps_what_was_acknowledged_and_not_released(seed):
    for crash_at in range(1, 30):
        disk = new_disk(100 * seed + crash_at)
        disk.crash_at_operation = disk.operations + crash_at
        written, may_be_void, void = 0, 0, 0
        with suppress(SimulatedCrash):
            journal = grown(disk)
            while True:
                write(journal, written)
                written += 1
                if written % 2 == 0:
                    may_be_void = written
                    journal.release(journal.next_number)
                    void = written
        disk.crash()

        offsets, damage = found(disk)

        assert damage is None
        assert set(range(may_be_void, written)) <= set(offsets) <= set(range(void, written + 1))


def test_journal_goes_on_behind_a_torn_entry():
    disk = new_disk()
    write(grown(disk), 0, 1)
    disk.flip_bit(first_file(disk), 1_000)
    journal = journal_on(disk)
    journal.resume(read_journal(DATA, file_system=disk, file_bytes=[2_048]))

    write(journal, 5)

    assert found(disk) == ([0, 5], None)


@pytest.mark.parametrize("position", [0, 9, 13, 17, 25, 100])
def test_damage_before_a_sound_entry_is_reported(position):
    disk = new_disk()
    write(grown(disk), 0, 1, 2)

    disk.flip_bit(first_file(disk), position)

    offsets, damage = found(disk)
    assert offsets == [1, 2]
    assert "entry 0 in /data/journal is damaged" in damage


def test_missing_file_is_damage():
    disk = new_disk()
    write(grown(disk), 0, 1, 2)

    disk.remove(first_file(disk))

    assert found(disk)[1] is not None


def test_damage_in_void_entries_does_not_count():
    disk = new_disk()
    journal = grown(disk)
    write(journal, 0, 1)
    journal.release(journal.next_number)
    write(journal, 2)

    disk.flip_bit(first_file(disk), 100)

    assert found(disk) == ([2], None)


def test_empty_entry_of_a_failed_release_does_not_hide_its_successor():
    disk = new_disk()
    journal = grown(disk)
    write(journal, 0)
    last_file = DATA / "journal" / disk.list(DATA / "journal")[-1]

    disk.open(last_file).overwrite(0, encode_entry(TOKEN, number=0, first_needed=0, body=b""))

    assert found(disk) == ([0], None)


def test_records_that_look_like_an_entry_are_none():
    disk = new_disk()
    forged = encode_entry(b"a guess.", number=0, first_needed=0, body=part(9).encode())
    grown(disk).write(part(0, b"".join(forged)).encode())

    disk.flip_bit(first_file(disk), 9)

    assert found(disk) == ([], None)


def test_journal_takes_no_space_on_a_nearly_full_disk():
    disk = new_disk()
    disk.capacity_bytes = 10_000

    assert not journal_on(disk).grow()
    assert disk.list(DATA) == []


def test_file_that_could_not_be_filled_is_removed():
    disk = new_disk()
    disk.fail("append", errno.ENOSPC)

    assert not journal_on(disk).grow()
    assert disk.list(DATA / "journal") == []


def test_journal_asks_for_its_next_file_only_when_it_is_half_used():
    journal = journal_on(new_disk())
    journal.grow()

    write(journal, 0)
    assert not journal.wants_file
    write(journal, 1)
    assert journal.wants_file


# --- Replay ---


def test_replay_begins_where_the_log_ends():
    parts = [part(0, b"a"), part(1, b"b"), part(2, b"c")]

    assert continuation(parts, end_offset=1, last_epoch=0) == b"bc"


def test_replay_stops_at_a_gap():
    assert continuation([part(0, b"a"), part(2, b"c")], end_offset=0, last_epoch=NO_EPOCH) == b"a"


def test_replay_does_not_continue_another_history():
    parts = [part(5, b"a", previous_epoch=3, last_epoch=3)]

    assert continuation(parts, end_offset=5, last_epoch=2) == b""


def test_replay_takes_the_rest_of_a_part_that_the_log_has_in_part():
    first, second = batch(b"first"), batch(b"second")
    epoch = int.from_bytes(first[12:16], signed=True)

    parts = [part(0, first + second, records=2)]

    assert continuation(parts, end_offset=1, last_epoch=epoch) == second


# --- The tail ---


@given(
    steps=st.lists(st.binary(min_size=1, max_size=9) | st.sampled_from(["write", "trim"])),
    position=st.integers(0, 40),
    size=st.integers(0, 40),
)
def test_segment_reads_the_same_whatever_is_written_behind(steps, position, size):
    file, content = SegmentFile(new_disk().open(DATA / "log", create=True)), b""
    for offset, step in enumerate(steps):
        if step == "write":
            file.write_behind()
        elif step == "trim":
            file.trim()
        else:
            file.tail.append(HeldBatches(step, offset, offset + 1, file.size, len(step)))
            content += step

    assert (file.size, file.read_at(position, size)) == (len(content), content[position:][:size])


@pytest.mark.parametrize(
    ("offset", "end_offset", "max_bytes", "expected"),
    [
        (10, 99, 99, (b"aabbcc", 16)),
        (10, 14, 99, (b"aabb", 14)),
        (12, 99, 3, (b"bb", 14)),
        (14, 16, 2, (b"cc", 16)),
        (14, 15, 99, None),
        (14, 16, 1, None),
        (11, 99, 99, None),
        (8, 99, 99, None),
        (16, 99, 99, None),
    ],
)
def test_tail_gives_whole_batches_within_the_limits(offset, end_offset, max_bytes, expected):
    file = SegmentFile(new_disk().open(DATA / "log", create=True))
    for base_offset, content in ((10, b"aa"), (12, b"bb"), (14, b"cc")):
        file.tail.append(HeldBatches(content, base_offset, base_offset + 2, file.size, 2))

    found = file.read_tail(offset, end_offset, max_bytes)

    assert (found and (found.records, found.next_offset)) == expected


def test_overwriting_a_segment_is_a_bug():
    file = SegmentFile(new_disk().open(DATA / "log", create=True))
    file.append([b"old"])

    with pytest.raises(AssertionError, match="a segment only grows"):
        file.overwrite(0, [b"new"])


def test_release_of_unwritten_entries_fails_with_the_range_of_the_journal():
    journal = grown(new_disk())
    first = journal.next_number
    write(journal, 0, 1)

    with pytest.raises(AssertionError, match=rf"<Journal \[{first},{first + 2}\) in 2 files>"):
        journal.release(first + 3)
