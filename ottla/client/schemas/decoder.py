"""Turns records into JSON for people to read and search: in ``ottla consume`` and the console.

Nothing is lost if that fails: the caller still has the bytes, and gets the reason.

Binary data that only looks framed would cost one request per record, because each big-endian
timestamp claims another id. Such data has a fixed length. So after a number of unknown ids in data
of one length, further ids in data of that length are not looked up for a while.
"""

import asyncio
from collections import Counter, defaultdict, deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from ottla.client.clock import monotonic_ms
from ottla.client.schemas.errors import SchemaNotFoundError, SchemaRegistryAccessError
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.record.filters import Content, RecordFilter, TimedContent
from ottla.common.schemas.cache import SchemaCache
from ottla.common.schemas.codec.conversion import TURN_BYTES, Converted, JsonConverter
from ottla.common.schemas.codec.framing import Frame, SchemaId, frame_of
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import ResolvedSchema, SchemaType
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace

type Convert = Callable[[ResolvedSchema, Sequence[bytes]], Awaitable[list[Converted]]]
"""Runs :meth:`JsonConverter.convert` outside the event loop."""

TURN_BODIES_MAX: Final = 1_000
"""Bodies that are offered for one turn. Those that it does not reach are offered again."""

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

    def matches(self, record: TimedContent, wanted: RecordFilter) -> bool:
        """Return whether the filter selects ``record``, of which this is the decoded form."""
        return wanted.matches(
            record,
            key_json=self.key.json if self.key else None,
            value_json=self.value.json if self.value else None,
        )

    def could_match(self, record: TimedContent, wanted: RecordFilter) -> bool:
        """Return whether ``record`` meets the conditions that need no part that is undecoded."""
        if self.key is not None and self.key.json is None:
            wanted = replace(wanted, key="", text="")
        if self.value is not None and self.value.json is None:
            wanted = replace(wanted, field="", text="")
        return self.matches(record, wanted)


NOT_DECODED: Final = DecodedRecord()


class RecordDecoder:
    """See above. It converts in a thread; inside a broker, ``convert`` must use a process."""

    def __init__(
        self,
        registry: SchemaRegistry,
        *,
        convert: Convert | None = None,
        clock_ms: Callable[[], float] = monotonic_ms,
    ) -> None:
        self.failure: OttlaError | None = None
        """Why the registry cannot be used at the moment; a search then misses records."""
        self._registry = registry
        self._convert = convert or partial(_convert_in_thread, JsonConverter())
        self._clock_ms = clock_ms
        self._retry_ms = 0.0
        self._schemas: SchemaCache[SchemaId, ResolvedSchema] = SchemaCache()
        self._problems: dict[SchemaId, Decoded] = {}
        self._misses: Counter[int] = Counter()

    async def decode_each(self, records: Sequence[Content]) -> AsyncGenerator[DecodedRecord]:
        """Decode the key and the value of each record, as far as they name schemas. Never raises.

        Bodies with the same schema are converted together, at most one turn ahead of the caller.
        """
        frames = [
            (frame_of(record.key, record.headers, "key"), frame_of(record.value, record.headers))
            for record in records
        ]
        waiting: dict[SchemaId, deque[bytes]] = defaultdict(deque)
        ready: dict[SchemaId, deque[Decoded]] = defaultdict(deque)
        for pair in frames:
            for schema_id, body in filter(None, pair):
                waiting[schema_id].append(body)

        async def next_for(frame: Frame) -> Decoded:
            bodies, results = waiting[frame.schema_id], ready[frame.schema_id]
            if not results:
                results.extend(await self._decode_turn(frame.schema_id, bodies))
            bodies.popleft()
            return results.popleft()

        for key, value in frames:
            if key is None and value is None:
                yield NOT_DECODED
            else:
                yield DecodedRecord(
                    None if key is None else await next_for(key),
                    None if value is None else await next_for(value),
                )

    def problem_of(self, decoded: DecodedRecord) -> str:
        """Return why a part stays undecoded, unless it is data that may only look framed."""
        for part in (decoded.key, decoded.value):
            if part is None or part.json is not None:
                continue
            if part.schema_type is not None or part.is_forbidden or self.failure is not None:
                return part.problem
        return ""

    async def _decode_turn(self, schema_id: SchemaId, bodies: deque[bytes]) -> list[Decoded]:
        """Decode the first of these bodies, and possibly some that follow."""
        if self._clock_ms() >= self._retry_ms:
            self._retry_ms = self._clock_ms() + RETRY_MS
            self.failure = None
            self._problems.clear()
            self._misses.clear()
        length = min(len(bodies[0]), LENGTHS_MAX)
        schema = self._schemas.get(schema_id)
        if schema_id in self._problems:
            return [self._problems[schema_id]]
        if schema is None and (reason := self._why_not_looked_up(schema_id, length)):
            return [Decoded(schema_id, problem=reason)]
        try:
            if schema is None:
                schema = await self._registry.resolved(schema_id)
                self._schemas.put_for(schema, schema_id, schema)
            results = await self._convert(schema, _offered(bodies))
        except OttlaError as error:
            self._misses[length] += 1
            self._problems[schema_id] = problem = self._noted(error, schema_id, schema)
            return [problem]
        mismatch = f"the data does not match schema {schema_id}: "
        return [
            Decoded(
                schema_id, each.json, schema.schema.type, each.problem and mismatch + each.problem
            )
            for each in results
        ]

    def _why_not_looked_up(self, schema_id: SchemaId, length: int) -> str | None:
        if self.failure is not None:
            return str(self.failure)
        if self._misses[length] >= MISSES_MAX:
            return f"schema {schema_id} was not looked up, because many ids were unknown"
        return None

    def _noted(
        self, error: OttlaError, schema_id: SchemaId, schema: ResolvedSchema | None
    ) -> Decoded:
        """Return the result for an error, and note it as a failure unless it concerns one id."""
        if isinstance(error, SchemaNotFoundError):
            return Decoded(schema_id, problem=f"the registry has no schema {schema_id}")
        if isinstance(error, InvalidSchemaError):
            kind = None if schema is None else schema.schema.type
            return Decoded(schema_id, None, kind, f"schema {schema_id} cannot be used: {error}")
        is_forbidden = isinstance(error, SchemaRegistryAccessError) and error.is_forbidden
        if not is_forbidden:
            self.failure = error
            self._retry_ms = self._clock_ms() + RETRY_MS
        return Decoded(schema_id, None, None, str(error), is_forbidden)


async def _convert_in_thread(
    converter: JsonConverter, schema: ResolvedSchema, bodies: Sequence[bytes]
) -> list[Converted]:
    return await asyncio.to_thread(converter.convert, schema, bodies)


def _offered(bodies: Iterable[bytes]) -> list[bytes]:
    """Return as many of the first bodies as one turn may convert."""
    offered: list[bytes] = []
    size_bytes = 0
    for body in bodies:
        size_bytes += len(body)
        if offered and (size_bytes > TURN_BYTES or len(offered) == TURN_BODIES_MAX):
            break
        offered.append(body)
    return offered
