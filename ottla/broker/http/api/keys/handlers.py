"""Reads and writes keys. The body of one key is its value; lists have records in JSON.

A value is served as JSON, plain text or bytes, whatever type its writer specified. So no stored
value becomes a page or a script on this port, which also serves the console.
"""

import base64
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import UNSET

from ottla.broker.http.api.decoding import check_json, decode_query, headers_and_timestamp
from ottla.broker.http.api.encoding import media_type_of, received_records
from ottla.broker.http.api.idempotency import numbered
from ottla.broker.http.api.keys.conditions import (
    append_if,
    failed_precondition,
    read_changed,
    tag_of,
)
from ottla.broker.http.api.keys.messages import (
    HistoryPage,
    HistoryQuery,
    KeyList,
    KeyReadQuery,
    KeyRecords,
    KeyWriteQuery,
    KeyWritten,
    ListedKey,
    ManyKeysQuery,
    ValueQuery,
)
from ottla.broker.http.api.messages import ContractOf, ReceivedRecord, WriteQuery
from ottla.broker.http.api.responding import RESPONSE_COPIES, charged, while_open
from ottla.broker.http.api.value_limit import value_check
from ottla.broker.http.port.api import Session
from ottla.broker.http.port.errors import JSON, HttpRequestError
from ottla.broker.http.port.preconditions import ANY_TAG, preconditions_of
from ottla.broker.http.port.request import SMALL_BODY_BYTES, Request
from ottla.cluster.api.access import AccessService
from ottla.cluster.api.keys import HistoryRange, KeyAppend, KeysService, KeyTopic
from ottla.cluster.api.publish import PublishService, RecordToPublish
from ottla.common.record.records import Record
from ottla.common.runtime.response_memory import Reservation, ResponseMemory
from ottla.common.runtime.scheduler import paced
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import InvalidRequestError, MessageTooLargeError
from ottla.model.keys import LISTED_KEYS_DEFAULT, shown_key
from ottla.model.limits import MIB

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import Converting

MANY_KEYS_BYTES_MAX: Final = 8 * MIB
"""The records of a read of several keys, whose response is never partial."""


class KeyNotFoundError(HttpRequestError):
    """A key is absent. Its name distinguishes it from a missing topic or a wrong path."""

    name = "KEY_NOT_FOUND"


