"""A bounded cache that evicts the least recently used entries."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Hashable
from typing import Generic, TypeVar

Key = TypeVar("Key", bound=Hashable)
Value = TypeVar("Value")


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
                self._weight_left += self._entries.popitem(last=False)[1][1]
            self._entries[key] = value, weight
