"""The keys at the end of a leader's log, which its index may not have yet. No I/O.

    index   [ committed, and in no open transaction )
    tail                            [ start_offset ........... end_offset )
    log     [ ............................................................... )

A key's last record in the tail is its state, once that record is committed. The index decides all
other keys, provided that it reaches the tail's start. The tail does not track how transactions end:
a key that was last written in one is left to the index, once that has passed the record.

So the start may move forward at any time, which bounds the memory. Requests then wait for the
index. A tail belongs to one leader epoch, in which the log is never truncated.
"""

from collections import deque
from collections.abc import Iterable, Sequence

from msgspec import Struct

from ottla.storage.keys.entries import Entry

Entries = dict[bytes, Entry | None]
"""The last record of each key, by digest."""


class TailLookup(Struct):
    """What the tail has of some keys."""

    found: Entries
    missing: list[bytes]
    """The digests to look up in the index."""
    index_end_offset: int
    """How far the index must have come before that."""

    def add(self, indexed: Entries) -> None:
        """Take some of the missing keys from an index that has come that far."""
        self.found |= indexed
        for digest in indexed:
            self.missing.remove(digest)


class _Batch(Struct, gc=False):
    end_offset: int
    positions: Sequence[tuple[bytes, int]]


class KeyTail:
    """The last record of each key from :attr:`start_offset` to :attr:`end_offset`."""

    def __init__(self) -> None:
        self.start_offset = 0
        self.end_offset = 0
        self._batches: deque[_Batch] = deque()
        self._last: dict[bytes, tuple[int, bool]] = {}
        """Each with its position, and whether it is in a transaction."""

    def __len__(self) -> int:
        return len(self._last)

    def add(
        self, positions: Sequence[tuple[bytes, int]], *, end_offset: int, is_transactional: bool
    ) -> None:
        """Add the next batch as a whole: each record's digest, and position as in an entry."""
        assert end_offset > self.end_offset, (end_offset, self.end_offset)
        self.end_offset = end_offset
        self._batches.append(_Batch(end_offset, positions))
        for digest, position in positions:
            self._last[digest] = position, is_transactional

    def drop_before(self, offset: int) -> None:
        """Forget the batches that end by ``offset``; beyond the end, continue from there."""
        if offset >= self.end_offset:
            self._batches.clear()
            self._last.clear()
            self.start_offset = self.end_offset = offset
        while self._batches and self._batches[0].end_offset <= offset:
            batch = self._batches.popleft()
            self.start_offset = batch.end_offset
            for digest, position in batch.positions:
                if self._last[digest][0] == position:
                    del self._last[digest]

    def look_up(self, digests: Iterable[bytes]) -> TailLookup:
        """Return the state of the keys at :attr:`end_offset`, or what it takes to learn it."""
        lookup = TailLookup({}, [], self.start_offset)
        for digest in digests:
            if digest not in self._last:
                lookup.missing.append(digest)
                continue
            position, is_transactional = self._last[digest]
            entry = Entry.at(position)
            if is_transactional:
                lookup.missing.append(digest)
                lookup.index_end_offset = max(lookup.index_end_offset, entry.offset + 1)
            else:
                lookup.found[digest] = entry
        return lookup


class IndexLookup(Struct, frozen=True):
    """What the index had of some keys, when it had reached at least ``end_offset``."""

    found: Entries
    end_offset: int

    def completed(self, lookup: TailLookup) -> Entries | None:
        """Return the state of all keys of ``lookup``; ``None`` if the index must be asked again."""
        if not lookup.missing:
            return lookup.found
        has_all = all(digest in self.found for digest in lookup.missing)
        if not has_all or self.end_offset < lookup.index_end_offset:
            return None
        return lookup.found | {digest: self.found[digest] for digest in lookup.missing}
