"""Opens a damaged log after an operator has accepted its data loss."""

from collections.abc import Sequence
from pathlib import Path

from ottla.common.runtime.files import FileSystem
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.storage.journal.entries import Part
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.loss_mark import read_loss_mark, remove_loss_mark
from ottla.storage.log.salvage import Loss, salvage
from ottla.storage.log_config import LogConfig


def open_with_losses(
    directory: Path,
    *,
    file_system: FileSystem,
    config: LogConfig,
    topic_partition: TopicPartition,
    before: PartitionLog | None,
    log_start_offset: Offset,
    end_offset: Offset,
    journaled: Sequence[Part] = (),
    now_ms: int,
) -> PartitionLog:
    """Open a damaged log with what is sound of it, durably; its report lists what is lost.

    ``before`` is the log if it is open; it is closed. The offsets are what one that is not had, as
    far as that was written down; ``journaled`` may continue it from there. Waits for the disk.

    Raises:
        OSError, StorageError: the disk failed; trying again goes on.
    """
    lost: list[Loss] = []
    if before is not None:
        lost = _losses_of_suspect(before, file_system=file_system)
        log_start_offset, end_offset = before.log_start_offset, before.log_end_offset
        before.abandon()
    lost += salvage(
        directory, start_offset=log_start_offset, end_offset=end_offset, file_system=file_system
    )
    remove_loss_mark(directory, file_system=file_system)
    log = PartitionLog.open(
        directory,
        file_system=file_system,
        config=config,
        topic_partition=topic_partition,
        recovery_point=Offset(0),
        log_start_offset=log_start_offset,
        clean=False,
        journaled=journaled,
        now_ms=now_ms,
    )
    log.flush()
    accounted = max([log.log_end_offset, end_offset])
    if journaled and journaled[-1].end_offset > accounted:  # they follow what is lost
        lost.append(Loss(accounted, journaled[-1].end_offset))
    log.recovery = replace(log.recovery, lost=tuple(lost))
    return log


def _losses_of_suspect(log: PartitionLog, *, file_system: FileSystem) -> list[Loss]:
    """Return what an open log may lack at its end, which its files do not show."""
    mark = read_loss_mark(log.directory, file_system=file_system)
    if mark is None or not mark.is_known:
        return []
    return [Loss(mark.start_offset, mark.end_offset)]
