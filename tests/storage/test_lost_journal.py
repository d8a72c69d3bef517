"""A journal that lost acknowledged records is reported at startup, and a mere crash never is."""

from contextlib import suppress
from uuid import UUID

import pytest

from ottla.model.ids import LeaderEpoch
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.journal.entries import log_key
from ottla.storage.journal.journal import JournalSettings
from ottla.storage.log_config import LogConfig
from simulation.machines.disk import SimulatedCrash, SimulatedDisk
from tests.storage.data_directories import (
    DATA,
    TOPIC,
    WALL_MS,
    WEB,
    append,
    batches,
    new_disk,
    stop,
)
from tests.support.seeds import seeds

CONFIG = LogConfig()
JOURNAL = DATA / "journal"
MARKER = DATA / ".kafka_cleanshutdown"


class Broker:
    """One start, with a journal of two small files."""

    def __init__(self, disk):
        self.manager = LogManager.claim(
            DATA,
            file_system=disk,
            cluster_id="c",
            node_id=1,
            new_directory_id=UUID(int=5),
            journal=JournalSettings(file_bytes=(1_024, 2_048)),
        )
        self.report = self.manager.open_all(lambda _: CONFIG, wall_ms=WALL_MS)
        self.journal = self.manager.journal

    def write(self, count):
        """Make records durable in the journal alone."""
        log = self.manager.create(WEB, TOPIC, CONFIG, wall_ms=WALL_MS)
        if not log.unwritten_bytes:
            append(log)  # the first batch after opening a log needs a sync
            log.flush()
            log.keep_tail()
        for batch in batches(count):
            log.append([batch], leader_epoch=LeaderEpoch(0), now_ms=WALL_MS)
            header, held = log.journal_part(log_key(TOPIC, 0), 1_000)
            if not self.journal.write(header + held.records):
                assert self.journal.grow()
                assert self.journal.write(header + held.records)
            self.journal.record_end()
            log.durability.journaled_end = held.next_offset
        return self

    def checkpoint(self):
        log = self.manager.get(WEB)
        log.write_behind()
        log.flush()
        self.journal.release(self.journal.next_number)
        self.manager.checkpoint({})


def kill(disk):
    disk.settle()
    disk.crash()


def files(disk, directory=JOURNAL):
    return {directory / name: disk.read(directory / name) for name in disk.list(directory)}


def put(disk, contents):
    if disk.exists(JOURNAL):
        disk.remove(JOURNAL)
    for path, content in contents.items():
        disk.make_directory(JOURNAL)
        disk.replace(path, content)


def in_last_file(change):
    return lambda now, _older: now | {max(now): change(now[max(now)])}


def of_another_broker(_now, _older):
    disk = new_disk()
    Broker(disk).write(6)
    return files(disk)


DAMAGE = {
    "truncated": in_last_file(lambda content: content[:400]),
    "emptied": in_last_file(lambda _: b""),
    "zeroed": in_last_file(lambda content: bytes(len(content))),
    "end zeroed": in_last_file(lambda content: content[:400].ljust(len(content), b"\0")),
    "last file removed": lambda now, _older: {min(now): now[min(now)]},
    "removed": lambda _now, _older: {},
    "older copy": lambda _now, older: older,
    "of another broker": of_another_broker,
}


def assert_reported(disk):
    broker = Broker(disk)
    assert broker.report.journal_damage is not None
    assert broker.manager.condition(WEB) is LogCondition.SUSPECT
    return broker


def damaged(kind, *, end=kill):
    disk = new_disk()
    broker = Broker(disk).write(4)
    older = files(disk)
    broker.write(2)
    end(disk)
    put(disk, DAMAGE[kind](files(disk), older))
    return disk


@pytest.mark.parametrize("kind", DAMAGE)
def test_damage_after_a_kill_is_reported(kind):
    assert_reported(damaged(kind))


@pytest.mark.parametrize(
    "kind", ["truncated", "emptied", "last file removed", "removed", "of another broker"]
)
def test_missing_or_truncated_file_is_reported_after_a_power_failure(kind):
    assert_reported(damaged(kind, end=SimulatedDisk.crash))


