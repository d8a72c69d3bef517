"""Downloads chunks, and keeps a bounded number of them on this broker's disk.

A reader asks for a chunk and gets nothing yet. One of a few workers downloads it, whether or not
the reader still waits, and then wakes everybody who asked. Verifying, writing and reading have
threads of their own, so a slow store holds up no other reader.

A chunk is evicted only after it was read to its end, or has had :data:`GRACE_MS` to be read. When
more partitions are read than the cache has space for, downloads therefore wait their turn instead
of evicting each other. Chunks that a reader needs now go before those that are read ahead.

Writing a chunk to the disk costs as much as downloading it, and most chunks are read once. So the
first few stay in memory instead, until they were read and their space is needed. A chunk that is
wanted again after that has several readers, and goes to the disk. If the disk has no spare space
(:mod:`ottla.cluster.replicas.partitions.spare_space`), all chunks stay in memory, and take turns
there.
"""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from functools import cached_property, partial
from itertools import count
from typing import Final, NamedTuple, Protocol

from ottla.cluster.replicas.archive.failures import ReadFailure, ReadFailures
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.spare_space import Claim, NoSpareSpaceError
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.futures import may_go_unretrieved, shield
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import StoreError, StoreUnavailableError
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.errors import CorruptMessageError, OffsetNotAvailableError, StorageError
from ottla.model.ids import Offset, TopicId
from ottla.model.limits import MIB
from ottla.storage.chunks.copy import ChunkCopy
from ottla.storage.chunks.manifest import Load
from ottla.storage.directory.contents import CACHE_DIRECTORY

DOWNLOADS_AT_ONCE: Final = 4
"""Each holds one chunk in memory."""

IN_MEMORY_BYTES_MAX: Final = 48 * MIB
"""The memory for one sequential reader's chunk, and for the chunks that are read ahead."""

CACHE_THREADS: Final = 2

CHUNKS_MAX: Final = 128
"""Each has an open file."""

WANTED_MAX: Final = 10_000
"""Chunks that wait for their download; more than one per partition of a large broker."""

GRACE_MS: Final = 10_000
"""A consumer that needs longer for one chunk is not slowed by downloading it again."""

UNUSED_MAX_MS: Final = 60_000
"""Then a chunk is forgotten, so the cache does not keep deleted records."""

RETRY_MS: Final = 1_000
"""The pause after a failed download. Readers get its error meanwhile."""

EARLY_ATTEMPTS_MS: Final = (10_000, 30_000)
"""The deadlines of the attempts before the last one, which has the store's own. So readers see no
error for a store that fails now and then, and a request that hangs delays them little."""

READ_FAILED: Final = Event("archive.read_failed", Severity.ERROR)


_Key = tuple[TopicId, int, str]


class ArchiveReadError(StorageError):
    """Archived records cannot be read now. They are not skipped, and clients retry."""


class ReadablePartition(ArchivedPartition, Protocol):
    """What reading its archive needs of a partition."""

    @property
    def archive(self) -> Archive | None: ...

    @property
    def local_start_offset(self) -> Offset: ...

    def notify_readers(self) -> None: ...


class ArchivedChunk(NamedTuple):
    """A chunk of a partition."""

    partition: ArchivedPartition
    entry: ArchiveEntry

    @property
    def key(self) -> _Key:
        """What identifies its object."""
        return self.partition.topic_id, self.partition.topic_partition.partition, self.entry.name


def too_many_downloads() -> OffsetNotAvailableError:
    """Return the error for a reader beyond :data:`WANTED_MAX`."""
    return OffsetNotAvailableError(
        f"{WANTED_MAX} downloads from the archive are waiting already; retry"
    )


class Cached:
    """A chunk that is wanted, on its way, or here."""

    def __init__(self, chunk: ArchivedChunk, erasures_collected: int) -> None:
        self.chunk: Final = chunk
        self.erasures_collected: Final = erasures_collected
        """Of its archive, when it was first wanted. It may have the records of later erasures."""
        self.size_bytes: Final = chunk.entry.size_bytes
        self.copy: ChunkCopy | None = None
        self.is_in_memory = False
        self.claim: Claim | None = None
        """The claim to the chunk's space on the disk, until the chunk is written."""
        self.failure = ""
        self.changed_at_ms = self.used_at_ms = 0
        self.is_finished = False
        """Whether its last reader has no more use for it."""
        self.is_requested = False
        """Whether a reader has asked for it; otherwise it is only read ahead."""
        self.threads = 0
        """Reads in progress."""
        self.waiting: dict[Callable[[], None], None] = {}

    def at_once[T](self, read: Callable[[ChunkCopy], T]) -> T | None:
        """Run a read that does not wait; ``None`` if it fails, for a thread to retry."""
        assert self.copy is not None, self.chunk
        try:
            return read(self.copy)
        except OSError:
            return None


