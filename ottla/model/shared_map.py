"""An immutable mapping whose changed copies share most of their memory.

Each entry of the metadata log makes a new image. Copying a dictionary of 10,000 items for each of
thousands of entries would add seconds to a broker's start, so the items are spread over buckets by
their hash, and a change copies only its bucket. The order of iteration differs between processes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Final, TypeVar

K = TypeVar("K")
V = TypeVar("V")

BUCKETS: Final = 128
"""About the square root of a large map's size, which makes a change cheapest."""


class SharedMap(Mapping[K, V]):
    """Its values are never ``None``."""

    __slots__ = ("_buckets", "_count")

    def __init__(self, buckets: tuple[dict[K, V], ...] = ({},) * BUCKETS, count: int = 0) -> None:
        self._buckets = buckets
        self._count = count

    def __repr__(self) -> str:
        return f"<SharedMap of {self._count} items>"

    def __getitem__(self, key: K) -> V:
        return self._buckets[hash(key) % BUCKETS][key]

    def __iter__(self) -> Iterator[K]:
        return chain.from_iterable(self._buckets)

    def __len__(self) -> int:
        return self._count

    def find(self, key: K) -> V | None:
        """Like ``get``, without the cost of an exception for a missing key."""
        return self._buckets[hash(key) % BUCKETS].get(key)

    def pairs(self) -> Iterator[tuple[K, V]]:
        """Like ``items``, without a look-up for each key."""
        return chain.from_iterable(bucket.items() for bucket in self._buckets)

    def changed(self, changes: Mapping[K, V | None]) -> SharedMap[K, V]:
        """Return a copy with these items; ``None`` removes a key."""
        if not changes:
            return self
        buckets, count = list(self._buckets), self._count
        for key, value in changes.items():
            index = hash(key) % BUCKETS
            bucket = buckets[index]
            if bucket is self._buckets[index]:
                bucket = buckets[index] = bucket.copy()
            count += (value is not None) - (key in bucket)
            if value is None:
                bucket.pop(key, None)
            else:
                bucket[key] = value
        return SharedMap(tuple(buckets), count)