class KeyHandlers:
    """The routes for keys."""

    def __init__(
        self,
        service: Callable[[], KeysService],
        *,
        access: Callable[[], AccessService],
        publish: Callable[[], PublishService],
        converting: Callable[[], Converting],
        contract_of: ContractOf,
        body_bytes_max: int,
        memory: ResponseMemory,
    ) -> None:
        """The functions are called only for requests that have been admitted."""
        self._service = service
        self._access = access
        self._publish = publish
        self._converting = converting
        self._contract_of = contract_of
        self._body_bytes_max = body_bytes_max
        self._memory = memory

    async def get(self, request: Request, session: Session, topic: str, key: bytes) -> None:
        """Respond with a value, possibly after waiting for a change."""
        query = decode_query(request.raw_query, ValueQuery)
        await request.read_body(SMALL_BODY_BYTES)  # ignored; a disconnect shows only after it
        work = self._get(request, topic, key, query)
        await (while_open(request, session, work) if query.wait_ms else work)

    async def get_many(self, request: Request, _session: Session, topic: str) -> None:
        """Respond with the last record of each key; without keys, with a page of all keys."""
        query = decode_query(request.raw_query, ManyKeysQuery, repeatable="key")
        if not query.key:
            await self._list(request, topic, query)
            return
        if query.cursor or query.max_keys != LISTED_KEYS_DEFAULT:
            raise InvalidRequestError(
                "cursor and max_keys are for listing all keys; omit them, or omit key"
            )
        keys = await self._stored_keys(topic, [key.encode("latin-1") for key in query.key], query)
        unread, incarnation, size_bytes = Counter(keys), "", 0
        parts: dict[bytes, tuple[int, Record]] = {}
        with self._reservation() as reservation, ExitStack() as reads:
            while unread:
                held = reads.enter_context(self._reservation())
                at = KeyTopic(topic, incarnation, query.timeout_ms, held)
                found = await self._service().get(at, list(unread))
                incarnation = found.incarnation
                for state in found.states:
                    count = unread.pop(state.key)
                    if state.record is not None:
                        parts[state.key] = state.partition, state.record
                        size_bytes += count * _size_bytes(state.record)
                if size_bytes > MANY_KEYS_BYTES_MAX and len(keys) > 1:
                    raise MessageTooLargeError(
                        f"the records of {len(keys)} keys have more than {MANY_KEYS_BYTES_MAX} "
                        "bytes; read fewer keys in one request"
                    )
            reads.close()
            if size_bytes:
                await reservation.wait(size_bytes)
            present = [parts[key] for key in keys if key in parts]
            records = iter(await self._listed(incarnation, present, query, reservation))
            body = _line(KeyRecords([next(records) if key in parts else None for key in keys]))
            await request.respond(200, charged(body, reservation, request))

    async def history(self, request: Request, _session: Session, topic: str, key: bytes) -> None:
        """Respond with a page of a key's records."""
        query = decode_query(request.raw_query, HistoryQuery)
        wanted = HistoryRange(
            (await self._stored_keys(topic, [key], query))[0],
            after=None if query.after is UNSET else query.after,
            before=None if query.before is UNSET else query.before,
            newest_first=query.newest_first,
            limit=query.max_records,
        )
        with self._reservation() as reservation:
            at = KeyTopic(topic, "", query.timeout_ms, reservation)
            page = await self._service().history(at, wanted)
            parts = [(page.partition, record) for record in page.records]
            records = await self._listed(page.incarnation, parts, query, reservation)
            body = _line(HistoryPage(records, page.has_more))
            await request.respond(200, charged(body, reservation, request))

    async def put(self, request: Request, _session: Session, topic: str, key: bytes) -> None:
        """Append the body as the key's value. No form can cause a PUT, so curl's type is valid."""
        kind = request.content_type
        if kind.startswith("multipart/") or "content-range" in request.headers:
            raise InvalidRequestError(
                "a value cannot be written in parts; send all of it as the body, in curl with "
                "--data-binary"
            )
        if request.headers.keys().isdisjoint({"content-length", "transfer-encoding"}):
            raise InvalidRequestError(
                "the request has no body; send an empty one for an empty value, or use DELETE"
            )
        query = decode_query(request.raw_query, KeyWriteQuery)
        implied = query.implied_parts(self._contract_of(topic))
        is_stored = "value" not in {*query.parts_with_schema, *implied}
        check = await value_check(
            request, self._publish, topic, may_create=False, is_stored=is_stored
        )
        value = await request.read_body(self._body_bytes_max, check)
        if kind == JSON or kind.endswith("+json"):
            check_json(value)
        await self._write(request, topic, key, value)

    async def delete(self, request: Request, _session: Session, topic: str, key: bytes) -> None:
        """Append a tombstone."""
        await self._write(request, topic, key, None)

    async def _list(self, request: Request, topic: str, query: ManyKeysQuery) -> None:
        with self._reservation() as reservation:
            at = KeyTopic(topic, "", query.timeout_ms, reservation)
            page = await self._service().list_keys(at, query.cursor, query.max_keys)
            records = [(0, Record(0, 0, key, None, ())) async for key in paced(page.keys)]
            found = await self._listed("", records, query, reservation)
            keys = [ListedKey(it.key, it.key_base64, it.key_decoded) async for it in paced(found)]
            body = _line(KeyList(keys, page.cursor or None))
            await request.respond(200, charged(body, reservation, request))

    async def _write(self, request: Request, topic: str, key: bytes, value: bytes | None) -> None:
        query = decode_query(request.raw_query, KeyWriteQuery)
        wanted = preconditions_of(request.headers)
        record = RecordToPublish(
            _from_base64(key) if query.key_base64 else key,
            value,
            *headers_and_timestamp(query.header, query.timestamp_ms),
        )
        (record,) = await self._encoded(Operation.WRITE, topic, [record], query)
        assert record.key is not None
        at = KeyTopic(topic, "", query.timeout_ms)
        with numbered(request, query) as (publisher, sequence):
            append = KeyAppend([record], publisher=publisher, sequence=sequence)
            done = await append_if(self._service(), at, record.key, append, wanted)
        if value is None:
            await request.respond(200, _line(KeyWritten(done.partition, done.last_offset)))
            return
        tag = tag_of(done.incarnation, done.last_offset)
        await request.respond(
            201 if wanted.none_match == ANY_TAG else 200,
            _line(KeyWritten(done.partition, done.last_offset, tag)),
            # The header would claim that the body was stored unchanged (RFC 9110, section 9.3.4).
            [("ETag", tag)] if record.value == value else [],
        )

    async def _get(self, request: Request, topic: str, key: bytes, query: ValueQuery) -> None:
        wanted = preconditions_of(request.headers)
        (key,) = await self._stored_keys(topic, [key], query)
        with self._reservation() as reservation:
            at = KeyTopic(topic, "", query.timeout_ms, reservation)
            incarnation, record = await read_changed(
                self._service(), at, key, wanted, query.wait_ms
            )
            if record is None:
                raise KeyNotFoundError(404, f"topic {topic} has no key {shown_key(key)}")
            tag = tag_of(incarnation, record.offset)
            if not wanted.passes_match(tag):
                raise failed_precondition(record.offset)
            headers = (("ETag", tag), ("Ottla-Offset", str(record.offset)))
            if not wanted.passes_none_match(tag):
                await request.respond(304, b"", headers)
                return
            decoded = await self._decoded(record, reservation) if query.schema else None
            body = charged(decoded or record.value or b"", reservation, request)
            await request.respond(200, body, headers, content_type=media_type_of(body))

    async def _decoded(self, record: Record, reservation: Reservation) -> bytes | None:
        """Return the JSON of a value, if it names a schema."""
        decoded = await self._converting().decode([record], ["value"], reservation)
        if (found := decoded.get((0, "value"))) is not None and found.json is None:
            raise HttpRequestError(
                406,
                f"the value names schema {found.schema_id}, but cannot be decoded: "
                f"{found.problem}; omit schema=true to read its bytes",
            )
        return None if found is None else found.json

    async def _listed(
        self,
        incarnation: str,
        parts: Sequence[tuple[int, Record]],
        query: ManyKeysQuery | HistoryQuery,
        reservation: Reservation,
    ) -> list[ReceivedRecord]:
        decoded = None
        if chosen := query.parts_with_schema:
            decoded = await self._converting().decode(
                [each for _, each in parts], chosen, reservation
            )
        records = [one async for one in paced(received_records(parts, query.format, decoded))]
        for record in records if incarnation else ():
            record.etag = tag_of(incarnation, record.offset)
        return records

    async def _stored_keys(self, topic: str, keys: list[bytes], query: KeyReadQuery) -> list[bytes]:
        if query.key_base64:
            keys = list(map(_from_base64, keys))
        for_keys = WriteQuery(schema=False, key_schema=query.key_schema)
        if not (for_keys.parts_with_schema or for_keys.implied_parts(self._contract_of(topic))):
            return keys
        records = list(map(RecordToPublish, keys))
        encoded = await self._encoded(Operation.READ, topic, records, for_keys)
        return [record.key or b"" for record in encoded]

    async def _encoded(
        self, operation: Operation, topic: str, records: list[RecordToPublish], query: WriteQuery
    ) -> list[RecordToPublish]:
        implied = query.implied_parts(self._contract_of(topic))
        if not query.parts_with_schema and not implied:
            return records
        # The service checks this too, but only after the work of encoding.
        self._access().check(operation, Resource(ResourceType.TOPIC, topic))
        return await self._converting().encode(topic, records, query, implied)

    @contextmanager
    def _reservation(self) -> Iterator[Reservation]:
        reservation = self._memory.reservation(copies=RESPONSE_COPIES)
        try:
            yield reservation
        finally:
            reservation.release()


def _size_bytes(record: Record) -> int:
    headers = sum(len(name) + len(value or b"") for name, value in record.headers)
    return len(record.key or b"") + len(record.value or b"") + headers


def _from_base64(text: bytes) -> bytes:
    digits = text.rstrip(b"=")
    try:
        return base64.b64decode(digits + b"=" * (-len(digits) % 4), b"-_", validate=True)
    except ValueError:
        raise InvalidRequestError(
            f"the key {shown_key(text)} is not valid base64; encode it, or omit key_base64"
        ) from None


def _line(response: msgspec.Struct) -> bytes:
    return msgspec.json.encode(response) + b"\n"
