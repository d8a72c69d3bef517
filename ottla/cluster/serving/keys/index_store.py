"""The entries of one key index: the newest in memory, and the others in its file.

    file: [ run ][ run ][ run ]   memory: [ entries ]
                              ^ checkpoint          ^ end

Computing runs on the event loop, as bulk work in slices; only SQLite runs on the indexes' thread.
One task adds and flushes, another merges, and any may query. A rebuild replaces the whole store, so
work that is still in progress on the old one does no harm.

Flushes and merges claim their disk space (:mod:`ottla.cluster.replicas.partitions.spare_space`). If
a merge does not fit, newer runs are merged instead, so that their number stays small.
"""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from itertools import islice
from random import Random
from typing import Final

from ottla.cluster.replicas.partitions.spare_space import Claim, SpareSpace
from ottla.cluster.serving.keys.sizes import KeyIndexSizes
from ottla.common.runtime.scheduler import give_way, paced
from ottla.model.limits import MIB
from ottla.storage.keys.entries import ALL_OFFSETS, ENTRY_BYTES, STEP_RECORDS, Entry, bounds
from ottla.storage.keys.index_file import BLOCKS_PER_WRITE, IndexFile
from ottla.storage.keys.listing import STEP_ENTRIES, Listed, digest_after, last_entries
from ottla.storage.keys.memory import SortedEntries
from ottla.storage.keys.merging import Merge, due_merge, entries_to_merge
from ottla.storage.keys.runs import RUN_ID_BYTES, Checkpoint, Run, RunBuilder

KEYS_PER_LOOKUP: Final = 32
"""Keys that are looked up at once, while other lookups wait for the thread."""

STORED_ENTRY_BYTES: Final = ENTRY_BYTES + ENTRY_BYTES // 8
"""With its share of the block's bounds, and of SQLite's pages."""

WRITE_AHEAD_BYTES: Final = 3 * MIB
"""SQLite's log has a second copy of what is written, up to about this much."""

BORROWED_BYTES_MAX: Final = 8 * MIB
"""A merge up to this size may borrow like a flush, which stops if there are too many runs."""


