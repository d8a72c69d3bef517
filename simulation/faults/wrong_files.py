"""Restarts a broker with stale or damaged files, without its knowledge.

The metadata quorum's files are left unchanged, unless a whole directory is restored. In that case a
voter loses the votes and acknowledged entries that came after the backup.
"""

from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from random import Random
from typing import Final

from ottla.common.record.batch import BASE_BYTES, HEADER, HEADER_BYTES, BatchHeader
from ottla.model.ids import Offset
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE
from ottla.storage.directory.copy_detection import ORIGINAL_FILE
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, VOTERS_FILE
from simulation.checks.invariants import Invariants
from simulation.machines.disk import SimulatedDisk

_LOCK: Final = ".lock"
_KEPT: Final = frozenset(
    {METADATA_DIRECTORY, VOTERS_FILE, META_PROPERTIES_FILE, ORIGINAL_FILE, _LOCK}
)

_LEADER_EPOCH: Final = range(12, 16)
"""The positions of the leader epoch's bytes in the header of a batch."""

Files = Mapping[Path, bytes]


def save(disk: SimulatedDisk, directory: Path) -> Files:
    """Copy a data directory, as a backup does."""
    return {path: disk.stored(path) for path in _files(disk, directory, kept=frozenset({_LOCK}))}


def change(
    disk: SimulatedDisk, directory: Path, random: Random, backup: Files, invariants: Invariants
) -> bool:
    """Do one of the faults below; return whether its damage shows only when it is read."""
    match random.randrange(6):
        case 0:
            restore(disk, directory, backup, whole=False)
        case 1:
            shorten(disk, directory, random)
        case 2:
            lose_logs(disk, directory)
        case 3:
            lose_checkpoints(disk, directory)
        case _:
            ledgers = invariants.ledgers.items()
            committed = {str(partition): ledger.committed_end for partition, ledger in ledgers}
            # Compaction and uploads copy a batch's epoch from its segment.
            plain = {str(name) for name, ledger in ledgers if not ledger.is_compacted}
            with_epochs = plain if invariants.archives is None else ()
            flip_bits(disk, directory, random, committed, with_epochs=with_epochs)
            return True
    return False


def restore(disk: SimulatedDisk, directory: Path, files: Files, *, whole: bool) -> None:
    """Put an older copy in the place of what is there; unless ``whole``, only the logs."""
    kept = frozenset({_LOCK}) if whole else _KEPT
    for name in disk.list(directory):
        if name not in kept:
            disk.remove(directory / name)
    for path, content in files.items():
        if path.relative_to(directory).parts[0] not in kept:
            disk.make_directory(path.parent)
            disk.open(path, create=True).append([content])
    disk.settle()


def shorten(disk: SimulatedDisk, directory: Path, random: Random) -> None:
    """Cut the newest segment of every log anywhere, in a batch or between two."""
    for log in _newest_logs(disk, directory):
        file = disk.open(log)
        file.truncate(random.randint(0, file.size))
    disk.settle()


def lose_logs(disk: SimulatedDisk, directory: Path) -> None:
    """Remove the directories of all partitions, and leave the checkpoints."""
    for log in _newest_logs(disk, directory):
        disk.remove(log.parent)
    disk.settle()


def lose_checkpoints(disk: SimulatedDisk, directory: Path) -> None:
    """Remove what was written down about the logs."""
    for name in disk.list(directory):
        if name.endswith("-checkpoint"):
            disk.remove(directory / name)
    disk.settle()


def flip_bits(
    disk: SimulatedDisk,
    directory: Path,
    random: Random,
    committed: Mapping[str, Offset],
    *,
    with_epochs: Collection[str] = (),
) -> None:
    """Change one bit in a few files of any kind.

    Not in a batch beyond what is committed: perhaps no other replica has it, and this one may lead.
    A batch's leader epoch changes only in the logs ``with_epochs``, and not near its first or last
    batch, where a corrupt epoch can look like a change of leader.
    """
    files = [path for path in _files(disk, directory) if disk.open(path).size]
    for path in random.sample(files, min(len(files), random.randint(1, 3))):
        content = bytearray(disk.stored(path))
        position = random.randrange(len(content))
        bit = 1 << random.randrange(8)
        name = path.parent.name
        if path.suffix != ".log" or _is_repairable(
            content, position, committed.get(name, Offset(0)), in_epoch=name in with_epochs
        ):
            content[position] ^= bit
        file = disk.open(path)
        file.truncate(0)
        file.append([content])
    disk.settle()


def _is_repairable(
    content: bytes | bytearray, position: int, committed_end: Offset, *, in_epoch: bool
) -> bool:
    start, headers, hit = 0, list[BatchHeader](), None
    while len(content) - start >= HEADER_BYTES:
        headers.append(BatchHeader(*HEADER.unpack_from(content, start)))
        size = BASE_BYTES + headers[-1].batch_length
        if hit is None and position < start + size:
            hit = len(headers) - 1, position - start
        start += max(size, HEADER_BYTES)
    if hit is None:
        return True
    index, inside = hit
    if inside not in _LEADER_EPOCH:
        return headers[index].next_offset <= committed_end
    around = headers[max(0, index - 2) : index + 3]
    epochs = [each.partition_leader_epoch for each in around if each.next_offset <= committed_end]
    return in_epoch and epochs == [headers[index].partition_leader_epoch] * 5


def _files(disk: SimulatedDisk, directory: Path, *, kept: frozenset[str] = _KEPT) -> Iterator[Path]:
    """Return the files in a directory and below, but for what is ``kept``."""
    for name in disk.list(directory):
        if name in kept:
            continue
        try:
            yield from list(_files(disk, directory / name, kept=frozenset()))
        except NotADirectoryError:
            yield directory / name


def _newest_logs(disk: SimulatedDisk, directory: Path) -> list[Path]:
    logs = [path for path in _files(disk, directory) if path.suffix == ".log"]
    return [max(log for log in logs if log.parent == at) for at in sorted({p.parent for p in logs})]
