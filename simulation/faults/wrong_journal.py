"""Damages the journal of a killed broker, and checks that its next start reports any loss.

``LossIsReported``: a log that lost synced records with a damaged journal is suspect.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from random import Random

from ottla.model.ids import Offset, TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.storage.journal.contents import JOURNAL_DIRECTORY
from ottla.storage.log.log import PartitionLog
from simulation.faults.wrong_files import Files
from simulation.machines.disk import SimulatedDisk
from simulation.world import Violation


def damage(disk: SimulatedDisk, data: Path, random: Random, backups: Sequence[Files]) -> None:
    """Shorten, zero or remove the journal or one file of it, or take it from one of ``backups``."""
    directory = data / JOURNAL_DIRECTORY
    names = disk.list(directory) if disk.exists(directory) else []
    files = {directory / name: disk.stored(directory / name) for name in names}
    for path in files:
        disk.remove(path)
    chosen = random.sample(list(files), min(len(files), random.choice((1, len(files)))))
    match random.randrange(4):
        case 0:
            files = {path: content for path, content in files.items() if path not in chosen}
        case 1:
            files |= {path: _beginning(files[path], random) for path in chosen}
        case 2:
            files |= {
                path: _beginning(files[path], random).ljust(len(files[path]), b"\0")
                for path in chosen
            }
        case _:
            backup = random.choice(backups)
            files = {path: content for path, content in backup.items() if path.parent == directory}
    for path, content in files.items():
        disk.make_directory(directory)
        disk.open(path, create=True).append([content])
    disk.settle()


def _beginning(content: bytes, random: Random) -> bytes:
    return content[: random.randint(0, len(content.rstrip(b"\0")))]


def check_loss_is_reported(
    logs: Mapping[TopicPartition, PartitionLog], durable: Mapping[TopicPartition, Offset]
) -> None:
    """Raise :exc:`Violation` if a log ends below its ``durable`` offset and is not suspect."""
    for partition, log in logs.items():
        end_offset = durable.get(partition, 0)
        if log.log_end_offset < end_offset and log.recovery.condition is not LogCondition.SUSPECT:
            raise Violation("LossIsReported", f"{log} is not suspect, but {end_offset} was durable")
