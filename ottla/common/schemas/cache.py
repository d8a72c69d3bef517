"""A cache that is bounded by the size of its schemas."""

from collections.abc import Hashable
from typing import Final

from ottla.common.runtime.cache import Cache
from ottla.common.schemas.model import ResolvedSchema
from ottla.model.limits import KIB, MIB

CACHED_SCHEMA_BYTES_MAX: Final = 8 * MIB
CACHED_SCHEMA_BYTES_MIN: Final = 8 * KIB
"""Bound the texts of the schemas in a cache, and so their number: 1,024."""


class SchemaCache[Key: Hashable, Value](Cache[Key, Value]):
    """Holds schemas, or values that are as large as their schemas."""

    def __init__(self) -> None:
        super().__init__(CACHED_SCHEMA_BYTES_MAX)

    def put_for(self, schema: ResolvedSchema, key: Key, value: Value) -> None:
        """Add or replace an entry that has the weight of ``schema``."""
        size = len(schema.schema.text) + sum(len(each.text) for _, each in schema.dependencies)
        self.put(key, value, max(size, CACHED_SCHEMA_BYTES_MIN))
