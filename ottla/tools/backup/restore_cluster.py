"""Restores a whole cluster by writing the data directories of brokers that are not running.

The storage layer writes the logs as it does for a follower, so indexes, leader epochs, producer
state and aborted transactions follow from the batches. Each directory also gets a snapshot of the
metadata log (:mod:`ottla.tools.backup.metadata`), and ends as after a clean stop.

Only missing and empty directories are written, and those of an interrupted restore. Each is marked
first and unmarked last (:mod:`ottla.storage.directory.restore_mark`).
"""

from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from concurrent.futures import Executor, Future
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final, NoReturn
from uuid import UUID

from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.common.runtime.files import FileSystem
from ottla.controller.raft.engine import JOURNAL_FILE, SNAPSHOT_DIRECTORY
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.snapshots import Snapshot, SnapshotId
from ottla.controller.recent_responses import RecentResponses
from ottla.controller.snapshot import encode_snapshot
from ottla.controller.state import MetadataState
from ottla.model.errors import DiskFullError, OutOfDescriptorsError, StorageError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import MIB
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.storage.chunks.batches import contiguous
from ottla.storage.directory.claim import make_directory_durably
from ottla.storage.directory.log_creation import NewLog
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, remember_voters
from ottla.storage.directory.restore_mark import RESTORE_MARK
from ottla.storage.log.log import PartitionLog
from ottla.storage.log_config import LogConfig
from ottla.tools.backup.batches import Cut, records_in, runs
from ottla.tools.backup.errors import BackupError, using_files
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import PartitionBackup, TopicBackup
from ottla.tools.backup.metadata import Layout, restored_metadata
from ottla.tools.backup.restore_archive import ArchiveWriter, local_part
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import NOT_DATA

SYNC_INTERVAL_BYTES: Final = 32 * MIB
"""A log is synced in the background after so many bytes, so that the disk works meanwhile."""

EQUAL_RESTORES_MAX: Final = 1_000
"""Clusters with the same backup, options and archive. Each costs the next one two listings."""

_DISK_REMEDY: Final = "check the disk and its free space, then run the restore again"


def restore_cluster(
    selection: Selection,
    layout: Layout,
    directories: Mapping[BrokerId, Path],
    *,
    file_system: FileSystem,
    now_ms: int,
    advance: Advance,
    archive: ArchiveWriter | None = None,
) -> str:
    """Write the ``directories`` of all or some of the brokers; return the new cluster id.

    Without an ``archive``, all records go to the disks.
    """
    for directory in directories.values():
        _check_unused(directory, file_system)
    selection.check_erasures()
    state = _first_state(selection, layout, directories.keys(), archive)
    with ExitStack() as marks:
        for directory in directories.values():
            marks.enter_context(_marked(directory, file_system))
        if archive is not None:
            state = replace(state, image=archive.write(state.image, advance))
        with _using_storage(list(directories.values())), ExitStack() as opened:
            managers = {
                broker_id: opened.enter_context(
                    _new_directory(directory, broker_id, state, layout, file_system)
                )
                for broker_id, directory in directories.items()
            }
            threads = opened.enter_context(selection.store.threads(2, "ottla-restore"))
            opened.enter_context(selection.store.interruptible())
            writer = _LogWriter(selection, state.image, managers, threads, now_ms, advance)
            for topic in selection.topics:
                writer.write_topic(topic)
        if archive is not None:
            archive.mark(state.image, directories)
    return state.image.cluster_id


def _first_state(
    selection: Selection,
    layout: Layout,
    brokers: AbstractSet[BrokerId],
    archive: ArchiveWriter | None,
) -> MetadataState:
    """Return the metadata of a cluster whose directory in the ``archive`` no other one uses."""
    derive = partial(
        restored_metadata,
        selection.kept_metadata(),
        selection.manifest,
        layout,
        until_ms=selection.until_ms,
        skipped=selection.skipped,
        skipped_erasures=selection.decisions.skipped,
        configs={topic.name: selection.configs_of(topic) for topic in selection.topics},
    )
    if archive is None:
        return derive()
    # Servers that restore their own brokers could not agree on any directory but the first.
    for serial in range(EQUAL_RESTORES_MAX if brokers == layout.brokers else 1):
        state = derive(archive_location=f"{archive.location}#{serial}")
        if not (conflict := archive.conflict(state.image, brokers)):
            return state
    raise BackupError(conflict)


