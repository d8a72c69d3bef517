"""Reads a partition's archive although pages are lost. It changes nothing.

A lost page is first put together from the full pages and the loose chunks at its offsets. If that
gives its checksum, little was downloaded. Otherwise all chunks at its offsets are read, and
:mod:`ottla.storage.chunks.rebuilding` decides.
"""

from bisect import bisect_left
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.objects import (
    ObjectDeniedError,
    ObjectMissingError,
    ObjectStore,
    StoreError,
    StoreUnavailableError,
)
from ottla.common.runtime.scheduler import in_slices, paced
from ottla.model.archive import Archive, ArchivedEpoch, ArchiveEntry
from ottla.model.ids import Offset
from ottla.model.limits import KIB
from ottla.model.replacing import replace
from ottla.storage.chunks import names
from ottla.storage.chunks.candidates import Candidate, examine
from ottla.storage.chunks.manifest import PAGE_ENTRIES, decode_page, encode_page, plausible_page
from ottla.storage.chunks.rebuilding import Evidence, covering, placeholder, rebuild

_CHECKSUM_STEP_BYTES: Final = 512 * KIB
"""A whole chunk would hold the event loop for milliseconds."""


_OFFSET: Final = attrgetter("offset")
_END: Final = 1 << 63


class DamagedObjectError(StoreError):
    """An object does not have the size or checksum that its manifest records."""


OBJECT_FAULTS: Final = (ObjectMissingError, DamagedObjectError, ObjectDeniedError)
"""The failures of one object, as opposed to those of the store."""


class Listed(NamedTuple):
    """A chunk or a page in a listing."""

    offset: int
    version: int
    leader_epoch: int
    name: str
    size_bytes: int
    modified_ms: int


async def matches(content: memoryview, entry: ArchiveEntry) -> bool:
    """Whether this is the content of that object."""
    checksum = 0
    async for start in paced(range(0, len(content), _CHECKSUM_STEP_BYTES)):
        checksum = crc32c(content[start : start + _CHECKSUM_STEP_BYTES], checksum)
    return (len(content), checksum) == (entry.size_bytes, entry.crc32c)


