"""Encodes and decodes the records of a request by their schemas, with the caller's rights.

Writing is all or nothing: every record is encoded before the first is appended. Reading never stops
at a record: one that cannot be decoded keeps its bytes, and gets the reason. Only a failure that a
retry may cure fails the request.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from msgspec.structs import replace

from ottla.broker.http.api.messages import WriteQuery
from ottla.broker.http.api.schema_worker import CONVERTED_BYTES_MAX, SchemaWorker
from ottla.cluster.api.contracts import ContractsService
from ottla.cluster.api.publish import RecordToPublish
from ottla.cluster.api.schemas import RegisteredSchema, SchemaService
from ottla.common.record.records import Record
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import paced
from ottla.common.schemas.codec.conversion import TURN_BYTES, Converted
from ottla.common.schemas.codec.framing import ID_HEADERS, Part, SchemaId, frame_of, prefix_of
from ottla.common.schemas.errors import SchemaLibraryMissingError
from ottla.common.schemas.worker_process import WORKER_WAIT_MS
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.errors import (
    InvalidRequestError,
    MessageTooLargeError,
    RefusedError,
    ThrottlingQuotaExceededError,
)
from ottla.model.limits import MIB
from ottla.model.registry import LATEST, RegistryError

CONVERSIONS_MAX: Final = 4
"""Requests that are converted at a time. Their results are not yet counted as memory."""

TURN_ITEMS_MAX: Final = 500
"""Keys or values that are handled before other tasks run."""

ENCODED_BASE_BYTES: Final = 4 * MIB
ENCODED_EXPANSION_MAX: Final = 4
"""Records may grow to the base plus this many times their JSON; a schema's defaults add bytes."""

DECODED_BYTES_MAX: Final = 32 * MIB
"""The JSON that decoding adds to one response."""


class Decoded(NamedTuple):
    """A key or value that names a schema: its JSON, or why it has none."""

    schema_id: SchemaId
    json: bytes | None
    problem: str


type DecodedParts = dict[tuple[int, Part], Decoded]
"""By the record's position in its delivery."""


class _Target(NamedTuple):
    topic: str
    part: Part
    subject: str
    version: int
    message: str | None
    is_implied: bool


