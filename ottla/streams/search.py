"""Indexes each record in OpenSearch or Elasticsearch.

A document's id is the place of its record in the log, so that a record that is read twice is one
document. With ``document_id`` or ``by_key``, later records replace a document and a record without
a value deletes it. A bulk request is a protocol of lines, so only mappings are sent, each written
here as one line. It uses the official clients, from the extra ``opensearch`` or ``elasticsearch``.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final

from ottla.model.limits import MIB, SINK_REQUEST_TIMEOUT_MS
from ottla.streams.retrying_sink import (
    OnRefused,
    Record,
    RetryingSink,
    SinkUnavailableError,
    fields_of_key,
)

SINK_REQUEST_BYTES_MAX: Final = 8 * MIB
"""Bytes of documents in one request of a sink. Search engines recommend 5 to 15 MB."""

DocumentId = Callable[[Any], str]
"""Returns the id of the document for a value; for a deletion, it is given the record's key."""

_ID_BYTES_MAX: Final = 512
"""A longer id, or an empty one, makes the server reject the whole request."""

_BAD_VALUES: Final = (
    ArithmeticError,
    AttributeError,
    LookupError,
    RecursionError,
    TypeError,
    ValueError,
)
"""What ``document_id`` and a serializer raise for a value of another shape than they expect."""

_CAUSED_BY_A_DOCUMENT: Final = {HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_ENTITY_TOO_LARGE}
"""Responses to a whole request that one of its documents can cause."""


