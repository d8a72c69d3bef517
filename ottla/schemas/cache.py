"""A bounded cache that evicts the least recently used entries."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Hashable
from typing import Final, Generic, TypeVar

from ottla.model.limits import KIB, MIB
from ottla.schemas.model import ResolvedSchema

Key = TypeVar("Key", bound=Hashable)
Value = TypeVar("Value")

CACHED_SCHEMA_BYTES_MAX: Final = 8 * MIB
CACHED_SCHEMA_BYTES_MIN: Final = 8 * KIB
"""Bound the texts of the schemas in a cache, and so their number: 1,024."""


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


class SchemaCache(Cache[Key, Value]):
    """Holds schemas, or values that are as large as their schemas."""

    def __init__(self) -> None:
        super().__init__(CACHED_SCHEMA_BYTES_MAX)

    def put_for(self, schema: ResolvedSchema, key: Key, value: Value) -> None:
        """Add or replace an entry that has the weight of ``schema``."""
        size = len(schema.schema.text) + sum(len(each.text) for _, each in schema.dependencies)
        self.put(key, value, max(size, CACHED_SCHEMA_BYTES_MIN))
