"""A bounded cache that evicts the least recently used entries.

A bound on the number of entries suits only entries of a fixed size. If a client chooses part of a
key or value, weigh the entries with :func:`entry_bytes`, or keep only a hash of the key.
``tests/checks/tidy/test_caches.py`` checks that for every cache of a broker.

A bound alone suits keys that recur. If keys become obsolete, as offsets do, the cache would fill up
with them for days, which looks like a leak. An :class:`ExpiringCache` prevents that, and so does
a :class:`Memo`, for hot paths.
"""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from sys import getsizeof
from typing import Final

from msgspec import Struct
from msgspec.structs import astuple

from ottla.common.runtime.clock import Clock

type Weigh[Key: Hashable, Value] = Callable[[Key, Value], int]

IDLE_MS: Final = 6 * 60_000
"""Longer than the default intervals of periodic readers, such as the check of retention."""

EXPIRED_PER_PUT_MAX: Final = 4
"""More than one, so that a cache shrinks, but without a pause."""

MEMO_ENTRY_BYTES_MAX: Final = 8 << 10
"""Several times an entry with ordinary names. Larger ones would displace many of those."""

_SLOT_BYTES: Final = 150
"""What an entry takes in a cache besides its key and its value."""


def entry_bytes(*parts: object) -> int:
    """Return the memory of an entry with these parts, as if it shared none of them.

    It includes the contents of tuples, lists and Structs, but not of other objects.
    """
    total, left = _SLOT_BYTES, list(parts)
    while left:
        total += getsizeof(part := left.pop())
        if isinstance(part, tuple | list):
            left += part
        elif isinstance(part, Struct):
            left += astuple(part)
    return total


def _one(*_: object) -> int:
    return 1


class Cache[Key: Hashable, Value]:
    """Holds entries up to a total weight, but always the newest. It is thread-safe."""

    def __init__(self, weight_max: int, *, weigh: Weigh[Key, Value] = _one) -> None:
        self._weight_left = weight_max
        self._weigh = weigh
        self._entries: OrderedDict[Key, tuple[Value, int]] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: Key) -> Value | None:
        """Return an entry, if it is cached."""
        try:
            self._entries.move_to_end(key)
            return self._entries[key][0]
        except KeyError:
            return None

    def peek(self, key: Key) -> Value | None:
        """Return what :meth:`get` does, but do not count it as a use."""
        entry = self._entries.get(key)
        return None if entry is None else entry[0]

    def values(self) -> list[Value]:
        """Return all entries, the least recently used first. Do not run beside ``get``."""
        with self._lock:
            return [value for value, _ in self._entries.values()]

    def put(self, key: Key, value: Value, weight: int | None = None) -> None:
        """Add or replace an entry; without a ``weight``, the cache weighs it."""
        if weight is None:
            weight = self._weigh(key, value)
        with self._lock:
            if key in self._entries:
                self._weight_left += self._entries.pop(key)[1]
            self._weight_left -= weight
            while self._weight_left < 0 and self._entries:
                self._evict()
            self._entries[key] = value, weight

    def discard(self, key: Key) -> Value | None:
        """Remove an entry and return it, if it is cached."""
        with self._lock:
            if key not in self._entries:
                return None
            value, weight = self._entries.pop(key)
            self._weight_left += weight
            return value

    def evict_oldest_if(self, condition: Callable[[Value], bool]) -> bool:
        """Return whether the least recently used entry was evicted. Do not run beside ``get``."""
        with self._lock:
            if not self._entries or not condition(next(iter(self._entries.values()))[0]):
                return False
            self._evict()
            return True

    def _evict(self) -> None:
        self._weight_left += self._entries.popitem(last=False)[1][1]


def remembered[Key: Hashable, Value](
    bytes_max: int,
) -> Callable[[Callable[[Key], Value]], Callable[[Key], Value]]:
    """Decorate a function of one argument so that a :class:`Memo` keeps its results."""

    def decorate(compute: Callable[[Key], Value]) -> Callable[[Key], Value]:
        results: Memo[Key, tuple[Value]] = Memo(bytes_max)

        def look_up(key: Key) -> Value:
            if (result := results.get(key)) is None:
                results.put(key, result := (compute(key),))
            return result[0]

        return look_up

    return decorate


class _Used[Value](Struct):
    value: Value
    at_ms: int


class ExpiringCache[Key: Hashable, Value]:
    """A :class:`Cache` in which new entries also displace those unused for ``IDLE_MS``."""

    def __init__(self, weight_max: int, clock: Clock, *, weigh: Weigh[Key, Value] = _one) -> None:
        self._cache: Cache[Key, _Used[Value]] = Cache(
            weight_max, weigh=lambda key, used: weigh(key, used.value)
        )
        self._clock = clock
        self._lock = threading.Lock()

    def get(self, key: Key) -> Value | None:
        """Return an entry, if it is cached."""
        with self._lock:
            if (used := self._cache.get(key)) is None:
                return None
            used.at_ms = self._clock.now_ms()
            return used.value

    def put(self, key: Key, value: Value, weight: int | None = None) -> None:
        """Add or replace an entry; without a ``weight``, the cache weighs it."""
        with self._lock:
            now_ms = self._clock.now_ms()
            for _ in range(EXPIRED_PER_PUT_MAX):
                if not self._cache.evict_oldest_if(lambda used: now_ms - used.at_ms >= IDLE_MS):
                    break
            self._cache.put(key, _Used(value, now_ms), weight)

    def discard(self, key: Key) -> None:
        """Remove an entry, if it is cached."""
        with self._lock:
            self._cache.discard(key)


class Memo[Key: Hashable, Value](dict[Key, Value]):
    """Results that are cheap to compute again, and are read as quickly as from any dictionary.

    A new one displaces all others if it does not fit, or if the oldest has reached ``IDLE_MS``.
    """

    def __init__(self, bytes_max: int, stopwatch: Callable[[], float] = time.monotonic) -> None:
        self._bytes_max = bytes_max
        self._left_bytes = 0
        self._stopwatch = stopwatch
        self._expiry_s = 0.0

    def put(self, key: Key, value: Value) -> None:
        """Add a result, unless it is unusually large."""
        size_bytes, now_s = entry_bytes(key, value), self._stopwatch()
        if size_bytes > MEMO_ENTRY_BYTES_MAX:
            return
        if not self or size_bytes > self._left_bytes or now_s >= self._expiry_s:
            self.clear()
            self._left_bytes, self._expiry_s = self._bytes_max, now_s + IDLE_MS / 1000
        self._left_bytes -= size_bytes
        self[key] = value
