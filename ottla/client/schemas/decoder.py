"""Turns records into JSON for people to read and search: in ``ottla consume`` and the console.

Nothing is lost if that fails: the caller still has the bytes, and gets the reason.

Binary data that only looks framed would cost one request per record, because each big-endian
timestamp claims another id. Such data has a fixed length. So after a number of unknown ids in data
of one length, further ids in data of that length are not looked up for a while.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from ottla.client.clock import monotonic_ms
from ottla.client.schemas.errors import SchemaNotFoundError, SchemaRegistryAccessError
from ottla.client.schemas.registry import SchemaRegistry
from ottla.model.errors import OttlaError
from ottla.model.limits import KIB, MIB
from ottla.record.filters import Content, RecordFilter
from ottla.schemas.codec.base import Codec, DecodingLimitError, SchemaMismatchError
from ottla.schemas.codec.framing import Frame, SchemaId, frame_of
from ottla.schemas.errors import InvalidSchemaError
from ottla.schemas.model import SchemaType

SHOWN_BYTES_MAX: Final = 8 * MIB
"""A budget for decoding inside a broker: about 100,000 values."""

INLINE_BYTES_MAX: Final = 128 * KIB
"""The budget on the event loop, about two milliseconds. Larger values are decoded in a thread."""

MISSES_MAX: Final = 10
LENGTHS_MAX: Final = 40
"""Unknown ids per length of data and per period. Longer data than a hash counts as one length."""

RETRY_MS: Final = 30_000
"""The period after which unknown ids, and a registry that has failed, are tried again."""


@dataclass(frozen=True, slots=True)
class Decoded:
    """A key or value that names a schema."""

    schema_id: SchemaId
    json: bytes | None = None
    """One line; ``None`` if it cannot be decoded."""
    schema_type: SchemaType | None = None
    """``None`` if the schema is not known, so the data may only look framed."""
    problem: str = ""
    is_forbidden: bool = False
    """Whether the user lacks the permission to read the schema."""


@dataclass(frozen=True, slots=True)
class DecodedRecord:
    """The parts of a record that name a schema."""

    key: Decoded | None = None
    value: Decoded | None = None

    def matches(self, record: Content, wanted: RecordFilter) -> bool:
        """Return whether the filter selects ``record``, of which this is the decoded form."""
        return wanted.matches(
            record,
            key_json=self.key.json if self.key else None,
            value_json=self.value.json if self.value else None,
        )


NOT_DECODED: Final = DecodedRecord()


def has_frames(records: Iterable[Content]) -> bool:
    """Return whether any record names a schema. This is much faster than decoding each."""
    return any(
        frame_of(record.value, record.headers) or frame_of(record.key, record.headers, "key")
        for record in records
        if record.headers
        or (record.value and not record.value[0])
        or (record.key and not record.key[0])
    )


class RecordDecoder:
    """See above. Inside a broker, pass :data:`SHOWN_BYTES_MAX` as ``size_max_bytes``."""

    def __init__(
        self,
        registry: SchemaRegistry,
        *,
        size_max_bytes: int | None = None,
        clock_ms: Callable[[], float] = monotonic_ms,
    ) -> None:
        self.failure: OttlaError | None = None
        """Why the registry cannot be used at the moment; a search then misses records."""
        self._registry = registry
        self._size_max_bytes = size_max_bytes
        self._clock_ms = clock_ms
        self._retry_ms = 0.0
        self._problems: dict[SchemaId, Decoded] = {}
        self._misses: Counter[int] = Counter()

    async def decode(self, record: Content) -> DecodedRecord:
        """Decode the key and the value, as far as they name schemas. Never raises."""
        key = frame_of(record.key, record.headers, "key")
        value = frame_of(record.value, record.headers)
        if key is None and value is None:
            return NOT_DECODED
        return DecodedRecord(
            None if key is None else await self._decode(key),
            None if value is None else await self._decode(value),
        )

    async def _decode(self, frame: Frame) -> Decoded:
        schema_id, body = frame
        codec = self._registry.cached_codec(schema_id) or await self._load(frame)
        if isinstance(codec, Decoded):
            return codec
        try:
            try:
                text = codec.to_json(body, INLINE_BYTES_MAX)
            except DecodingLimitError:
                text = await asyncio.to_thread(codec.to_json, body, self._size_max_bytes)
        except SchemaMismatchError as error:
            problem = f"the data does not match schema {schema_id}: {error}"
            return Decoded(schema_id, None, codec.type, problem)
        return Decoded(schema_id, text, codec.type)

    async def _load(self, frame: Frame) -> Codec | Decoded:
        """Return the codec, or why there is none."""
        if self._clock_ms() >= self._retry_ms:
            self._retry_ms = self._clock_ms() + RETRY_MS
            self.failure = None
            self._problems.clear()
            self._misses.clear()
        schema_id, length = frame.schema_id, min(len(frame.body), LENGTHS_MAX)
        if self.failure is not None:
            return Decoded(schema_id, problem=str(self.failure))
        if schema_id in self._problems:
            return self._problems[schema_id]
        if self._misses[length] >= MISSES_MAX:
            problem = f"schema {schema_id} was not looked up, because many ids were unknown"
            return Decoded(schema_id, problem=problem)
        is_forbidden = False
        try:
            return await self._registry.codec(schema_id)
        except SchemaNotFoundError:
            problem = f"the registry has no schema {schema_id}"
        except InvalidSchemaError as error:
            problem = f"schema {schema_id} cannot be used: {error}"
        except OttlaError as error:
            problem = str(error)
            is_forbidden = isinstance(error, SchemaRegistryAccessError) and error.is_forbidden
            if not is_forbidden:
                self.failure = error
                self._retry_ms = self._clock_ms() + RETRY_MS
        self._misses[length] += 1
        missing = self._problems[schema_id] = Decoded(schema_id, None, None, problem, is_forbidden)
        return missing
