"""Reads the archive of a partition: batches by offset, records by time, and counts.

A read never waits for the store. If its chunk is not in the cache, the result is empty, and the
partition's readers are woken when the chunk has arrived, or its download has failed. A lookup does
wait. Its work outlives a caller that gives up, and its result is remembered, so a repeated request
makes progress with any deadline.

The manifest answers for whole chunks. Only those at the ends of a range are downloaded.
"""

import asyncio
from bisect import bisect_right
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Coroutine, Hashable, Sequence
from contextlib import suppress
from functools import partial
from operator import attrgetter
from typing import Any, Final

from ottla.cluster.api.erasure_index import PartitionKey
from ottla.cluster.replicas.archive.cache import (
    RETRY_MS,
    WANTED_MAX,
    ArchivedChunk,
    ArchiveReadError,
    Cached,
    ChunkCache,
    ReadablePartition,
    too_many_downloads,
)
from ottla.cluster.replicas.archive.owner import key_of
from ottla.common.runtime.cache import ExpiringCache
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import shield
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.errors import OffsetNotAvailableError
from ottla.model.limits import MIB
from ottla.storage.chunks import manifest
from ottla.storage.chunks.copy import ChunkCopy
from ottla.storage.segment.reader import LogRead
from ottla.storage.segment.time_lookup import FoundRecord

READ_AHEAD_BYTES: Final = 32 * MIB
READ_AHEAD_CHUNKS: Final = 8
"""Downloaded ahead of a sequential reader, so that it does not wait for the store's latency."""

LOCATED_AT_ONCE: Final = 64
"""Entries that one search of the manifest keeps for the following reads."""

LOCATED_MAX: Final = 32_768
"""Entries that are kept for all partitions: about 10 MB."""


_END_OFFSET: Final = attrgetter("end_offset")


class ArchiveRead(LogRead, frozen=True, kw_only=True):
    """Batches from the archive, which has no aborted ones."""

    is_downloading: bool = False


