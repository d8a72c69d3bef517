"""Replaces the objects that an inspection has found unreadable, or previews that.

Each step is an ordinary change of the archive: new objects under new names, then a commit that the
controller accepts only from the current leader. So a repair can be interrupted at any time, and
uploads continue between its steps. It never moves the archive's start or end, and deletes nothing.

Erased records are removed from what a replica or a backup supplies.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from ottla.cluster.replicas.archive.building import Replacements, empty_chunk
from ottla.cluster.replicas.archive.inspection import Inspection
from ottla.cluster.replicas.archive.survey import matches
from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.record.batch import crc_matches
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.scheduler import in_slices, paced
from ottla.model.archive import ArchiveEntry
from ottla.model.archive_repair import (
    FROM_REPLICA,
    FROM_REQUEST,
    FROM_STORE,
    GIVEN_UP,
    ArchiveCheck,
    ArchiveFault,
    Piece,
)
from ottla.model.errors import CorruptMessageError
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.candidates import examine
from ottla.storage.chunks.names import (
    KEPT,
    ObjectNames,
    is_placeholder,
    marker_of,
    placeholder_kind,
)
from ottla.storage.chunks.pieces import piece_bytes_for
from ottla.storage.chunks.rebuilding import covering, placeholder

Step = Callable[[ObjectNames], Awaitable[Replacements]]
"""Stores new chunks, and returns what they replace."""


class Repair:
    """Of one partition. Its methods raise :exc:`OttlaError` if the store or a commit fails."""

    def __init__(
        self,
        found: Inspection,
        check: ArchiveCheck,
        *,
        start_offset: int,
        put: Callable[[str, Buffer], Awaitable[None]],
        commit: Callable[[Step], Awaitable[None]],
        read_replica: Callable[[range, int], Awaitable[Piece | None]],
        erasures: PartitionErasures | None = None,
        erasing_before: int = 0,
    ) -> None:
        """Chunks before ``erasing_before`` may still have records of the ``erasures``."""
        self.faults: list[ArchiveFault] = []
        self.unreadable: dict[ArchiveEntry, str] = {}
        """What it has no source for, with the problems."""
        self._found = found
        self._check = check
        self._live = range(start_offset, found.archive.end_offset)
        self._put = put
        self._commit = commit
        self._read_replica = read_replica
        self._erasures = erasures
        self._erasing_before = erasing_before

    async def run(self) -> None:
        """Repair the pages first, because uploads wait for them."""
        if self._found.rebuilt:
            await self._apply(self._rebuild_pages)
        for entry, error in self._found.faults.items():
            if entry in self._found.rebuilt:
                self._note(entry, str(error), FROM_STORE)
            elif entry.height:
                self.unreadable[entry] = str(error)
            else:
                await self._replace(entry, str(error))
        if given_up := [each for each in self.unreadable if self._is_given_up(each)]:
            await self._apply(partial(self._give_up, given_up))
        for entry in given_up:
            self._note(entry, self.unreadable.pop(entry), GIVEN_UP)
        for entry, problem in self.unreadable.items():
            self._note(entry, problem, "")

    async def _apply(self, step: Step) -> None:
        if self._check.repairs:
            await self._commit(step)

    def _note(self, entry: ArchiveEntry, problem: str, source: str) -> None:
        if offsets := entry.within(self._live):
            fault = ArchiveFault(
                name=entry.name,
                start_offset=offsets.start,
                end_offset=offsets.stop,
                problem=problem,
                source=source,
            )
            self.faults.append(fault)

    async def _stored(
        self, chunk: ArchiveEntry, content: Buffer, names: ObjectNames
    ) -> ArchiveEntry:
        chunk = replace(chunk, name=names.next_chunk(chunk.start_offset, chunk.newest_ms))
        await self._put(chunk.name, content)
        return chunk

    async def _rebuild_pages(self, names: ObjectNames) -> Replacements:
        survey, replacements = self._found.survey, dict(self._found.rebuilt)
        for lost, entries in self._found.rebuilt.items():
            for chunk in await survey.possible_garbage(lost, entries):
                if chunk.within(self._live):
                    copy = await self._stored(chunk, await survey.read(chunk), names)
                    replacements[chunk] = [copy]
        return replacements

    # --- Chunks ---

    async def _replace(self, lost: ArchiveEntry, problem: str) -> None:
        """A placeholder may be replaced in parts."""
        waiting = [lost]
        while waiting:
            if not (entry := waiting.pop()).within(self._live):
                continue
            if (found := await self._substitute(entry)) is None:
                self.unreadable[entry] = problem
                continue
            source, chunk, content = found
            sides = (
                range(entry.start_offset, chunk.start_offset),
                range(chunk.end_offset, entry.end_offset),
            )
            rest = [placeholder(entry, it, placeholder_kind(entry.name)) for it in sides if it]
            await self._apply(partial(self._insert, entry, chunk, content, rest))
            self._note(covering(entry, chunk.offsets), problem, source)
            waiting += rest

    async def _insert(
        self,
        lost: ArchiveEntry,
        chunk: ArchiveEntry,
        content: Buffer,
        rest: Sequence[ArchiveEntry],
        names: ObjectNames,
    ) -> Replacements:
        entries = [await self._stored(chunk, content, names), *rest]
        return {lost: sorted(entries, key=lambda each: each.start_offset)}

    async def _substitute(self, lost: ArchiveEntry) -> tuple[str, ArchiveEntry, Buffer] | None:
        if not is_placeholder(lost.name):
            spare = await self._found.spare(lost) if lost.size_bytes else b""
            if spare is not None:
                return FROM_STORE, lost, spare
        local = await self._read_replica(lost.offsets, piece_bytes_for(lost.name))
        for source, whole in ((FROM_REQUEST, self._check.supplied), (FROM_REPLICA, local)):
            piece = None if whole is None else await self._erased(whole)
            if piece is not None and (chunk := await self._entry_of(piece, lost)):
                return source, chunk, piece.batches
        return None

    async def _erased(self, piece: Piece) -> Piece | None:
        """Return a piece without erased records; ``None`` if it is damaged."""
        if not self._erasures:
            return piece
        eraser, kept = self._erasures.eraser(), bytearray()
        try:
            async for batch in paced(batches_in(piece.batches)):
                if not crc_matches(batch):  # Erasing would give it a valid checksum.
                    return None
                if (rest := eraser.apply(batch)).header.record_count:
                    kept += rest.view
        except CorruptMessageError:
            return None
        return Piece(piece.offsets, bytes(kept))

    async def _entry_of(self, piece: Piece, lost: ArchiveEntry) -> ArchiveEntry | None:
        """Return the entry of a piece, if it has records of ``lost``."""
        offsets, live = piece.offsets, lost.within(self._live)
        if not offsets or lost.within(offsets) != offsets:
            return None
        if not is_placeholder(lost.name):
            if offsets == lost.offsets:
                if await matches(memoryview(piece.batches), lost):
                    return lost
                if lost.start_offset >= self._erasing_before:
                    return None
            elif offsets != live:
                return None
            offsets = lost.offsets  # Records were deleted or erased, so no checksum applies.
        epochs, start = self._found.archive.epochs, piece.offsets.start
        found = await in_slices(examine("", start, piece.batches, epochs, wall_ms=lost.newest_ms))
        if found is None or not covering(lost, piece.offsets).contains(found.entry):
            return None
        return replace(covering(found.entry, offsets), newest_ms=lost.newest_ms)

    # --- Giving up ---

    def _is_given_up(self, entry: ArchiveEntry) -> bool:
        """A page is never given up, because it may have readable chunks."""
        live, allowed = entry.within(self._live), self._check.give_up
        return not entry.height and live.start in allowed and live.stop - 1 in allowed

    async def _give_up(self, entries: Sequence[ArchiveEntry], names: ObjectNames) -> Replacements:
        replacements = {}
        for entry in entries:
            # What is left of the records stays in the store, and no later repair adopts it.
            for each in await self._found.survey.listed(entry.offsets):
                if each.name.endswith(".log"):
                    await self._put(f"{KEPT}/{marker_of(each.name)}", b"")
            empty = empty_chunk(entry.offsets, names)
            await self._put(empty.name, b"")
            replacements[entry] = [empty]
        return replacements