class Survey:
    """One look at a partition's directory. A failure of the store raises :exc:`StoreError`."""

    def __init__(
        self,
        store: ObjectStore,
        directory: str,
        *,
        page_entries: int = PAGE_ENTRIES,
        attempts: int = 1,
        has_read: Callable[[int], None] = lambda _size_bytes: None,
    ) -> None:
        self._store = store
        self._directory = directory
        self._page_entries = page_entries
        self._attempts = attempts
        self._has_read = has_read
        self._listing: list[Listed] | None = None
        """Only a repair needs the whole listing."""
        self._unstored: dict[ArchiveEntry, Sequence[ArchiveEntry]] = {}
        """The roots that :meth:`latest` has made."""
        self._misstating: set[str] = set()
        """The pages that it has found to be damaged."""

    # --- Objects ---

    async def read(self, entry: ArchiveEntry) -> memoryview:
        """Return an object's verified content, or raise one of :data:`OBJECT_FAULTS`."""
        if names.is_placeholder(entry.name):
            raise ObjectMissingError(self.reason(entry))
        content = await self._get(entry.name)
        if not await matches(content, entry):
            raise DamagedObjectError(
                f"{self._directory}/{entry.name} in {self._store.location} does not match its "
                "checksum"
            )
        return content

    def reason(self, entry: ArchiveEntry) -> str:
        """Explain a placeholder."""
        where = f"{self._directory} in {self._store.location}"
        if entry.name.endswith(names.UNDECIDED):
            return f"it cannot be decided whether their chunks in {where} were committed"
        return f"{where} has no readable chunk for them, and their page is lost"

    async def folder(self, folder: str) -> list[Listed]:
        """List the chunks and pages of one folder."""
        listed = []
        async for each in paced(
            await self._retried(self._store.list, f"{self._directory}/{folder}")
        ):
            name = each.name[len(self._directory) + 1 :]
            if (parsed := names.parse_name(name)) and name.endswith((".log", ".page")):
                listed.append(Listed(*parsed, name, each.size_bytes, each.modified_ms))
        return listed

    async def folders(self, *, from_version: int = 0) -> list[str]:
        """Return the folders that may have objects of this version or a later one."""
        first = from_version // names.VERSIONS_PER_FOLDER
        children = await self._store.children(self._directory)
        folders = (each[:-1] for each in children if each.endswith("/"))
        return [each for each in folders if each.isdecimal() and int(each) >= first]

    async def listed(self, offsets: range) -> Sequence[Listed]:
        """Return the objects that are named after these offsets, in their order."""
        if self._listing is None:
            folders = await self.folders()
            self._listing = sorted([it for each in folders for it in await self.folder(each)])
        first = bisect_left(self._listing, offsets.start, key=_OFFSET)
        return self._listing[first : bisect_left(self._listing, offsets.stop, key=_OFFSET)]

    async def has_first_chunk(self, root: ArchiveEntry) -> bool:
        """Whether a chunk with the first offset of this manifest is readable."""
        for each in await self._possible(root, range(root.start_offset, root.start_offset + 1)):
            if await self._candidate(each, ()):
                return True
        return False

    async def kept(self) -> set[str]:
        """Return the markers of the objects that are kept outside the log."""
        return set(await self._store.children(f"{self._directory}/{names.KEPT}"))

    # --- Manifests ---

    async def chunks(self, archive: Archive) -> AsyncIterator[ArchiveEntry]:
        """Yield the chunks and placeholders of a committed archive, from the one at its start."""
        waiting = [] if archive.manifest is None or archive.is_empty else [archive.manifest]
        while waiting:
            if (entry := waiting.pop()).end_offset <= archive.start_offset:
                continue
            if not entry.height:
                yield entry
                continue
            try:
                entries = self._unstored.get(entry) or decode_page(await self.read(entry))
            except OBJECT_FAULTS:
                entries = await self.rebuilt(entry, archive.epochs)
            waiting += reversed(entries)

    async def rebuilt(
        self, lost: ArchiveEntry, epochs: Sequence[ArchivedEpoch]
    ) -> Sequence[ArchiveEntry]:
        """Return entries that cover the offsets of a lost page, or of a placeholder."""
        if lost.name.endswith(names.UNDECIDED):
            return [lost]  # The totals that contradict its chunks are no longer known.
        if lost.height and (entries := await self._reassembled(lost)):
            return entries
        listed = await self._possible(lost, lost.offsets)
        found = [it for each in listed if (it := await self._candidate(each, epochs))]
        evidence = await self._evidence(listed, epochs[0].start_offset if epochs else _END)
        return await in_slices(rebuild(lost, found, evidence))

    async def possible_garbage(
        self, lost: ArchiveEntry, entries: Sequence[ArchiveEntry]
    ) -> list[ArchiveEntry]:
        """Return those rebuilt chunks that a collector may delete, unless they get new names.

        They are named after another offset, or may only repeat the chunk that was committed. That
        one then begins before their end, and has their version or a later one.
        """
        if encode_page(lost.name, entries)[0] == lost:
            return []
        kept, rival_version, found = await self.kept(), -1, []
        for entry in (each for each in entries if not names.is_placeholder(each.name)):
            for each in await self._possible(lost, entry.offsets):
                is_rival = each.name.endswith(".log") and each.name != entry.name
                if is_rival and not names.is_kept(each.name, kept):
                    rival_version = max(rival_version, each.version)
            own = names.parse_name(entry.name)
            if not own or own.start_offset != entry.start_offset or own.version <= rival_version:
                found.append(entry)
        return found

    async def latest(
        self, after: Archive | None, *, leader_epoch: int = 0, is_estimate: bool = False
    ) -> Archive | None:
        """Extend an archive by the later uploads, for :meth:`chunks`. They may be uncommitted.

        The start is the latest that a surviving root page shows. ``leader_epoch`` is the
        partition's at the time of ``after``; earlier leaders can no longer commit. An estimate
        does not compare the root, whose checksum is unknown, with its new chunks.
        """
        version, offset = (0, 0) if after is None else (after.version, after.end_offset)
        kept = await self.kept()
        later = [
            each
            for each in await self.listed(range(_END))
            if each.version > version
            and each.leader_epoch >= leader_epoch
            and not names.is_kept(each.name, kept)
        ]
        # A leader that finds a version free proves that its predecessors did not commit it.
        epochs = dict(sorted((each.version, each.leader_epoch) for each in later))
        later = [each for each in later if each.leader_epoch == epochs[each.version]]
        root = await self._newest_root(later, _END if is_estimate else offset)
        entries = [after.manifest] if after and after.manifest and not after.is_empty else []
        start = 0 if after is None else after.start_offset
        if root is not None and root.end_offset > start:
            entries, start, offset = [root], max(start, root.start_offset), root.end_offset
            *before, final = decode_page(await self.read(root))
            retried = max(start, final.start_offset)
            if await self._is_superseded(final, retried, later):
                entries, offset = before if retried == final.start_offset else [], retried
        rest = [each for each in later if each.offset >= offset]
        if found := [it for each in rest if (it := await self._candidate(each, ()))]:
            offset = offset if entries or after else found[0].named_offset
            last = max((each.entry for each in found), key=attrgetter("end_offset"))
            lost = placeholder(replace(last, name=""), range(offset, last.end_offset))
            entries += await in_slices(rebuild(lost, found, await self._evidence(rest, 0)))
        if not entries or not later:
            return after
        top, _ = encode_page("", entries)
        self._unstored[top] = entries
        return Archive(
            version=max(epochs),
            start_offset=Offset(max(start, top.start_offset)),
            end_offset=Offset(top.end_offset),
            manifest=top,
        )

    async def _is_superseded(
        self, final: ArchiveEntry, retried: int, later: Sequence[Listed]
    ) -> bool:
        """Whether a root's last chunk has a longer rival, and no upload continues that root.

        Then it may be of a failed attempt, and the root of the retry may be lost. The retry begins
        at ``retried``, which is inside the chunk if records were deleted meanwhile.
        """
        if final.height or all(each.name != final.name for each in later):
            return False
        if any(it.offset == final.end_offset for it in later):
            return False
        for each in later:
            may_be_longer = retried > final.start_offset or each.size_bytes > final.size_bytes
            if each.offset == retried and may_be_longer:
                rival = await self._candidate(each, ())
                if rival and rival.entry.end_offset > final.end_offset:
                    return True
        return False

    async def _newest_root(self, listed: Sequence[Listed], new_from: int) -> ArchiveEntry | None:
        """Only a root has fewer entries than a full page; an attempt writes it last.

        Several attempts can have one version. The root that reaches furthest has their records,
        unless it is of a failed attempt whose chunks are being deleted.
        """
        pages = [each for each in listed if each.name.endswith(".page")]
        roots: list[ArchiveEntry] = []
        version = None
        for each in sorted(
            pages, key=lambda it: (-it.version, it.offset, -names.serial_of(it.name))
        ):
            if roots and each.version != version:
                break
            version = each.version
            if (entries := await self._page(each)) and not self._is_full(entries):
                new = [it for it in entries if it.end_offset > new_from and not it.height]
                if [it for it in new if await self._is_misstated(it)]:
                    self._misstating.add(each.name)
                else:
                    roots.append(encode_page(each.name, entries)[0])
        if len(roots) > 1:
            common = range(new_from, min(each.end_offset for each in roots))
            missing = {each: await self._missing_count(each, common) for each in roots}
            roots = [each for each in roots if missing[each] == min(missing.values())]
        return max(roots, key=attrgetter("end_offset"), default=None)

    async def _missing_count(self, root: ArchiveEntry, offsets: range) -> int:
        """Return for how many of these offsets the store lacks the chunk that a root names."""
        stored = {each.name for each in await self.listed(range(_END))}
        archive = Archive(
            start_offset=Offset(offsets.start), end_offset=Offset(root.end_offset), manifest=root
        )
        chunks = [each async for each in self.chunks(archive)] if offsets else []
        return sum(len(each.within(offsets)) for each in chunks if each.name not in stored)

    async def _is_misstated(self, entry: ArchiveEntry) -> bool:
        """Whether a valid chunk differs from its entry in one respect, so the page is damaged."""
        here = await self.listed(range(entry.start_offset, entry.start_offset + 1))
        for each in [it for it in here if it.name == entry.name] or here:
            if found := await self._candidate(each, ()):
                agreements = (
                    found.entry.name == entry.name,
                    found.entry.size_bytes == entry.size_bytes,
                    found.entry.crc32c == entry.crc32c,
                    entry.contains(found.entry),
                )
                # Damage to a chunk's leader epochs would change most digits of its checksum.
                digits = zip(f"{found.entry.crc32c:010}", f"{entry.crc32c:010}", strict=False)
                if agreements.count(False) == 1 and sum(a != b for a, b in digits) <= 1:
                    return True
        return False

    async def _reassembled(self, lost: ArchiveEntry) -> Sequence[ArchiveEntry]:
        """Return exactly the entries that the page had, or none."""
        entries: list[ArchiveEntry] = []
        offset = lost.start_offset
        while offset < lost.end_offset and len(entries) < 2 * self._page_entries * lost.height:
            here = (await self._possible(lost, range(offset, offset + 1)))[::-1]
            entry = await self._highest_page(lost, here) or await self._newest_chunk(lost, here)
            if entry is None:
                return ()
            entries.append(entry)
            offset = entry.end_offset
        return entries if encode_page(lost.name, entries)[0] == lost else ()

    async def _highest_page(
        self, lost: ArchiveEntry, here: Sequence[Listed]
    ) -> ArchiveEntry | None:
        pages = [
            encode_page(each.name, entries)[0]
            for each in here
            if self._is_full(entries := await self._page(each))
        ]
        below = (each for each in pages if each.height < lost.height and lost.contains(each))
        return max(below, key=attrgetter("height"), default=None)

    async def _newest_chunk(
        self, lost: ArchiveEntry, here: Sequence[Listed]
    ) -> ArchiveEntry | None:
        for each in here:
            if found := await self._candidate(each, ()):
                after = range(max(found.entry.end_offset, each.offset + 1), lost.end_offset)
                end_offset = next((it.offset for it in await self.listed(after)), lost.end_offset)
                return covering(found.entry, range(each.offset, end_offset))
        return None

    def _is_full(self, entries: Sequence[ArchiveEntry]) -> bool:
        return len(entries) == self._page_entries and len({it.height for it in entries}) == 1

    async def _possible(self, lost: ArchiveEntry, offsets: range) -> list[Listed]:
        listed = paced(await self.listed(offsets))
        return [each async for each in listed if names.may_be_below(each.name, lost.name)]

    async def _evidence(self, listed: Sequence[Listed], epochs_from: int) -> Evidence:
        recorded: dict[str, ArchiveEntry] = {}
        committed: set[str] = set()
        kept = await self.kept()
        for page in listed:
            for entry in () if names.is_kept(page.name, kept) else await self._page(page):
                recorded[entry.name] = entry
                if names.attempt_of(entry.name) != names.attempt_of(page.name):
                    committed.add(entry.name)
        return Evidence(recorded=recorded, committed=committed, kept=kept, epochs_from=epochs_from)

    async def _page(self, listed: Listed) -> Sequence[ArchiveEntry]:
        if listed.name.endswith(".page") and listed.name not in self._misstating:
            with suppress(*OBJECT_FAULTS):
                return plausible_page(await self._get(listed.name), listed.offset)
        return ()

    async def _candidate(self, listed: Listed, epochs: Sequence[ArchivedEpoch]) -> Candidate | None:
        if listed.name.endswith(".log"):
            with suppress(*OBJECT_FAULTS):
                content = await self._get(listed.name)
                rivals = await self.listed(range(listed.offset, listed.offset + 1))
                return await in_slices(
                    examine(
                        listed.name,
                        listed.offset,
                        content,
                        epochs,
                        wall_ms=listed.modified_ms,
                        rival_sizes={each.size_bytes for each in rivals},
                    )
                )
        return None

    async def _get(self, name: str) -> memoryview:
        content = await self._retried(self._store.get, f"{self._directory}/{name}")
        self._has_read(len(content))
        return content

    async def _retried[T](self, call: Callable[[str], Awaitable[T]], name: str) -> T:
        for _ in range(self._attempts - 1):
            with suppress(StoreUnavailableError):
                return await call(name)
        return await call(name)
