"""The manifest of a partition's archive: a tree of immutable pages, with chunks as its leaves.

The root is the only page that is ever replaced. New chunks join it at the right, and whenever its
last ``PAGE_ENTRIES`` entries have one height, they move to a page of their own. Expiry drops
entries at the left, and replaces a page that is partly expired with its remaining entries.

    root    [chunk][chunk][page][page of pages][page][page][chunk][chunk][chunk]

So the root, the bytes written per change and the pages read per lookup grow with the logarithm of
the archive's size. There is no I/O here: callers load and store the pages.
"""

from bisect import bisect_right
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final

import msgspec

from ottla.common.record.checksum import crc32c
from ottla.model.archive import ArchiveEntry
from ottla.model.retention import aged_from_ms

PAGE_ENTRIES: Final = 64
"""A page is then 16 kB, and four levels hold 250 TB."""

FORMAT_VERSION: Final = 1

Load = Callable[[ArchiveEntry], Awaitable[Sequence[ArchiveEntry]]]
"""Returns the entries of a page."""

Seal = Callable[[Sequence[ArchiveEntry]], ArchiveEntry]
"""Makes a page of consecutive entries, and returns its own entry."""

_END_OFFSET: Final = attrgetter("end_offset")


class _Page(msgspec.Struct, frozen=True):
    format: int
    entries: tuple[ArchiveEntry, ...]


def encode_page(name: str, entries: Sequence[ArchiveEntry]) -> tuple[ArchiveEntry, bytes]:
    """Return the entry and the content of a page with at least one entry."""
    content = msgspec.json.encode(_Page(FORMAT_VERSION, tuple(entries)))
    entry = ArchiveEntry(
        name=name,
        size_bytes=len(content),
        crc32c=crc32c(content),
        height=1 + max(each.height for each in entries),
        start_offset=entries[0].start_offset,
        end_offset=entries[-1].end_offset,
        records=sum(each.records for each in entries),
        chunk_bytes=sum(each.chunk_bytes for each in entries),
        max_timestamp_ms=max(each.max_timestamp_ms for each in entries),
        first_record_ms=entries[0].first_record_ms,
        newest_ms=max(each.newest_ms for each in entries),
    )
    return entry, content


def decode_page(content: bytes | memoryview) -> Sequence[ArchiveEntry]:
    """Return the entries of a page whose checksum has been verified."""
    page = msgspec.json.decode(content, type=_Page)
    assert page.format == FORMAT_VERSION, "a later format needs a later metadata level"
    return page.entries


def plausible_page(content: memoryview, start_offset: int) -> Sequence[ArchiveEntry]:
    """Return the entries of a page whose checksum is unknown; none if it is visibly damaged."""
    try:
        entries = msgspec.json.decode(content, type=_Page).entries
    except msgspec.DecodeError, UnicodeDecodeError:
        return ()
    is_plausible = (
        entries
        and entries[0].start_offset == start_offset
        and all(
            each.offsets and bool(each.height) == each.name.endswith(".page") for each in entries
        )
        and all(left.end_offset == right.start_offset for left, right in pairwise(entries))
    )
    return entries if is_plausible else ()


# --- Lookups ---


async def chunks(
    entry: ArchiveEntry,
    load: Load,
    *,
    from_offset: int = 0,
    where: Callable[[ArchiveEntry], bool] = lambda _entry: True,
) -> AsyncIterator[ArchiveEntry]:
    """Yield the chunks that end after ``from_offset``; a page that fails ``where`` is not read."""
    if entry.end_offset <= from_offset or not where(entry):
        return
    if not entry.height:
        yield entry
        return
    entries = await load(entry)
    for each in entries[bisect_right(entries, from_offset, key=_END_OFFSET) :]:
        async for chunk in chunks(each, load, from_offset=from_offset, where=where):
            yield chunk


async def path_to(entry: ArchiveEntry, offset: int, load: Load) -> list[ArchiveEntry]:
    """Return the entries that cover ``offset``, from ``entry`` down to the chunk; maybe none."""
    if not entry.start_offset <= offset < entry.end_offset:
        return []
    path = [entry]
    while entry.height:
        entries = await load(entry)
        entry = entries[bisect_right(entries, offset, key=_END_OFFSET)]
        path.append(entry)
    return path


async def chunk_at(entry: ArchiveEntry, offset: int, load: Load) -> ArchiveEntry | None:
    """Return the chunk that covers ``offset``, if there is one."""
    path = await path_to(entry, offset, load)
    return path[-1] if path else None


async def covering(entry: ArchiveEntry, offsets: range, load: Load) -> AsyncIterator[ArchiveEntry]:
    """Yield the fewest entries that cover ``offsets``; only chunks reach beyond them."""
    if not offsets or entry.end_offset <= offsets.start or entry.start_offset >= offsets.stop:
        return
    if not entry.height or offsets.start <= entry.start_offset < entry.end_offset <= offsets.stop:
        yield entry
        return
    for each in await load(entry):
        async for found in covering(each, offsets, load):
            yield found


async def first_kept(
    entry: ArchiveEntry, load: Load, *, now_ms: int, expired_before_ms: int, excess_bytes: int
) -> int:
    """Return the offset after the leading chunks that are too old, or that fit into the excess."""

    def may_go(each: ArchiveEntry) -> bool:
        since_ms = aged_from_ms(each.newest_ms, each.max_timestamp_ms, now_ms=now_ms)
        return since_ms < expired_before_ms or each.chunk_bytes <= excess_bytes

    offset, waiting = entry.start_offset, [entry]
    while waiting:
        first = waiting.pop()
        if may_go(first):
            offset, excess_bytes = first.end_offset, excess_bytes - first.chunk_bytes
        elif first.height:
            waiting += reversed(await load(first))
        else:
            break
    return offset


# --- Changes of the root's entries ---


def appended(
    entries: Sequence[ArchiveEntry],
    new: Iterable[ArchiveEntry],
    seal: Seal,
    *,
    page_entries: int = PAGE_ENTRIES,
) -> list[ArchiveEntry]:
    """Return the root's entries with new chunks at their end."""
    root = list(entries)
    for chunk in new:
        assert not root or root[-1].end_offset == chunk.start_offset, (root[-1], chunk)
        root.append(chunk)
        while len(last := root[-page_entries:]) == page_entries and all(
            each.height == root[-1].height for each in last
        ):
            root[-page_entries:] = [seal(last)]
    return root


async def trimmed(
    entries: Sequence[ArchiveEntry], start_offset: int, load: Load
) -> tuple[list[ArchiveEntry], list[ArchiveEntry], list[ArchiveEntry]]:
    """Drop the chunks that end at or before ``start_offset``.

    Returns the root's new entries, the entries that were dropped with everything below them, and
    the pages that were replaced with their entries.
    """
    root = list(entries)
    dropped: list[ArchiveEntry] = []
    opened: list[ArchiveEntry] = []
    while True:
        count = bisect_right(root, start_offset, key=_END_OFFSET)
        dropped += root[:count]
        del root[:count]
        if not root or not root[0].height or root[0].start_offset >= start_offset:
            return root, dropped, opened
        opened.append(root[0])
        root[:1] = await load(root[0])