@contextmanager
def _using_storage(directories: Sequence[Path]) -> Iterator[None]:
    """Replace the remedies in the storage layer's I/O errors, which are for a running broker."""
    try:
        yield
    except DiskFullError as error:
        raise BackupError(
            f"the disk that holds {named(directories)} is full; free some space and retry"
        ) from error
    except OutOfDescriptorsError as error:
        raise BackupError(
            f"cannot write to {named(directories)}: too many open files; raise the limit "
            "(`ulimit -n`, or the machine's `fs.file-max`), then run the restore again"
        ) from error
    except StorageError as error:
        # Some of these errors have their OSError only in their message.
        failure, found, _ = str(error).rpartition("; check ")
        if not found:  # not an I/O error, such as the limit of partitions
            raise
        raise BackupError(f"{failure}; {_DISK_REMEDY}") from error


def _check_unused(directory: Path, file_system: FileSystem) -> None:
    with using_files(directory):
        names = file_system.list(directory) if file_system.exists(directory) else ()
    if RESTORE_MARK not in names and not NOT_DATA.issuperset(names):
        raise BackupError(
            f"{directory} is not empty, and a restore never overwrites data; move it away, or "
            "specify another directory"
        )


@contextmanager
def _marked(directory: Path, file_system: FileSystem) -> Iterator[None]:
    """Keep brokers and other restores out. After a failure, only the mark stays."""
    mark = directory / RESTORE_MARK
    _check_unused(directory, file_system)
    with using_files(directory):
        make_directory_durably(mark, file_system)
        try:
            lock = file_system.lock(mark)
        except BlockingIOError as error:
            raise BackupError(
                f"{directory} is {error.strerror}, which restores into it; wait for it to finish"
            ) from None
    is_complete = False
    try:
        _empty(directory, file_system)
        yield
        is_complete = True
        with using_files(directory):
            file_system.remove(mark)
            file_system.sync_directory(directory)
    finally:
        if not is_complete:
            with suppress(BackupError):  # the next restore removes what is left
                _empty(directory, file_system)
        lock.release()


def _empty(directory: Path, file_system: FileSystem) -> None:
    """Remove what an incomplete restore has written."""
    with using_files(directory):
        lock = file_system.lock(directory)  # a broker may have started just before the mark
        try:
            for name in set(file_system.list(directory)) - NOT_DATA - {RESTORE_MARK}:
                file_system.remove(directory / name)
        finally:
            lock.release()


@contextmanager
def _new_directory(
    directory: Path,
    broker_id: BrokerId,
    state: MetadataState,
    layout: Layout,
    file_system: FileSystem,
) -> Iterator[LogManager]:
    """Write a broker's metadata, let the caller write its logs, and close them cleanly."""
    broker = state.image.brokers[broker_id]
    logs = LogManager.claim(
        directory,
        file_system=file_system,
        cluster_id=state.image.cluster_id,
        node_id=broker_id,
        new_directory_id=UUID(bytes=broker.directory_id),
    )
    with ExitStack() as on_failure:
        on_failure.callback(logs.abandon)
        with using_files(directory):
            remember_voters(directory, layout.voters, file_system=file_system)
            _write_metadata_log(directory / METADATA_DIRECTORY, state, file_system)
        yield logs
        on_failure.pop_all()
    ends = {partition: log.log_end_offset for partition, log in logs.logs.items()}
    logs.close(ends, broker_epoch=broker.broker_epoch)