class Converting:
    """One for a broker, on its event loop."""

    def __init__(
        self, schemas: SchemaService, worker: SchemaWorker, contracts: ContractsService
    ) -> None:
        self._contracts = contracts
        self._schemas = schemas
        self._worker = worker
        self._turns = asyncio.Semaphore(CONVERSIONS_MAX)

    async def encode(
        self,
        topic: str,
        records: Iterable[RecordToPublish],
        query: WriteQuery,
        implied: Collection[Part],
    ) -> list[RecordToPublish]:
        """Return the records with the parts encoded that the query names, or that are implied."""
        result = [record async for record in paced(records)]
        parts = {*query.parts_with_schema, *implied}
        if "key" in parts:
            key = _Target(topic, "key", f"{topic}-key", LATEST, None, "key" in implied)
            await self._encode(result, key)
        if "value" in parts:
            subject, version = query.subject or f"{topic}-value", query.schema_version or LATEST
            message = query.message or None
            value = _Target(topic, "value", subject, version, message, "value" in implied)
            await self._encode(result, value)
        return result

    async def encode_implied(
        self, topic: str, records: Iterable[RecordToPublish], parts: Collection[Part]
    ) -> list[RecordToPublish]:
        """Return the records with these parts encoded, unless they name a schema already."""
        return await self.encode(topic, records, WriteQuery(), parts)

    async def _encode(self, records: list[RecordToPublish], target: _Target) -> None:
        part, is_implied = target.part, target.is_implied
        indexes = [
            index
            async for index, one in paced(enumerate(records))
            if getattr(one, part) is not None
            and not (is_implied and frame_of(getattr(one, part), one.headers, part))
        ]
        if (indexes or not is_implied) and (schema := await self._schema_of(target)):
            async with self._turn():
                await self._encode_by(schema, records, indexes, target)

    async def _schema_of(self, target: _Target) -> WriterSchema | None:
        """Keys keep the form that the topic's keys have, which may be without a schema."""
        topic, part, subject, version, _, is_implied = target
        if part == "key":
            contract = await self._contracts.contract(topic, part)
            kept = await self._contracts.schema(topic, part, contract, is_compiled=False)
            if kept is not None or is_implied:
                return kept
        try:
            found = await self._schemas.version(subject, version)
        except RegistryError:
            wanted = "no schema" if version == LATEST else f"no version {version}"
            raise InvalidRequestError(
                f"subject {subject!r} has {wanted} to encode {part}s with; register it first"
            ) from None
        resolved = self._schemas.resolved(found.registered)
        return WriterSchema(found.registered.schema_id, subject, found.version, resolved)

    async def _encode_by(
        self,
        found: WriterSchema,
        records: list[RecordToPublish],
        indexes: Sequence[int],
        target: _Target,
    ) -> None:
        part, message, schema = target.part, target.message, found.resolved
        option = "schema" if part == "value" else "key_schema"
        remedy = f"; correct it, or specify {option}=false to send it unchanged" * target.is_implied
        prefix = prefix_of(found.id)
        texts: list[bytes] = [getattr(records[index], part) for index in indexes]
        if (longest := max(map(len, texts), default=0)) > CONVERTED_BYTES_MAX:
            raise MessageTooLargeError(
                f"a {part} has {longest} bytes, but at most {CONVERTED_BYTES_MAX} can be encoded "
                "by a schema; encode it in the client"
            )
        left_bytes, done = ENCODED_BASE_BYTES + ENCODED_EXPANSION_MAX * sum(map(len, texts)), 0
        while done < len(texts):
            offered = _offered(texts, done)
            for one in await self._worker.encode(
                schema, offered, message=message, is_key=part == "key"
            ):
                index, done = indexes[done], done + 1
                if one.body is None:
                    raise InvalidRequestError(
                        f"record {index} has a {part} that does not match {found.title}: "
                        f"{one.problem}{remedy}"
                    )
                if (left_bytes := left_bytes - len(one.body)) < 0:
                    raise MessageTooLargeError(
                        f"the encoded {part}s are more than {ENCODED_EXPANSION_MAX} times as large "
                        "as their JSON; send fewer records in one request"
                    )
                # A copied header would outrank the new prefix.
                headers = [each for each in records[index].headers if each[0] != ID_HEADERS[part]]
                records[index] = replace(
                    records[index], headers=headers, **{part: prefix + one.body}
                )

    async def decode(
        self, records: Iterable[Record], parts: Sequence[Part], reservation: Reservation
    ) -> DecodedParts:
        """Decode these parts of the records, and add the memory of their JSON to a reservation."""
        framed: dict[SchemaId, dict[tuple[int, Part], bytes]] = defaultdict(dict)
        for index, record in enumerate(records):
            for part in parts:
                if frame := frame_of(getattr(record, part), record.headers, part):
                    framed[frame.schema_id][index, part] = frame.body
        if not framed:
            return {}
        decoded: DecodedParts = {}
        size_bytes = 0
        known = await self._schemas.readable_schemas(framed.keys())
        async with self._turn():
            for schema_id, bodies in framed.items():
                results = await self._decode(
                    known.get(schema_id), list(bodies.values()), DECODED_BYTES_MAX - size_bytes
                )
                for place, one in zip(bodies, results, strict=True):
                    decoded[place] = Decoded(schema_id, one.json, one.problem)
                    size_bytes += len(one.json or one.problem)
            if reservation.available(size_bytes) == size_bytes:
                reservation.add(size_bytes)
            else:
                size_bytes += reservation.held_bytes
                reservation.release()
                await reservation.wait(size_bytes)
        return decoded

    async def _decode(
        self, registered: RegisteredSchema | None, bodies: list[bytes], left_bytes: int
    ) -> list[Converted]:
        if registered is None:
            problem = "the registry has no such schema, or the user may not read it"
            return [Converted(None, problem)] * len(bodies)
        results: list[Converted] = []
        problem = f"the decoded records exceed {DECODED_BYTES_MAX} bytes; lower max_records"
        try:
            schema = self._schemas.resolved(registered)
            while len(results) < len(bodies) and left_bytes > 0:
                offered = _offered(bodies, len(results))
                if len(offered[0]) > CONVERTED_BYTES_MAX:
                    turn = [Converted(None, f"the data has more than {CONVERTED_BYTES_MAX} bytes")]
                else:
                    turn = await self._worker.decode(schema, offered)
                left_bytes -= sum(len(one.json or b"") for one in turn)
                results += turn
        except SchemaLibraryMissingError:
            raise
        except RefusedError as error:
            problem = f"the schema cannot be used: {error}"
        return results + [Converted(None, problem)] * (len(bodies) - len(results))

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(WORKER_WAIT_MS / 1000):
                await self._turns.acquire()
        except TimeoutError:
            raise ThrottlingQuotaExceededError(
                f"other requests were being encoded or decoded for {WORKER_WAIT_MS // 1000} s; "
                "retry later, or use a client that has the schemas"
            ) from None
        try:
            yield
        finally:
            self._turns.release()


def _offered(items: Sequence[bytes], start: int) -> list[bytes]:
    """Return as many items from ``start`` on as one turn may convert, and at least one."""
    offered: list[bytes] = []
    size_bytes = 0
    for item in items[start : start + TURN_ITEMS_MAX]:
        size_bytes += len(item)
        if offered and size_bytes > TURN_BYTES:
            break
        offered.append(item)
    return offered
