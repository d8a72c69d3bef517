"""A broker's access to the archive's objects. Everything that is read is verified.

Pages are immutable, so they are cached, and concurrent readers of one share a download.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Sequence
from functools import partial
from typing import Final, Protocol

from ottla.cluster.metadata_cache import MetadataCache
from ottla.config.archive_settings import ARCHIVE_LOCATION
from ottla.model.archive import ArchiveEntry
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.limits import KIB
from ottla.record.checksum import crc32c
from ottla.runtime.futures import may_go_unretrieved, shield
from ottla.runtime.objects import ObjectMissingError, ObjectStore, StoreError, StoreRejectedError
from ottla.runtime.scheduler import paced
from ottla.storage.chunks.manifest import Load, decode_page
from ottla.storage.chunks.names import directory_of, identity_name

_CHECKSUM_STEP_BYTES: Final = 512 * KIB
"""A whole chunk would hold the event loop for milliseconds."""

CACHED_ENTRIES_MAX: Final = 32_768
"""Entries of cached pages, which then take about 16 MB."""


class DamagedObjectError(StoreError):
    """An object does not have the size or checksum that its manifest records."""


class ArchivedPartition(Protocol):
    """Identifies a partition."""

    @property
    def topic_id(self) -> TopicId: ...

    @property
    def topic_partition(self) -> TopicPartition: ...


class ArchiveObjects:
    """Used on one event loop. Every method raises :exc:`StoreError` if the store fails."""

    def __init__(self, store: ObjectStore | None, metadata: MetadataCache) -> None:
        """``store`` is ``None`` on a broker without one."""
        self.has_store: Final = store is not None
        self._store = store
        self._metadata = metadata
        self._pages: OrderedDict[str, Sequence[ArchiveEntry]] = OrderedDict()
        self._cached_entries = 0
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

    async def check_identity(self) -> None:
        """Raise unless this broker's store is the cluster's."""
        name = identity_name(self.prefix)
        try:
            await self.store.get(name)
        except ObjectMissingError:
            raise StoreRejectedError(
                f"{self.store.location} is not this cluster's archive, because it lacks {name}; "
                f"all brokers need the same {ARCHIVE_LOCATION}, and a directory must be shared "
                "between their machines"
            ) from None

    async def get(self, partition: ArchivedPartition, entry: ArchiveEntry) -> memoryview:
        """Return the content of a chunk or a page; an error names its offsets."""
        try:
            return await self._get(f"{self.directory(partition)}/{entry.name}", entry)
        except StoreError as error:
            raise type(error)(
                f"cannot read the archived offsets {entry.start_offset} to {entry.end_offset - 1} "
                f"of {partition.topic_partition}: {error}"
            ) from error

    def loader(self, partition: ArchivedPartition) -> Load:
        """Return the function that loads the pages of a partition's manifest."""
        return partial(self._page, partition)

    def remember(
        self, partition: ArchivedPartition, page: ArchiveEntry, entries: Sequence[ArchiveEntry]
    ) -> None:
        """Cache the entries of a page."""
        name = f"{self.directory(partition)}/{page.name}"
        self._cached_entries += len(entries) - len(self._pages.get(name, ()))
        self._pages[name] = entries
        while self._cached_entries > CACHED_ENTRIES_MAX:
            self._cached_entries -= len(self._pages.popitem(last=False)[1])

    def close(self) -> None:
        """Give up the downloads, and release the store."""
        for download in self._downloads.values():
            download.cancel()
        if self._store is not None:
            self._store.close()

    async def _get(self, name: str, entry: ArchiveEntry) -> memoryview:
        try:
            content = await self.store.get(name)
        except ObjectMissingError:
            await self.check_identity()
            raise
        if len(content) != entry.size_bytes or await _checksum(content) != entry.crc32c:
            raise DamagedObjectError(
                f"{name} in {self.store.location} does not match its checksum; restore it from a "
                "copy of the store, or delete the records before its end"
            )
        return content

    async def _page(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry]:
        name = f"{self.directory(partition)}/{page.name}"
        if (entries := self._pages.get(name)) is not None:
            self._pages.move_to_end(name)
            return entries
        if name not in self._downloads:
            download = asyncio.ensure_future(self._download(partition, page))
            self._downloads[name] = may_go_unretrieved(download)
            download.add_done_callback(lambda _: self._downloads.pop(name))
        return await shield(self._downloads[name])

    async def _download(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry]:
        entries = decode_page(await self.get(partition, page))
        self.remember(partition, page, entries)
        return entries


async def _checksum(content: memoryview) -> int:
    checksum = 0
    async for start in paced(range(0, len(content), _CHECKSUM_STEP_BYTES)):
        checksum = crc32c(content[start : start + _CHECKSUM_STEP_BYTES], checksum)
    return checksum
