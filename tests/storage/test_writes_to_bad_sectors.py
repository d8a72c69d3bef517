"""A write that fails because of a bad sector damages one file, and is no failure of the disk."""

import errno
from contextlib import suppress

import pytest

from ottla.common.runtime.files import BLOCK_BYTES
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.storage.log.splitting import Split
from ottla.storage.segment.damage import DamagedLogError
from tests.storage.data_directories import DATA, WEB, new_disk
from tests.storage.test_lost_journal import JOURNAL, Broker, kill
from tests.storage.world import DIRECTORY, NOW_MS, World, batch, marker, values_in

INDEXES = (".index", ".timeindex")


def append(world, count):
    for _ in range(count):
        offset = world.log.log_end_offset
        world.append(batch((b"%d" % offset).ljust(200), at_ms=NOW_MS + offset))


def abort(world, producer):
    world.append(batch(producer=producer, transactional=True))
    world.append(marker(producer=producer, aborted=True))


def restarted(records=50):
    """A log with a closed and an active segment, which have every kind of file."""
    world = World(index_interval_bytes=1)
    abort(world, 1)
    append(world, 50)
    world.log.roll(now_ms=NOW_MS)
    abort(world, 2)
    append(world, records)
    world.restart()
    world.found = []
    world.log.damage_found = world.found.append
    return world


def break_end(world, path):
    size_bytes = world.disk.size_of(path)
    world.disk.make_unreadable(path, range(max(0, size_bytes - 1), size_bytes))


@pytest.mark.parametrize("has_tail", [False, True])
def test_append_after_a_bad_sector_is_stored_and_reports_the_damage(has_tail):
    world = restarted()
    path, end_offset = world.file(52, ".log"), world.log.log_end_offset
    before = world.disk.stored(path)
    break_end(world, path)
    world.log.writes_behind = has_tail

    appended = world.append(batch(b"new"))
    world.log.write_behind()

    [error] = world.found
    start = len(before) // BLOCK_BYTES * BLOCK_BYTES
    assert (appended.base_offset, error.damage.path, error.damage.position) == (
        end_offset,
        path,
        start,
    )
    assert world.disk.read(path).startswith(before[:start].ljust(len(before), b"\0"))
    assert b"new" in world.disk.read(path)[len(before) :]


def test_failed_append_to_a_readable_block_is_a_failure_of_the_disk():
    world = restarted()
    before = world.content(52, ".log")
    world.disk.fail("append", errno.EIO, name_suffix=".log")

    with pytest.raises(StorageError, match=r"the disk .* failed"):
        world.append()

    assert (world.content(52, ".log"), world.found) == (before, [])


@pytest.mark.parametrize("suffix", INDEXES)
def test_shutdown_drops_the_unreadable_end_of_an_index_and_lookups_stay_exact(suffix):
    world = restarted(records=600)
    break_end(world, world.file(52, suffix))
    append(world, 5)

    world.restart()

    end_offset = world.log.log_end_offset
    for offset in range(54, end_offset, 13):
        found = world.log.offset_for_timestamp(NOW_MS + offset, end_offset=end_offset)
        assert found.offset == offset
    assert (world.found, world.findings()) == ([], [])


def test_truncation_inside_a_bad_block_is_damage():
    world = restarted()
    end_offset = world.log.log_end_offset
    append(world, 1)
    break_end(world, world.file(52, ".log"))

    with pytest.raises(DamagedLogError):
        world.log.truncate_to(end_offset, now_ms=NOW_MS)


def roll(world):
    abort(world, 3)
    append(world, 5)
    world.log.roll(now_ms=NOW_MS)
    world.log.flush()


def write_restart_point(world):
    append(world, 5)
    world.log.begin_restart_point()()


def split(world):
    world.log.delete_records_before(Offset(10))
    splitting = Split.begin(world.log, piece_bytes=4_000, now_ms=NOW_MS)
    while splitting.step():
        pass


def look_up(world):
    end_offset = world.log.log_end_offset
    world.log.closed_segments()
    world.log.record_with_max_timestamp(end_offset=end_offset)
    for offset in (20, 80):
        world.log.offset_for_timestamp(NOW_MS + offset, end_offset=end_offset)
    values_in(world.log)


def stop_and_start(world):
    abort(world, 3)
    world.restart()


def recover(world):
    append(world, 5)
    world.kill()


@pytest.mark.extended
@pytest.mark.parametrize(
    "work", [roll, write_restart_point, split, look_up, stop_and_start, recover]
)
def test_no_block_of_any_file_stops_the_writes_and_only_records_can_be_damaged(work):
    disk = restarted().disk
    for name in disk.list(DIRECTORY):
        for position in range(0, disk.size_of(DIRECTORY / name), BLOCK_BYTES):
            world = restarted()
            values_in(world.log)
            world.disk.make_unreadable(DIRECTORY / name, range(position, position + 1))
            is_derived = not name.endswith((".log", ".txnindex", ".txncrc"))

            with suppress(() if is_derived else DamagedLogError):
                work(world)

            assert world.log.failure is None, (name, position)
            assert world.disk.failed_reads < 100, (name, position)


@pytest.mark.parametrize("suffix", INDEXES)
@pytest.mark.parametrize("offset", [20, 80])
def test_truncation_rebuilds_an_unreadable_index(suffix, offset):
    world = restarted()
    before = values_in(world.log)
    break_end(world, world.file(0 if offset < 52 else 52, suffix))

    world.log.truncate_to(Offset(offset), now_ms=NOW_MS)

    assert world.log.log_end_offset == offset
    assert values_in(world.log) == before[: len(values_in(world.log))]


def test_journal_and_its_witness_are_written_over_bad_sectors():
    disk = new_disk()
    broker = Broker(disk)
    broker.write(1)
    broker.manager.get(WEB).write_behind()
    broker.manager.get(WEB).flush()
    for path in (JOURNAL / disk.list(JOURNAL)[0], DATA / "last-journal-entry"):
        disk.make_unreadable(path, range(512))

    broker.write(1)
    broker.journal.sync_witness()

    end_offset = broker.manager.get(WEB).log_end_offset
    kill(disk)
    assert Broker(disk).manager.get(WEB).log_end_offset == end_offset