class IndexStore:
    """See the module. Methods raise the errors of :class:`IndexFile` and :class:`Claim`."""

    def __init__(
        self,
        file: IndexFile,
        thread: Executor,
        sizes: KeyIndexSizes,
        random: Random,
        spare: SpareSpace,
    ) -> None:
        self.file: Final = file
        self.is_open = False
        self.indexed = Checkpoint()
        """What the file and the memory cover together."""
        self.checkpoint_offset = 0
        self.unflushed_bytes = 0
        """The size of the log after the checkpoint."""
        self._unflushed = SortedEntries()
        self._thread = thread
        self._sizes = sizes
        self._random = random
        self._spare = spare

    @property
    def unflushed_entries(self) -> int:
        """The number of entries in memory."""
        return len(self._unflushed)

    @property
    def start_offset(self) -> int:
        """Entries below this offset may be missing."""
        return max(self.indexed.start_offset, self.file.manifest.checkpoint.start_offset)

    async def open(self, *, discard: bool) -> None:
        """Continue from the file's checkpoint; with ``discard``, from nothing."""
        await self._on_thread(partial(self.file.open, discard=discard))
        self.indexed = self.file.manifest.checkpoint
        self.checkpoint_offset = self.indexed.end_offset
        self.is_open = True

    def close(self) -> None:
        """Close the file, before the thread does any later work."""
        self._thread.submit(self.file.close)

    # --- Queries ---

    async def latest(self, digests: Sequence[bytes]) -> list[Entry | None]:
        """Return the last entry of each key."""
        found: dict[bytes, Entry | None] = {}
        for first in range(0, len(digests), KEYS_PER_LOOKUP):
            if first:
                await give_way()
            some = digests[first : first + KEYS_PER_LOOKUP]
            found |= self.latest_in_memory(some)
            if missing := [each for each in some if each not in found]:
                found |= await self._on_thread(partial(self.file.latest, missing))
        return [found.get(each) for each in digests]

    def latest_in_memory(self, digests: Sequence[bytes]) -> dict[bytes, Entry | None]:
        """Like :meth:`latest`, for those keys that need no read of the file."""
        found: dict[bytes, Entry | None] = {}
        for each in digests:
            if entries := self._in_memory(each, ALL_OFFSETS, limit=1, backwards=True):
                found[each] = Entry.unpack(entries[0])
            elif not self.file.manifest.runs:
                found[each] = None
        return found

    async def history(
        self, key_digest: bytes, offsets: range, *, limit: int, backwards: bool
    ) -> list[int]:
        """Return the first offsets of a key among ``offsets``, in the given direction."""
        entries = self._in_memory(key_digest, offsets, limit=limit, backwards=backwards)
        flushed = range(offsets.start, min(offsets.stop, self.checkpoint_offset))
        if flushed and not (backwards and len(entries) == limit):
            entries += await self._on_thread(
                partial(self.file.history, key_digest, flushed, limit=limit, backwards=backwards)
            )
        return [Entry.unpack(each).offset for each in sorted(entries, reverse=backwards)[:limit]]

    async def listed(self, start_digest: bytes) -> Listed:
        """Return the last entries of the next few keys."""
        start, _ = bounds(start_digest, ALL_OFFSETS)
        unflushed = self._unflushed  # A flush may replace it after the file was read.
        runs = await self._on_thread(partial(self.file.blocks_of_all_runs, start))
        await give_way()
        in_memory = unflushed.following(start, limit=STEP_ENTRIES)
        entries, last = last_entries(start, in_memory, runs, end_offset=self.indexed.end_offset)
        if last is None:
            return Listed(entries, None)
        (entry,) = await self.latest([last])  # which skips the rest of a long history
        return Listed(entries if entry is None else entries | {last: entry}, digest_after(last))

    def _in_memory(
        self, key_digest: bytes, offsets: range, *, limit: int, backwards: bool
    ) -> list[bytes]:
        # Entries that are still being added are hidden, so that a batch appears all at once.
        added = range(offsets.start, min(offsets.stop, self.indexed.end_offset))
        return self._unflushed.between(*bounds(key_digest, added), limit=limit, backwards=backwards)

    # --- Changes ---

    async def add(self, entries: Sequence[bytes], indexed: Checkpoint, *, log_bytes: int) -> None:
        """Add the entries of the next ``log_bytes`` of the log, which end at ``indexed``."""
        async for first in paced(range(0, len(entries), STEP_RECORDS)):
            self._unflushed.add(entries[first : first + STEP_RECORDS])
        self.indexed = indexed
        self.unflushed_bytes += log_bytes

    async def flush(self, *, may_borrow: bool) -> None:
        """Move the entries from memory to a new run."""
        size_bytes = _with_write_ahead(len(self._unflushed) * STORED_ENTRY_BYTES)
        with self._spare.claim(size_bytes, what="a flush", may_borrow=may_borrow) as claim:
            await self._flush(claim)

    async def _flush(self, claim: Claim) -> None:
        builder, entries = self._new_run(), iter(self._unflushed)
        while some := list(islice(entries, STEP_RECORDS)):
            await give_way()
            builder.add(some)
        end_offset = self.indexed.end_offset
        run = builder.finish(start_offset=self.checkpoint_offset, end_offset=end_offset)
        claim.use(claim.unused_bytes)
        await self._on_thread(partial(self.file.append, run, builder.blocks, self.indexed))
        self._unflushed = SortedEntries()
        self.checkpoint_offset, self.unflushed_bytes = end_offset, 0

    async def merge(self, *, log_start_offset: int, keeps_history: bool, may_borrow: bool) -> None:
        """Merge the runs that are due, if any, and drop expired entries from them."""
        due = partial(due_merge, self.file.manifest.runs, log_start_offset=log_start_offset)
        if not due():
            return
        await self._delete_unused()  # what the previous merge replaced, or left unfinished
        unused_bytes = await self._on_thread(self.file.unused_bytes)

        def needed_bytes(runs: Sequence[Run]) -> int:
            size_bytes = entries_to_merge(runs, log_start_offset) * STORED_ENTRY_BYTES
            return _with_write_ahead(size_bytes) - min(size_bytes, unused_bytes)

        loan_bytes = BORROWED_BYTES_MAX if may_borrow else 0
        available_bytes = max(
            self._spare.available_bytes(),
            min(loan_bytes, self._spare.available_bytes(may_borrow=True)),
        )
        old = due(fits=lambda runs: needed_bytes(runs) <= available_bytes) or due()
        size_bytes = needed_bytes(old)
        is_loan = may_borrow and size_bytes <= loan_bytes
        with self._spare.claim(size_bytes, what="a merge", may_borrow=is_loan) as claim:
            await self._merge(old, claim, log_start_offset, keeps_history=keeps_history)

    async def _merge(
        self, old: Sequence[Run], claim: Claim, log_start_offset: int, *, keeps_history: bool
    ) -> None:
        merge = Merge(
            old,
            start_offset=log_start_offset,
            keeps_history=keeps_history,
            is_oldest=old[0] is self.file.manifest.runs[0],
        )
        builder = self._new_run()
        while not merge.is_done:
            for cursor in merge.starved():
                read = partial(self.file.blocks_from, cursor.run, cursor.end)
                cursor.blocks.extend(await self._on_thread(read))
            await give_way()
            builder.add(merge.step())
            if len(builder.blocks) >= BLOCKS_PER_WRITE:
                await self._grow(partial(self.file.stage, builder.blocks), claim)
                builder.blocks = []
        run = builder.finish(
            start_offset=max(old[0].start_offset, log_start_offset), end_offset=old[-1].end_offset
        )
        await self._grow(
            partial(self.file.substitute, old, run, builder.blocks, start_offset=log_start_offset),
            claim,
        )

    async def _grow(self, write: Callable[[], None], claim: Claim) -> None:
        """Write one step, if the rest of the claim still fits."""
        claim.use(0)
        before_bytes = self.file.size_bytes
        await self._on_thread(write)
        claim.has_used(self.file.size_bytes - before_bytes)

    async def _delete_unused(self) -> None:
        while await self._on_thread(self.file.delete_unused):
            await give_way()

    def _new_run(self) -> RunBuilder:
        run_id = self._random.randbytes(RUN_ID_BYTES)
        return RunBuilder(run_id, block_entries=self._sizes.block_entries)

    async def _on_thread[T](self, work: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._thread, work)


def _with_write_ahead(size_bytes: int) -> int:
    return size_bytes + min(size_bytes, WRITE_AHEAD_BYTES)
