"""Keeps a cluster's erasures beside its backups, so that every restore can apply the later ones.

Each backup's metadata has the erasures until then. The file ``erasures/COUNT`` has them too, and is
written without a backup: by ``ottla erase --backups``, and before a backup copies anything. It has
the format of the archive's description (:mod:`ottla.storage.chunks.description`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.backup.cut import Cutter
from ottla.backup.errors import DamagedBackupError, DeniedWriteError, WrongLocationError
from ottla.backup.leaders import Leaders
from ottla.backup.metadata import decode_metadata
from ottla.backup.store import BackupStore, open_backups
from ottla.client.admin.admin import Admin
from ottla.cluster.replicas.archive.describing import erasure_pieces
from ottla.model.erasures import Erasure
from ottla.model.image import ClusterImage
from ottla.storage.chunks.description import verified, with_checksum

ERASURES_DIRECTORY: Final = "erasures"


async def current_image(admin: Admin) -> ClusterImage:
    """Return the cluster's metadata, which needs the permissions of a backup."""
    return (await Cutter(Leaders(admin)).export()).image


async def store_erasures(admin: Admin, location: str) -> None:
    """Write the cluster's erasures to the location of its backups; raises :exc:`OttlaError`."""

    def store_them() -> None:
        store = open_backups(location)
        newest = next(store.newest_first(), None)
        if newest is not None and newest.cluster_id != image.cluster_id:
            raise WrongLocationError(
                f"{store.location} has backups of cluster {newest.cluster_id}, but this is "
                f"cluster {image.cluster_id}; specify the location of this cluster's backups"
            )
        put_erasures(store, image.erasures)

    image = await current_image(admin)
    await asyncio.to_thread(store_them)


def put_erasures(store: BackupStore, erasures: Sequence[Erasure]) -> None:
    """Store all erasures of the backups' cluster, unless the location has as many."""
    if erasures and len(erasures) > max(counts := _counts(store), default=0):
        content = with_checksum(erasure_pieces(erasures))
        store.call(store.objects.put, _name(len(erasures)), content)
        with suppress(DeniedWriteError):  # a retention lock
            store.call(store.objects.delete, [_name(each) for each in counts])


def stored_erasures(store: BackupStore) -> tuple[Erasure, ...]:
    """Return all erasures that a location knows, oldest first."""
    known: tuple[Erasure, ...] = ()
    for manifest in store.newest_first():
        with suppress(DamagedBackupError):
            known = decode_metadata(store.metadata(manifest)).image.erasures
            break
    while (count := max(_counts(store), default=0)) > len(known):
        try:
            return decode_metadata(verified(store.get(_name(count)))).image.erasures
        except (DamagedBackupError, ValueError) as error:
            if max(_counts(store), default=0) <= count:  # Otherwise it was just replaced.
                raise DamagedBackupError(
                    f"the erasures in {store.location}/{_name(count)} cannot be read ({error}), so "
                    "a restore would bring erased records back; create a backup, or else delete "
                    "that file and erase the records again after the restore"
                ) from error
    return known


def _name(count: int) -> str:
    return f"{ERASURES_DIRECTORY}/{count:06}"


def _counts(store: BackupStore) -> list[int]:
    names = store.call(store.objects.children, ERASURES_DIRECTORY)
    return [int(name) for name in names if name.isascii() and name.isdecimal()]
