"""Builds the next version of a partition's archive. No I/O, except through ``load``."""

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.scheduler import give_way
from ottla.model.archive import ARCHIVED_EPOCHS_MAX, Archive, ArchivedEpoch, ArchiveEntry
from ottla.model.ids import NO_TIMESTAMP_MS, LeaderEpoch, Offset
from ottla.model.replacing import replace
from ottla.storage.chunks.manifest import PAGE_ENTRIES, Load, appended, encode_page, trimmed
from ottla.storage.chunks.names import ObjectNames

_START_OFFSET: Final = attrgetter("start_offset")

Replacements = Mapping[ArchiveEntry, Sequence[ArchiveEntry]]
"""Chunks and pages, each with other entries for the same offsets."""


class NewPage(NamedTuple):
    """A page that must be stored before the change is committed."""

    entry: ArchiveEntry
    entries: Sequence[ArchiveEntry]
    content: bytes


class ArchiveChange(NamedTuple):
    """The next version of an archive."""

    archive: Archive
    pages: Sequence[NewPage]
    dropped: Sequence[ArchiveEntry]
    """Garbage after the commit, with everything below them."""
    replaced: Sequence[ArchiveEntry]
    """Pages that are garbage after the commit, but whose entries may not be."""


async def next_version(
    archive: Archive,
    chunks: Sequence[ArchiveEntry],
    *,
    epochs: Iterable[tuple[LeaderEpoch, Offset]],
    names: ObjectNames,
    load: Load,
    page_entries: int = PAGE_ENTRIES,
) -> ArchiveChange:
    """Append ``chunks``, which begin at the archive's end, and drop those before its start.

    ``epochs`` are the leader epochs of the log that the chunks came from, with their starts.
    """
    assert not chunks or chunks[0].start_offset == archive.end_offset, (archive, chunks[0])
    pages: list[NewPage] = []
    seal = partial(_sealed, names, pages)
    root: list[ArchiveEntry] = []
    dropped: list[ArchiveEntry] = []
    replaced: list[ArchiveEntry] = []
    if (manifest := archive.manifest) is not None and archive.is_empty:
        dropped = [manifest]
    elif manifest is not None:
        root, dropped, replaced = await trimmed(await load(manifest), archive.start_offset, load)
        replaced.append(manifest)
    root = appended(root, chunks, seal, page_entries=page_entries)
    end_offset = Offset(chunks[-1].end_offset if chunks else archive.end_offset)
    after = replace(
        archive,
        version=archive.version + 1,
        end_offset=end_offset,
        manifest=seal(root) if root else None,
        epochs=_epochs(archive, epochs, end_offset),
    )
    return ArchiveChange(after, pages, dropped, replaced)


async def amended(
    archive: Archive,
    replacements: Replacements,
    *,
    names: ObjectNames,
    load: Load,
    page_entries: int,
) -> ArchiveChange:
    """Replace those entries that the manifest still has, and write the pages above them anew.

    The garbage is left to a sweep.
    """
    pages: list[NewPage] = []
    seal = partial(_sealed, names, pages)
    ordered = sorted(replacements, key=_START_OFFSET)

    def is_above_any(page: ArchiveEntry) -> bool:
        first, end = (
            bisect_left(ordered, offset, key=_START_OFFSET)
            for offset in (page.start_offset, page.end_offset)
        )
        return any(each.height < page.height for each in ordered[first:end])

    async def rewritten(entry: ArchiveEntry) -> list[ArchiveEntry]:
        await give_way()
        if entry not in replacements and not is_above_any(entry):
            return [entry]
        below = replacements.get(entry) or await load(entry)
        entries = [new for each in below for new in await rewritten(each)]
        if len(entries) > page_entries:
            entries = appended((), entries, seal, page_entries=page_entries)
        return [seal(entries)] if entry.height else entries

    manifest = None if archive.manifest is None else (await rewritten(archive.manifest))[0]
    after = replace(archive, version=archive.version + 1, manifest=manifest)
    return ArchiveChange(after, pages, (), ())


def _sealed(
    names: ObjectNames, pages: list[NewPage], entries: Sequence[ArchiveEntry]
) -> ArchiveEntry:
    entry, content = encode_page(names.next(entries[0].start_offset, "page"), entries)
    pages.append(NewPage(entry, entries, content))
    return entry


def _epochs(
    archive: Archive, of_log: Iterable[tuple[LeaderEpoch, Offset]], end_offset: Offset
) -> tuple[ArchivedEpoch, ...]:
    starts = {} if archive.is_empty else {each.start_offset: each.epoch for each in archive.epochs}
    if archive.end_offset < end_offset:
        # Of the epochs that began before the new chunks, the last one remains.
        starts |= {max(at, archive.end_offset): epoch for epoch, at in of_log if at < end_offset}
    epochs: list[ArchivedEpoch] = []
    for start_offset, epoch in starts.items():
        if start_offset <= archive.start_offset:
            epochs.clear()
        if not epochs or epoch > epochs[-1].epoch:
            epochs.append(ArchivedEpoch(epoch, max(start_offset, archive.start_offset)))
    return tuple(epochs[-ARCHIVED_EPOCHS_MAX:])


def empty_chunk(offsets: range, names: ObjectNames) -> ArchiveEntry:
    """Return the entry of a chunk without batches."""
    return ArchiveEntry(
        name=names.next(offsets.start, "log"),
        size_bytes=0,
        crc32c=crc32c(b""),
        height=0,
        start_offset=offsets.start,
        end_offset=offsets.stop,
        records=0,
        chunk_bytes=0,
        max_timestamp_ms=NO_TIMESTAMP_MS,
        first_record_ms=NO_TIMESTAMP_MS,
        newest_ms=NO_TIMESTAMP_MS,
    )
