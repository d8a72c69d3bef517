"""A bounded cache that evicts the least recently used entries.

A bound alone suits keys that recur. If keys become obsolete, as offsets do, the cache would fill up
with them for days, which looks like a leak. An :class:`ExpiringCache` prevents that, and so does
a :class:`Memo`, for hot paths.
"""

from __future__ import annotations

import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from typing import Final, Generic, TypeVar

from msgspec import Struct

from ottla.runtime.clock import Clock

Key = TypeVar("Key", bound=Hashable)
Value = TypeVar("Value")

IDLE_MS: Final = 6 * 60_000
"""Longer than the default intervals of periodic readers, such as the check of retention."""

EXPIRED_PER_PUT_MAX: Final = 4
"""More than one, so that a cache shrinks, but without a pause."""


class Cache(Generic[Key, Value]):
    """Holds entries up to a total weight, but always the newest. It is thread-safe."""

    def __init__(self, weight_max: int) -> None:
        self._weight_left = weight_max
        self._entries: OrderedDict[Key, tuple[Value, int]] = OrderedDict()
        self._lock = threading.Lock()

    def get(self, key: Key) -> Value | None:
        """Return an entry, if it is cached."""
        try:
            self._entries.move_to_end(key)
            return self._entries[key][0]
        except KeyError:
            return None

    def put(self, key: Key, value: Value, weight: int = 1) -> None:
        """Add or replace an entry."""
        with self._lock:
            if key in self._entries:
                self._weight_left += self._entries.pop(key)[1]
            self._weight_left -= weight
            while self._weight_left < 0 and self._entries:
                self._evict()
            self._entries[key] = value, weight

    def discard(self, key: Key) -> None:
        """Remove an entry, if it is cached."""
        with self._lock:
            if key in self._entries:
                self._weight_left += self._entries.pop(key)[1]

    def evict_oldest_if(self, condition: Callable[[Value], bool]) -> bool:
        """Return whether the least recently used entry was evicted. Do not run beside ``get``."""
        with self._lock:
            if not self._entries or not condition(next(iter(self._entries.values()))[0]):
                return False
            self._evict()
            return True

    def _evict(self) -> None:
        self._weight_left += self._entries.popitem(last=False)[1][1]


class _Used(Struct, Generic[Value]):
    value: Value
    at_ms: int


class ExpiringCache(Generic[Key, Value]):
    """A :class:`Cache` in which new entries also displace those unused for ``IDLE_MS``."""

    def __init__(self, weight_max: int, clock: Clock) -> None:
        self._cache: Cache[Key, _Used[Value]] = Cache(weight_max)
        self._clock = clock
        self._lock = threading.Lock()

    def get(self, key: Key) -> Value | None:
        """Return an entry, if it is cached."""
        with self._lock:
            if (used := self._cache.get(key)) is None:
                return None
            used.at_ms = self._clock.now_ms()
            return used.value

    def put(self, key: Key, value: Value, weight: int = 1) -> None:
        """Add or replace an entry."""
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


class Memo(dict[Key, Value]):
    """Results that are cheap to compute again, and are read as quickly as from any dictionary.

    A new one displaces all others if there are too many, or if the oldest has reached ``IDLE_MS``.
    """

    def __init__(self, size_max: int, stopwatch: Callable[[], float] = time.monotonic) -> None:
        self._size_max = size_max
        self._stopwatch = stopwatch
        self._expiry_s = 0.0

    def put(self, key: Key, value: Value) -> None:
        """Add a result."""
        now_s = self._stopwatch()
        if not self or len(self) >= self._size_max or now_s >= self._expiry_s:
            self.clear()
            self._expiry_s = now_s + IDLE_MS / 1000
        self[key] = value
