"""Finds one page of a partition's current keys, in the order of their digests.

The index has the digests and offsets, but only the log has the keys. Neighbours in a page are far
apart there, and a large batch may have to be decoded for one of them. So each batch that is read
also gives the keys of the next few pages, which are kept until then.

A page ends when it is full or its time is up, so it may have no keys although more follow.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.keys.index import KeyIndex
from ottla.cluster.serving.keys.records import RecordReader
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import picking_records
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.scheduler import give_way
from ottla.model.keys import KEY_RESPONSE_BYTES_MAX, LISTED_KEYS_MAX
from ottla.storage.keys.entries import digest

PAGES_AHEAD: Final = 10
"""The keys of this many pages are kept, up to the size of the largest page."""


class Page(Struct, frozen=True):
    """Some keys of a partition."""

    keys: list[bytes]
    end: bytes | None
    """The digest at which the next page begins; ``None`` after the last."""
    missing_offset: int | None = None
    """The record whose absence from the log ended the page."""


class _Window:
    """The next keys of the index, and those of them that have been read from the log."""

    def __init__(
        self, present: Sequence[tuple[bytes, int]], end: bytes | None, known: Mapping[int, bytes]
    ) -> None:
        """``present`` has the digest and offset of each key below the digest ``end``."""
        self.present: Final = deque(present)
        self.offsets = sorted(offset for _, offset in present)
        self.keys: Final = {offset: known[offset] for offset in self.offsets if offset in known}
        self._size_bytes = sum(map(len, self.keys.values()))
        self._end = end

    @property
    def start(self) -> bytes | None:
        """The digest of the first key that has not been taken."""
        return self.present[0][0] if self.present else self._end

    def add(self, keys: Mapping[int, bytes]) -> None:
        """Keep the keys of a batch. If they take too much memory, the window is halved."""
        self.keys.update(keys)
        self._size_bytes += sum(map(len, keys.values()))
        while self._size_bytes > KEY_RESPONSE_BYTES_MAX and len(self.present) > 1:
            for _ in range(len(self.present) // 2):
                self._end, offset = self.present.pop()
                self._size_bytes -= len(self.keys.pop(offset, b""))
            self.offsets = sorted(offset for _, offset in self.present)

    def take(self) -> bytes | None:
        """Remove and return the first key, unless the log lacks it."""
        expected, offset = self.present[0]
        key = self.keys.pop(offset, None)
        if key is None or digest(key) != expected:
            return None
        self.present.popleft()
        self._size_bytes -= len(key)
        return key


class KeyListing:
    """The listings of one partition, in one leader epoch. Callers check the leadership."""

    def __init__(self, partition: Partition, index: KeyIndex, reader: RecordReader) -> None:
        self._partition = partition
        self._index = index
        self._reader = reader
        self._ahead: Mapping[int, bytes] = {}
        """Keys by offset, which never change. Concurrent listings replace each other's."""

    async def page(
        self, start: bytes, *, start_offset: int, limit: int, max_bytes: int, until: Deadline
    ) -> Page:
        """Return the keys from a digest on, whose last record is not below ``start_offset``."""
        count = min(limit * PAGES_AHEAD, LISTED_KEYS_MAX)
        window = await self._window(start, start_offset, count, Deadline(until.left_ms // 2))
        self._ahead = window.keys
        keys: list[bytes] = []
        while window.present and len(keys) < limit and max_bytes > 0:
            await give_way()
            if (offset := window.present[0][1]) not in window.keys:
                if keys and not until.left_ms:
                    break
                window.add(await self._read(offset, window.offsets))
            if (key := window.take()) is None:
                return Page(keys, window.start, offset)
            keys.append(key)
            max_bytes -= len(key)
        return Page(keys, window.start)

    async def _window(
        self, start: bytes, start_offset: int, count: int, until: Deadline
    ) -> _Window:
        present: list[tuple[bytes, int]] = []
        while True:
            listed = await self._index.listed(start, start_offset=start_offset)
            present += (
                (key, entry.offset)
                for key, entry in listed.entries.items()
                if entry.offset >= start_offset and not entry.is_deleted
            )
            await give_way()
            if len(present) > count:
                return _Window(present[:count], present[count][0], self._ahead)
            if listed.end is None or not until.left_ms:
                return _Window(present, listed.end, self._ahead)
            start = listed.end

    async def _read(self, offset: int, wanted: Sequence[int]) -> dict[int, bytes]:
        """Return the keys at those ``wanted`` offsets that are in the batch with ``offset``."""

        async def pick(batches: Buffer) -> dict[int, bytes]:
            header = (batch := RecordBatch.at(batches)).header
            first = bisect_left(wanted, header.base_offset)
            within = wanted[first : bisect_left(wanted, header.next_offset)]
            records = await self._reader.decode(batch, partial(picking_records, header, within))
            return {at: each.key for at, each in records.items() if each.key is not None}

        return await self._reader.read(self._partition, offset, 1, pick) or {}
