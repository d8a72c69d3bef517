"""Compaction reads the keys of what was compacted before once, and then goes by their hashes."""

from pathlib import Path

import pytest

from ottla.common.record.batch import RecordBatch, restamped
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.batch_filter import BatchFilter
from ottla.storage.compaction.key_hashes import FILE_NAME, KeyHashes
from ottla.storage.compaction.latest_offsets import BYTES_PER_KEY, KEYS_MIN, LatestOffsets
from ottla.storage.compaction.rules import CompactionRules
from simulation.machines.disk import SimulatedDisk
from tests.storage.compacting import keyed

DIRECTORY = Path("data")


def at(offset: int, batch: RecordBatch) -> RecordBatch:
    return RecordBatch.at(b"".join(restamped(batch, base_offset=offset, leader_epoch=1)))


OLD = at(0, keyed((b"a", b"1"), (b"", b"1")))
OTHER = at(2, keyed((b"c", b"1")))


def disk_with_hashes(*batches: tuple[RecordBatch, list[bytes | None]]) -> SimulatedDisk:
    disk = SimulatedDisk(1)
    disk.make_directory(DIRECTORY)
    hashes = KeyHashes(DIRECTORY, file_system=disk)
    for batch, keys in batches:
        hashes.add(batch.header, keys, has_tombstones=False)
    hashes.finish()
    return disk


def filtered(
    disk: SimulatedDisk, old: RecordBatch, new: RecordBatch, *, bytes_max: int = 1 << 30
) -> RecordBatch | None:
    """Compact ``old``, which was before, with what is new."""
    latest = LatestOffsets(start_offset=new.header.base_offset, bytes_max=bytes_max)
    latest.add_all([new], AbortedTransactions(()))
    latest.finish()
    hashes = KeyHashes(DIRECTORY, file_system=disk)
    rules = CompactionRules(now_ms=0, delete_retention_ms=0)
    kept = BatchFilter(rules, latest, hashes).apply(old)
    hashes.finish()
    return kept


def test_keys_with_hashes_are_not_read_again() -> None:
    disk = disk_with_hashes((OLD, [b"x", b"y"]))  # Only one who reads the keys sees that it lies.

    for _ in range(2):
        assert filtered(disk, OLD, at(5, keyed((b"a", b"2")))) is OLD


def test_keys_that_have_come_again_are_found_by_their_hashes() -> None:
    disk = disk_with_hashes((OTHER, [b"c"]))
    assert filtered(disk, OLD, at(5, keyed((b"c", b"2")))) is OLD

    for key in (b"a", b""):
        kept = filtered(disk, OLD, at(5, keyed((key, b"2"))))
        assert kept is not None
        assert kept.header.record_count == 1


def test_hashes_of_another_batch_at_the_same_offset_do_not_count() -> None:
    disk = disk_with_hashes((at(0, keyed((b"x", b"1"), (b"y", b"1"))), [b"x", b"y"]))

    kept = filtered(disk, OLD, at(5, keyed((b"a", b"2"))))

    assert kept is not OLD


def test_hashes_are_found_behind_those_of_batches_that_have_gone() -> None:
    disk = disk_with_hashes((OLD, [b"a", b""]), (OTHER, [b"c"]))

    known = KeyHashes(DIRECTORY, file_system=disk).of(OTHER.header)

    assert known is not None
    assert len(known.hashes) == 1


def test_damaged_hashes_do_not_count() -> None:
    whole = disk_with_hashes((OLD, [b"x", b"y"])).read(DIRECTORY / FILE_NAME)
    for position in range(len(whole)):
        disk = SimulatedDisk(1)
        disk.make_directory(DIRECTORY)
        damaged = bytearray(whole)
        damaged[position] ^= 1
        disk.replace(DIRECTORY / FILE_NAME, bytes(damaged))
        assert KeyHashes(DIRECTORY, file_system=disk).of(OLD.header) is None

        disk.replace(DIRECTORY / FILE_NAME, whole[:position])
        assert KeyHashes(DIRECTORY, file_system=disk).of(OLD.header) is None


@pytest.mark.parametrize(
    ("bytes_max", "keys", "fits"),
    [
        (1, KEYS_MIN - 1, True),
        (1, KEYS_MIN, False),
        ((KEYS_MIN + 1) * BYTES_PER_KEY, KEYS_MIN, True),
    ],
)
def test_table_takes_keys_exactly_up_to_its_bound(bytes_max, keys, fits):
    """One entry of the table stands for records without a key."""
    latest = LatestOffsets(start_offset=0, bytes_max=bytes_max)
    rest = at(2, keyed(*((b"%d" % number, b"") for number in range(keys - 2))))

    assert latest.add_all([OLD, rest], AbortedTransactions(())) is fits
    assert latest.end_offset == (keys if fits else 2)


class DiskThatListsOpenedFiles(SimulatedDisk):
    def __post_init__(self):
        super().__post_init__()
        self.opened = []

    def open(self, path, *, create=False):
        self.opened.append(super().open(path, create=create))
        return self.opened[-1]


@pytest.mark.parametrize("end", [KeyHashes.finish, KeyHashes.close])
def test_old_and_new_file_are_closed_whether_or_not_the_compaction_finishes(end):
    disk = DiskThatListsOpenedFiles(1)
    disk.make_directory(DIRECTORY)
    disk.replace(DIRECTORY / FILE_NAME, b"")
    disk.opened.clear()
    hashes = KeyHashes(DIRECTORY, file_system=disk)
    hashes.add(OLD.header, [b"a"] * 300_000, has_tombstones=False)  # more than is buffered

    end(hashes)

    old, new = disk.opened
    for file in (old, new):
        with pytest.raises(ValueError, match="is closed"):
            file.read_at(0, 0)
