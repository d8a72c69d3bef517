"""A location as one of its cluster's external copies (:mod:`ottla.model.external_copies`).

The file ``erasures/location`` has the copy's id. It names the same copy after the directory was
renamed, or where another machine mounts it. A duplicate, as ``rsync`` makes one, has that file too,
but must not confirm erasures for the original. So it is another copy, whose id is derived from the
original's and its own place, and stays the same if it is duplicated again.

A name is the place with a few digits of the id's hash, such as ``nas:/backup/shop#3f9a``. They tell
a new location from an earlier one at the same place, which may have been moved.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from hashlib import blake2b
from typing import Any, Final, Self

import msgspec
from msgspec import Struct

from ottla.client.admin.admin import Admin
from ottla.client.admin.external_copies import new_copy_id, report_copy
from ottla.common.runtime.bucket_store import BucketStore
from ottla.common.runtime.directory_store import DirectoryStore
from ottla.model.erasures import ERASURES_MAX, Erasure
from ottla.model.external_copies import CopyKind, ExternalCopy, PendingErasures
from ottla.model.metadata_levels import SELECTIONS
from ottla.model.replacing import replace
from ottla.storage.chunks.description import verified, with_checksum
from ottla.tools.backup.erasures import (
    ERASURES_DIRECTORY,
    erasure_count,
    put_erasures,
    remove_erasures,
)
from ottla.tools.backup.errors import BackupError, DamagedBackupError, DeniedWriteError
from ottla.tools.backup.lease import Holder
from ottla.tools.backup.store import FORMAT_FILE, BackupStore

type Run = Callable[[Callable[[], Any]], Awaitable[Any]]
"""Calls a function that waits for the store, without blocking the event loop."""

IDENTITY_FILE: Final = f"{ERASURES_DIRECTORY}/location"

FOLLOW_INTERVAL_S: Final = 3
"""Each turn costs the cluster one small request, and the store none unless there is an erasure."""


class Identity(Struct, frozen=True, kw_only=True):
    """The stored form."""

    copy_id: str
    cluster_id: str
    """Whose backups it has."""
    place: str
    """``HOST:PATH``, or a bucket's URL."""
    fingerprint: str
    """What is the same on every machine, but differs in a duplicate."""


class Location:
    """The backups in one store, as their cluster knows them. Its methods raise ``OttlaError``."""

    def __init__(self, store: BackupStore, identity: Identity) -> None:
        self.store = store
        self.identity = identity
        tag = blake2b(identity.copy_id.encode(), digest_size=2).hexdigest()
        self.name = f"{identity.place}#{tag}"

    @classmethod
    def found_in(cls, store: BackupStore) -> Self | None:
        """Return it without writing; ``None`` if no backup of this version has begun there."""
        stored = stored_identity(store)
        return None if stored is None else cls(store, _recognized(stored, store, ""))

    @classmethod
    def claimed(
        cls, store: BackupStore, cluster_id: str, *, host: str = "", new_id: str = ""
    ) -> Self:
        """Return the location of this cluster's backups, and store its identity if that is new.

        By default, ``host`` is this machine, and ``new_id`` is random.
        """
        stored = stored_identity(store)
        if stored is not None and stored.cluster_id == cluster_id:
            identity = _recognized(stored, store, host)
        else:
            place, fingerprint = _position(store, host)
            identity = Identity(
                copy_id=new_id or new_copy_id(),
                cluster_id=cluster_id,
                place=place,
                fingerprint=fingerprint,
            )
        if stored is None:
            store.call(store.objects.create, IDENTITY_FILE, _encoded(identity))
            stored = stored_identity(store)  # Another command may have been first.
            identity = identity if stored is None else _recognized(stored, store, host)
        elif stored.cluster_id != cluster_id:  # No backup of that cluster has succeeded.
            remove_erasures(store)
        if identity != stored:
            with suppress(DeniedWriteError):  # a retention lock
                store.call(store.objects.put, IDENTITY_FILE, _encoded(identity))
            if stored_identity(store) is None:  # Every backup would record another copy.
                raise DamagedBackupError(
                    f"{store.location}/{IDENTITY_FILE} can be neither read nor replaced; check its "
                    "permissions, or delete it"
                )
        return cls(store, identity)

    def successor(self, cluster_id: str) -> str:
        """Return under which name a cluster stores its erasures; empty for that of the backups."""
        return "" if cluster_id == self.identity.cluster_id else cluster_id

    async def store_erasures(
        self, admin: Admin, cluster_id: str, run: Run = asyncio.to_thread
    ) -> int:
        """Record it in a cluster, and store that cluster's erasures; return how many it has."""
        successor = self.successor(cluster_id)
        count: int = await run(partial(erasure_count, self.store, successor))
        while (await self.report(admin, cluster_id, count)).end > count:
            erasures = (await self.report(admin, cluster_id, count, first=0)).erasures
            await run(partial(put_erasures, self.store, erasures, successor))
            count = len(erasures)
        return count

    async def erasures_of(self, admin: Admin, cluster_id: str) -> tuple[Erasure, ...]:
        """Return all erasures of a cluster, which needs no permission if it knows the location."""
        count = await asyncio.to_thread(erasure_count, self.store, self.successor(cluster_id))
        return (await self.report(admin, cluster_id, count, first=0)).erasures

    async def report(
        self, admin: Admin, cluster_id: str, count: int, *, first: int = ERASURES_MAX
    ) -> PendingErasures:
        """Report how many erasures it has; return the cluster's count, and those from ``first``."""
        copy = ExternalCopy(
            copy_id=self.identity.copy_id,
            kind=CopyKind.BACKUPS,
            name=self.name,
            erasures_applied=count,
        )
        return await report_copy(admin, copy, cluster_id=cluster_id, first=first)


