"""A block that the disk cannot read is damage, and costs no record outside it."""

import errno

import pytest

from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.model.log_condition import LogCondition
from ottla.storage.log.salvage import salvage
from ottla.storage.segment.damage import DamagedLogError
from tests.storage.data_directories import DATA, WEB, new_disk
from tests.storage.test_lost_journal import JOURNAL, Broker, kill
from tests.storage.world import DIRECTORY, World, batch, marker, values_in

BAD = range(8_704, 9_216)
RECORDS = 60


@pytest.fixture
def world():
    """Closed segments of 20 batches of 1,600 bytes; the block of ``BAD`` has 5, 6 and 7."""
    world = World(segment_bytes=32_000)
    world.append_each(RECORDS, size=1_530)
    world.restart()
    assert world.segment_bases() == [0, 20, 40]
    return world


def read(world, offset):
    return world.log.read(Offset(offset), max_bytes=80_000, end_offset=Offset(RECORDS))


def test_read_of_a_bad_sector_is_damage_that_names_the_place(world):
    world.disk.make_unreadable(world.file(0, ".log"), BAD)

    with pytest.raises(DamagedLogError, match="cannot read byte 8192") as raised:
        read(world, 5)

    assert raised.value.damage.path == world.file(0, ".log")


def test_batches_before_and_after_a_bad_sector_stay_readable(world):
    world.disk.make_unreadable(world.file(0, ".log"), BAD)

    assert (read(world, 0).next_offset, read(world, 10).next_offset) == (5, 20)


def test_lookup_by_time_in_a_bad_sector_is_damage(world):
    world.disk.make_unreadable(world.file(0, ".log"), range(32_000))

    with pytest.raises(DamagedLogError):
        world.log.offset_for_timestamp(0, end_offset=Offset(RECORDS))


def test_read_that_fails_only_once_is_repeated(world):
    world.disk.fail("read", errno.EIO, name_suffix=".log")

    assert len(values_in(world.log)) == RECORDS


@pytest.mark.parametrize("number", [errno.EMFILE, errno.ENOMEM, errno.ENOENT, errno.EACCES])
def test_error_that_is_not_of_the_medium_is_not_damage(world, number):
    world.disk.fail("read", number, name_suffix=".log", times=100)

    with pytest.raises(StorageError) as raised:
        read(world, 0)

    assert not isinstance(raised.value, DamagedLogError)


@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
def test_unreadable_index_of_an_open_log_is_rebuilt(world, suffix):
    world.disk.make_unreadable(world.file(20, suffix), range(512))

    assert read(world, 33).base_offset == 33


@pytest.mark.parametrize("clean", [True, False])
def test_log_opens_whole_if_all_files_but_the_segments_are_unreadable(world, clean):
    world.append(batch(producer=7, sequence=0, transactional=True))
    world.append(marker(producer=7, aborted=True))
    before = values_in(world.log)
    world.log.close()
    world.checkpoint()
    for name in set(world.disk.list(DIRECTORY)).difference(world.names(".log")):
        world.disk.make_unreadable(DIRECTORY / name, range(512))

    log = world.open(clean=clean)

    assert values_in(log) == before
    assert log.aborted_transactions(start_offset=Offset(0), end_offset=log.log_end_offset)


def test_recovery_does_not_truncate_at_a_bad_sector(world):
    path, content = world.file(40, ".log"), world.content(40, ".log")
    world.disk.make_unreadable(path, BAD)
    world.recovery_point = 40

    with pytest.raises(DamagedLogError):
        world.kill()

    assert world.disk.stored(path) == content


def test_forced_election_loses_only_the_batches_in_a_bad_sector(world):
    world.log.close()
    world.disk.make_unreadable(world.file(0, ".log"), BAD)

    lost = salvage(DIRECTORY, start_offset=0, end_offset=RECORDS, file_system=world.disk)

    assert lost == [(5, 8)]
    world.recovery_point = 0
    assert len(values_in(world.open(clean=False))) == RECORDS - 3


def test_dump_reports_a_bad_sector_and_continues(world):
    for base_offset in (0, 20):
        world.disk.make_unreadable(world.file(base_offset, ".log"), BAD)

    assert len({each for each in world.findings() if "cannot read byte 8192" in each}) == 2


def test_salvage_reads_a_bad_sector_a_few_times(world):
    world.log.close()
    world.disk.make_unreadable(world.file(0, ".log"), BAD)

    salvage(DIRECTORY, start_offset=0, end_offset=RECORDS, file_system=world.disk)

    assert world.disk.failed_reads <= 6


def test_journal_with_a_bad_sector_is_replayed_up_to_it_and_kept():
    disk = new_disk()
    Broker(disk).write(6)
    kill(disk)
    files = {name: disk.read(JOURNAL / name) for name in disk.list(JOURNAL)}
    disk.make_unreadable(JOURNAL / max(files), range(512))

    broker = Broker(disk)

    log, kept = broker.manager.get(WEB), DATA / "journal.unreadable"
    assert "cannot read byte 0" in broker.report.journal_damage
    assert log.recovery.condition is LogCondition.SUSPECT
    assert log.recovery.replayed_bytes
    assert {name: disk.stored(kept / name) for name in disk.list(kept)} == files
    assert broker.manager.kept.unreadable_journal() == kept
    assert disk.failed_reads <= 4