class ChunkCache:
    """The cache of chunks that all readers of a broker share. It is used on the event loop."""

    def __init__(
        self,
        objects: ArchiveObjects,
        *,
        directory: DataDirectory,
        file_system: FileSystem,
        threads: Callable[[], Executor],
        clock: Clock,
        instruments: Instruments,
        bytes_max: int,
        in_memory_bytes_max: int,
    ) -> None:
        """A single chunk is kept even if it is larger than ``bytes_max``."""
        self.objects: Final = objects
        self.failures: Final = ReadFailures()
        self.size_bytes = 0
        """The size of the chunks that are here or on their way."""
        self._directory = directory
        self._path = directory.path / CACHE_DIRECTORY
        self._file_system = file_system
        self._start_threads = threads
        self._clock = clock
        self._instruments = instruments
        self._bytes_max = bytes_max
        self._in_memory_bytes_max = in_memory_bytes_max
        self._dropped: deque[_Key] = deque(maxlen=CHUNKS_MAX)
        """The latest chunks that gave their memory to others."""
        self._known: dict[_Key, Cached] = {}
        self._wanted: OrderedDict[Cached, None] = OrderedDict()
        self._ahead: OrderedDict[Cached, None] = OrderedDict()
        self._held: OrderedDict[Cached, None] = OrderedDict()
        """The chunks that are here or on their way, least recently used first."""
        self._failed: dict[Cached, None] = {}
        self._obsolete: deque[tuple[Cached, ChunkCopy]] = deque()
        self.has_old_files = True
        """Whether the files of an earlier process may still exist."""
        self._serials = count()
        self._downloads = 0
        self._changed = asyncio.Event()

    @cached_property
    def _threads(self) -> Executor:
        return self._start_threads()

    # --- For readers ---

    def get(self, chunk: ArchivedChunk, wake: Callable[[], None]) -> Cached | None:
        """Return a chunk that is here. Otherwise have it downloaded, and ``wake`` called then.

        Raises:
            ArchiveReadError: its last download failed.
            OffsetNotAvailableError: too many downloads are waiting.
        """
        now_ms, cached = self._clock.now_ms(), self._known.get(chunk.key)
        if cached is None:
            if len(self._wanted) >= WANTED_MAX:
                raise too_many_downloads()
            cached = self._known[chunk.key] = Cached(chunk, self._collected(chunk))
        cached.used_at_ms, cached.is_requested = now_ms, True
        if cached.copy is not None:
            self._held.move_to_end(cached)
            return cached
        is_pausing = cached.failure and now_ms < cached.changed_at_ms + RETRY_MS
        if cached not in self._held and cached not in self._wanted and not is_pausing:
            self._ahead.pop(cached, None)
            self._wanted[cached] = None
            self._changed.set()
        if cached.failure:
            raise ArchiveReadError(cached.failure)
        cached.waiting[wake] = None
        return None

    def read_ahead(self, chunks: Sequence[ArchivedChunk]) -> None:
        """Download these when nothing else is wanted, as far as there is space."""
        for chunk in chunks:
            if chunk.key not in self._known and len(self._ahead) < CHUNKS_MAX:
                cached = self._known[chunk.key] = Cached(chunk, self._collected(chunk))
                cached.used_at_ms = self._clock.now_ms()
                self._ahead[cached] = None
                self._changed.set()

    def release(self, cached: Cached, *, is_finished: bool) -> None:
        """Record whether a reader has no more use for a chunk, so that it may be evicted."""
        cached.is_finished = is_finished
        if is_finished and (self._wanted or self._ahead):
            self._changed.set()

    async def use[T](self, cached: Cached, read: Callable[[ChunkCopy], T]) -> T:
        """Run ``read`` on a thread. Call it at once after :meth:`get`."""

        def ended(_: object) -> None:
            cached.threads -= 1

        assert cached.copy is not None, cached.chunk
        cached.threads += 1
        reading = asyncio.get_running_loop().run_in_executor(self._threads, read, cached.copy)
        may_go_unretrieved(reading).add_done_callback(ended)
        try:
            return await self._directory.unless_stalled(shield(reading))
        except (OSError, StorageError) as error:
            if not reading.done():
                raise  # The disk is stalled.
            cached.used_at_ms = self._clock.now_ms() - UNUSED_MAX_MS
            self._forget_name(cached)
            raise self._copy_failed(cached.chunk, error) from None

    def loader(self, partition: ArchivedPartition) -> Load:
        """Return the function that loads the pages of a partition's manifest."""
        load_once = self.objects.loader(partition)

        async def load(page: ArchiveEntry) -> Sequence[ArchiveEntry]:
            entries = await self._retried(ArchivedChunk(partition, page), partial(load_once, page))
            self.failures.page_loaded(partition, page)
            return entries

        return load

    def copies(self) -> list[Cached]:
        """Return the chunks that are here, on their way, or about to be removed."""
        return [*self._held, *(cached for cached, _ in self._obsolete)]

    def _collected(self, chunk: ArchivedChunk) -> int:
        archive = self.objects.committed(chunk.partition)
        return 0 if archive is None else archive.erasures_collected

    # --- Downloading ---

    async def run(self) -> None:
        """Start downloads and evict chunks, until cancelled."""
        loop = asyncio.get_running_loop()
        try:
            with suppress(OSError):  # There is none, or the disk's failure is reported elsewhere.
                await loop.run_in_executor(self._threads, self._file_system.remove, self._path)
            self.has_old_files = False
            async with asyncio.TaskGroup() as downloads:
                while True:
                    self._changed.clear()
                    self._expire()
                    while (cached := self._next()) is not None:
                        downloads.create_task(self._download(cached))
                    while self._obsolete:
                        with suppress(OSError):  # The next start removes it.
                            await loop.run_in_executor(self._threads, self._obsolete[0][1].remove)
                        self._obsolete.popleft()
                    is_idle = not (self._known or self._held)
                    await wait_for_event(self._changed, None if is_idle else RETRY_MS)
        finally:
            for cached in self._held:
                if cached.copy is not None and not cached.threads:
                    cached.copy.close()
            self._threads.shutdown(wait=False, cancel_futures=True)

    def _next(self) -> Cached | None:
        """Reserve space for the next download, and return its chunk."""
        queue = self._wanted or self._ahead
        if not queue or self._downloads >= DOWNLOADS_AT_ONCE:
            return None
        cached = next(iter(queue))
        spare = self._directory.spare
        has_disk = not self._directory.is_full and cached.size_bytes <= spare.available_bytes()
        bytes_max = self._bytes_max if has_disk else min(self._bytes_max, self._in_memory_bytes_max)
        if not self._make_space(cached.size_bytes, bytes_max):
            return None
        del queue[cached]
        is_shared = cached.chunk.key in self._dropped
        cached.is_in_memory = not has_disk or (
            not is_shared and self._make_memory(cached.size_bytes)
        )
        if not cached.is_in_memory:
            try:
                cached.claim = spare.claim(cached.size_bytes, what="a download")
            except NoSpareSpaceError:  # It was taken a moment ago.
                cached.is_in_memory = True
        self._held[cached] = None
        self.size_bytes += cached.size_bytes
        self._downloads += 1
        return cached

    def _make_space(self, size_bytes: int, bytes_max: int) -> bool:
        protected_from_ms = self._clock.now_ms() - GRACE_MS
        while self._held and (
            self.size_bytes + size_bytes > bytes_max or len(self._held) >= CHUNKS_MAX
        ):
            idle = [each for each in self._held if each.copy is not None and not each.threads]
            victim = next((each for each in idle if each.is_finished), None)
            if victim is None and self._wanted:
                # What was only read ahead, and never used, is worth less than a waiting reader.
                victim = next(
                    (
                        each
                        for each in idle
                        if each.changed_at_ms <= protected_from_ms or not each.is_requested
                    ),
                    None,
                )
            if victim is None:
                return False
            self._forget(victim)
        return True

    def _make_memory(self, size_bytes: int) -> bool:
        in_memory = [each for each in self._held if each.is_in_memory]
        lacking = (
            size_bytes + sum(each.size_bytes for each in in_memory) - self._in_memory_bytes_max
        )
        for each in in_memory:
            if lacking > 0 and each.is_finished and not each.threads:
                lacking -= each.size_bytes
                self._dropped.append(each.chunk.key)
                self._forget(each)
        return lacking <= 0

    async def _download(self, cached: Cached) -> None:
        chunk, directory = cached.chunk, self._path / str(next(self._serials))
        try:
            content = await self._retried(chunk, partial(self.objects.get, *chunk))
            try:
                if cached.claim is not None:
                    cached.claim.use(cached.size_bytes)
            except NoSpareSpaceError:
                cached.is_in_memory = True  # where it is already
            copy = partial(ChunkCopy, is_in_memory=cached.is_in_memory)
            cached.copy = await asyncio.get_running_loop().run_in_executor(
                self._threads, copy, chunk.entry, content, directory, self._file_system
            )
        except ArchiveReadError as error:
            cached.failure = str(error)
        except (OSError, CorruptMessageError, StorageError) as error:
            cached.failure = str(self._copy_failed(chunk, error))
        if cached.claim is not None:
            cached.claim.release()
        self._downloads -= 1
        cached.changed_at_ms = cached.used_at_ms = self._clock.now_ms()
        if cached.copy is None:
            self._failed[cached] = None
            self._free(cached)
        else:
            cached.failure = ""
            self._failed.pop(cached, None)
            self.failures.chunk_downloaded(*chunk)
            self._instruments.archive_downloaded(cached.size_bytes)
        self._changed.set()
        _wake(cached)

    async def _retried[T](self, chunk: ArchivedChunk, get: Callable[[], Awaitable[T]]) -> T:
        try:
            for timeout_ms in EARLY_ATTEMPTS_MS:
                with suppress(StoreUnavailableError, TimeoutError):
                    async with asyncio.timeout(timeout_ms / 1000):
                        return await get()
            return await get()
        except StoreError as error:
            is_of_object = isinstance(error, OBJECT_FAULTS)
            raise self._failure(chunk, str(error), is_of_object=is_of_object) from None

    def _copy_failed(self, chunk: ArchivedChunk, error: Exception) -> ArchiveReadError:
        partition, entry = chunk
        return self._failure(
            chunk,
            f"cannot read the archived offsets {entry.start_offset} to {entry.end_offset - 1} of "
            f"{partition.topic_partition}: their copy in {self._path} failed ({error}); check that "
            "disk, and retry",
            is_of_object=False,
        )

    def _failure(
        self, chunk: ArchivedChunk, message: str, *, is_of_object: bool
    ) -> ArchiveReadError:
        self.failures.add(chunk.partition, ReadFailure(chunk.entry, message, is_of_object))
        self._instruments.archive_read_failed()
        emit(
            READ_FAILED, about=chunk.key, partition=chunk.partition.topic_partition, reason=message
        )
        return ArchiveReadError(message)

    # --- Forgetting ---

    def _expire(self) -> None:
        now_ms = self._clock.now_ms()
        for cached in [*self._held]:
            is_unused = cached.used_at_ms <= now_ms - UNUSED_MAX_MS
            may_be_erased = cached.erasures_collected < self._collected(cached.chunk)
            if (is_unused or may_be_erased) and cached.copy is not None and not cached.threads:
                self._forget(cached)
        for cached in [*self._failed, *self._ahead]:
            if cached.used_at_ms <= now_ms - GRACE_MS and cached not in self._held:
                self._forget(cached)
        while self._wanted and (cached := next(iter(self._wanted))).used_at_ms <= (
            now_ms - UNUSED_MAX_MS
        ):
            self._forget(cached)

    def _forget(self, cached: Cached) -> None:
        self._forget_name(cached)
        for each in (self._wanted, self._ahead, self._failed):
            each.pop(cached, None)
        if cached.copy is not None:
            self._obsolete.append((cached, cached.copy))
            cached.copy = None
            self._free(cached)
        _wake(cached)  # Readers that are still there ask again.

    def _forget_name(self, cached: Cached) -> None:
        if self._known.get(cached.chunk.key) is cached:
            del self._known[cached.chunk.key]

    def _free(self, cached: Cached) -> None:
        del self._held[cached]
        self.size_bytes -= cached.size_bytes


def _wake(cached: Cached) -> None:
    waiting, cached.waiting = cached.waiting, {}
    for wake in waiting:
        wake()