def test_truncated_file_is_reported_without_a_witness():
    disk = damaged("truncated")
    disk.remove(DATA / "last-journal-entry")

    assert_reported(disk)


def test_copy_from_before_the_last_checkpoint_is_reported_after_a_power_failure():
    disk = new_disk()
    broker = Broker(disk).write(1)
    older = files(disk)
    broker.write(1).checkpoint()
    disk.crash()

    put(disk, older)

    assert_reported(disk)


def test_damage_is_reported_once_but_the_log_stays_suspect():
    disk = damaged("removed")
    assert_reported(disk)
    disk.crash()

    broker = Broker(disk)

    assert broker.report.journal_damage is None
    assert broker.manager.condition(WEB) is LogCondition.SUSPECT


def test_log_that_was_offline_when_the_damage_was_reported_is_suspect_later():
    disk, metadata = damaged("removed"), DATA / "web-0" / "partition.metadata"
    content = disk.read(metadata)
    disk.replace(metadata, b"?")
    assert WEB in Broker(disk).manager.offline
    disk.crash()
    disk.replace(metadata, content)

    assert Broker(disk).manager.condition(WEB) is LogCondition.SUSPECT


def test_truncated_file_of_held_parts_is_reported():
    disk, metadata = new_disk(), DATA / "web-0" / "partition.metadata"
    Broker(disk).write(2)
    kill(disk)
    content = disk.read(metadata)
    disk.replace(metadata, b"?")
    Broker(disk).manager.close({}, broker_epoch=None)
    disk.replace(metadata, content)

    ((path, held),) = files(disk, DATA / "journal.held").items()
    disk.replace(path, held[:-1])

    assert_reported(disk)


def test_marker_of_an_earlier_clean_shutdown_does_not_hide_the_journal():
    disk = new_disk()
    stop(Broker(disk).write(0).manager)
    marker = disk.read(MARKER)
    Broker(disk).write(2)
    kill(disk)

    disk.replace(MARKER, marker)

    assert assert_reported(disk).manager.get(WEB).log_end_offset == 4


def test_witness_of_another_broker_does_not_prevent_the_replay():
    disk, other, witness = new_disk(), new_disk(), DATA / "last-journal-entry"
    Broker(disk).write(2)
    Broker(other).write(1)
    kill(disk)

    disk.replace(witness, other.read(witness))

    assert assert_reported(disk).manager.get(WEB).log_end_offset == 3


def test_emptied_checkpoint_is_reported():
    disk = new_disk()
    Broker(disk).write(1).checkpoint()
    kill(disk)

    disk.replace(DATA / "recovery-point-offset-checkpoint", b"")

    assert Broker(disk).manager.condition(WEB) is LogCondition.SUSPECT


def test_witness_costs_an_entry_no_sync():
    disk = new_disk()
    journal = Broker(disk).write(1).journal
    before = disk.counts.copy()

    journal.record_end()

    assert disk.counts - before == {"overwrite_cached": 1}


def live(disk):
    """Grow the journal, release it, resume it after a kill, and remove it."""
    Broker(disk).write(4).checkpoint()
    kill(disk)
    Broker(disk).write(4).checkpoint()
    kill(disk)
    Broker(disk).write(1)
    kill(disk)
    broker = Broker(disk)
    broker.write(1).checkpoint()
    stop(broker.manager)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(2, quick=1))
def test_power_failure_at_any_operation_is_not_reported_as_damage(seed):
    whole = new_disk()
    live(whole)
    for crash_at in range(1, whole.operations + 1):
        disk = CrashesOnce(seed=1_000 * seed + crash_at)
        disk.make_directory(DATA.parent)
        disk.settle()
        disk.crash_at_operation = disk.planned = crash_at + 1
        with suppress(SimulatedCrash):
            live(disk)
        disk.planned = None
        disk.crash()

        assert Broker(disk).report.journal_damage is None, crash_at


class CrashesOnce(SimulatedDisk):
    """Keeps the planned power failure over the kills that precede it."""

    planned = None

    def crash(self):
        super().crash()
        self.crash_at_operation = self.planned
