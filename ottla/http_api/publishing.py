"""Writes records: the body as one value, a value for each line, or a batch in JSON."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from msgspec import UNSET

from ottla.cluster.api.publish import Publication, PublishService, RecordToPublish
from ottla.http.api import Session
from ottla.http.errors import JSON, HttpRequestError
from ottla.http.request import Request
from ottla.http_api.decoding import batch_records, decode_query, line_records, single_record
from ottla.http_api.messages import PublishedRecord, PublishQuery, PublishResponse, RecordQuery

NDJSON: Final = "application/x-ndjson"

_LINES: Final = (NDJSON, "application/ndjson", "application/jsonl")
_FORMS: Final = ("application/x-www-form-urlencoded", "multipart/form-data")


class Publishing:
    """The routes that write."""

    def __init__(self, service: Callable[[], PublishService], *, body_bytes_max: int) -> None:
        """``service`` is called only for requests that have been admitted."""
        self._service = service
        self._body_bytes_max = body_bytes_max

    async def publish(self, request: Request, _session: Session, topic: str) -> None:
        """Append the body as one record, or each line of NDJSON as one."""
        query, kind = decode_query(request.raw_query, RecordQuery), request.content_type
        if kind in _FORMS:
            raise HttpRequestError(
                415,
                f"content type {kind} is not accepted; specify {JSON}, {NDJSON}, text/plain or "
                f"application/octet-stream, in curl with -H 'content-type: {JSON}'",
            )
        body = await request.read_body(self._body_bytes_max)
        if not body and not kind:
            raise HttpRequestError(
                400, "the request has no body; for an empty value, specify a content type"
            )
        if kind in _LINES:
            records = line_records(body, query)
        else:
            records = single_record(body, query, is_json=kind == JSON or kind.endswith("+json"))
        await self._append(request, topic, records, query)

    async def publish_batch(self, request: Request, _session: Session, topic: str) -> None:
        """Append records that each have their own key and headers."""
        query = decode_query(request.raw_query, PublishQuery)
        body = await request.read_json(self._body_bytes_max)
        await self._append(request, topic, batch_records(body), query)

    async def _append(
        self, request: Request, topic: str, records: Iterable[RecordToPublish], query: PublishQuery
    ) -> None:
        published = await self._service().publish(
            Publication(
                topic,
                records,
                publisher=query.publisher,
                sequence=query.sequence,
                timeout_ms=query.timeout_ms,
                partition=None if query.partition is UNSET else query.partition,
                partition_count=query.partition_count,
            )
        )
        positions = [PublishedRecord(*position) for position in published.positions]
        response = PublishResponse(positions, published.partition_count)
        await request.respond(200, msgspec.json.encode(response) + b"\n")