class ArchiveReader:
    """For all readers of a broker. Its methods raise ``ArchiveReadError``; they never skip."""

    def __init__(self, cache: ChunkCache, clock: Clock) -> None:
        self.objects: Final = cache.objects
        self.failures: Final = cache.failures
        self.cache: Final = cache
        self._located: dict[PartitionKey, list[ArchiveEntry]] = {}
        self._located_count = 0
        self._located_in: dict[PartitionKey, Archive] = {}
        """The archive in which the oldest of a partition's located entries were found."""
        self._work: OrderedDict[Hashable, asyncio.Task[Any]] = OrderedDict()
        """Searches and lookups that are running or have just failed, least recently used first."""
        self._results: ExpiringCache[Hashable, tuple[Any]] = ExpiringCache(WANTED_MAX, clock)
        """Of lookups; in a tuple, because a result can be ``None``."""

    async def run(self) -> None:
        """Download until cancelled."""
        try:
            await self.cache.run()
        finally:
            for task in self._work.values():
                task.cancel()

    # --- Batches ---

    async def read(
        self,
        partition: ReadablePartition,
        offset: int,
        *,
        max_bytes: int,
        end_offset: int,
        minimum_one: bool,
    ) -> ArchiveRead:
        """Read from the batch that holds ``offset``, within one chunk."""
        cached = self._cached(partition, offset, partition.notify_readers)
        if cached is None:
            return ArchiveRead(
                records=b"", base_offset=offset, next_offset=offset, is_downloading=True
            )
        read_copy = partial(
            ChunkCopy.read,
            offset=offset,
            max_bytes=max_bytes,
            end_offset=end_offset,
            minimum_one=minimum_one,
        )
        read = cached.at_once(partial(read_copy, cached_only=True))
        read = read or await self.cache.use(cached, read_copy)
        assert read is not None, "a read that may wait does not give up"
        entry = cached.chunk.entry
        self.cache.release(cached, is_finished=read.next_offset >= entry.end_offset)
        if 2 * read.next_offset >= entry.start_offset + entry.end_offset:
            self._read_ahead(partition, entry.end_offset)
        return ArchiveRead(
            records=read.records,
            base_offset=read.base_offset,
            next_offset=read.next_offset,
            has_empty_batches=read.has_empty_batches,
            oversized_bytes=read.oversized_bytes,
            is_cut_short=read.is_cut_short,
        )

    async def wait(self, partition: ReadablePartition, offset: int) -> None:
        """Wait until a read from ``offset`` is worth repeating."""
        woken = asyncio.Event()
        if self._cached(partition, offset, woken.set) is None:
            await wait_for_event(woken, RETRY_MS)

    def _cached(
        self, partition: ReadablePartition, offset: int, wake: Callable[[], None]
    ) -> Cached | None:
        log, root = key_of(partition), _manifest(partition)
        seen = self._located_in.get(log)
        is_outdated = seen is not None and seen.manifest != root
        if (
            seen
            and is_outdated
            and self.objects.erasures.covering(log, first=seen.erasures_collected)
        ):
            self._forget_located(log)
        if entries := self._located_from(partition, offset):
            try:
                return self.cache.get(ArchivedChunk(partition, entries[0]), wake)
            except ArchiveReadError:
                # An archive that was repaired or discarded may have other objects for the offsets.
                if not is_outdated:
                    raise
                self._forget_located(log)
        if (search := self._locate(partition, offset)) is not None:
            if search.done():
                search.result()  # raises its error
            search.add_done_callback(lambda _: wake())
        return None

    def _forget_located(self, log: PartitionKey) -> None:
        del self._located_in[log]
        self._located_count -= len(self._located.pop(log))

    def _read_ahead(self, partition: ReadablePartition, offset: int) -> None:
        wanted, size_bytes = [], 0
        for entry in self._located_from(partition, offset):
            if entry.start_offset != offset or offset >= partition.local_start_offset:
                break
            wanted.append(ArchivedChunk(partition, entry))
            offset, size_bytes = entry.end_offset, size_bytes + entry.size_bytes
            if size_bytes >= READ_AHEAD_BYTES:
                break
        self.cache.read_ahead(wanted)
        if offset < partition.local_start_offset and not self._located_from(partition, offset):
            self._locate(partition, offset)

    def _located_from(self, partition: ReadablePartition, offset: int) -> Sequence[ArchiveEntry]:
        """Return the known chunk at ``offset`` and a few later ones; none if it is not known."""
        entries = self._located.get(key_of(partition), ())
        index = bisect_right(entries, offset, key=_END_OFFSET)
        found = entries[index : index + READ_AHEAD_CHUNKS]
        return found if found and found[0].start_offset <= offset else ()

    def _locate(self, partition: ReadablePartition, offset: int) -> asyncio.Task[None] | None:
        """Search the manifest; ``None`` if this broker's metadata does not reach ``offset`` yet."""
        archive, root = partition.archive, _manifest(partition)
        if archive is None or root is None or not root.start_offset <= offset < root.end_offset:
            return None
        key = key_of(partition), root.name, offset

        async def search() -> None:
            found: list[ArchiveEntry] = []
            load = self.cache.loader(partition)
            chunks = manifest.chunks(root, load, from_offset=offset)
            # A damaged page fails the readers of its own offsets only.
            found.append(await anext(chunks))
            with suppress(ArchiveReadError):
                while len(found) < LOCATED_AT_ONCE and (entry := await anext(chunks, None)):
                    found.append(entry)
            self._keep(partition, found, root.start_offset)
            self._located_in.setdefault(key_of(partition), archive)
            del self._work[key]

        return self._shared(key, search)

    def _keep(
        self, partition: ReadablePartition, found: Sequence[ArchiveEntry], start_offset: int
    ) -> None:
        """Add located entries, and drop those that have expired before ``start_offset``."""
        if self._located_count >= LOCATED_MAX:
            self._located.clear()
            self._located_in.clear()
            self._located_count = 0
        entries = self._located.setdefault(key_of(partition), [])
        first = bisect_right(entries, found[0].start_offset, key=_END_OFFSET)
        last = bisect_right(entries, found[-1].end_offset, key=_END_OFFSET)
        expired = min(first, bisect_right(entries, start_offset, key=_END_OFFSET))
        entries[first:last] = found
        del entries[:expired]
        self._located_count += len(found) - (last - first) - expired

    # --- Lookups; the offsets must be in the archive ---

    async def first_at_or_after(
        self, partition: ReadablePartition, offsets: range, timestamp_ms: int
    ) -> FoundRecord | None:
        """Find the first record that is not before ``timestamp_ms``."""
        async for entry in self._chunks(
            partition, offsets, lambda each: each.max_timestamp_ms >= timestamp_ms
        ):
            within = entry.within(offsets)
            look_up = ChunkCopy.first_at_or_after
            if found := await self._ask(partition, entry, look_up, within, timestamp_ms):
                return found
        return None

    async def first(self, partition: ReadablePartition, offsets: range) -> FoundRecord | None:
        """Find the first record; its timestamp is exact to a second."""
        async for entry in self._chunks(partition, offsets, lambda each: each.records > 0):
            if entry.start_offset >= offsets.start and entry.first_record_ms >= 0:
                epochs = () if partition.archive is None else partition.archive.epochs
                begun = [each.epoch for each in epochs if each.start_offset <= entry.start_offset]
                return FoundRecord(
                    entry.start_offset, entry.first_record_ms, max(begun, default=-1)
                )
            if found := await self._ask(partition, entry, ChunkCopy.first, entry.within(offsets)):
                return found
        return None

    async def latest(
        self, partition: ReadablePartition, offsets: range, *, from_ms: int
    ) -> FoundRecord | None:
        """Find the first record with the largest timestamp, unless that is before ``from_ms``."""
        best: FoundRecord | None = None
        load = self.cache.loader(partition)
        candidates = [each async for each in self._covering(partition, offsets)]
        while candidates:
            entry = max(candidates, key=lambda each: (each.max_timestamp_ms, -each.start_offset))
            if entry.max_timestamp_ms < from_ms:
                break
            candidates.remove(entry)
            if best and (best.timestamp_ms, -best.offset) > (
                entry.max_timestamp_ms,
                -entry.start_offset,
            ):
                break
            if entry.height:
                candidates += await load(entry)
            elif found := await self._ask(
                partition, entry, ChunkCopy.latest, entry.within(offsets)
            ):
                best = max(best or found, found, key=lambda each: (each.timestamp_ms, -each.offset))
        return best if best and best.timestamp_ms >= from_ms else None

    async def count(self, partition: ReadablePartition, offsets: range) -> int:
        """Count the records."""
        records = 0
        async for entry in self._covering(partition, offsets):
            within, whole = entry.within(offsets), range(entry.start_offset, entry.end_offset)
            if entry.records == len(whole):
                records += len(within)
            elif within == whole:
                records += entry.records
            else:
                records += await self._ask(partition, entry, ChunkCopy.count, within)
        return records

    async def size_bytes(self, partition: ReadablePartition, offsets: range) -> int:
        """Return the size of the batches."""
        size_bytes = 0
        async for entry in self._covering(partition, offsets):
            within = entry.within(offsets)
            if within == range(entry.start_offset, entry.end_offset):
                size_bytes += entry.chunk_bytes
            else:
                size_bytes += await self._ask(partition, entry, ChunkCopy.size_bytes, within)
        return size_bytes

    def _chunks(
        self, partition: ReadablePartition, offsets: range, where: Callable[[ArchiveEntry], bool]
    ) -> AsyncIterator[ArchiveEntry]:
        return manifest.chunks(
            _root(partition, offsets),
            self.cache.loader(partition),
            from_offset=offsets.start,
            where=lambda each: each.start_offset < offsets.stop and where(each),
        )

    def _covering(
        self, partition: ReadablePartition, offsets: range
    ) -> AsyncIterator[ArchiveEntry]:
        return manifest.covering(_root(partition, offsets), offsets, self.cache.loader(partition))

    async def _ask[T](
        self,
        partition: ReadablePartition,
        entry: ArchiveEntry,
        look_up: Callable[..., T],
        *arguments: Hashable,
    ) -> T:
        """Run a method of :class:`ChunkCopy`, or return its earlier result."""

        async def ask() -> T:
            woken = asyncio.Event()
            while (cached := self.cache.get(ArchivedChunk(partition, entry), woken.set)) is None:
                await woken.wait()
                woken.clear()
            try:
                result = await self.cache.use(cached, lambda copy: look_up(copy, *arguments))
            finally:
                self.cache.release(cached, is_finished=True)
            self._results.put(key, (result,))
            del self._work[key]
            return result

        key = key_of(partition), entry.name, look_up, arguments
        earlier: tuple[T] | None = self._results.get(key)
        return earlier[0] if earlier else await shield(self._shared(key, ask))

    def _shared[T](
        self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]
    ) -> asyncio.Task[T]:
        """Return the task for ``key``, starting it if there is none. A failure is kept briefly."""

        def ended(task: asyncio.Task[T]) -> None:
            if not task.cancelled() and task.exception() is not None:
                task.get_loop().call_later(RETRY_MS / 1000, forget, task)

        def forget(task: asyncio.Task[T]) -> None:
            if self._work.get(key) is task:
                del self._work[key]

        if key in self._work:
            self._work.move_to_end(key)
            return self._work[key]
        if len(self._work) >= WANTED_MAX:
            failed = next((each for each, task in self._work.items() if task.done()), None)
            if failed is None:
                raise too_many_downloads()
            del self._work[failed]
        task = self._work[key] = asyncio.create_task(work(), name="archive lookup")
        task.add_done_callback(ended)
        return task


def _manifest(partition: ReadablePartition) -> ArchiveEntry | None:
    return None if partition.archive is None else partition.archive.manifest


def _root(partition: ReadablePartition, offsets: range) -> ArchiveEntry:
    root = _manifest(partition)
    if root is None or not root.start_offset <= offsets.start < offsets.stop <= root.end_offset:
        raise OffsetNotAvailableError(
            f"this broker's metadata of the archive of {partition.topic_partition} does not cover "
            f"offsets {offsets.start} to {offsets.stop - 1} at the moment; retry"
        )
    return root
