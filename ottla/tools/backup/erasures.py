"""Keeps a cluster's erasures beside its backups, so that every restore can apply the later ones.

Each backup's metadata has the erasures until then. The file ``erasures/COUNT`` has them too, and is
written without a backup (:mod:`ottla.tools.backup.location`). It has the format of the archive's
description (:mod:`ottla.storage.chunks.description`).

A *successor*, which is a cluster that was restored from these backups, has its erasures in
``erasures/CLUSTER_ID/COUNT``.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.cluster.replicas.archive.describing import erasure_pieces
from ottla.model.erasures import Erasure
from ottla.model.image import ClusterImage
from ottla.storage.chunks.description import verified, with_checksum
from ottla.tools.backup.cut import Cutter
from ottla.tools.backup.errors import DamagedBackupError, DeniedWriteError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.metadata import decode_metadata
from ottla.tools.backup.store import BackupStore

ERASURES_DIRECTORY: Final = "erasures"


async def current_image(admin: Admin) -> ClusterImage:
    """Return the cluster's metadata, which needs the permissions of a backup."""
    return (await Cutter(Leaders(admin)).export()).image


def put_erasures(store: BackupStore, erasures: Sequence[Erasure], successor: str = "") -> None:
    """Store all erasures of a cluster, unless the location has as many."""
    if erasures and len(erasures) > max(counts := _counts(store, successor), default=0):
        content = with_checksum(erasure_pieces(erasures))
        store.call(store.objects.put, _name(successor, len(erasures)), content)
        with suppress(DeniedWriteError):  # a retention lock
            store.call(store.objects.delete, [_name(successor, each) for each in counts])


def remove_erasures(store: BackupStore) -> None:
    """Remove the erasures of a cluster that has no backup in the location."""
    store.call(store.objects.delete, [_name("", each) for each in _counts(store, "")])


def erasure_count(store: BackupStore, successor: str = "") -> int:
    """Return how many of a cluster's erasures were stored beside the backups."""
    return max(_counts(store, successor), default=0)


def stored_erasures(store: BackupStore, known: tuple[Erasure, ...] = ()) -> tuple[Erasure, ...]:
    """Return all erasures of the backups' cluster, which begin with the ``known`` ones."""
    count = erasure_count(store)
    try:
        known = _in_file(store, "", known) if count > len(known) else known
    except DamagedBackupError:
        if len(known := _in_newest_backup(store, known)) < count:
            raise
    return _in_newest_backup(store, known)


def successors_erasures(store: BackupStore) -> dict[str, tuple[Erasure, ...]]:
    """Return the erasures of each successor, by its id."""
    names = store.call(store.objects.children, ERASURES_DIRECTORY)
    return {name[:-1]: _in_file(store, name[:-1], ()) for name in names if name.endswith("/")}


def _in_newest_backup(store: BackupStore, known: tuple[Erasure, ...]) -> tuple[Erasure, ...]:
    for manifest in store.newest_first():
        applied = (each.erasures_applied for topic in manifest.topics for each in topic.partitions)
        if max(applied, default=len(known) + 1) <= len(known):
            break
        with suppress(DamagedBackupError):
            return max(known, decode_metadata(store.metadata(manifest)).image.erasures, key=len)
    return known


def _in_file(store: BackupStore, successor: str, known: tuple[Erasure, ...]) -> tuple[Erasure, ...]:
    while (count := erasure_count(store, successor)) > len(known):
        name = _name(successor, count)
        try:
            return decode_metadata(verified(store.get(name))).image.erasures
        except (DamagedBackupError, ValueError) as error:
            if erasure_count(store, successor) <= count:  # Otherwise it was just replaced.
                raise DamagedBackupError(
                    f"the erasures in {store.location}/{name} cannot be read ({error}), so a "
                    "restore would bring erased records back; create a backup, or else delete "
                    "that file and erase the records again after the restore"
                ) from error
    return known


def _directory(successor: str) -> str:
    return f"{ERASURES_DIRECTORY}/{successor}".rstrip("/")


def _name(successor: str, count: int) -> str:
    return f"{_directory(successor)}/{count:06}"


def _counts(store: BackupStore, successor: str) -> list[int]:
    names = store.call(store.objects.children, _directory(successor))
    return [int(name) for name in names if name.isascii() and name.isdecimal()]
