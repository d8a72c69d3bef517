"""Claims a data directory for exactly one broker of one cluster.

Two brokers that write to one directory destroy each other's logs. A broker that uses the directory
of another cluster, or of another node in its own cluster, serves records that were never sent to
it. So a directory is locked while a broker runs, and ``meta.properties`` names its owner. That file
is written first; a directory that has partitions but lacks the file is rejected.

In a cluster of several brokers, a broker learns the cluster id from the others after it has claimed
its directory. Until then a new directory belongs to a node but to no cluster
(:func:`join_cluster`).
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import UUID

from ottla.common.runtime.files import DirectoryLock, FileSystem
from ottla.model.errors import StorageError
from ottla.model.ids import BrokerId
from ottla.model.replacing import replace
from ottla.storage.directory.checkpoints import (
    META_PROPERTIES_FILE,
    MetaProperties,
    read_meta_properties,
)
from ottla.storage.directory.copy_detection import as_copy, as_original, is_copy
from ottla.storage.directory.partition_directories import parse_partition_directory


class DataDirectoryError(StorageError):
    """A broker cannot use its data directory. For the operator: the message has the remedy."""


class DirectoryInUseError(DataDirectoryError):
    """Another process holds the directory."""


class ForeignDirectoryError(DataDirectoryError):
    """The directory belongs to another cluster or node, or it is not known to which."""


def claim_directory(
    directory: Path,
    *,
    file_system: FileSystem,
    cluster_id: str | None,
    node_id: BrokerId,
    new_directory_id: UUID,
) -> tuple[DirectoryLock, MetaProperties]:
    """Lock a directory and see to it that it is ours; a new one becomes ours. Waits for the disk.

    ``cluster_id`` is ``None`` if the broker belongs to whatever cluster its directory belongs to.
    ``new_directory_id`` is for a directory that has none, or has that of which it is a copy.

    Raises:
        DirectoryInUseError: another process holds it.
        ForeignDirectoryError: it belongs to another cluster or node, or has partitions and
            does not say whose they are.
        DamagedCheckpointError: its ``meta.properties`` cannot be read.
        DataDirectoryError: it cannot be made, or not be written to.
    """
    with _as_directory_error(directory):
        make_directory_durably(directory, file_system)
        try:
            lock = file_system.lock(directory)
        except BlockingIOError as error:
            raise DirectoryInUseError(
                f"{directory} is {error.strerror}; stop that broker, or give this one its own "
                "data directory"
            ) from None
    claimed = False
    try:
        with _as_directory_error(directory):
            present = read_meta_properties(file_system, directory)
            if present is None:
                _refuse_orphaned_partitions(directory, file_system)
                present = MetaProperties(
                    cluster_id=cluster_id or "",
                    node_id=node_id,
                    directory_id=new_directory_id,
                    requires_authentication=True,
                )
                file_system.replace(directory / META_PROPERTIES_FILE, present.encode())
        if present.node_id != node_id:
            raise ForeignDirectoryError(
                f"{directory} belongs to node {present.node_id}, but this broker is node "
                f"{node_id}; give it another data directory, or correct its node id"
            )
        with _as_directory_error(directory):
            file_system.release_preallocations(directory)
            if is_copy(directory, present, file_system=file_system):
                present = as_copy(directory, present, new_directory_id, file_system=file_system)
            elif not present.original_file:
                present = as_original(directory, present, file_system=file_system)
        if cluster_id is not None:
            present = join_cluster(directory, present, cluster_id, file_system=file_system)
        claimed = True
    finally:
        if not claimed:
            lock.release()
    return lock, present


def join_cluster(
    directory: Path, meta: MetaProperties, cluster_id: str, *, file_system: FileSystem
) -> MetaProperties:
    """Note which cluster a claimed directory belongs to, once for all; return what is noted.

    Waits for the disk if the directory is new.

    Raises:
        ForeignDirectoryError: it belongs to another cluster.
        DataDirectoryError: it cannot be written to.
    """
    assert cluster_id, "a cluster has an id"
    if meta.cluster_id == cluster_id:
        return meta
    if meta.cluster_id:
        raise ForeignDirectoryError(
            f"{directory} belongs to cluster {meta.cluster_id!r}, but this broker to cluster "
            f"{cluster_id!r}; give it another data directory, or correct its cluster id"
        )
    joined = replace(meta, cluster_id=cluster_id)
    with _as_directory_error(directory):
        file_system.replace(directory / META_PROPERTIES_FILE, joined.encode())
    return joined


def _refuse_orphaned_partitions(directory: Path, file_system: FileSystem) -> None:
    for name in file_system.list(directory):
        if parse_partition_directory(name) is not None:
            raise ForeignDirectoryError(
                f"{directory} has partitions ({name}) but no {META_PROPERTIES_FILE}, so their "
                "broker and cluster are unknown; restore that file, or use another data directory"
            )


def make_directory_durably(directory: Path, file_system: FileSystem) -> None:
    """Make a directory whose name, with those of the parents made for it, survives a crash."""
    missing = []
    path = directory
    while not file_system.exists(path):
        missing.append(path)
        path = path.parent
    file_system.make_directory(directory)
    for path in reversed(missing):
        file_system.sync_directory(path.parent)


@contextmanager
def _as_directory_error(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise DataDirectoryError(
            f"{directory} cannot be used as a data directory ({error.strerror}); check that it "
            "is a directory that the broker may write to, on a disk that is not full"
        ) from error


def can_write(directory: Path, size_bytes: int, *, file_system: FileSystem) -> bool:
    """Write a file of this size, sync it and remove it; return whether that succeeded."""
    path = directory / ".has-room"
    try:
        file_system.replace(path, bytes(size_bytes))
        file_system.remove(path)
    except OSError:
        return False
    return True