class _SearchSink(RetryingSink):
    """What both clients have in common."""

    def __init__(
        self,
        name: str,
        index: str,
        *,
        bulk: Callable[..., Iterator[tuple[bool, dict[str, dict[str, Any]]]]],
        errors: tuple[type[Exception], ...],
        dumps: Callable[[Any], str | bytes],
        document_id: DocumentId | None,
        by_key: bool,
        on_refused: OnRefused | None,
    ) -> None:
        if by_key and document_id is not None:
            raise ValueError("by_key and document_id both set a document's id; specify only one")
        super().__init__(name, on_refused=on_refused)
        self._dumps = dumps
        self._bad_values: tuple[type[Exception], ...] = (*_BAD_VALUES, *errors)
        self._by_key = by_key
        self._index = index
        self._bulk = bulk
        self._errors = errors
        self._document_id = document_id

    def send(self, records: Sequence[Record]) -> Iterator[Record]:
        """Send many documents in one request."""
        waiting: list[tuple[Record, dict[str, Any]]] = []
        for record in records:
            try:
                waiting.append((record, self._action(record)))
            except self._bad_values as error:
                self.refused(record, f"{type(error).__name__}: {error}")
                yield record
        yield from self._send(waiting)

    def _send(self, waiting: Sequence[tuple[Record, dict[str, Any]]]) -> Iterator[Record]:
        done = 0
        responses = self._bulk(
            actions=(action for _, action in waiting),
            max_chunk_bytes=SINK_REQUEST_BYTES_MAX,
            raise_on_error=False,
        )
        try:
            for (record, _), (is_there, response) in zip(waiting, responses, strict=True):
                (told,) = response.values()
                was_absent = record.value is None and told.get("status") == HTTPStatus.NOT_FOUND
                if not is_there and not was_absent:
                    if _comes_back(told["status"]):
                        raise SinkUnavailableError(
                            f"it responded with {told['status']}: {told.get('error')}"
                        )
                    self.refused(record, str(told.get("error")))
                done += 1
                yield record
        except self._errors as error:
            status = getattr(error, "status_code", None)
            if not isinstance(status, int) or _comes_back(status):
                raise SinkUnavailableError(str(error)) from error
            if status not in _CAUSED_BY_A_DOCUMENT:
                raise
            rest = waiting[done:]
            if len(rest) == 1:
                self.refused(rest[0][0], str(error))
                yield rest[0][0]
            else:
                yield from self._send(rest[: len(rest) // 2])
                yield from self._send(rest[len(rest) // 2 :])

    def _action(self, record: Record) -> dict[str, Any]:
        """Return the bulk action for a record; raises if there is none."""
        if record.value is not None and not isinstance(record.value, Mapping):
            raise TypeError(f"a document must be a JSON object, not {type(record.value).__name__}")
        name = self._id_of(record)
        if not 0 < len(name.encode()) <= _ID_BYTES_MAX:
            raise ValueError(f"a document's id must have 1 to {_ID_BYTES_MAX} bytes")
        if record.value is None:
            return {"_op_type": "delete", "_index": self._index, "_id": name}
        line = self._dumps(dict(record.value))
        source = (line.encode() if isinstance(line, str) else line).decode()  # must be UTF-8
        return {"_index": self._index, "_id": name, "_source": source}

    def _id_of(self, record: Record) -> str:
        if self._document_id is not None:
            is_deletion = record.value is None
            name = self._document_id(fields_of_key(record.key) if is_deletion else record.value)
        elif self._by_key:
            name = record.key
        elif record.value is None:
            raise ValueError(
                "a record without a value can delete a document only if the sink has "
                "by_key=True or a document_id"
            )
        else:
            return record.id
        return _as_id(name)


def _as_id(name: object) -> str:
    if name is None:
        raise ValueError("the record has no id for its document")
    if isinstance(name, Mapping | list):
        return json.dumps(name, separators=(",", ":"), sort_keys=True)
    return name.decode() if isinstance(name, bytes) else str(name)


class OpenSearchSink(_SearchSink):
    """Writes documents to OpenSearch."""

    def __init__(
        self,
        url: str,
        index: str,
        *,
        document_id: DocumentId | None = None,
        by_key: bool = False,
        on_refused: OnRefused | None = None,
        **options: Any,  # noqa: ANN401 -- the client's
    ) -> None:
        """Take an address, an index, and what ``opensearchpy.OpenSearch`` takes.

        ``document_id`` returns the id for a value that has one of its own: then a record that was
        written twice to its topic is one document, too. ``by_key`` makes the record's key the id.
        """
        from opensearchpy import (  # noqa: PLC0415 -- an extra
            OpenSearch,
            SerializationError,
            TransportError,
            helpers,
        )

        client = OpenSearch(
            url, **{"timeout": SINK_REQUEST_TIMEOUT_MS / 1000, "max_retries": 0, **options}
        )
        super().__init__(
            "OpenSearch",
            index,
            bulk=lambda **bulk: helpers.streaming_bulk(client, **bulk),
            errors=(TransportError, SerializationError),
            dumps=client.transport.serializer.dumps,
            document_id=document_id,
            by_key=by_key,
            on_refused=on_refused,
        )


class ElasticsearchSink(_SearchSink):
    """Writes documents to Elasticsearch."""

    def __init__(
        self,
        url: str,
        index: str,
        *,
        document_id: DocumentId | None = None,
        by_key: bool = False,
        on_refused: OnRefused | None = None,
        **options: Any,  # noqa: ANN401 -- the client's
    ) -> None:
        """Take the same, with the options of ``elasticsearch.Elasticsearch``."""
        from elasticsearch import (  # noqa: PLC0415 -- an extra
            ApiError,
            Elasticsearch,
            TransportError,
            helpers,
        )

        client = Elasticsearch(
            url, **{"request_timeout": SINK_REQUEST_TIMEOUT_MS / 1000, "max_retries": 0, **options}
        )
        super().__init__(
            "Elasticsearch",
            index,
            bulk=lambda **bulk: helpers.streaming_bulk(client, **bulk),
            errors=(ApiError, TransportError),
            dumps=client.transport.serializers.get_serializer("application/json").dumps,
            document_id=document_id,
            by_key=by_key,
            on_refused=on_refused,
        )


def _comes_back(status: int) -> bool:
    return status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR
