"""A broker's access to the archive's objects. Everything that is read is verified.

Pages are immutable, so they are cached, and concurrent readers of one share a download.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS, Survey
from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.common.runtime.cache import ExpiringCache
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import (
    ObjectDeniedError,
    ObjectMissingError,
    ObjectStore,
    StoreError,
    StoreRejectedError,
)
from ottla.model.archive import Archive, ArchiveEntry
from ottla.storage.chunks.manifest import Load, decode_page, path_to
from ottla.storage.chunks.names import claims_directory, directory_of, identity_name

IDENTITY: Final = b"This directory is the archive of an Ottla cluster. Do not change its objects.\n"

PROOFS_MAX: Final = 4
"""Claims, and chunks, that are tried to recognise a store without its identity."""

IDENTITY_RESTORED: Final = Event("archive.identity_restored", Severity.WARNING)

CACHED_ENTRIES_MAX: Final = 32_768
"""Entries of cached pages, which then take about 16 MB."""


class ArchiveObjects:
    """Used on one event loop. Every method raises :exc:`StoreError` if the store fails."""

    def __init__(self, store: ObjectStore | None, metadata: MetadataCache, clock: Clock) -> None:
        """``store`` is ``None`` on a broker without one."""
        self.has_store: Final = store is not None
        self.on_fault: Callable[[ArchivedPartition, ArchiveEntry], None] = lambda _p, _entry: None
        """Called when an object is missing, damaged or denied."""
        self.erasures: Final = metadata.erasures
        self._store = store
        self._metadata = metadata
        self._pages: ExpiringCache[str, Sequence[ArchiveEntry]] = ExpiringCache(
            CACHED_ENTRIES_MAX, clock
        )
        self._roots: ExpiringCache[str, str] = ExpiringCache(CACHED_ENTRIES_MAX, clock)
        """By directory, the name of the root that was downloaded last."""
        self._downloads: dict[str, asyncio.Task[Sequence[ArchiveEntry]]] = {}

    @property
    def store(self) -> ObjectStore:
        """This broker's store."""
        if self._store is None:
            raise StoreRejectedError(
                f"this broker has no {ARCHIVE_LOCATION}; set it as on the other brokers, and "
                "restart the broker"
            )
        return self._store

    @property
    def prefix(self) -> str:
        """The cluster's directory in the store."""
        archive = self._metadata.image.archive
        if archive is None:
            raise StoreError("the cluster's archive has not been created yet; retry")
        return archive.prefix

    def directory(self, partition: ArchivedPartition) -> str:
        """Return the directory of a partition's objects."""
        return directory_of(self.prefix, partition.topic_id, partition.topic_partition.partition)

    async def wait_until_used(self) -> None:
        """Return once this broker has a store, or its cluster has an archive."""
        if not self.has_store and self._metadata.image.archive is None:
            created = asyncio.Event()
            self._metadata.subscribe(lambda image: created.set() if image.archive else None)
            await created.wait()

    async def check(self) -> None:
        """Raise within seconds if the store is unusable, or missing, or not the cluster's."""
        if self.has_store:
            await self.store.check()
        if self._metadata.image.archive is not None:
            await self.check_identity()

    async def check_identity(self, *, repairs: bool = True) -> str:
        """Raise unless this broker's store is the cluster's.

        If only other objects prove that, write the identity again, and return the problem.
        """
        name = identity_name(self.prefix)
        try:
            await self.store.get(name)
        except ObjectDeniedError:
            if not await self._has_own_objects():
                raise
        except ObjectMissingError as error:
            if not await self._has_own_objects():
                raise StoreRejectedError(
                    f"{self.store.location} is not this cluster's archive, because it lacks "
                    f"{name}; all brokers need the same {ARCHIVE_LOCATION}, and a directory must "
                    "be shared between their machines. If it is the right store and has lost its "
                    "objects, create an empty object of that name"
                ) from None
            if repairs:
                await self.store.put(name, IDENTITY)
                emit(IDENTITY_RESTORED, location=self.store.location)
            return str(error)
        return ""

    async def get(self, partition: ArchivedPartition, entry: ArchiveEntry) -> memoryview:
        """Return the content of a chunk or a page; an error names its offsets."""
        try:
            return await self._get(partition, entry)
        except OBJECT_FAULTS as error:
            self.on_fault(partition, entry)
            reason = f"{error}; if that persists, run 'ottla archive repair'"
            raise type(error)(cannot_read(partition, entry, reason)) from error
        except StoreError as error:
            raise type(error)(cannot_read(partition, entry, error)) from error

    def committed(self, partition: ArchivedPartition) -> Archive | None:
        """Return a partition's archive in the latest image."""
        image = self._metadata.image
        current = image.partition(partition.topic_partition)
        return current.archive if current and partition.topic_id in image.topic_names else None

    async def may_be_named(
        self, partition: ArchivedPartition, seen: Archive, entry: ArchiveEntry
    ) -> bool:
        """Whether an object of the version ``seen`` is not known to have become garbage."""
        if (archive := self.committed(partition)) is None or archive.manifest is None:
            return False
        if archive.version != seen.version:
            with suppress(*OBJECT_FAULTS):
                path = await path_to(archive.manifest, entry.start_offset, self.loader(partition))
                return entry in path
        return True

    def cached(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry] | None:
        """Return the entries of a page, if they are in memory."""
        return self._pages.get(f"{self.directory(partition)}/{page.name}")

    def loader(self, partition: ArchivedPartition) -> Load:
        """Return the function that loads the pages of a partition's manifest."""
        return partial(self._page, partition)

    def remember(
        self, partition: ArchivedPartition, page: ArchiveEntry, entries: Sequence[ArchiveEntry]
    ) -> None:
        """Cache the entries of a page. Every change of an archive makes its old root obsolete."""
        self._pages.put(f"{self.directory(partition)}/{page.name}", entries, len(entries))

    def close(self) -> None:
        """Give up the downloads, and release the store."""
        for download in self._downloads.values():
            download.cancel()
        if self._store is not None:
            self._store.close()

    async def _get(self, partition: ArchivedPartition, entry: ArchiveEntry) -> memoryview:
        try:
            return await Survey(self.store, self.directory(partition)).read(entry)
        except ObjectMissingError:
            await self.check_identity()
            raise

    async def _has_own_objects(self) -> bool:
        """Newer chunks and pages prove nothing: they may have gone to an unmounted directory."""
        image = self._metadata.image
        for claim in image.archive.claims[-PROOFS_MAX:] if image.archive else ():
            with suppress(*OBJECT_FAULTS):
                await self.store.get(f"{claims_directory(self.prefix)}/{claim}")
                return True
        roots = (
            (directory_of(self.prefix, topic.topic_id, number), each.archive.manifest)
            for topic in image.topics.values()
            for number, each in enumerate(topic.partitions)
            if each.archive is not None and each.archive.manifest is not None
        )
        for directory, root in islice(roots, PROOFS_MAX):
            if await Survey(self.store, directory).has_first_chunk(root):
                return True
        return False

    async def _page(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry]:
        name = f"{self.directory(partition)}/{page.name}"
        if (entries := self._pages.get(name)) is not None:
            return entries
        if name not in self._downloads:
            download = asyncio.ensure_future(self._download(partition, page))
            self._downloads[name] = may_go_unretrieved(download)
            download.add_done_callback(lambda _: self._downloads.pop(name))
        return await shield(self._downloads[name])

    async def _download(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry]:
        archive = self.committed(partition)
        if archive is not None and page == archive.manifest:
            self._replace_root(self.directory(partition), page)
        entries = decode_page(await self.get(partition, page))
        self.remember(partition, page, entries)
        return entries

    def _replace_root(self, directory: str, root: ArchiveEntry) -> None:
        """Evict the previous root. Unlike a leader's own, downloaded roots share no entries."""
        if (previous := self._roots.get(directory)) is not None:
            self._pages.discard(f"{directory}/{previous}")
        self._roots.put(directory, root.name)


def cannot_read(partition: ArchivedPartition, entry: ArchiveEntry, reason: object) -> str:
    """Name the offsets of an unreadable object."""
    return (
        f"cannot read the archived offsets {entry.start_offset} to {entry.end_offset - 1} of "
        f"{partition.topic_partition}: {reason}"
    )