async def follow_erasures(
    admin: Admin, store: BackupStore, run: Run, warn: Callable[[str], None]
) -> None:
    """Store each new erasure within seconds. Returns if that is impossible for now, or fails."""
    cluster = await admin.describe_cluster()
    while cluster.metadata_level >= SELECTIONS:
        try:
            location: Location | None = await run(partial(Location.found_in, store))
            if location is None or location.successor(cluster.cluster_id):
                return
            count = await location.store_erasures(admin, cluster.cluster_id, run)
        except BackupError as error:
            warn(f"cannot store the cluster's erasures with the backups: {error}")
            return
        while True:
            pending = await location.report(admin, cluster.cluster_id, count)
            if pending.cluster_id != cluster.cluster_id:
                return
            if pending.end > count:
                break
            await asyncio.sleep(FOLLOW_INTERVAL_S)


def path_in(name: str) -> str:
    """Return the directory or URL in a location's name."""
    place = name.rpartition("#")[0] or name
    path = place.partition(":")[2]
    return path if path.startswith("/") and not path.startswith("//") else place


def stored_identity(store: BackupStore) -> Identity | None:
    """Return the identity that a location has stored; ``None`` if it cannot be read."""
    try:
        return msgspec.json.decode(verified(store.get(IDENTITY_FILE)), type=Identity)
    except DamagedBackupError, ValueError:
        return None


def _encoded(identity: Identity) -> bytes:
    return with_checksum([msgspec.json.encode(identity)])


def _position(store: BackupStore, host: str) -> tuple[str, str]:
    """Return the place and the fingerprint."""
    objects = store.objects
    if isinstance(objects, DirectoryStore):
        place = f"{host or Holder.this_process().host}:{objects.directory.resolve()}"
        return place, store.call(objects.identity, FORMAT_FILE)
    if isinstance(objects, BucketStore):
        return str(replace(objects.url, credentials=None)), store.location
    return store.location, store.location


def _recognized(stored: Identity, store: BackupStore, host: str) -> Identity:
    place, fingerprint = _position(store, host)
    if place == stored.place:
        return replace(stored, fingerprint=fingerprint)
    if not fingerprint or fingerprint != stored.fingerprint:
        copy_id = blake2b(f"{stored.copy_id} {place}".encode(), digest_size=16).hexdigest()
        return replace(stored, copy_id=copy_id, place=place, fingerprint=fingerprint)
    is_moved = store.is_directory and place.partition(":")[0] == stored.place.partition(":")[0]
    return replace(stored, place=place) if is_moved else stored
