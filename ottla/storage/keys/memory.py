"""The entries of a key index that are not in its file yet, in sorted order.

Digests are uniform, so their first bits divide the entries into short lists. Adding to those costs
a fraction of what a general sorted container does.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain, islice
from typing import Final

_BUCKET_MASK: Final = 0b1111_1100
"""Of an entry's first byte."""


class SortedEntries:
    """See the module."""

    def __init__(self) -> None:
        self._buckets: defaultdict[int, list[bytes]] = defaultdict(list)
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self._buckets[each] for each in sorted(self._buckets))

    def add(self, entries: Sequence[bytes]) -> None:
        """Add entries in any order."""
        for entry in entries:
            insort(self._buckets[entry[0] & _BUCKET_MASK], entry)
        self._count += len(entries)

    def following(self, start: bytes, *, limit: int) -> list[bytes]:
        """Return the first entries from ``start`` on, of any keys."""
        first = start[0] & _BUCKET_MASK
        buckets = (self._buckets[each] for each in sorted(self._buckets) if each >= first)
        rests = (islice(bucket, bisect_left(bucket, start), None) for bucket in buckets)
        return list(islice(chain.from_iterable(rests), limit))

    def between(self, start: bytes, end: bytes, *, limit: int, backwards: bool) -> list[bytes]:
        """Return the first entries within two bounds of one key, in the given direction."""
        bucket = self._buckets.get(start[0] & _BUCKET_MASK, ())
        places = range(bisect_left(bucket, start), bisect_left(bucket, end))
        return [bucket[place] for place in (places[::-1] if backwards else places)[:limit]]