def _write_metadata_log(directory: Path, state: MetadataState, file_system: FileSystem) -> None:
    """Write an empty journal, and a snapshot that is ahead of it, as if just received."""

    def fail(reason: str) -> NoReturn:
        failure, _, _remedy_for_a_broker = reason.rpartition("; ")
        raise BackupError(f"{failure}; {_DISK_REMEDY}")

    make_directory_durably(directory / SNAPSHOT_DIRECTORY, file_system)
    Journal.open(
        directory / JOURNAL_FILE, file_system=file_system, snapshot=None, fatal=fail
    ).close()
    snapshot_id = SnapshotId(index=state.image.metadata_offset, term=0)
    snapshot = Snapshot.of(snapshot_id, encode_snapshot(state, RecentResponses()))
    file_system.replace(directory / SNAPSHOT_DIRECTORY / snapshot_id.file_name, snapshot.content)


class _LogWriter:
    """Reads each partition once, and writes it to all its replicas on this machine."""

    def __init__(  # noqa: PLR0917 -- one caller, above
        self,
        selection: Selection,
        image: ClusterImage,
        managers: Mapping[BrokerId, LogManager],
        threads: Executor,
        now_ms: int,
        advance: Advance,
    ) -> None:
        self._selection = selection
        self._image = image
        self._managers = managers
        self._threads = threads
        self._now_ms = now_ms
        self._advance = advance
        self._sync: Future[list[Offset]] | None = None

    def write_topic(self, backup: TopicBackup) -> None:
        topic = self._image.topics[backup.name]
        config = PartitionSettings.of(
            topic.configs,
            broker_configs=self._image.settings_of_broker(None, {}),
            producer_id_expiration_ms=LogConfig().producer_id_expiration_ms,
        ).log
        replicas: list[list[PartitionLog]] = [[] for _ in topic.partitions]
        for broker_id, manager in self._managers.items():
            numbers = [n for n, each in enumerate(topic.partitions) if broker_id in each.replicas]
            wanted = [
                NewLog(TopicPartition(topic.name, n), topic.topic_id, config) for n in numbers
            ]
            created = manager.create_all(wanted, wall_ms=self._now_ms)
            for number, log in zip(numbers, created, strict=True):
                if not isinstance(log, PartitionLog):
                    raise log
                replicas[number].append(log)
        for number, logs in enumerate(replicas):
            if logs:
                whole = backup.partitions[number]
                partition = local_part(whole, topic.partitions[number].archive)
                self._write_partition(partition, self._selection.cut(whole), logs)
        self._wait_for_sync()

    def _write_partition(
        self, partition: PartitionBackup, cut: Cut, logs: Sequence[PartitionLog]
    ) -> None:
        start_offset = Offset(partition.start_offset)
        stored = self._selection.batches(partition.chunks, cut, self._threads)
        unsynced_bytes = 0
        for run in runs(contiguous(stored, range(start_offset, cut.end_offset))):
            for log in logs:
                if not log.log_end_offset:  # the first batch may begin before the log start
                    self._start_at(log, Offset(run[0].header.base_offset))
                log.append_replicated(run, now_ms=self._now_ms)
            size_bytes = sum(batch.view.nbytes for batch in run)
            self._advance(records_in(run), size_bytes)
            unsynced_bytes += size_bytes
            if unsynced_bytes >= SYNC_INTERVAL_BYTES and (self._sync is None or self._sync.done()):
                self._wait_for_sync()
                self._sync = self._threads.submit(lambda: [log.flush() for log in logs])
                unsynced_bytes = 0
        for log in logs:
            if not log.log_end_offset:
                self._start_at(log, start_offset)
            elif log.log_start_offset < start_offset:
                log.delete_records_before(start_offset)

    def _start_at(self, log: PartitionLog, offset: Offset) -> None:
        if offset:
            with using_files(log.directory):
                log.start_at(offset, now_ms=self._now_ms).remove()

    def _wait_for_sync(self) -> None:
        if self._sync is not None:
            self._sync.result()
