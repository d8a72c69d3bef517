"""Finds the unreadable objects of one partition's archive. It changes nothing.

It walks the manifest in the order of offsets, reads every page from the store, and compares the
chunks with the listings of their folders. So it holds one path of pages and a few listings,
whatever the archive's size. Below a lost page, it continues with the rebuilt entries.
"""

from collections.abc import Awaitable, Callable, Container, Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS, DamagedObjectError, Survey
from ottla.common.runtime.cache import Cache
from ottla.common.runtime.objects import ObjectDeniedError, StoreError
from ottla.common.runtime.scheduler import give_way
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.archive_repair import ArchiveCheck, ArchiveReport
from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import decode_page
from ottla.storage.chunks.names import is_placeholder

FAULTS_MAX: Final = 1_000
"""Then a check stops, and reports where to continue. So it does if its manifest is outdated."""

LISTINGS_MAX: Final = 4
"""Folders follow the offsets, except for repaired chunks."""

SPARES_MAX: Final = 16
"""Objects of the right size that are read in search of one chunk's content."""


class Inspection:
    """Of one version of an archive. A failure of the store raises :exc:`StoreError`."""

    def __init__(
        self,
        survey: Survey,
        archive: Archive,
        check: ArchiveCheck,
        report: ArchiveReport,
        *,
        cached: Callable[[ArchiveEntry], Sequence[ArchiveEntry] | None],
        suspects: Container[ArchiveEntry],
        is_current: Callable[[ArchiveEntry], Awaitable[bool]],
    ) -> None:
        """``suspects`` are read even if the check only lists."""
        self.survey: Final = survey
        self.archive: Final = archive
        self.faults: dict[ArchiveEntry, StoreError] = {}
        self.rebuilt: dict[ArchiveEntry, Sequence[ArchiveEntry]] = {}
        """The entries that replace lost pages, and placeholders whose chunks have appeared."""
        self._check = check
        self._report = report
        self._cached = cached
        self._suspects = suspects
        self._is_current = is_current
        self._sizes: Cache[str, Mapping[str, int]] = Cache(LISTINGS_MAX)

    async def run(self, start_offset: Callable[[], int]) -> None:
        """Walk the manifest. Records before ``start_offset`` may be deleted meanwhile."""
        wanted, root = self._check.offsets, self.archive.manifest
        waiting = [] if root is None else [root]
        while waiting:
            entry = waiting.pop()
            if not entry.within(range(max(wanted.start, start_offset()), wanted.stop)):
                continue
            self._report.objects += 1
            try:
                waiting += reversed(await self._below(entry))
            except OBJECT_FAULTS as error:
                if len(self.faults) >= FAULTS_MAX or not await self._is_current(entry):
                    self._report.next_offset = max(wanted.start, entry.start_offset)
                    return
                self.faults[entry] = type(error)(str(error))  # A traceback would hold the content.
                waiting += reversed(await self._rebuild(entry))
            await give_way()

    async def spare(self, chunk: ArchiveEntry) -> memoryview | None:
        """Find a chunk's content in a repeated upload, or under the name of a damaged object."""
        damaged = [
            each.name
            for each, error in self.faults.items()
            if isinstance(error, DamagedObjectError)
        ]
        same_offset = chunk.name.partition("-")[0]
        repeated = [
            name
            for name, size_bytes in (await self._folder_of(chunk.name)).items()
            if name.startswith(same_offset) and size_bytes == chunk.size_bytes
        ]
        for name in [it for it in (*repeated, *damaged) if it != chunk.name][:SPARES_MAX]:
            if (await self._folder_of(name)).get(name) == chunk.size_bytes:
                with suppress(*OBJECT_FAULTS):
                    return await self.survey.read(replace(chunk, name=name))
        return None

    async def _below(self, entry: ArchiveEntry) -> Sequence[ArchiveEntry]:
        if entry.height:
            return decode_page(await self.survey.read(entry))
        if (
            self._check.reads_chunks
            or entry in self._suspects
            or (await self._folder_of(entry.name)).get(entry.name) != entry.size_bytes
        ):
            await self.survey.read(entry)
        return ()

    async def _rebuild(self, lost: ArchiveEntry) -> Sequence[ArchiveEntry]:
        if not lost.height and not is_placeholder(lost.name):
            return ()
        if (entries := self._cached(lost)) is None:
            entries = await self.survey.rebuilt(lost, self.archive.epochs)
            gaps = [is_placeholder(each.name) for each in entries]
            # A denied page may be intact, so it is not exchanged for a worse one.
            is_worse = any(gaps) and isinstance(self.faults[lost], ObjectDeniedError)
            if is_worse or (all(gaps) and not lost.height):
                return ()
        self.rebuilt[lost] = entries
        return entries

    async def _folder_of(self, name: str) -> Mapping[str, int]:
        folder = name.partition("/")[0]
        if (sizes := self._sizes.get(folder)) is None:
            sizes = {each.name: each.size_bytes for each in await self.survey.folder(folder)}
            self._sizes.put(folder, sizes)
        return sizes
