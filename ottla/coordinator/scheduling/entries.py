"""Compact structures for millions of pending records. No operation takes longer than microseconds.

An *entry* is 31 bytes: due time, offset in the log, and a digest of the stored key. Entries sort by
due time, then by offset. The record itself stays on disk.

The :class:`EntryIndex` has the current entry of each key. A :class:`DueQueue` orders entries, and
may also hold *stale* ones, whose records were since replaced or cancelled. Together they take about
110 bytes per record.
"""

import heapq
from hashlib import blake2b
from struct import Struct
from typing import Final

_DIGEST_BYTES: Final = 15
_ENTRY: Final = Struct(f">QQ{_DIGEST_BYTES}s")
_DIGEST_AT: Final = _ENTRY.size - _DIGEST_BYTES
_BUCKET_BITS: Final = 14
"""Two million entries make buckets of 4 KB, which are searched in about a microsecond."""


def make_entry(due_ms: int, offset: int, digest: bytes) -> bytes:
    """Return an entry."""
    return _ENTRY.pack(due_ms, offset, digest)


def entry_due_ms(entry: bytes) -> int:
    """Return the due time of an entry."""
    return int.from_bytes(entry[:8])


def entry_offset(entry: bytes) -> int:
    """Return the offset of an entry's record."""
    return int.from_bytes(entry[8:_DIGEST_AT])


def entry_digest(entry: bytes) -> bytes:
    """Return the digest of an entry's key."""
    return entry[_DIGEST_AT:]


class EntryIndex:
    """A hash table whose buckets are byte strings: no object per entry, and never a rehash."""

    def __init__(self, salt: bytes) -> None:
        """A secret ``salt`` keeps clients from filling one bucket."""
        self._salt = salt
        self._buckets = [bytearray() for _ in range(1 << _BUCKET_BITS)]
        self.count = 0

    def digest(self, key: bytes) -> bytes:
        """Return the digest of a stored key."""
        return blake2b(key, digest_size=_DIGEST_BYTES, salt=self._salt).digest()

    def has(self, digest_or_entry: bytes) -> bool:
        """Whether a key has an entry, or whether an entry is current."""
        return digest_or_entry in self._bucket(digest_or_entry)

    def get(self, digest: bytes) -> bytes | None:
        """Return the current entry of a key."""
        bucket = self._bucket(digest)
        at = bucket.find(digest)
        return None if at < 0 else bytes(bucket[at - _DIGEST_AT : at + _DIGEST_BYTES])

    def put(self, entry: bytes) -> bool:
        """Make an entry current; return whether its key had none."""
        bucket = self._bucket(entry)
        at = bucket.find(entry[_DIGEST_AT:])
        if at >= 0:
            bucket[at - _DIGEST_AT : at + _DIGEST_BYTES] = entry
            return False
        bucket += entry
        self.count += 1
        return True

    def remove(self, digest: bytes) -> bool:
        """Remove the entry of a key; return whether it had one."""
        bucket = self._bucket(digest)
        at = bucket.find(digest)
        if at < 0:
            return False
        del bucket[at - _DIGEST_AT : at + _DIGEST_BYTES]
        self.count -= 1
        return True

    def _bucket(self, digest: bytes) -> bytearray:
        return self._buckets[(digest[-1] << 8 | digest[-2]) >> (16 - _BUCKET_BITS)]


class DueQueue:
    """A heap of entries from which the stale ones can be removed a few at a time.

    Purging moves the current entries of the old heap into a new one. It takes them from the end,
    which leaves the old heap valid, so both can be used meanwhile.
    """

    __slots__ = ("_heap", "_old")

    def __init__(self) -> None:
        self._heap: list[bytes] = []
        self._old: list[bytes] = []

    def first(self) -> bytes | None:
        """Return the earliest entry."""
        heap = self._earlier()
        return heap[0] if heap else None

    def copy(self) -> list[bytes]:
        """Return all entries, in no order."""
        return self._old + self._heap

    def pop(self) -> bytes:
        """Remove and return the earliest entry."""
        return heapq.heappop(self._earlier())

    def push(self, entry: bytes) -> None:
        """Add an entry."""
        heapq.heappush(self._heap, entry)

    def purge(self, index: EntryIndex, *, steps: int) -> int:
        """Examine at most ``steps`` entries; return how many were stale, and are removed."""
        if not self._old:
            self._old, self._heap = self._heap, []
        removed = 0
        for _ in range(min(steps, len(self._old))):
            entry = self._old.pop()
            if index.has(entry):
                self.push(entry)
            else:
                removed += 1
        return removed

    def _earlier(self) -> list[bytes]:
        heap, old = self._heap, self._old
        return old if old and (not heap or old[0] < heap[0]) else heap
