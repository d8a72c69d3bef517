"""Builds the OpenAPI document from the routes and from the types that validate their requests."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from ottla import __version__
from ottla.broker.http.api import messages
from ottla.broker.http.api.idempotency import IDEMPOTENCY_KEY_HEADER
from ottla.broker.http.api.keys import messages as keys
from ottla.broker.http.api.publishing import NDJSON
from ottla.broker.http.port.api import Route
from ottla.broker.http.port.cross_site import CLIENT_ID_HEADER
from ottla.broker.http.port.errors import JSON
from ottla.broker.http.port.events import EVENT_STREAM

Json = dict[str, Any]

_TEXT: Final = {"type": "string"}
_REFERENCE: Final = "#/components/schemas/{name}"
_BODIES: Final = (
    messages.Batch,
    messages.PublishResponse,
    messages.PollResponse,
    messages.AcknowledgeRequest,
    messages.AcknowledgeResponse,
    messages.ErrorResponse,
    keys.KeyWritten,
    keys.KeyRecords,
    keys.KeyList,
    keys.HistoryPage,
)
_ERRORS: Final = {
    "400": "The request is not valid.",
    "401": "The credentials are missing or wrong.",
    "403": "The user, origin, host name or connection is not allowed, or the API is disabled.",
    "404": "The topic or partition does not exist, or with `KEY_NOT_FOUND` the key.",
    "406": "The value of a key cannot be decoded by its schema.",
    "408": "The body arrived too slowly.",
    "409": "The request conflicts with an earlier one, the group, or the topic's settings.",
    "412": "`If-Match` or `If-None-Match` failed, and nothing was written.",
    "413": "The body or a record is too large.",
    "415": "The content type is not accepted, or the content encoding is not gzip.",
    "416": "The offset is not in the partition, for example after retention removed it.",
    "429": "A limit is reached. Retry after `Retry-After` seconds.",
    "503": "The broker or the partition is unavailable. Retry, also at another broker.",
    "504": "The request timed out. Its records may still be committed; those of a key only with "
    "`OUTCOME_UNKNOWN`.",
    "507": "The topic has reached `max.topic.bytes`.",
}
_SUCCESSES: Final = {
    "200": "Done.",
    "201": "The key was created, with `If-None-Match: *`.",
    "204": "Done.",
    "304": "The key still matches `If-None-Match`.",
}
_VALUE: Final[Mapping[str, Json]] = {
    JSON: {},
    "text/plain": _TEXT,
    "application/octet-stream": {**_TEXT, "format": "binary"},
}
_EVENTS: Final = (
    "First an event `subscribed`. Then each unnamed event is a `ReceivedRecord`, and its id is the "
    "position after it. An event `failure` with an `ErrorResponse` ends the stream."
)


class _Operation(Struct, frozen=True, kw_only=True):
    summary: str
    query: type[Struct] | None = None
    headers: Sequence[Json] = ()
    body: Mapping[str, Json] | None = None
    """The schema of each content type."""
    response: Mapping[str, Json] | None = None
    statuses: Sequence[str] = ("200",)
    has_etag: bool = False


def _json(kind: type[Struct]) -> dict[str, Json]:
    return {JSON: {"$ref": _REFERENCE.format(name=kind.__name__)}}


def _header(name: str, description: str) -> Json:
    return {"name": name, "in": "header", "description": description, "schema": _TEXT}


_CLIENT_ID: Final = _header(
    CLIENT_ID_HEADER,
    "The client id for quotas. Programs other than browsers must send it to read with a group.",
)
_IDEMPOTENCY_KEY: Final = _header(
    IDEMPOTENCY_KEY_HEADER, "A unique value, with which a repeat of the request is stored once."
)
_CONDITIONAL: Final = (
    _CLIENT_ID,
    _header("If-Match", "ETags, one of which the key must have; `*`: the key must exist."),
    _header("If-None-Match", "ETags that the key must not have; `*`: the key must be absent."),
)
_GET_KEY: Final = _Operation(
    summary="Read the value of a key, or wait for it to change",
    query=keys.ValueQuery,
    headers=_CONDITIONAL,
    response=_VALUE,
    statuses=("200", "304"),
    has_etag=True,
)
_OPERATIONS: Final = {
    "http.Publish": _Operation(
        summary="Append the body as one record, or each line of NDJSON as one",
        query=messages.RecordQuery,
        headers=[_CLIENT_ID, _IDEMPOTENCY_KEY],
        body={**_VALUE, NDJSON: _TEXT},
        response=_json(messages.PublishResponse),
    ),
    "http.PublishBatch": _Operation(
        summary="Append records that each have their own key and headers",
        query=messages.PublishQuery,
        headers=[_CLIENT_ID, _IDEMPOTENCY_KEY],
        body=_json(messages.Batch),
        response=_json(messages.PublishResponse),
    ),
    "http.Poll": _Operation(
        summary="Read the next records, waiting for them if necessary",
        query=messages.PollQuery,
        headers=[_CLIENT_ID],
        response=_json(messages.PollResponse),
    ),
    "http.Subscribe": _Operation(
        summary="Read records as server-sent events",
        query=messages.SubscribeQuery,
        headers=[_CLIENT_ID, _header("Last-Event-ID", "Replaces `position`.")],
        response={EVENT_STREAM: {**_TEXT, "description": _EVENTS}},
    ),
    "http.Acknowledge": _Operation(
        summary="Acknowledge records that were read with a group",
        body=_json(messages.AcknowledgeRequest),
        response=_json(messages.AcknowledgeResponse),
    ),
    "http.Unsubscribe": _Operation(
        summary="Leave a group, given any position of the subscription", statuses=("204",)
    ),
    "http.GetKey": _GET_KEY,
    "http.HeadKey": replace(_GET_KEY, summary="Read the ETag of a key", response=None),
    "http.PutKey": _Operation(
        summary="Append the body as the value of a key",
        query=keys.KeyWriteQuery,
        headers=[*_CONDITIONAL, _IDEMPOTENCY_KEY],
        body=_VALUE,
        response=_json(keys.KeyWritten),
        statuses=("200", "201"),
        has_etag=True,
    ),
    "http.DeleteKey": _Operation(
        summary="Append a tombstone for a key",
        query=keys.KeyWriteQuery,
        headers=[*_CONDITIONAL, _IDEMPOTENCY_KEY],
        response=_json(keys.KeyWritten),
    ),
    "http.GetKeyHistory": _Operation(
        summary="Read a page of a key's records, unless the topic is compacted",
        query=keys.HistoryQuery,
        headers=[_CLIENT_ID],
        response=_json(keys.HistoryPage),
    ),
    "http.GetKeys": _Operation(
        summary="Read the last record of several keys; without `key`, list a page of all keys",
        query=keys.ManyKeysQuery,
        headers=[_CLIENT_ID],
        response={JSON: {"oneOf": [_json(each)[JSON] for each in (keys.KeyRecords, keys.KeyList)]}},
    ),
}


def document(routes: Sequence[Route]) -> bytes:
    """Return the document that describes these routes."""
    paths: dict[str, Json] = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = _describe(route)
    error = _content(_json(messages.ErrorResponse))
    described = {
        "openapi": "3.1.0",
        "info": {"title": "Ottla HTTP API", "version": __version__},
        "paths": paths,
        "security": [{}, {"password": []}, {"token": []}, {"certificate": []}],
        "components": {
            "schemas": msgspec.json.schema_components(_BODIES, ref_template=_REFERENCE)[1],
            "responses": {
                status: {"description": text, "content": error} for status, text in _ERRORS.items()
            },
            "securitySchemes": {
                "password": {"type": "http", "scheme": "basic"},
                "token": {"type": "http", "scheme": "bearer"},
                "certificate": {"type": "mutualTLS"},
            },
        },
    }
    return msgspec.json.format(msgspec.json.encode(described)) + b"\n"


def _describe(route: Route) -> Json:
    operation = _OPERATIONS[route.name]
    in_path = [
        {"name": part[1:-1], "in": "path", "required": True, "schema": {**_TEXT, "minLength": 1}}
        for part in route.path.split("/")
        if part.startswith("{")
    ]
    errors = {
        status: {"description": text}
        if route.method == "HEAD"
        else {"$ref": f"#/components/responses/{status}"}
        for status, text in _ERRORS.items()
    }
    described = {
        "operationId": route.name.removeprefix("http."),
        "summary": operation.summary,
        "parameters": [*in_path, *_in_query(operation.query), *operation.headers],
        "responses": {status: _success(operation, status) for status in operation.statuses}
        | errors,
    }
    if operation.body is not None:
        described["requestBody"] = {"required": True, "content": _content(operation.body)}
    return described


def _success(operation: _Operation, status: str) -> Json:
    success: Json = {"description": _SUCCESSES[status]}
    if operation.response is not None and status != "304":
        success["content"] = _content(operation.response)
    if operation.has_etag:
        success["headers"] = {"ETag": {"schema": _TEXT}}
    return success


def _in_query(kind: type[Struct] | None) -> list[Json]:
    if kind is None:
        return []
    query = msgspec.json.schema(kind)["$defs"][kind.__name__]
    return [
        {"name": name, "in": "query", "description": schema.pop("description"), "schema": schema}
        | {"required": name in query.get("required", ())}
        for name, schema in query["properties"].items()
    ]


def _content(schemas: Mapping[str, Json]) -> Json:
    return {kind: {"schema": schema} for kind, schema in schemas.items()}
