"""Writes records: the body as one value, a value for each line, or a batch in JSON."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec import UNSET

from ottla.broker.http.api.decoding import batch_records, decode_query, line_records, single_record
from ottla.broker.http.api.idempotency import numbered
from ottla.broker.http.api.messages import (
    ContractOf,
    PublishedRecord,
    PublishQuery,
    PublishResponse,
    RecordQuery,
)
from ottla.broker.http.api.value_limit import value_check
from ottla.broker.http.port.api import Session
from ottla.broker.http.port.errors import JSON, HttpRequestError
from ottla.broker.http.port.request import Request
from ottla.cluster.api.access import AccessService
from ottla.cluster.api.publish import Publication, PublishService, RecordToPublish
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.limits import ORDINARY_REQUEST_BYTES

if TYPE_CHECKING:
    from ottla.broker.http.api.converting import Converting

NDJSON: Final = "application/x-ndjson"

_WIDE_TEXT_COPIES: Final = 10
"""With a single emoji, Python needs four bytes per character to decode text, and to encode it."""

_LINES: Final = (NDJSON, "application/ndjson", "application/jsonl")
_FORMS: Final = ("application/x-www-form-urlencoded", "multipart/form-data")


class Publishing:
    """The routes that write."""

    def __init__(
        self,
        service: Callable[[], PublishService],
        *,
        access: Callable[[], AccessService],
        converting: Callable[[], Converting],
        contract_of: ContractOf,
        body_bytes_max: int,
        memory: BrokerMemory,
    ) -> None:
        """The functions are called only for requests that have been admitted."""
        self._access = access
        self._converting = converting
        self._contract_of = contract_of
        self._service = service
        self._body_bytes_max = body_bytes_max
        self._memory = memory

    async def publish(self, request: Request, _session: Session, topic: str) -> None:
        """Append the body as one record, or each line of NDJSON as one."""
        query, kind = decode_query(request.raw_query, RecordQuery), request.content_type
        if kind in _FORMS:
            raise HttpRequestError(
                415,
                f"content type {kind} is not accepted; specify {JSON}, {NDJSON}, text/plain or "
                f"application/octet-stream, in curl with -H 'content-type: {JSON}'",
            )
        is_json = kind == JSON or kind.endswith("+json")
        if "value" in query.parts_with_schema and not (is_json or kind in _LINES):
            raise HttpRequestError(
                415, f"only JSON can be encoded by a schema; specify {JSON} or {NDJSON}"
            )
        implied = query.implied_parts(self._contract_of(topic))
        check = await value_check(
            request,
            self._service,
            topic,
            may_create=True,
            is_stored="value" not in {*query.parts_with_schema, *implied},
            separator=b"\n" if kind in _LINES else b"",
        )
        body = await request.read_body(self._body_bytes_max, check)
        if not body and not kind:
            raise HttpRequestError(
                400, "the request has no body; for an empty value, specify a content type"
            )
        if kind in _LINES:
            self._check_memory(body, copies=1)
            records = line_records(body, query)
        else:
            records = single_record(body, query, is_json=is_json)
        await self._append(request, topic, await self._encoded(topic, body, records, query), query)

    async def publish_batch(self, request: Request, _session: Session, topic: str) -> None:
        """Append records that each have their own key and headers."""
        query = decode_query(request.raw_query, PublishQuery)
        await value_check(request, self._service, topic, may_create=True, is_stored=False)
        body = await request.read_json(self._body_bytes_max)
        is_ascii = body.isascii() and b"\\u" not in body
        self._check_memory(body, copies=2 if is_ascii else _WIDE_TEXT_COPIES)
        records = batch_records(body, query.parts_with_schema)
        await self._append(request, topic, await self._encoded(topic, body, records, query), query)

    async def _encoded(
        self, topic: str, body: bytes, records: Iterable[RecordToPublish], query: PublishQuery
    ) -> Iterable[RecordToPublish]:
        implied = query.implied_parts(self._contract_of(topic))
        if not query.parts_with_schema and not implied:
            return records
        # Publishing checks this too, but only after the work of encoding.
        self._access().check(Operation.WRITE, Resource(ResourceType.TOPIC, topic))
        self._check_memory(body, copies=3)
        return await self._converting().encode(topic, records, query, implied)

    def _check_memory(self, body: bytes, *, copies: int) -> None:
        """Reject a large body if the copies that decoding makes would exceed the limit."""
        if len(body) > ORDINARY_REQUEST_BYTES and not self._memory.has_free(copies * len(body)):
            raise ThrottlingQuotaExceededError(
                f"the broker has no memory to decode {len(body)} bytes within its limit of "
                f"{self._memory.budget.limit_bytes}; send less at a time, or raise the limit"
            )

    async def _append(
        self, request: Request, topic: str, records: Iterable[RecordToPublish], query: PublishQuery
    ) -> None:
        with numbered(request, query) as (publisher, sequence):
            published = await self._service().publish(
                Publication(
                    topic,
                    records,
                    publisher=publisher,
                    sequence=sequence,
                    timeout_ms=query.timeout_ms,
                    partition=None if query.partition is UNSET else query.partition,
                    partition_count=query.partition_count,
                )
            )
        positions = [PublishedRecord(*position) for position in published.positions]
        response = PublishResponse(positions, published.partition_count)
        await request.respond(200, msgspec.json.encode(response) + b"\n")
